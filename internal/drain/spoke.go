package drain

import (
	"context"
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
)

const (
	// maxPause is the longest time for which the clients of a spoke are paused.
	maxPause = 900 * time.Millisecond
	// lostPullTimeout is how long an inbox may stay silent after a spoke has lost its hub, and its clients have resumed.
	lostPullTimeout = time.Second
)

// PrepareMove implements leafnode.Deps.PrepareMove. While the spoke has no hub, its clients would get "no responders", and consumers
// would drop their pulls without a word. [L-39]
func (d *Drainer) PrepareMove(hub *core.Conn, withdraw func()) (resume func()) {
	pause, resume := context.WithTimeout(d.ctx, maxPause)
	acc := hub.Account()
	acc.PauseClients(pause.Done())
	clients := slices.DeleteFunc(acc.Conns(), func(c *core.Conn) bool { return !c.Kind().IsClient() })
	// A read loop may be in the middle of its input.
	time.Sleep(pollInterval)
	awaited := stepTimeout + min(hub.RTT(), maxRTT)
	await(pause, awaited, func() bool {
		return !slices.ContainsFunc(clients, func(c *core.Conn) bool {
			return hasOpenRequest(c, func(r core.OpenRequest) bool { return !r.IsHeld })
		})
	})
	inboxes, pulls := listPullsTo(hub)
	isEnded := d.askConsumersToEnd(pause, inboxes, true)
	withdraw()
	for i, s := range inboxes {
		endAtConsumer(s, pulls[i])
	}
	// A consumer that found the interest just before it was withdrawn may queue its delivery after the first PONG.
	for range 2 {
		hub.PingAndWait(linkTimeout)
	}
	for i, s := range inboxes {
		if !isEnded[i].Load() {
			endAtStayingClient(s, pulls[i])
		}
	}
	return resume
}

// AwaitNextHub implements leafnode.Deps.AwaitNextHub. A consumer ends the pulls that it still has when their inboxes return. It knows
// nothing of a pull that was lost on its way, nor that the last deliveries for one were. Such an inbox stays silent. [L-40]
func (d *Drainer) AwaitNextHub(hub *core.Conn) (resume func()) {
	pause, resume := context.WithTimeout(d.ctx, maxPause)
	hub.Account().PauseClients(pause.Done())
	inboxes, pulls := listPullsTo(hub)
	delivered := make([]uint64, len(inboxes))
	for i, s := range inboxes {
		delivered[i], _ = s.DeliveryCounts()
	}
	d.opt.Broker.Go("end lost pulls", func() {
		<-pause.Done()
		select {
		case <-time.After(lostPullTimeout):
		case <-d.ctx.Done():
			return
		}
		for i, s := range inboxes {
			n, _ := s.DeliveryCounts()
			if n == delivered[i] && s.LatestPull() != nil && s.Account().HasInterest(pulls[i].Subject) {
				endAtStayingClient(s, pulls[i])
			}
		}
	})
	return resume
}

// listPullsTo returns the clients' inboxes whose latest pulls have gone over the link hub, and those pulls.
func listPullsTo(hub *core.Conn) (inboxes []*core.Subscription, pulls []*core.Pull) {
	for _, c := range hub.Account().Conns() {
		if !c.Kind().IsClient() {
			continue
		}
		for _, s := range c.Subscriptions() {
			if pull := s.LatestPull(); pull != nil && leadsTo(hub, pull.Subject) {
				inboxes, pulls = append(inboxes, s), append(pulls, pull)
			}
		}
	}
	return inboxes, pulls
}

// leadsTo reports whether the consumer that takes pulls on the given subject is behind the link hub.
func leadsTo(hub *core.Conn, pullSubject []byte) bool {
	subs := hub.Account().Sublist().MatchUncounted(pullSubject).Plain
	isElsewhere := slices.ContainsFunc(subs, func(s *core.Subscription) bool { return s.Conn() != hub && s.Subject() == string(pullSubject) })
	return !isElsewhere && hub.MaySend(pullSubject) && slices.ContainsFunc(subs, func(s *core.Subscription) bool { return s.Conn() == hub })
}

package drain

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
)

const (
	// maxPause is the longest time for which the clients of a spoke are paused.
	maxPause = 900 * time.Millisecond
	// lostPullTimeout is how long after a spoke has its next hub it ends the pulls that are in doubt.
	lostPullTimeout = time.Second
)

// PrepareMove implements leafnode.Deps.PrepareMove. While the spoke has no hub, its clients would get "no responders", and consumers
// would drop their pulls without a word. [L-39]
func (d *Drainer) PrepareMove(hub *core.Conn, withdraw func()) (resume func()) {
	pause, endPause := context.WithTimeout(d.ctx, maxPause)
	acc := hub.Account()
	acc.PauseClients(pause.Done())
	clients := slices.DeleteFunc(acc.Conns(), func(c *core.Conn) bool { return !c.Kind().IsClient() })
	// A read loop may be in the middle of its input.
	time.Sleep(pollInterval)
	awaited := stepTimeout + min(hub.RTT(), maxRTT)
	await(pause, awaited, func() bool {
		return !slices.ContainsFunc(clients, func(c *core.Conn) bool {
			return hasOpenRequest(c, isSent)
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
	doubted := doubtPullsTo(hub)
	return func() {
		if pause.Err() != nil { // the clients have pulled again too early
			d.opt.Broker.Go("end lost pulls", func() { d.endLostPulls(doubted) })
		}
		endPause()
	}
}

// AwaitNextHub implements leafnode.Deps.AwaitNextHub. [L-40]
func (d *Drainer) AwaitNextHub(hub *core.Conn, isSoon bool) (resume func()) {
	pause, endPause := context.WithTimeout(d.ctx, maxPause)
	if isSoon {
		hub.Account().PauseClients(pause.Done())
	}
	doubted := doubtPullsTo(hub)
	return func() {
		endPause()
		d.opt.Broker.Go("end lost pulls", func() { d.endLostPulls(doubted) })
	}
}

// doubtedPull is the latest pull of an inbox at the time when the link that it took ended.
type doubtedPull struct {
	inbox     *core.Subscription
	pull      *core.Pull
	delivered uint64 // to the inbox by then
}

func doubtPullsTo(hub *core.Conn) (doubted []doubtedPull) {
	inboxes, pulls := listPullsTo(hub)
	for i, s := range inboxes {
		delivered, _ := s.DeliveryCounts()
		doubted = append(doubted, doubtedPull{s, pulls[i], delivered})
	}
	return doubted
}

// endLostPulls is called when the spoke has its next hub. A consumer ends the pulls that it has dropped when their inboxes return. It
// knows nothing of a pull that was lost on its way, nor that deliveries were. An inbox that receives messages may therefore still wait
// for more than will come. Its consumer is asked to end the pulls, so that no delivery is under way when the client gives them up.
func (d *Drainer) endLostPulls(doubted []doubtedPull) {
	select {
	case <-time.After(lostPullTimeout):
	case <-d.ctx.Done():
		return
	}
	var served []*core.Subscription
	var pulls []*core.Pull
	for _, p := range doubted {
		latest := p.inbox.LatestPull()
		if latest == nil || !p.inbox.Account().HasInterest(p.pull.Subject) {
			continue
		}
		delivered, _ := p.inbox.DeliveryCounts()
		switch {
		case delivered == p.delivered:
			endAtStayingClient(p.inbox, p.pull)
		case bytes.Equal(latest.Reply, p.pull.Reply):
			served, pulls = append(served, p.inbox), append(pulls, latest)
		}
	}
	isEnded := d.askConsumersToEnd(d.ctx, served, true)
	for i, s := range served {
		if !isEnded[i].Load() {
			endAtStayingClient(s, pulls[i])
		}
	}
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

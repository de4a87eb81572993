package drain

import (
	"context"
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
)

// maxPause is the longest time for which the clients of a spoke are paused.
const maxPause = 900 * time.Millisecond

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
	withdraw()
	var inboxes []*core.Subscription
	var pulls []*core.Pull
	for _, c := range clients {
		for _, s := range c.Subscriptions() {
			if pull := s.LatestPull(); pull != nil && leadsTo(hub, pull.Subject) {
				inboxes, pulls = append(inboxes, s), append(pulls, pull)
				endAtConsumer(s, pull)
			}
		}
	}
	// A consumer that found the interest just before it was withdrawn may queue its delivery after the first PONG.
	for range 2 {
		hub.PingAndWait(linkTimeout)
	}
	for i, s := range inboxes {
		endAtClient(s, pulls[i])
	}
	return resume
}

// leadsTo reports whether the consumer that takes pulls on the given subject is behind the link hub.
func leadsTo(hub *core.Conn, pullSubject []byte) bool {
	subs := hub.Account().Sublist().MatchUncounted(pullSubject).Plain
	isElsewhere := slices.ContainsFunc(subs, func(s *core.Subscription) bool { return s.Conn() != hub && s.Subject() == string(pullSubject) })
	return !isElsewhere && hub.MaySend(pullSubject) && slices.ContainsFunc(subs, func(s *core.Subscription) bool { return s.Conn() == hub })
}

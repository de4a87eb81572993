package drain

import (
	"context"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// maxPause is the longest time for which the clients of a spoke are paused.
const maxPause = 900 * time.Millisecond

// PrepareMove implements leafnode.Deps.PrepareMove. It pauses the clients and takes their pulls back. While the spoke
// has no hub, they would otherwise get "no responders", and consumers would drop their pulls silently. [L-39]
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
	subjects := listPullSubjects(hub)
	pulls := holdPulls(acc, subjects)
	d.takeBackAll(pause, pulls)
	withdraw()
	// A consumer that found the interest just before it was withdrawn may queue its delivery after the first PONG.
	for range 2 {
		hub.PingAndWait(linkTimeout)
	}
	context.AfterFunc(pause, func() { d.renewAll(pulls) })
	return func() {
		if pause.Err() != nil { // the pulls were renewed too early
			d.renewAll(holdPulls(acc, subjects))
		}
		endPause()
	}
}

// AwaitNextHub implements leafnode.Deps.AwaitNextHub. The spoke renews the pulls that went to the lost hub, because a
// consumer cannot know which requests and deliveries were lost on the way. [L-40]
func (d *Drainer) AwaitNextHub(hub *core.Conn, isSoon bool) (resume func()) {
	pause, endPause := context.WithTimeout(d.ctx, maxPause)
	if isSoon {
		hub.Account().PauseClients(pause.Done())
	}
	subjects := listPullSubjects(hub)
	return func() {
		d.renewAll(holdPulls(hub.Account(), subjects))
		endPause()
	}
}

func (d *Drainer) renewAll(pulls []*core.Pull) {
	for _, pull := range pulls {
		d.RenewPull(pull)
	}
}

// holdPulls holds the open pulls of the account's clients that have one of the subjects.
func holdPulls(acc *core.Account, subjects map[string]bool) (pulls []*core.Pull) {
	for _, c := range acc.Conns() {
		if c.Kind().IsClient() {
			pulls = append(pulls, c.HoldPulls(func(subject []byte) bool { return subjects[string(subject)] })...)
		}
	}
	return pulls
}

// listPullSubjects returns the subjects of the clients' pulls, and for each whether it leads over the link hub.
func listPullSubjects(hub *core.Conn) map[string]bool {
	subjects := make(map[string]bool)
	for _, c := range hub.Account().Conns() {
		for _, subject := range c.ListPullSubjects() {
			subjects[subject] = leadsTo(hub, []byte(subject))
		}
	}
	return subjects
}

// leadsTo reports whether the consumer that takes pulls on the given subject is behind the link hub.
func leadsTo(hub *core.Conn, pullSubject []byte) bool {
	subs := hub.Account().Sublist().MatchUncounted(pullSubject).Plain
	isElsewhere := func(s *core.Subscription) bool { return s.Conn() != hub && s.Subject() == string(pullSubject) }
	isOnHub := func(s *core.Subscription) bool { return s.Conn() == hub }
	return !slices.ContainsFunc(subs, isElsewhere) && hub.MaySend(pullSubject) && slices.ContainsFunc(subs, isOnHub)
}

package link

import (
	"sync"

	"github.com/midge-nats/midge/core"
)

// Interest is what links announce: a subject, and for members of a queue group the
// group's name. Routes also announce the leafnode cluster that it comes from.
type Interest struct{ Subject, Queue, Origin string }

// InterestOf returns what a subscription is interested in.
func InterestOf(s *core.Subscription) Interest {
	return Interest{Subject: s.Subject(), Queue: s.Queue()}
}

// Changed reports whether a server that knows the number of a queue group's members
// needs the new number. Plain interest is only sent when it begins and when it ends.
func (i Interest) Changed(before, now int32) bool {
	return i.Queue != "" || BeganOrEnded(before, now)
}

// BeganOrEnded reports whether an interest has begun or ended.
func BeganOrEnded(before, now int32) bool { return (before == 0) != (now == 0) }

// Tally counts how many subscriptions have an interest. It is guarded by the
// interest lock of the account that it is about.
type Tally map[Interest]int32

// Add changes the count of an interest by by, and returns the old and the new count.
func (t Tally) Add(i Interest, by int32) (before, now int32) {
	before = t[i]
	now = max(before+by, 0)
	if now == 0 {
		delete(t, i)
	} else {
		t[i] = now
	}
	return before, now
}

// Tallies has a tally for each account.
type Tallies struct{ accounts sync.Map } // *core.Account -> Tally

// Of returns an account's tally, to be used under the account's interest lock.
func (t *Tallies) Of(acc *core.Account) Tally {
	if tally, ok := t.accounts.Load(acc); ok {
		return tally.(Tally)
	}
	tally, _ := t.accounts.LoadOrStore(acc, make(Tally))
	return tally.(Tally)
}

package link

import (
	"sync"

	"github.com/midge-nats/midge/internal/core"
)

// Interest is a subscription as it is announced over a link: a subject and, for a queue subscription, the name of the
// queue group. On routes, Origin names the leafnode cluster that the subscription comes from.
type Interest struct{ Subject, Queue, Origin string }

// InterestOf returns the subject and queue group of a subscription as an Interest.
func InterestOf(s *core.Subscription) Interest {
	return Interest{Subject: s.Subject(), Queue: s.Queue()}
}

// ShouldPropagate reports whether another server must be told that the number of subscriptions for i has changed; the
// arguments are the old and the new number. For a queue group, every change is sent, because the other server uses the
// number as the group's weight. Otherwise, only a change from or to zero is sent.
func (i Interest) ShouldPropagate(before, now int32) bool {
	return i.Queue != "" || ChangedFromOrToZero(before, now)
}

// ChangedFromOrToZero reports whether a subscription count has changed from or to zero.
func ChangedFromOrToZero(before, now int32) bool { return (before == 0) != (now == 0) }

// InterestCounts counts the subscriptions of one account for each Interest. It is guarded by that account's interest
// lock.
type InterestCounts map[Interest]int32

// Add adds a positive or negative amount to the count of i, and returns the old and the new count.
func (t InterestCounts) Add(i Interest, delta int32) (before, now int32) {
	before = t[i]
	now = max(before+delta, 0)
	if now == 0 {
		delete(t, i)
	} else {
		t[i] = now
	}
	return before, now
}

// InterestCountsByAccount holds the InterestCounts of each account.
type InterestCountsByAccount struct{ accounts sync.Map } // *core.Account -> InterestCounts

// ForAccount returns the InterestCounts of acc. The caller must hold the account's interest lock while using them.
func (t *InterestCountsByAccount) ForAccount(acc *core.Account) InterestCounts {
	if tally, ok := t.accounts.Load(acc); ok {
		return tally.(InterestCounts)
	}
	tally, _ := t.accounts.LoadOrStore(acc, make(InterestCounts))
	return tally.(InterestCounts)
}

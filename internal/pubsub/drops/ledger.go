// Package drops counts the messages that a server has discarded, by account and reason, and keeps a few of them as
// examples.
//
// Counting takes no lock. Storing an example does take a lock, so only a few examples are stored, in a fixed amount
// of space that all accounts share.
package drops

import (
	"sync/atomic"
	"time"
)

// Ledger counts the discarded messages of one account. It is safe for concurrent use.
type Ledger struct {
	// Immutable after construction.
	account  string
	examples *Examples

	counts        [reasonCount]atomic.Int64
	nextExampleAt [reasonCount]atomic.Int64 // earliest time to store the next example, in Unix nanoseconds
}

// NewLedger returns a Ledger for the named account. The ledger stores its examples in the given Examples, which all
// accounts share.
func NewLedger(account string, all *Examples) *Ledger {
	return &Ledger{account: account, examples: all}
}

// Add counts n messages as dropped for reason r.
func (l *Ledger) Add(r Reason, n int64) { l.counts[r].Add(n) }

// WantsExample reports whether an example for reason r should be stored. The now argument is the current time in Unix
// nanoseconds. The check is cheap, because it runs for every dropped message and, when many are dropped, almost always
// returns false.
func (l *Ledger) WantsExample(r Reason, now int64) bool { return now >= l.nextExampleAt[r].Load() }

// exampleInterval limits the rate at which an account stores examples. Within this interval, the account stores at most one
// example for NoInterest and at most maxExamplesPerAccount examples for each other reason.
const exampleInterval = int64(time.Second)

// KeepExample stores x as an example of a message dropped for reason r. It does not count the message; Add does that.
func (l *Ledger) KeepExample(r Reason, x *Record) {
	x.account = l.account
	x.truncate()
	since := l.examples.add(r, x)
	// NoInterest is limited to one example per interval, because it can occur for every message that is published.
	if r == NoInterest {
		since = x.Time.UnixNano()
	}
	l.nextExampleAt[r].Store(since + exampleInterval)
}

// AddCountsTo adds the ledger's nonzero drop counts to the given map, which is keyed by reason name.
func (l *Ledger) AddCountsTo(counts map[string]int64) {
	for r := range reasonCount {
		if n := l.counts[r].Load(); n > 0 {
			counts[r.String()] += n
		}
	}
}

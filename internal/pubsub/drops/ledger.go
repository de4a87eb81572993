// Package drops keeps the ledger of messages that a server has discarded: how many, by
// account and reason, and a few examples.
//
// Counting takes no lock. Keeping an example does, so only a few are kept; all accounts share a fixed number
// of them.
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

	counts [reasonCount]atomic.Int64
	next   [reasonCount]atomic.Int64 // when another example is wanted, in unix nanoseconds
}

// NewLedger makes the ledger of an account, whose examples go to those of all accounts.
func NewLedger(account string, all *Examples) *Ledger {
	return &Ledger{account: account, examples: all}
}

// Add counts n messages.
func (l *Ledger) Add(r Reason, n int64) { l.counts[r].Add(n) }

// WantsExample reports whether an example would be kept at the time now, which is in Unix nanoseconds. It is
// cheap, since where many messages are discarded nearly none is kept.
func (l *Ledger) WantsExample(r Reason, now int64) bool { return now >= l.next[r].Load() }

// pause is the least time between two examples of messages without interest, and the time in
// which any other reason has no more than perAccount of them.
const pause = int64(time.Second)

// Keep keeps an example of a message that Add has counted.
func (l *Ledger) Keep(r Reason, x *Example) {
	x.account = l.account
	x.truncate()
	since := l.examples.keep(r, x)
	if r == NoInterest { // this can apply to every message
		since = x.Time.UnixNano()
	}
	l.next[r].Store(since + pause)
}

// AddTo adds the number of messages to those of their reasons.
func (l *Ledger) AddTo(counts map[string]int64) {
	for r := range reasonCount {
		if n := l.counts[r].Load(); n > 0 {
			counts[r.String()] += n
		}
	}
}

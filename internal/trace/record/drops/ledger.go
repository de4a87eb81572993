package drops

import (
	"math/rand/v2"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/rate"
)

// Ledger counts the discarded messages of one account. It is safe for concurrent use.
type Ledger struct {
	// Immutable after construction.
	account string
	history *History
	salt    uint64 // keeps the account's keys in the limiter apart from those of others

	counts [reasonCount]atomic.Int64
	// These count messages: those that got a record, those whose record was then evicted, and those whose record the
	// archive lacks.
	recorded, evicted, unwritten atomic.Int64

	records, newSubjects rate.Bucket  // see Admit
	unlistedUntil        atomic.Int64 // see noteRefusal
}

// NewLedger returns a Ledger for the named account, whose records go to h.
func NewLedger(account string, h *History) *Ledger {
	return &Ledger{account: account, history: h, salt: rand.Uint64()}
}

// Add counts n messages as dropped for reason r.
func (l *Ledger) Add(r Reason, n int64) { l.counts[r].Add(n) }

// Keep adds x to the history, once Admit has allowed that. It does not count the message; Add does.
func (l *Ledger) Keep(r Reason, x Record) {
	x.prepare(l.account)
	item := &Item{Account: l.account, Entry: Entry{Reason: r.String(), Record: x}, ledger: l}
	l.recorded.Add(item.messages())
	l.history.add(item)
}

// AddCountsTo adds the ledger's nonzero drop counts to the given map, which is keyed by reason name.
func (l *Ledger) AddCountsTo(counts map[string]int64) {
	for r := range reasonCount {
		if n := l.counts[r].Load(); n > 0 {
			counts[r.String()] += n
		}
	}
}

// Omissions counts an account's dropped messages that the history lacks. [I-31]
type Omissions struct {
	Skipped   int64 `json:"skipped,omitempty"`   // they got no record, because of the limits on the rate
	Evicted   int64 `json:"evicted,omitempty"`   // their record has made room for others, and is not on disk either
	Unwritten int64 `json:"unwritten,omitempty"` // their record is not on disk, because the disk was full, failing or too slow
}

// Total returns the sum of the counts. A record that is both unwritten and still in memory is part of it.
func (o Omissions) Total() int64 { return o.Skipped + o.Evicted + o.Unwritten }

func (o *Omissions) add(p Omissions) {
	o.Skipped = o.Skipped + p.Skipped
	o.Evicted = o.Evicted + p.Evicted
	o.Unwritten = o.Unwritten + p.Unwritten
}

// AddOmissionsTo adds the ledger's omissions to o. l may be nil.
func (l *Ledger) AddOmissionsTo(o *Omissions) {
	if l == nil {
		return
	}
	var dropped int64
	for r := range reasonCount {
		dropped += l.counts[r].Load()
	}
	// A publisher adds to the counts only at the end of its batch, so the records may be ahead.
	o.Skipped += max(dropped-l.recorded.Load(), 0)
	o.Evicted += l.evicted.Load()
	o.Unwritten += l.unwritten.Load()
}

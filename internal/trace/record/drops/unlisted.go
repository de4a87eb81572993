package drops

// Whoever cannot keep a record that a search by trace id would need keeps one of Unlisted in its place. The absence of
// records proves nothing for the time that it covers. [I-20]

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
)

// Condition is what has to happen before the messages of a record of Unlisted are out of a search's reach. The empty
// one holds from the start.
type Condition string

// The conditions.
const (
	IfRemoved   Condition = "removed"   // their acknowledgements were only implied, and the stream no longer has them
	IfRestarted Condition = "restarted" // they and their records were in memory, and a server has restarted
)

// MaxSpan is the longest result of Condition.Span.
const MaxSpan = 10 * time.Minute

// Span returns the time for which a record with this condition also stands for further messages. That is long for the
// conditions that a healthy stream meets all the time.
func (c Condition) Span() time.Duration {
	if c == "" {
		return time.Second
	}
	return MaxSpan
}

// KeepUnlisted records that a stream was deleted while nobody could read what it had left unhandled.
func (h *History) KeepUnlisted(account, stream string, at time.Time) {
	x := &Item{Account: account, Entry: Entry{Reason: Unlisted.String(), Record: Record{Time: at.UTC(), Stream: stream}}}
	if !h.IsForgotten(x) {
		h.add(x)
	}
}

// noteRefusal keeps a record of Unlisted if c may have a trace id, or if one of the candidates may for which its sender
// does not ask again.
func (l *Ledger) noteRefusal(c *Candidate, r Refusal, now mono.Time) {
	isFromStream := c.Sender == 0 && c.Reason.isOfStream() // which knows the header, and keeps such records itself
	if !c.HasHeader || c.Subject == nil || isFromStream || (!c.Reason.IsLoss() && c.Reason != NoInterest) {
		return
	}
	covered := l.unlistedUntil.Load()
	next := int64(now.Add(Condition("").Span()))
	if min(r.Until, next) > covered && l.unlistedUntil.CompareAndSwap(covered, next) {
		l.Keep(Unlisted, Record{Time: time.Now().UTC()})
	}
}

// keepNewestUnlisted keeps the first item of each stream and condition, which covers the most.
func keepNewestUnlisted(items []*Item) []*Item {
	type key struct {
		account, stream string
		Condition
	}
	seen := make(map[key]bool)
	return slices.DeleteFunc(items, func(x *Item) bool {
		k := key{x.Account, x.Stream, x.LostIf}
		isRepeated := seen[k]
		seen[k] = true
		return isRepeated
	})
}

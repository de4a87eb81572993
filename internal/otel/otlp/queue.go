package otlp

import (
	"slices"
	"sync"
	"time"

	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// Limits in bytes, whatever is configured. They are of protobuf before compression.
// [otel.md 3]
const (
	maxQueueBytes = 16 << 20
	maxBatchBytes = 1 << 20

	// maxSharedBytes is the most that an account may have waiting to share a request with other
	// accounts. A collector refuses a request that is too large with all its spans. [O-36]
	maxSharedBytes = 64 << 10
)

// Outcome is the final result for spans.
type Outcome int

// The outcomes. [O-34]
const (
	Sent     Outcome = iota // the collector has them
	Rejected                // it took the request, but not these: a partial success
	Refused                 // it refused the request for good
	Expired                 // given up after a minute without it
	outcomes
)

// message is what one call of Add brought.
type message struct {
	unsettled int
	worst     Outcome
	done      func(Outcome)
}

// entry is a span that waits, with the resource and scope it belongs to.
type entry struct {
	span  *tracepb.Span
	of    *tracepb.ResourceSpans
	scope *tracepb.ScopeSpans
	bytes int
	added time.Time
	from  *message
}

// lane holds the spans of one account that wait, oldest first.
type lane struct {
	account string
	entries []entry
	bytes   int
}

// load returns what waits in a lane, which may be nil.
func (l *lane) load() Load {
	if l == nil {
		return Load{}
	}
	return Load{len(l.entries), l.bytes}
}

// queue holds the spans that wait. Accounts take turns, so that none waits behind another's
// backlog. It is safe for concurrent use.
type queue struct {
	// Guarded by mu.
	mu        sync.Mutex
	lanes     []*lane // none is empty; the first has the next turn
	byAccount map[string]*lane
	total     Load
	maxSpans  int
}

// Size returns the size of spans in bytes of protobuf.
func Size(rs *tracepb.ResourceSpans) int { return proto.Size(rs) }

// add takes all spans or, if there is no room, none. look reports whether to wake the sender:
// for the first span, which starts the interval, and for each full batch.
func (q *queue) add(account string, rs *tracepb.ResourceSpans, now time.Time, batch int, done func(Outcome)) (taken, look bool) {
	m := &message{done: done}
	var list []entry
	var more Load
	for _, scope := range rs.ScopeSpans {
		for _, s := range scope.Spans {
			e := entry{span: s, of: rs, scope: scope, bytes: proto.Size(s), added: now, from: m}
			list, more = append(list, e), more.Plus(Load{1, e.bytes})
		}
	}
	if m.unsettled = len(list); len(list) == 0 {
		return true, false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	l := q.byAccount[account]
	if !Takes(l.load(), more, q.freeLocked()) {
		return false, false
	}
	if l == nil {
		if q.byAccount == nil {
			q.byAccount = make(map[string]*lane)
		}
		l = &lane{account: account}
		q.byAccount[account], q.lanes = l, append(q.lanes, l)
	}
	before := q.total
	l.entries, l.bytes, q.total = append(l.entries, list...), l.bytes+more.Bytes, before.Plus(more)
	return true, before.Count == 0 || before.Count/batch != q.total.Count/batch || before.Bytes/maxBatchBytes != q.total.Bytes/maxBatchBytes
}

func (q *queue) freeLocked() Load { return Load{q.maxSpans, maxQueueBytes}.Minus(q.total) }

// takeBatch returns the next batch, of so many spans at most. If it is not yet time for
// it, it returns how long the oldest span has still to wait, or a negative time for
// an empty queue.
func (q *queue) takeBatch(maxSpans int, interval time.Duration, now time.Time) ([]entry, time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lanes) == 0 {
		return nil, -1
	}
	if q.total.Count < maxSpans && q.total.Bytes <= maxBatchBytes {
		oldest := slices.MinFunc(q.lanes, func(a, b *lane) int { return a.entries[0].added.Compare(b.entries[0].added) })
		if wait := oldest.entries[0].added.Add(interval).Sub(now); wait > 0 {
			return nil, wait
		}
	}
	var batch []entry
	for bytes := 0; len(q.lanes) > 0 && len(batch) < maxSpans; {
		l := q.lanes[0]
		alone := l.bytes > maxSharedBytes
		if len(batch) > 0 && (alone || bytes+l.bytes > maxBatchBytes) {
			break
		}
		n, size := 0, 0
		for n < min(len(l.entries), maxSpans-len(batch)) && (n == 0 || size+l.entries[n].bytes <= maxBatchBytes) {
			size += l.entries[n].bytes
			n++
		}
		batch, bytes = append(batch, l.entries[:n]...), bytes+size
		if q.endTurnLocked(Load{n, size}); alone {
			break
		}
	}
	return batch, 0
}

// endTurnLocked removes what was taken from the first lane, and puts the rest last.
func (q *queue) endTurnLocked(taken Load) {
	l := q.lanes[0]
	l.entries, l.bytes, q.total = slices.Delete(l.entries, 0, taken.Count), l.bytes-taken.Bytes, q.total.Minus(taken)
	q.lanes[0], q.lanes = nil, q.lanes[1:]
	if len(l.entries) > 0 {
		q.lanes = append(q.lanes, l)
	} else {
		delete(q.byAccount, l.account)
	}
}

// hasSpace reports whether an account may begin to export another message. own and all are the
// messages, of it and of all accounts, that were admitted and are not here yet. [O-6]
func (q *queue) hasSpace(account string, own, all int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return Admits(q.byAccount[account].load().Plus(Load{Count: own}), q.freeLocked().Minus(Load{Count: all}))
}

func (q *queue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.total.Count
}

func (q *queue) resize(maxSpans int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.maxSpans = maxSpans
}

// settle calls the done functions of a batch with its outcome. The last spans, as many as
// rejected says, were rejected by the collector. Only the sender's goroutine calls it.
func settle(batch []entry, o Outcome, rejected int) {
	for i := range batch {
		m := batch[i].from
		if o == Sent && i >= len(batch)-rejected {
			m.worst = max(m.worst, Rejected)
		}
		m.worst = max(m.worst, o)
		if m.unsettled--; m.unsettled == 0 && m.done != nil {
			m.done(m.worst)
		}
	}
}

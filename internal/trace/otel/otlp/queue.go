package otlp

import (
	"slices"
	"sync"
	"time"

	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/midge-nats/midge/internal/base/memlimit"
)

// Size limits that apply regardless of the configuration, in bytes of uncompressed protobuf. [otel.md 3]
const (
	maxQueueBytes = 16 << 20
	maxBatchBytes = 1 << 20

	// maxSharedBatchBytes decides which accounts share a request: an account with more queued bytes than this gets a
	// request of its own. A collector that refuses an oversized request drops all spans in it, and this must not affect
	// other accounts. [O-36]
	maxSharedBatchBytes = 64 << 10
)

// spanMemoryFactor is how many times more memory a span takes than its encoding.
const spanMemoryFactor = 4

// Outcome is the final result of sending spans to the collector.
type Outcome int

// The possible outcomes, from best to worst. [O-34]
const (
	Sent     Outcome = iota // the collector accepted the spans
	Rejected                // the collector accepted the request but not these spans (partial success)
	Refused                 // the collector refused the request with a permanent error
	Expired                 // the sender gave up after a minute of retries, or during Close
	numOutcomes
)

// submission tracks the spans of one call to Add until each of them has an outcome.
type submission struct {
	pendingSpans int
	worstOutcome Outcome
	done         func(Outcome)
}

// queuedSpan is a queued span, together with its resource and scope.
type queuedSpan struct {
	span          *tracepb.Span
	resourceSpans *tracepb.ResourceSpans
	scope         *tracepb.ScopeSpans
	bytes         int
	addedAt       time.Time
	submission    *submission
}

// accountQueue holds the queued spans of one account, oldest first.
type accountQueue struct {
	account string
	entries []queuedSpan
	bytes   int
}

// usage returns the number and size of the spans in l. A nil l is empty.
func (l *accountQueue) usage() QueueUsage {
	if l == nil {
		return QueueUsage{}
	}
	return QueueUsage{len(l.entries), l.bytes}
}

// queue holds the spans that are waiting to be sent. Accounts are served round-robin, so that one account's backlog
// does not delay the others. It is safe for concurrent use.
type queue struct {
	// Guarded by mu.
	mu        sync.Mutex
	accounts  []*accountQueue // accounts with queued spans, in round-robin order; the first is served next
	byAccount map[string]*accountQueue
	total     QueueUsage
	maxSpans  int
	charge    memlimit.Records
}

// Size returns the size of the protobuf encoding of rs, in bytes.
func Size(rs *tracepb.ResourceSpans) int { return proto.Size(rs) }

// add queues all spans of rs, or none if they do not all fit. The second result reports whether the sender must be
// woken. It must be woken if the queue was empty, so that it starts the batch interval, or if the new spans fill a
// batch.
func (q *queue) add(account string, rs *tracepb.ResourceSpans, now time.Time, batch int, done func(Outcome)) (taken, wake bool) {
	m := &submission{done: done}
	var list []queuedSpan
	var more QueueUsage
	for _, scope := range rs.ScopeSpans {
		for _, s := range scope.Spans {
			e := queuedSpan{span: s, resourceSpans: rs, scope: scope, bytes: proto.Size(s), addedAt: now, submission: m}
			list, more = append(list, e), more.Plus(QueueUsage{1, e.bytes})
		}
	}
	m.pendingSpans = len(list)
	if len(list) == 0 {
		return true, false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	l := q.byAccount[account]
	if !FitsAccountShare(l.usage(), more, q.freeSpaceLocked()) {
		return false, false
	}
	if l == nil {
		if q.byAccount == nil {
			q.byAccount = make(map[string]*accountQueue)
		}
		l = &accountQueue{account: account}
		q.byAccount[account], q.accounts = l, append(q.accounts, l)
	}
	before := q.total
	l.entries = append(l.entries, list...)
	l.bytes = l.bytes + more.Bytes
	q.total = before.Plus(more)
	q.charge.Set(int64(q.total.Bytes) * spanMemoryFactor)
	return true, before.Count == 0 || before.Count/batch != q.total.Count/batch || before.Bytes/maxBatchBytes != q.total.Bytes/maxBatchBytes
}

func (q *queue) freeSpaceLocked() QueueUsage {
	return QueueUsage{q.maxSpans, memlimit.CapRecords(maxQueueBytes*spanMemoryFactor) / spanMemoryFactor}.Minus(q.total)
}

// takeBatch removes and returns the next batch, with at most maxSpans spans. If no batch is due yet, it returns nil and
// the time until the oldest span is due. The returned duration is negative if the queue is empty.
func (q *queue) takeBatch(maxSpans int, interval time.Duration, now time.Time) ([]queuedSpan, time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.accounts) == 0 {
		return nil, -1
	}
	if q.total.Count < maxSpans && q.total.Bytes <= maxBatchBytes {
		oldest := slices.MinFunc(q.accounts, func(a, b *accountQueue) int { return a.entries[0].addedAt.Compare(b.entries[0].addedAt) })
		if wait := oldest.entries[0].addedAt.Add(interval).Sub(now); wait > 0 {
			return nil, wait
		}
	}
	var batch []queuedSpan
	for bytes := 0; len(q.accounts) > 0 && len(batch) < maxSpans; {
		l := q.accounts[0]
		alone := l.bytes > maxSharedBatchBytes
		if len(batch) > 0 && (alone || bytes+l.bytes > maxBatchBytes) {
			break
		}
		n, size := 0, 0
		for n < min(len(l.entries), maxSpans-len(batch)) && (n == 0 || size+l.entries[n].bytes <= maxBatchBytes) {
			size += l.entries[n].bytes
			n++
		}
		batch, bytes = append(batch, l.entries[:n]...), bytes+size
		q.rotateAccountsLocked(QueueUsage{n, size})
		if alone {
			break
		}
	}
	return batch, 0
}

// rotateAccountsLocked ends the turn of the account at the head of the round-robin order. It removes the spans that
// were taken from that account for a batch, and moves the account to the end if it has more spans.
func (q *queue) rotateAccountsLocked(taken QueueUsage) {
	l := q.accounts[0]
	l.entries = slices.Delete(l.entries, 0, taken.Count)
	l.bytes = l.bytes - taken.Bytes
	q.total = q.total.Minus(taken)
	q.charge.Set(int64(q.total.Bytes) * spanMemoryFactor)
	q.accounts[0], q.accounts = nil, q.accounts[1:]
	if len(l.entries) > 0 {
		q.accounts = append(q.accounts, l)
	} else {
		delete(q.byAccount, l.account)
	}
}

// hasSpace reports whether the account's share of the queue has space for another traced message. See Sender.HasSpace
// for the arguments. [O-6]
func (q *queue) hasSpace(account string, accountPending, totalPending int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return BelowAdmissionLimit(q.byAccount[account].usage().Plus(QueueUsage{Count: accountPending}), q.freeSpaceLocked().Minus(QueueUsage{Count: totalPending}))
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

// reportOutcome records the outcome o for the spans of a batch, and calls each done callback whose spans all have an
// outcome. numRejected is the number of spans that the collector rejected; they are assumed to be the last spans of the
// batch. Only the sender's goroutine calls reportOutcome.
func reportOutcome(batch []queuedSpan, o Outcome, numRejected int) {
	for i := range batch {
		m := batch[i].submission
		if o == Sent && i >= len(batch)-numRejected {
			m.worstOutcome = max(m.worstOutcome, Rejected)
		}
		m.worstOutcome = max(m.worstOutcome, o)
		m.pendingSpans--
		if m.pendingSpans == 0 && m.done != nil {
			m.done(m.worstOutcome)
		}
	}
}

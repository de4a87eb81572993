package replica

import (
	"bytes"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// publishGate holds publishes back during a leadership transfer (transfer.go). For a moment two servers subscribe to the
// stream's subjects, so the successor may receive a publish twice: forwarded by the former leader, and directly. The
// gate drops the duplicate that was received directly.
type publishGate struct {
	mu         sync.Mutex           // guards the fields below, and the mutable fields of *forwarding
	forwarding *leaderTransferState // the transfer in progress, or nil if publishes are not held back
	duplicates []*duplicateFilter   // one for each recent transfer whose duplicates may still arrive
}

// leaderTransferState is this replica's state in one leadership transfer.
type leaderTransferState struct {
	id               uint64        // identifies the transfer to both replicas
	isOutgoingLeader bool          // whether this replica is the outgoing leader, rather than the successor
	leaderDecided    chan struct{} // signaled once this replica has begun or ceased to lead, or the transfer is canceled
	stepReceived     chan struct{} // signaled when a protocol step arrives from the other replica

	// termWhenAnnounced is the successor's streamTerm when the announcement arrived. It is owned by the stream's goroutine.
	termWhenAnnounced uint64

	held      publishBuffer              // the publishes that this replica has received and held back
	forwarded publishBuffer              // on the successor: the publishes that the leader has forwarded
	step      catchup.LeaderTransferStep // the last protocol step received from the other replica
	subs      []*core.Subscription       // subscriptions to the stream's subjects, kept while this replica does not lead
}

// publishBuffer stores publishes in order of arrival. When it is full, further publishes are dropped, as they are
// when the stream's inbox is full.
type publishBuffer struct {
	list              []catchup.PendingPublish
	bytes             int
	maxMsgs, maxBytes int
}

// add appends a copy of a publish, and reports whether the buffer had space for it.
func (p *publishBuffer) add(m catchup.PendingPublish) bool {
	if len(p.list) >= p.maxMsgs || p.bytes >= p.maxBytes {
		return false
	}
	p.bytes += m.Size()
	p.list = append(p.list, catchup.PendingPublish{Subject: bytes.Clone(m.Subject), Reply: bytes.Clone(m.Reply), Header: bytes.Clone(m.Header), Payload: bytes.Clone(m.Payload)})
	return true
}

// takeAll empties the buffer and returns its publishes.
func (p *publishBuffer) takeAll() (list []catchup.PendingPublish) {
	list, p.list, p.bytes = p.list, nil, 0
	return list
}

// intercept is the gate's stream.PublishInterceptor. It drops duplicates of forwarded publishes, and holds back all
// other publishes while a transfer is in progress. It returns false for a publish that the stream should process.
func (g *publishGate) intercept(m catchup.PendingPublish, requeued bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !requeued && slices.ContainsFunc(g.duplicates, func(t *duplicateFilter) bool { return t.consumeDuplicate(&m) }) {
		return true
	}
	if g.forwarding != nil {
		g.forwarding.held.add(m)
	}
	return g.forwarding != nil
}

// withLock runs f with the gate's mutex held.
func (g *publishGate) withLock(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

// signalLeaderDecided wakes the leadership transfer in progress, if any. It is called when the leader has changed or the
// transfer is canceled.
func (g *publishGate) signalLeaderDecided() {
	g.withLock(func() {
		if g.forwarding != nil {
			signal(g.forwarding.leaderDecided)
		}
	})
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// duplicateFilter detects publishes that arrive directly although the former leader has already forwarded them. It
// counts the forwarded publishes by fingerprint. A separate publish with identical content looks like a duplicate, so
// it may be dropped without an acknowledgement, but no publish is ever stored twice.
type duplicateFilter struct {
	hash   maphash.Hash
	counts map[uint64]int // the number of forwarded publishes, by fingerprint
}

func newDuplicateFilter(forwarded []catchup.PendingPublish) *duplicateFilter {
	t := &duplicateFilter{counts: make(map[uint64]int, len(forwarded))}
	for i := range forwarded {
		t.counts[t.fingerprint(&forwarded[i])]++
	}
	return t
}

// consumeDuplicate reports whether m duplicates a forwarded publish. If so it decrements the count, because each
// forwarded publish has at most one duplicate.
func (t *duplicateFilter) consumeDuplicate(m *catchup.PendingPublish) bool {
	key := t.fingerprint(m)
	if t.counts[key] == 0 {
		return false
	}
	t.counts[key]--
	return true
}

// fingerprint hashes the parts of a publish that are the same on every path through the cluster. Servers change
// headers in transit, so headers are included only if there is no reply subject to distinguish publishes.
func (t *duplicateFilter) fingerprint(m *catchup.PendingPublish) uint64 {
	t.hash.Reset()
	write := func(b []byte) {
		_, _ = t.hash.Write(b) // it never fails
		_ = t.hash.WriteByte('\n')
	}
	write(m.Subject)
	write(core.TrimGatewayPrefix(m.Reply))
	for header := m.Header; len(m.Reply) == 0 && len(header) > 0; {
		var line []byte
		line, header, _ = bytes.Cut(header, []byte("\r\n"))
		if isHeaderSetByPublisher(line) {
			write(line)
		}
	}
	write(m.Payload)
	return t.hash.Sum64()
}

// serverHeaderPrefixes are the prefixes of the header lines that servers may add or change.
var serverHeaderPrefixes = [][]byte{[]byte("NATS/"), []byte("Nats-Trace-"), []byte("Midge-Trace-"), []byte("traceparent"), []byte("Nats-Request-Info")}

// isHeaderSetByPublisher reports whether a header line comes from the publisher, as opposed to one that servers may add or
// change.
func isHeaderSetByPublisher(line []byte) bool {
	return len(line) > 0 && !slices.ContainsFunc(serverHeaderPrefixes, func(start []byte) bool {
		return len(line) >= len(start) && bytes.EqualFold(line[:len(start)], start)
	})
}

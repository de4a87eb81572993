package replica

import (
	"bytes"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// gate holds publishes back while the leader changes (handover.go). For a moment two servers
// subscribe to the stream's subjects, so the successor may get a publish twice: from the former
// leader, and directly. The second is its twin, which the gate drops.
type gate struct {
	mu         sync.Mutex  // guards the fields below, and the mutable ones of relay
	forwarding *forwarding // nil while publishes pass
	twins      []*twins
}

// forwarding is this copy's part in one orderly change of leader.
type forwarding struct {
	id      uint64
	gives   bool          // this copy is the leader, not the successor
	settled chan struct{} // has an element once this copy has begun or ceased to lead, or stays
	heard   chan struct{} // has an element once the other has sent its last step

	held     pile
	passed   pile                 // what the leader has held, at its successor
	complete bool                 // passed has all of it
	subs     []*core.Subscription // to the stream's subjects, while this copy does not lead
}

// pile is publishes in their order. What does not fit is lost, as in a full inbox.
type pile struct {
	list              []catchup.Publish
	bytes             int
	maxMsgs, maxBytes int
}

// add copies a publish to the pile, and reports whether there was room.
func (p *pile) add(m catchup.Publish) bool {
	if len(p.list) >= p.maxMsgs || p.bytes >= p.maxBytes {
		return false
	}
	p.bytes += m.Size()
	p.list = append(p.list, catchup.Publish{Subject: bytes.Clone(m.Subject), Reply: bytes.Clone(m.Reply), Header: bytes.Clone(m.Header), Payload: bytes.Clone(m.Payload)})
	return true
}

// takeAll empties the pile.
func (p *pile) takeAll() (list []catchup.Publish) {
	list, p.list, p.bytes = p.list, nil, 0
	return list
}

// divert is a stream.Diverter.
func (g *gate) divert(m catchup.Publish, again bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !again && slices.ContainsFunc(g.twins, func(t *twins) bool { return t.strike(&m) }) {
		return true
	}
	if g.forwarding != nil {
		g.forwarding.held.add(m)
	}
	return g.forwarding != nil
}

// change runs f under the lock.
func (g *gate) change(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

// noteSettled wakes the relay, if there is one, because it is decided who leads.
func (g *gate) noteSettled() {
	g.change(func() {
		if g.forwarding != nil {
			signal(g.forwarding.settled)
		}
	})
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// twins counts the publishes that a former leader has passed on, by their fingerprints. Publishes
// that are the same in everything cannot be told from twins: of those one may be lost, without an
// acknowledgement, but none is stored twice.
type twins struct {
	hash   maphash.Hash
	counts map[uint64]int
}

func newTwins(passed []catchup.Publish) *twins {
	t := &twins{counts: make(map[uint64]int, len(passed))}
	for i := range passed {
		t.counts[t.fingerprint(&passed[i])]++
	}
	return t
}

// strike reports whether a publish is a twin. Each publish has only one.
func (t *twins) strike(m *catchup.Publish) bool {
	key := t.fingerprint(m)
	if t.counts[key] == 0 {
		return false
	}
	t.counts[key]--
	return true
}

// fingerprint sums up what is the same in a publish by whichever way it has come. Servers change
// headers on the way, so those count only where there is no reply subject to tell publishes apart.
func (t *twins) fingerprint(m *catchup.Publish) uint64 {
	t.hash.Reset()
	write := func(b []byte) {
		_, _ = t.hash.Write(b) // it never fails
		_ = t.hash.WriteByte('\n')
	}
	write(m.Subject)
	write(core.PlainReply(m.Reply))
	for header := m.Header; len(m.Reply) == 0 && len(header) > 0; {
		var line []byte
		line, header, _ = bytes.Cut(header, []byte("\r\n"))
		if isPublishers(line) {
			write(line)
		}
	}
	write(m.Payload)
	return t.hash.Sum64()
}

// serversLines begin the lines of a header block that servers may add or change.
var serversLines = [][]byte{[]byte("NATS/"), []byte("Nats-Trace-"), []byte("Midge-Trace-"), []byte("traceparent"), []byte("Nats-Request-Info")}

// isPublishers reports whether a line of a header block is as its publisher has sent it.
func isPublishers(line []byte) bool {
	return len(line) > 0 && !slices.ContainsFunc(serversLines, func(start []byte) bool {
		return len(line) >= len(start) && bytes.EqualFold(line[:len(start)], start)
	})
}

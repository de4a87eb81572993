package replica

import (
	"bytes"
	"hash/maphash"
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// duplicateFilter detects publishes that arrive directly although the former leader has already forwarded them. Two
// copies of a publish have the same content and serial number. A copy that comes from a nats-server has no number, and
// only the content is compared then, so that no publish is ever stored twice.
type duplicateFilter struct {
	hash      maphash.Hash
	forwarded map[uint64]*equalPublishes // by fingerprint
	fences    []core.Fence               // all duplicates predate them, so they can take the filter's place
}

// equalPublishes are the forwarded publishes with one fingerprint whose duplicates have not arrived.
type equalPublishes struct {
	serials       map[uint64]struct{}
	numUnnumbered int
}

func newDuplicateFilter(forwarded []catchup.HeldMessage) *duplicateFilter {
	t := &duplicateFilter{forwarded: make(map[uint64]*equalPublishes, len(forwarded))}
	for i := range forwarded {
		key := t.fingerprint(&forwarded[i])
		if t.forwarded[key] == nil {
			t.forwarded[key] = &equalPublishes{serials: make(map[uint64]struct{})}
		}
		t.forwarded[key].add(forwarded[i].Serial)
	}
	return t
}

// consumeDuplicate reports whether m duplicates a forwarded publish. If so it forgets that one, because each has at
// most one duplicate.
func (t *duplicateFilter) consumeDuplicate(m *catchup.HeldMessage) bool {
	equal := t.forwarded[t.fingerprint(m)]
	return equal != nil && equal.remove(m.Serial)
}

func (e *equalPublishes) add(serial uint64) {
	if serial == 0 {
		e.numUnnumbered++
	} else {
		e.serials[serial] = struct{}{}
	}
}

// remove removes a publish of which one with the given serial number may be a copy, and reports whether there was one.
func (e *equalPublishes) remove(serial uint64) bool {
	if _, isKnown := e.serials[serial]; isKnown {
		delete(e.serials, serial)
		return true
	}
	if e.numUnnumbered > 0 {
		e.numUnnumbered--
		return true
	}
	if serial != 0 {
		return false
	}
	for other := range e.serials { // a server on the way of this copy has not passed its number on
		delete(e.serials, other)
		return true
	}
	return false
}

// fingerprint hashes the parts of a publish that are the same on every path through the cluster. Servers change
// headers in transit, so headers are included only if there is no reply subject to distinguish publishes.
func (t *duplicateFilter) fingerprint(m *catchup.HeldMessage) uint64 {
	t.hash.Reset()
	write := func(b []byte) {
		_, _ = t.hash.Write(b) // it never fails
		_ = t.hash.WriteByte('\n')
	}
	if m.ForConsumer { // a stream may also store the messages for its consumers
		write(nil)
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

// isHeaderSetByPublisher reports whether a header line comes from the publisher, as opposed to one that servers may add
// or change.
func isHeaderSetByPublisher(line []byte) bool {
	return len(line) > 0 && !slices.ContainsFunc(serverHeaderPrefixes, func(start []byte) bool {
		return len(line) >= len(start) && bytes.EqualFold(line[:len(start)], start)
	})
}

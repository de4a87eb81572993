package core

// This file is on the hot path of message handling.

import (
	"bytes"
	"hash/crc32"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/bufpool"
)

// minSharedBytes is the size from which outbound queues share a payload. A smaller one costs less to copy.
const minSharedBytes = 4 << 10

// sharedPayload is a copy of a large payload, to which any number of outbound queues refer. It is charged to
// outboundBudget once. Whoever frees the last reference recycles it.
type sharedPayload struct {
	refs atomic.Int32

	// Immutable once a second goroutine has a reference.
	bytes        []byte
	chargedBytes int64
	key          payloadKey // zero unless the payload is in queuedPayloads
}

var idlePayloads = sync.Pool{New: func() any { return new(sharedPayload) }}

// newSharedPayload returns the concatenation of the parts, which have size bytes, with one reference.
func newSharedPayload(size int, parts ...[]byte) *sharedPayload {
	s := idlePayloads.Get().(*sharedPayload)
	s.refs.Store(1)
	s.bytes = bufpool.Append(bufpool.Get(size)[:0], parts...)
	outboundBudget.Set(&s.chargedBytes, int64(cap(s.bytes)))
	return s
}

// release frees one reference.
func (s *sharedPayload) release() {
	if s.key == (payloadKey{}) {
		if s.refs.Add(-1) == 0 {
			s.recycle()
		}
		return
	}
	// The lock keeps findPayload from finding a payload without references.
	t := &queuedPayloads
	t.mu.Lock()
	isLast := s.refs.Add(-1) == 0
	if isLast {
		delete(t.byKey, s.key)
	}
	t.mu.Unlock()
	if isLast {
		s.recycle()
	}
}

func (s *sharedPayload) recycle() {
	outboundBudget.Set(&s.chargedBytes, 0)
	bufpool.Put(s.bytes)
	s.bytes, s.key = nil, payloadKey{}
	idlePayloads.Put(s)
}

// payloadKey is the size of a payload, and a checksum of all of it or of its ends.
type payloadKey struct {
	size     int
	checksum uint32
}

// queuedPayloads finds a queued payload by its contents. Each consumer of a stored message, and each get of it, sends
// a message of its own, which may even come from another server. Only their contents show that they are the same.
var queuedPayloads = struct {
	mu    sync.Mutex // a leaf, which may be taken under Outbound.mu
	byKey map[payloadKey]*sharedPayload
}{byKey: make(map[payloadKey]*sharedPayload)}

// sampleBytes is how much of each end of a payload tells it from most others.
const sampleBytes = 256

// findOrCopyPayload returns a reference to a payload that equals b. It reads all of b for a checksum only if another
// payload has the same ends.
func findOrCopyPayload(b []byte) *sharedPayload {
	key := payloadKey{len(b), crc32.Update(crc32.ChecksumIEEE(b[:sampleBytes]), crc32.IEEETable, b[len(b)-sampleBytes:])}
	s, isTaken := findPayload(key, b)
	if s == nil && isTaken {
		key.checksum = crc32.ChecksumIEEE(b)
		s, _ = findPayload(key, b)
	}
	if s != nil {
		return s
	}
	t := &queuedPayloads
	s = newSharedPayload(len(b), b)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byKey[key] == nil {
		s.key = key
		t.byKey[key] = s
	}
	return s
}

// findPayload returns a reference to the payload with the given key if that equals b. isTaken reports whether any
// payload has the key.
func findPayload(key payloadKey, b []byte) (_ *sharedPayload, isTaken bool) {
	t := &queuedPayloads
	t.mu.Lock()
	s := t.byKey[key]
	if s != nil {
		s.refs.Add(1)
	}
	t.mu.Unlock()
	if s != nil && !bytes.Equal(s.bytes, b) {
		s.release()
		return nil, true
	}
	return s, s != nil
}

// msgSharing is what a Msg knows about the copies of its contents in outbound queues.
type msgSharing struct {
	shared      *sharedPayload // the end of Msg.Wire, or nil; the Msg has one reference
	hasReceiver bool
	mayRecur    bool // the same contents are delivered to other receivers as another Msg
}

// endSharing is called when the contents change, or the message has been delivered.
func (s *msgSharing) endSharing() {
	if s.shared != nil {
		s.shared.release()
	}
	*s = msgSharing{}
}

// share is called before a message of more than minSharedBytes is queued for a receiver. It sets m.shared, unless the
// receiver gets a copy.
func (p *Publisher) share(m *Msg) {
	if m.shared != nil {
		return
	}
	b := m.Wire
	if m.HdrLen < minSharedBytes { // a small header block is left out, because it differs between gets
		b = b[m.HdrLen:]
	}
	mayBeStored := !m.From.IsClient() && (m.HdrLen > 0 || len(m.DeliverSubject) > 0)
	switch {
	case len(b) < minSharedBytes:
	case m.mayRecur, len(b) >= bufpool.MinInterned && (mayBeStored || !p.IsFirstFrame(m)):
		m.shared = findOrCopyPayload(b)
	case m.hasReceiver || len(b) >= blockBytes: // most messages have one receiver, for which a copy is faster
		m.shared = newSharedPayload(len(b), b)
	}
	m.hasReceiver = true
}

// sharePayload returns a reference to a shared payload and the part of it that equals payload, or nil if the receiver
// gets a copy. payload has at least minSharedBytes.
func (p *Publisher) sharePayload(payload []byte) (*sharedPayload, []byte) {
	if p.depth > 0 {
		m := &p.frames[p.depth-1]
		if len(m.Wire) == m.HdrLen+len(payload)+len(crlf) && &m.Wire[m.HdrLen] == &payload[0] {
			p.share(m)
			s := m.shared
			if s == nil {
				return nil, nil
			}
			s.refs.Add(1)
			end := len(s.bytes) - len(crlf)
			return s, s.bytes[end-len(payload) : end]
		}
	}
	if len(payload) < bufpool.MinInterned {
		return nil, nil
	}
	s := findOrCopyPayload(payload)
	return s, s.bytes
}

package core

// This file is on the hot path of message handling.

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"sync"
)

// Any replica may serve a direct get, but the result must include every write that was acknowledged to the requesting
// connection. So the acknowledgement of a write carries the stream's position, the connection's server remembers that
// position, and the connection's direct gets carry it to the replica. [JC-83]
//
// The alternative is to record each write when it is published, which would need no position on acknowledgements. But
// that would cost a lookup for every request, and the server could not tell when a write in progress has completed.

// StreamPosition is a point in the history of a stream. The zero value means no position.
type StreamPosition struct {
	Stream  uint64 `json:"stream"`  // hash of the account and stream names; see StreamKey
	Created int64  `json:"created"` // the stream's creation time in Unix nanoseconds; higher for a recreated stream
	Index   uint64 `json:"index"`   // index of an entry in the stream's Raft log
	// NextSeq lets a mirror tell whether it has the writes: it has once it expects this sequence or a later one. It is
	// 0 if a mirror does not repeat one of them, such as a purge.
	NextSeq uint64 `json:"-"`
}

// LatestPosition is a special value for Position.Created and Position.Index. It is higher than any real value, so a
// request that requires it can be served only by the stream's leader.
const LatestPosition = math.MaxInt64

// Before reports whether a is earlier than b. Both must refer to the same stream name.
func (a StreamPosition) Before(b StreamPosition) bool {
	return a.Created < b.Created || (a.Created == b.Created && a.Index < b.Index)
}

// StreamKey returns the value of Position.Stream for a stream of an account. It uses a cryptographic hash because one
// connection may use the streams of several accounts, and an account could otherwise choose a name that collides with
// another account's stream.
func StreamKey(account string, stream []byte) uint64 {
	var buf [128]byte
	sum := sha256.Sum256(append(append(append(buf[:0], stream...), '.'), account...))
	return binary.BigEndian.Uint64(sum[:])
}

// positionRole says why a message carries a stream position.
type positionRole byte

const (
	noPosition      positionRole = 0
	positionWritten positionRole = 'W' // the message acknowledges a write, and carries the position of that write
	positionNeeded  positionRole = 'N' // the message is a direct get; a replica must reach the position to serve it
)

func (r positionRole) isValid() bool { return r == positionWritten || r == positionNeeded }

// MinReadPosition returns the stream position that a replica must have reached to serve the direct get m, or the zero
// Position if any replica may serve it.
func (m *Msg) MinReadPosition() StreamPosition {
	if m.role != positionNeeded {
		return StreamPosition{}
	}
	return m.position
}

// RequireLeader marks the direct get m so that only the leader of the named stream serves it.
func (m *Msg) RequireLeader(stream string) {
	m.role, m.position = positionNeeded, StreamPosition{Stream: StreamKey(m.Account.name, []byte(stream)), Created: LatestPosition, Index: LatestPosition}
}

// PublishAck publishes the acknowledgement of a write to a stream, and attaches the write's position unless it is zero.
// The connections that receive the acknowledgement remember the position, so that their later direct gets see the
// write.
func (p *Publisher) PublishAck(intent PublishIntent, at StreamPosition, acc *Account, subject, header, payload []byte) bool {
	m := p.PushFrame()
	if m == nil {
		return false
	}
	m.Account = acc
	m.Subject = subject
	m.intent = intent
	m.SetContent(header, payload)
	if at != (StreamPosition{}) {
		m.role, m.position = positionWritten, at
		p.RecordWrittenPosition(m)
	}
	p.logInternalMsg(m)
	delivered := p.Publish(m)
	p.PopFrame()
	return delivered
}

// WrittenPosition returns the position of the write that m acknowledges, or the zero position. Whoever passes m on as a
// new message must attach it to that one.
func (m *Msg) WrittenPosition() StreamPosition {
	if m.role != positionWritten {
		return StreamPosition{}
	}
	return m.position
}

// RecordWrittenPosition records the stream position of the write that m acknowledges, in each client and leafnode
// connection that subscribes to m's subject. It does nothing if m is not such an acknowledgement. Call it before
// Publish, and again whenever m gets a new subject. It is a separate step because a check during delivery would slow
// down all other messages.
func (p *Publisher) RecordWrittenPosition(m *Msg) {
	if m.role != positionWritten || m.Account == nil || IsGatewayReply(m.Subject) {
		return
	}
	r := p.Match(m.Account, m.Subject)
	recordWrittenPosition(r.Plain, m.position)
	for i := range r.Queues {
		recordWrittenPosition(r.Queues[i].Members, m.position)
	}
}

func recordWrittenPosition(subs []*Subscription, at StreamPosition) {
	for _, sub := range subs {
		c := sub.conn
		if c == nil || !isClientOrLeafnode(c.Kind()) {
			continue
		}
		if c.writtenPositions.Load() == nil {
			c.writtenPositions.CompareAndSwap(nil, &writtenPositions{byStream: make(map[uint64]StreamPosition)})
		}
		c.writtenPositions.Load().record(at)
	}
}

const directPrefix = apiPrefix + "DIRECT.GET."

// setMinReadPosition checks whether m is a direct get, and if so attaches the position of the last write to that stream
// that was acknowledged to the requesting connection.
func (p *Publisher) setMinReadPosition(m *Msg) {
	if p.conn == nil || m.From != p.kind {
		return
	}
	w := p.conn.writtenPositions.Load()
	if w == nil {
		return
	}
	if rest, ok := cutPrefix(m.Subject, directPrefix); ok {
		stream, _, _ := bytes.Cut(rest, []byte("."))
		if at, ok := w.find(StreamKey(m.Account.name, stream)); ok {
			m.role, m.position = positionNeeded, at
		}
	}
}

// maxRememberedStreams is the maximum number of streams whose position one connection remembers.
const maxRememberedStreams = 1024

// writtenPositions records, for each stream, the position of the latest write that was acknowledged to a connection.
type writtenPositions struct {
	mu         sync.Mutex // guards the fields below
	byStream   map[uint64]StreamPosition
	overflowed bool // byStream was full, so the writes to some streams were not recorded
}

func (w *writtenPositions) record(at StreamPosition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch old, known := w.byStream[at.Stream]; {
	case !known && len(w.byStream) >= maxRememberedStreams:
		w.overflowed = true
	case !known || old.Created < at.Created:
		w.byStream[at.Stream] = at
	case old.Created == at.Created:
		w.byStream[at.Stream] = old.merge(at)
	}
}

// merge returns the position that has the writes of both a and b, which must be in the same stream.
func (a StreamPosition) merge(b StreamPosition) StreamPosition {
	a.Index = max(a.Index, b.Index)
	if a.NextSeq == 0 || b.NextSeq == 0 {
		a.NextSeq = 0
	} else {
		a.NextSeq = max(a.NextSeq, b.NextSeq)
	}
	return a
}

// find returns the position that a replica of the stream must have reached before it may serve this connection's direct
// gets. It returns false if any replica may serve them.
func (w *writtenPositions) find(stream uint64) (StreamPosition, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if at, known := w.byStream[stream]; known {
		return at, true
	}
	return StreamPosition{Stream: stream, Created: LatestPosition, Index: LatestPosition}, w.overflowed
}

// positionBytes is the size of an encoded StreamPosition, whose three numbers are big endian.
const positionBytes = 3 * 8

func (a StreamPosition) appendBytes(dst []byte) []byte {
	for _, n := range [...]uint64{a.Stream, uint64(a.Created), a.Index} {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	return dst
}

func positionFromBytes(b []byte) StreamPosition {
	return StreamPosition{Stream: binary.BigEndian.Uint64(b), Created: int64(binary.BigEndian.Uint64(b[8:])), Index: binary.BigEndian.Uint64(b[16:])}
}

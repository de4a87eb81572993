package core

// Hot path.

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"math"
	"sync"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// A direct get may be served by any replica, and must not miss what was acknowledged to its connection. So the
// acknowledgement of a write carries the stream's position, the server of the connection remembers it, and the
// connection's direct gets carry it to the replica. [JC-83]
//
// Noting writes as they are published would need no mark on acknowledgements. But that costs every request a
// lookup, and cannot tell when a write that is in progress has ended.

// Position is a point in the history of a stream. The zero value is none.
type Position struct {
	Stream  uint64 `json:"stream"`  // see StreamKey
	Created int64  `json:"created"` // Unix nanoseconds; higher for each new stream of the name
	Index   uint64 `json:"index"`   // of an entry in the stream's log
}

// Latest is a Position's Created or Index that no replica has: only a leader knows what it stands for.
const Latest = math.MaxInt64

// Before reports whether a is earlier than b in the history of one stream name.
func (a Position) Before(b Position) bool {
	return a.Created < b.Created || a.Created == b.Created && a.Index < b.Index
}

// StreamKey returns the key for a stream's name in a Position. The hash is a strong one because a connection
// may use the streams of several accounts, which choose their names.
func StreamKey(account string, stream []byte) uint64 {
	var buf [128]byte
	sum := sha256.Sum256(append(append(append(buf[:0], stream...), '.'), account...))
	return binary.BigEndian.Uint64(sum[:])
}

// positionRole is what a message's position means.
type positionRole byte

const (
	noPosition      positionRole = 0
	positionWritten positionRole = 'W' // the message acknowledges the writes up to there
	positionNeeded  positionRole = 'N' // the message is a direct get that must see them
)

// NeededPosition returns the position that a direct get must not miss, zero for none.
func (m *Msg) NeededPosition() Position {
	if m.role != positionNeeded {
		return Position{}
	}
	return m.position
}

// PublishAck is PublishFor for the acknowledgement of a write. Its receivers' later direct gets see at least
// the position at, unless that is zero.
func (p *Publisher) PublishAck(intent Intent, at Position, acc *Account, subject, header, payload []byte) bool {
	m := p.Push()
	if m == nil {
		return false
	}
	m.Account, m.Subject, m.intent = acc, subject, intent
	m.setWire(header, payload)
	if at != (Position{}) {
		m.role, m.position = positionWritten, at
		p.NoteWritten(m)
	}
	p.logInternal(m)
	delivered := p.Publish(m)
	p.Pop()
	return delivered
}

// NoteWritten makes the clients and leafnodes that m is about to reach remember its position, if it
// acknowledges a write. Call it before Publish whenever such a message has a new subject: a check in deliver
// would cost every message.
func (p *Publisher) NoteWritten(m *Msg) {
	if m.role != positionWritten || m.Account == nil || IsGatewayReply(m.Subject) {
		return
	}
	r := p.match(m.Account, m.Subject)
	noteWritten(r.Plain, m.position)
	for i := range r.Queues {
		noteWritten(r.Queues[i].Members, m.position)
	}
}

func noteWritten(subs []*Subscription, at Position) {
	for _, sub := range subs {
		c := sub.conn
		if c == nil || !entersSystem(c.Kind()) {
			continue
		}
		if c.written.Load() == nil {
			c.written.CompareAndSwap(nil, &writtenPositions{byStream: make(map[uint64]Position)})
		}
		c.written.Load().note(at)
	}
}

const directPrefix = apiPrefix + "DIRECT.GET."

// markRead gives a direct get the position up to which its connection has written to the stream.
func (p *Publisher) markRead(m *Msg) {
	if p.conn == nil || m.From != p.kind {
		return
	}
	w := p.conn.written.Load()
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

// maxWrittenStreams is the number of streams whose position one connection remembers.
const maxWrittenStreams = 1024

// writtenPositions are the latest positions that were acknowledged to a connection.
type writtenPositions struct {
	mu         sync.Mutex // guards the fields below
	byStream   map[uint64]Position
	overflowed bool // there were writes to streams that are not in byStream
}

func (w *writtenPositions) note(at Position) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch old, known := w.byStream[at.Stream]; {
	case !known && len(w.byStream) >= maxWrittenStreams:
		w.overflowed = true
	case !known || old.Before(at):
		w.byStream[at.Stream] = at
	}
}

// find returns what a direct get of a stream must not miss, and false if any replica will do.
func (w *writtenPositions) find(stream uint64) (Position, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if at, known := w.byStream[stream]; known {
		return at, true
	}
	return Position{Stream: stream, Created: Latest, Index: Latest}, w.overflowed
}

// On routes and gateways a position travels as the name of a queue group, like an intent. No
// subscription may have such a name, so nobody can make a server send one. The numbers are big endian,
// in base64.
//
//	0     3      4                                      36
//	+-----+------+------------+------------+------------+
//	| $_@ | role | stream (8) | created(8) | index (8)  |
//	+-----+------+------------+------------+------------+
const (
	positionPrefix    = "$_@"
	positionBytes     = 3 * 8
	positionMarkBytes = len(positionPrefix) + 1 + positionBytes/3*4
)

// isPositionMark reports whether the name of a queue group has the form of a position.
func isPositionMark(name []byte) bool {
	return len(name) == positionMarkBytes && subject.HasPrefix(name, positionPrefix)
}

// markPosition adds m's position, if it has one, to the target's queue groups. A leafnode has other
// streams under the same names, and gets none.
func (t *linkTarget) markPosition(m *Msg) {
	if m.role == noPosition || t.conn.Kind().IsLeafnode() {
		return
	}
	var b [positionBytes]byte
	binary.BigEndian.PutUint64(b[0:], m.position.Stream)
	binary.BigEndian.PutUint64(b[8:], uint64(m.position.Created))
	binary.BigEndian.PutUint64(b[16:], m.position.Index)
	t.addQueue(positionPrefix)
	name := &t.queues[len(t.queues)-1]
	*name = base64.RawURLEncoding.AppendEncode(append(*name, byte(m.role)), b[:])
}

// readPosition sets m's position from a mark that another server has sent.
func (p *Publisher) readPosition(m *Msg, mark []byte) {
	var b [positionBytes]byte
	n, err := base64.RawURLEncoding.Decode(b[:], mark[len(positionPrefix)+1:])
	role := positionRole(mark[len(positionPrefix)])
	if err != nil || n != len(b) || role != positionWritten && role != positionNeeded || p.kind.IsLeafnode() {
		return
	}
	m.role = role
	m.position = Position{binary.BigEndian.Uint64(b[0:]), int64(binary.BigEndian.Uint64(b[8:])), binary.BigEndian.Uint64(b[16:])}
	p.NoteWritten(m)
}

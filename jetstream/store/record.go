package store

import (
	"bytes"
	"math"
	"time"

	"github.com/midge-nats/midge/internal/base/bufpool"
)

// MaxRecordBytes is the maximum combined size of a message's subject, headers and payload. [J-22: step 2]
const MaxRecordBytes = 32 << 20

// TTLNever is the value of Record.TTL for a message that never expires, not even through max_age. [J-17: Nats-TTL]
const TTLNever time.Duration = -1

// Rollup specifies which earlier messages a new message replaces: those on its subject, or all in the stream. They
// are removed in the same atomic step that stores the new message. [J-28]
type Rollup uint8

// The values of the Nats-Rollup header.
const (
	RollupNone Rollup = iota
	RollupSubject
	RollupAll
	// RollupMatching is like RollupSubject, but the subject is a valid filter, and its wildcards match other subjects.
	RollupMatching
)

// Record is one message.
type Record struct {
	// Seq is the message's stream sequence. If it is 0, Append assigns the next sequence. Otherwise it must be above
	// the stream's last sequence, and the sequences in between are skipped, as mirrors require. Append sets Seq to 0
	// if it refuses the record.
	Seq uint64
	// Time is when the message was stored, in Unix nanoseconds, according to the leader's clock.
	Time int64
	// TTL is the lifetime of this message; 0 means the stream's max_age.
	TTL     time.Duration
	Subject []byte
	// Header is the whole header block including the NATS/1.0 line, or empty.
	Header  []byte
	Payload []byte

	// Rollup tells Append which earlier messages this message replaces. The field itself is not stored.
	Rollup Rollup
	// IsMarker is set for a delete marker, which Limits.DiscardNew does not refuse. The field itself is not stored.
	IsMarker bool
	// Err is set by Append to the reason why it refused this record.
	Err error
	// Evicted is the number of messages that Append removed to make space for this message, and EvictedSubject is the
	// subject of the last of them. Evicted does not count messages that were replaced through a rollup or the
	// per-subject limit.
	Evicted        int
	EvictedSubject []byte

	buf      []byte // reusable storage for Subject, Header and Payload; see Bytes
	isPooled bool   // buf comes from bufpool and goes back to it; see Release
}

// Expires returns the time at which the record's TTL ends, in Unix nanoseconds, or 0 if its TTL is 0 or TTLNever.
func (r *Record) Expires() int64 {
	if r.TTL <= 0 {
		return 0
	}
	return Later(r.Time, r.TTL)
}

// Later returns the time d after unixNano, in Unix nanoseconds. Instead of overflowing, it returns math.MaxInt64, which
// is in the year 2262.
func Later(unixNano int64, d time.Duration) int64 {
	if unixNano > 0 && int64(d) > math.MaxInt64-unixNano {
		return math.MaxInt64
	}
	return unixNano + int64(d)
}

// The range of times that Unix nanoseconds can represent.
var minTime, maxTime = time.Unix(0, math.MinInt64), time.Unix(0, math.MaxInt64)

// Nanos returns t in Unix nanoseconds, clamped to the range of an int64.
func Nanos(t time.Time) int64 {
	switch {
	case t.After(maxTime):
		return math.MaxInt64
	case t.Before(minTime):
		return math.MinInt64
	}
	return t.UnixNano()
}

// Bytes resizes the record's own buffer to n bytes and returns it, so that a store can read a message into it. It
// invalidates the record's previous contents.
func (r *Record) Bytes(n int) []byte {
	switch {
	case n <= cap(r.buf):
	case r.isPooled:
		bufpool.Put(r.buf)
		r.buf = bufpool.Get(n)
	default:
		r.buf = make([]byte, n, max(n+n/4, 512))
	}
	r.buf = r.buf[:n]
	return r.buf
}

// Release gives up the record's own buffer, for a record that is kept between its uses. It invalidates Subject, Header
// and Payload. From then on the record borrows its buffer from a pool, and must not be copied.
func (r *Record) Release() {
	bufpool.Put(r.buf)
	r.buf, r.isPooled = nil, true
	r.Subject, r.Header = nil, nil
	r.Payload = nil
}

// SetBody copies subject, header and payload into the record's own buffer.
func (r *Record) SetBody(subject, header, payload []byte) {
	b := r.Bytes(len(subject) + len(header) + len(payload))
	n := copy(b, subject)
	m := n + copy(b[n:], header)
	copy(b[m:], payload)
	r.Subject = b[:n:n]
	r.Header = b[n:m:m]
	r.Payload = b[m:]
}

// Equal reports whether two records hold the same message.
func (r *Record) Equal(o *Record) bool {
	return r.Seq == o.Seq && r.Time == o.Time && r.TTL == o.TTL && bytes.Equal(r.Subject, o.Subject) &&
		bytes.Equal(r.Header, o.Header) && bytes.Equal(r.Payload, o.Payload)
}

// FileMsgBytes returns how many bytes a message counts toward a file stream's state.bytes, max_bytes and account usage,
// given the lengths of its parts. It uses nats-server's formula, not the actual size of the message's frame on disk.
// [J-25: A 8.6]
func FileMsgBytes(subject, header, payload int) uint64 {
	n := 30 + subject + payload
	if header > 0 {
		n += 4 + header
	}
	return uint64(n)
}

// MemoryMsgBytes returns how many bytes a message counts toward a memory stream's state and limits, given the lengths
// of its parts. [J-25: A 8.6]
func MemoryMsgBytes(subject, header, payload int) uint64 {
	return uint64(16 + subject + header + payload)
}

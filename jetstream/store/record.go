package store

import (
	"bytes"
	"math"
	"time"
)

// MaxRecordBytes bounds subject, headers and payload of one message together.
// [J-22: step 2]
const MaxRecordBytes = 32 << 20

// TTLNever as a Record.TTL exempts the message from max_age. [J-17: Nats-TTL]
const TTLNever time.Duration = -1

// Rollup is what a message replaces: when it is stored, everything before it on its
// subject or in the stream is removed in the same atomic step. [J-28]
type Rollup uint8

// The values of the Nats-Rollup header.
const (
	RollupNone Rollup = iota
	RollupSubject
	RollupAll
)

// Record is one message.
type Record struct {
	// Seq is assigned by Append if 0; otherwise it must be above the last
	// sequence, and those between are skipped (mirrors). Append sets it to 0 in
	// a refused record.
	Seq uint64
	// Time is the time of storing in Unix nanoseconds, from the leader's clock.
	Time int64
	// TTL is the lifetime of this message; 0 means the stream's max_age.
	TTL     time.Duration
	Subject []byte
	// Header is the whole header block including the NATS/1.0 line, or empty.
	Header  []byte
	Payload []byte

	// Rollup is an instruction to Append, and is not stored.
	Rollup Rollup
	// Err is why Append has refused this record.
	Err error
	// Evicted is how many messages Append has removed to make space for this one, and EvictedSubject is the
	// subject of the last of them. Those that it replaces do not count.
	Evicted        int
	EvictedSubject []byte

	buf []byte
}

// Expires returns when the TTL of the record ends, in Unix nanoseconds; 0 is never.
func (r *Record) Expires() int64 {
	if r.TTL <= 0 {
		return 0
	}
	return Later(r.Time, r.TTL)
}

// Later returns at + d in Unix nanoseconds. It saturates at the largest value, in the year 2262.
func Later(at int64, d time.Duration) int64 {
	if at > 0 && int64(d) > math.MaxInt64-at {
		return math.MaxInt64
	}
	return at + int64(d)
}

// The range of times that Unix nanoseconds can represent.
var firstTime, lastTime = time.Unix(0, math.MinInt64), time.Unix(0, math.MaxInt64)

// Nanos returns t in Unix nanoseconds, clamped to their range.
func Nanos(t time.Time) int64 {
	switch {
	case t.After(lastTime):
		return math.MaxInt64
	case t.Before(firstTime):
		return math.MinInt64
	}
	return t.UnixNano()
}

// Bytes returns the record's own buffer with length n, for a store to fill. It invalidates the record's
// previous contents.
func (r *Record) Bytes(n int) []byte {
	if cap(r.buf) < n {
		r.buf = make([]byte, n, max(n+n/4, 512))
	}
	r.buf = r.buf[:n]
	return r.buf
}

// SetBody copies subject, header and payload into the record's own buffer.
func (r *Record) SetBody(subject, header, payload []byte) {
	b := r.Bytes(len(subject) + len(header) + len(payload))
	n := copy(b, subject)
	m := n + copy(b[n:], header)
	copy(b[m:], payload)
	r.Subject, r.Header, r.Payload = b[:n:n], b[n:m:m], b[m:]
}

// Equal reports whether two records hold the same message.
func (r *Record) Equal(o *Record) bool {
	return r.Seq == o.Seq && r.Time == o.Time && r.TTL == o.TTL && bytes.Equal(r.Subject, o.Subject) &&
		bytes.Equal(r.Header, o.Header) && bytes.Equal(r.Payload, o.Payload)
}

// FileMsgBytes returns what a message counts for in a file stream: state.bytes, max_bytes and account
// usage. It is nats-server's formula, not the size of our frames. [J-25: A 8.6]
func FileMsgBytes(subject, header, payload int) uint64 {
	n := 30 + subject + payload
	if header > 0 {
		n += 4 + header
	}
	return uint64(n)
}

// MemoryMsgBytes returns what a message counts for in a memory stream. [J-25: A 8.6]
func MemoryMsgBytes(subject, header, payload int) uint64 {
	return uint64(16 + subject + header + payload)
}

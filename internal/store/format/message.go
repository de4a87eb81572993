package format

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/midge-nats/midge/jetstream/store"
)

// This file is on the hot path of message handling.

// Layout of a message frame's body. In an encrypted frame the fields before the subject are not encrypted, but are
// authenticated.
//
//	0     2     10     18     22     26         26 or 34
//	+-----+-----+------+------+------+- - - - -+---------+--------+---------+- - - +
//	| sub | seq | time | hdr  | pay  | ttl     | subject | header | payload | tag  |
//	+-----+-----+------+------+------+- - - - -+---------+--------+---------+- - - +
//	  2     8     8      4      4      8         sub       hdr      pay       16
//
// sub, hdr and pay are the uncompressed lengths of the subject, header and payload in bytes. time is in Unix
// nanoseconds. ttl is present only with flagTTL; it is in nanoseconds, and -1 means that the message never expires.
// With flagS2, the header and payload are one S2 block. With flagEncrypted, everything from the subject on is
// encrypted and followed by the authentication tag.
const messageFixedBytes = 26

// MinMessageSize is the smallest size of a message frame in bytes. MessageOverhead is the largest number of bytes that
// a message frame adds to the subject, header and payload.
const (
	MinMessageSize  = FrameOverhead + messageFixedBytes
	MessageOverhead = MinMessageSize + 8 + tagBytes
)

// messageHead is the fixed part of a message body.
type messageHead struct {
	seq        uint64
	time       int64
	ttl        int64
	subjectLen int
	headerLen  int
	payloadLen int
}

// AppendMessage appends the frame of a message that will be stored at offset off. The packed argument is the result of
// Pack for the message, or nil to store the message uncompressed.
func (c *Codec) AppendMessage(b []byte, off int64, r *store.Record, packed []byte) []byte {
	start := len(b)
	return c.FinishFrame(appendMessageBody(c.BeginFrame(b, KindMessage, messageFlags(r, packed)), r, packed), start, off)
}

func messageFlags(r *store.Record, packed []byte) (flags byte) {
	if r.TTL != 0 {
		flags |= flagTTL
	}
	if packed != nil {
		flags |= flagS2
	}
	return flags
}

func appendMessageBody(b []byte, r *store.Record, packed []byte) []byte {
	b = binary.LittleEndian.AppendUint16(b, uint16(len(r.Subject)))
	b = binary.LittleEndian.AppendUint64(b, r.Seq)
	b = binary.LittleEndian.AppendUint64(b, uint64(r.Time))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(r.Header)))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(r.Payload)))
	if r.TTL != 0 {
		b = binary.LittleEndian.AppendUint64(b, uint64(r.TTL))
	}
	b = append(b, r.Subject...)
	if packed != nil {
		return append(b, packed...)
	}
	return append(append(b, r.Header...), r.Payload...)
}

// parseMessageHead decodes the fixed part of a message frame. It checks that the lengths in it agree with the size of
// the frame; for a compressed message only a partial check is possible.
func parseMessageHead(f Frame) (h messageHead, ok bool) {
	b, flags := f.Body(), f[5]
	rest := len(f) - checksumBytes - unencryptedBytes(KindMessage, flags)
	if rest < 0 {
		return h, false
	}
	h = messageHead{
		subjectLen: int(binary.LittleEndian.Uint16(b)),
		seq:        binary.LittleEndian.Uint64(b[2:]),
		time:       int64(binary.LittleEndian.Uint64(b[10:])),
		headerLen:  int(binary.LittleEndian.Uint32(b[18:])),
		payloadLen: int(binary.LittleEndian.Uint32(b[22:])),
	}
	if flags&flagTTL != 0 {
		h.ttl = int64(binary.LittleEndian.Uint64(b[messageFixedBytes:]))
	}
	if flags&flagEncrypted != 0 {
		rest -= tagBytes
	}
	want := h.subjectLen + h.headerLen + h.payloadLen
	if flags&flagS2 != 0 {
		return h, rest >= h.subjectLen && h.seq != 0 && want <= MaxFrameBytes
	}
	return h, rest == want && h.seq != 0
}

// MessageSeq returns the sequence of the message in a frame.
func MessageSeq(f Frame) (seq uint64, ok bool) {
	h, ok := parseMessageHead(f)
	return h.seq, ok
}

// PeekSubject returns the subject of the frame with which b begins, and the bytes after that frame. It verifies
// nothing, so the result is only a hint. The subject is nil unless the frame is an unencrypted message, and rest is nil
// if b has no whole frame.
func PeekSubject(b []byte) (subject, rest []byte) {
	if len(b) < FrameOverhead {
		return nil, nil
	}
	n := FrameLen(b)
	if n == 0 || n > len(b) {
		return nil, nil
	}
	f := Frame(b[:n])
	start := unencryptedBytes(KindMessage, f.Flags())
	if f.Kind() != KindMessage || f.Encrypted() || start > n {
		return nil, b[n:]
	}
	return f[start:min(n, start+int(binary.LittleEndian.Uint16(f.Body())))], b[n:]
}

// IsMessageWithSeq reports whether head, the first MinMessageSize bytes of a frame, begins a message with the sequence
// seq.
func IsMessageWithSeq(head []byte, seq uint64) bool {
	return Kind(head[4]) == KindMessage && binary.LittleEndian.Uint64(head[FrameHeaderBytes+2:]) == seq
}

// DecodeMessage decodes a verified message frame into a record. The frame must be in the record's own buffer, because
// the record's slices alias the frame unless the message is compressed.
func (c *Codec) DecodeMessage(f Frame, off int64, into *store.Record) error {
	if f.Kind() != KindMessage {
		return ErrFrame
	}
	h, ok := parseMessageHead(f)
	if !ok {
		return ErrFrame
	}
	area, err := c.decryptFrame(f, unencryptedBytes(KindMessage, f[5]), off)
	if err != nil {
		return err
	}
	into.Seq = h.seq
	into.Time = h.time
	into.TTL = time.Duration(h.ttl)
	into.Rollup, into.Err = store.RollupNone, nil
	if f[5]&flagS2 != 0 {
		return decompressRecord(&h, area, into)
	}
	into.Subject = area[:h.subjectLen:h.subjectLen]
	into.Header = area[h.subjectLen : h.subjectLen+h.headerLen : h.subjectLen+h.headerLen]
	into.Payload = area[h.subjectLen+h.headerLen:]
	return nil
}

// CompressedBlock returns the compressed block with the header and payload of a message frame, or nil if they are not
// compressed. The frame must have been decoded successfully before. CompressedBlock decrypts the frame in place.
func (c *Codec) CompressedBlock(f Frame, off int64) []byte {
	if f[5]&flagS2 == 0 {
		return nil
	}
	h, _ := parseMessageHead(f)
	area, _ := c.decryptFrame(f, unencryptedBytes(KindMessage, f[5]), off)
	return area[h.subjectLen:]
}

// minCompressBytes is the smallest size in bytes for which S2 compression is worthwhile.
const minCompressBytes = 128

// CompressRecord compresses a message's headers and payload into one S2 block, which aliases scratch. It returns nil if
// compression would save too little.
func CompressRecord(r *store.Record, scratch *[]byte) []byte {
	n := len(r.Header) + len(r.Payload)
	if n < minCompressBytes {
		return nil
	}
	limit := s2.MaxEncodedLen(n)
	if cap(*scratch) < n+limit {
		*scratch = make([]byte, n+limit)
	}
	raw := append(append((*scratch)[:0], r.Header...), r.Payload...)
	packed := s2.Encode((*scratch)[n:n+limit:n+limit], raw)
	if len(packed) > n-n/8 {
		return nil
	}
	return packed
}

var unpackPool = sync.Pool{New: func() any { return new([]byte) }}

// decompressRecord fills a record from src, which holds the subject followed by the compressed header and payload.
// Because src aliases the record's buffer, it is first copied to a temporary buffer.
func decompressRecord(h *messageHead, src []byte, into *store.Record) error {
	if n, err := s2.DecodedLen(src[h.subjectLen:]); err != nil || n != h.headerLen+h.payloadLen {
		return ErrFrame
	}
	p, ok := unpackPool.Get().(*[]byte)
	if !ok {
		p = new([]byte)
	}
	defer unpackPool.Put(p)
	*p = append((*p)[:0], src...)
	b := into.Bytes(h.subjectLen + h.headerLen + h.payloadLen)
	n := copy(b, (*p)[:h.subjectLen])
	if _, err := s2.Decode(b[n:], (*p)[h.subjectLen:]); err != nil {
		return ErrFrame
	}
	into.Subject = b[:n:n]
	into.Header = b[n : n+h.headerLen : n+h.headerLen]
	into.Payload = b[n+h.headerLen:]
	return nil
}

package natsstore

import (
	"crypto/sha256"
	"encoding/binary"
	"hash"

	"github.com/minio/highwayhash"

	"github.com/midge-nats/midge/jetstream/store"
)

// The layout of a record in a message block. Integers are little endian.
//
//	0        4          12     20     22        22+s     26+s
//	+--------+----------+------+------+---------+--------+--------+---------+----------+
//	| length | sequence | time | slen | subject | hlen   | header | payload | checksum |
//	+--------+----------+------+------+---------+--------+--------+---------+----------+
//	  4        8          8      2      slen      4        hlen     rest      8
//
// hlen and header are present only if bit 31 of length is set. The checksum covers sequence, time, subject, header
// and payload.
const (
	recordHeaderBytes = 22
	checksumBytes     = 8
	minRecordBytes    = recordHeaderBytes + checksumBytes
	maxRecordBytes    = 32 << 20

	headerBit    = 1 << 31 // flag in the length field: the message has a header
	erasedBit    = 1 << 63 // flag in the sequence field: the message was erased
	tombstoneBit = 1 << 62 // flag in the sequence field: the record marks that message as deleted
)

// newChecksum returns the keyed hash with which nats-server computes the checksums of one file or block. The key is the
// SHA-256 digest of name.
func newChecksum(name string) hash.Hash64 {
	key := sha256.Sum256([]byte(name))
	h, err := highwayhash.New64(key[:])
	if err != nil {
		panic(err) // cannot happen: New64 fails only for a key of the wrong length
	}
	return h
}

// parseRecord parses the record at the start of b. It returns the record's length as size, which is 0 if b does not
// start with a valid record. hashedBytes is the number of bytes that it hashed to verify the checksum. The slices in m
// point into b.
func parseRecord(b []byte, sum hash.Hash64) (m store.Record, size, hashedBytes int) {
	if len(b) < minRecordBytes {
		return m, 0, 0
	}
	length := binary.LittleEndian.Uint32(b)
	n := int(length &^ headerBit)
	subject := int(binary.LittleEndian.Uint16(b[20:]))
	body := recordHeaderBytes + subject
	if n < minRecordBytes || n > maxRecordBytes || n > len(b) || body+checksumBytes > n {
		return m, 0, 0
	}
	rest := b[body : n-checksumBytes]
	if length&headerBit != 0 {
		if len(rest) < 4 || uint64(binary.LittleEndian.Uint32(rest)) > uint64(len(rest)-4) {
			return m, 0, 0
		}
		h := 4 + int(binary.LittleEndian.Uint32(rest))
		m.Header, rest = rest[4:h:h], rest[h:]
	}
	m.Subject, m.Payload = b[recordHeaderBytes:body:body], rest
	sum.Reset()
	for _, part := range [][]byte{b[4:20], m.Subject, m.Header, m.Payload} {
		_, _ = sum.Write(part) // a hash never fails
	}
	if sum.Sum64() != binary.LittleEndian.Uint64(b[n-checksumBytes:]) {
		return store.Record{}, 0, n
	}
	m.Seq, m.Time = binary.LittleEndian.Uint64(b[4:]), int64(binary.LittleEndian.Uint64(b[12:]))
	return m, n, n
}

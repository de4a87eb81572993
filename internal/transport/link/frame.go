package link

// This file is on the hot path: most links have a short round-trip time and therefore send uncompressed chunks.

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/midge-nats/midge/internal/base/bufpool"
)

// frameBuilder builds S2 streams that consist of a single uncompressed chunk. It exists because the s2 package would
// copy the data twice, and write the stream identifier, the chunk header and the body separately.
//
// If the socket accepts only part of a frame, the rest is sent before anything else. The caller's next write must begin
// with the bytes that were not reported as written. That write finishes the frame and reports those bytes.
type frameBuilder struct {
	frame     []byte // the most recent frame; its memory is reused
	unwritten []byte // the part of frame that is not yet written to the socket
}

const (
	streamIdentifier = "\xff\x06\x00\x00S2sTwO"
	// frameHeaderBytes is the number of bytes that precede a body: the stream identifier, one byte of chunk type, three
	// bytes of length and four bytes of checksum.
	frameHeaderBytes = len(streamIdentifier) + 8
	// maxBodyBytes is the maximum size of a chunk's body in bytes. It equals the size of the server's largest write to
	// a connection. That is more than Snappy's limit of 64 KiB, but within S2's limit, [maxBlockBytes].
	maxBodyBytes = bufpool.Huge
	// chunkUncompressed is the S2 chunk type for uncompressed data.
	chunkUncompressed = 0x01
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// build builds a new frame from the first maxBodyBytes bytes of p, or all of p if it is shorter.
func (f *frameBuilder) build(p []byte) {
	p = p[:min(len(p), maxBodyBytes)]
	sum := crc32.Checksum(p, castagnoli)
	b := append(f.frame[:0], streamIdentifier...)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(p)+4)<<8|chunkUncompressed)
	b = binary.LittleEndian.AppendUint32(b, sum>>15|sum<<17+0xa282ead8)
	f.frame = append(b, p...)
	f.unwritten = f.frame
}

// advanceWritten records that n more bytes of the frame were written to the socket, and returns how many of them belong
// to the body rather than the header.
func (f *frameBuilder) advanceWritten(n int) int {
	body := len(f.frame) - frameHeaderBytes
	before := min(len(f.unwritten), body)
	f.unwritten = f.unwritten[n:]
	return before - min(len(f.unwritten), body)
}

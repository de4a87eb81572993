package link

// Hot path: links with a short round trip, the usual case, are not compressed.

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/midge-nats/midge/internal/base/bufpool"
)

// frames writes S2 streams of one chunk that is not compressed. The s2 package would copy twice and write
// identifier, header and body one by one.
//
// A socket may take a part of a frame. The rest is sent before anything else, and counts as the beginning of
// the next write.
type frames struct {
	frame []byte // the last one, in memory that stays
	left  []byte // what the socket has not taken of it
}

const (
	identifier = "\xff\x06\x00\x00S2sTwO"
	// frameHeader is how many bytes precede a body: the identifier, the type of
	// the chunk, three bytes of length, four of checksum.
	frameHeader = len(identifier) + 8
	// maxBody is what one chunk carries, in bytes: all that is written at once. S2 allows
	// [maxBlock], where Snappy ends at 64 KiB.
	maxBody = bufpool.Full
	// uncompressed is the type of a chunk.
	uncompressed = 0x01
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// begin makes a frame of as much of p as it holds.
func (f *frames) begin(p []byte) {
	p = p[:min(len(p), maxBody)]
	sum := crc32.Checksum(p, castagnoli)
	b := append(f.frame[:0], identifier...)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(p)+4)<<8|uncompressed)
	b = binary.LittleEndian.AppendUint32(b, sum>>15|sum<<17+0xa282ead8)
	f.frame = append(b, p...)
	f.left = f.frame
}

// countWritten accounts for n bytes that the socket took, and returns how many of them
// belong to the body.
func (f *frames) countWritten(n int) int {
	body := len(f.frame) - frameHeader
	before := min(len(f.left), body)
	f.left = f.left[n:]
	return before - min(len(f.left), body)
}

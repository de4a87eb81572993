package link

// This file is on the hot path: most links have a short round-trip time and therefore send uncompressed chunks.

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/klauspost/compress/s2"

	"github.com/midge-nats/midge/internal/base/bufpool"
)

// frameBuilder holds the S2 stream that is being sent, which is called a frame. It builds uncompressed frames itself,
// because the s2 package would copy the data twice.
//
// If the socket accepts only part of a frame, the rest is sent before anything else. The caller's next write must begin
// with the bytes that were not reported as written. That write finishes the frame and reports those bytes.
type frameBuilder struct {
	frame         []byte // from bufpool; nil once it is written, so that an idle link keeps no memory
	unwritten     []byte // the part of frame that is not yet written to the socket
	numUnreported int    // the caller's bytes in frame that have not been reported as written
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

// newFrame returns an empty buffer for a frame with the given body size. All large frames get the same capacity, so
// that a busy link finds its last buffer in the pool, and in the CPU cache.
func newFrame(bodyBytes int) []byte {
	if bodyBytes > maxBodyBytes/8 {
		bodyBytes = maxBodyBytes
	}
	return bufpool.Get(frameHeaderBytes + bodyBytes)[:0]
}

// build builds a new frame from the first maxBodyBytes bytes of p, or all of p if it is shorter.
func (f *frameBuilder) build(p []byte) {
	p = p[:min(len(p), maxBodyBytes)]
	sum := crc32.Checksum(p, castagnoli)
	b := append(newFrame(len(p)), streamIdentifier...)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(p)+4)<<8|chunkUncompressed)
	b = binary.LittleEndian.AppendUint32(b, sum>>15|sum<<17+0xa282ead8)
	f.frame = append(b, p...)
	f.unwritten = f.frame
	f.numUnreported = len(p)
}

// buildCompressed is like build, but compresses the bytes with w.
func (f *frameBuilder) buildCompressed(p []byte, w *s2.Writer) error {
	p = p[:min(len(p), maxBodyBytes)]
	w.Reset(f)
	if _, err := w.Write(p); err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	f.unwritten = f.frame
	f.numUnreported = len(p)
	return nil
}

// Write implements io.Writer for buildCompressed.
func (f *frameBuilder) Write(b []byte) (int, error) {
	if f.frame == nil {
		f.frame = newFrame(len(b))
	}
	f.frame = bufpool.Append(f.frame, b)
	return len(b), nil
}

// advanceWritten records that n more bytes of the frame were written to the socket, and returns how many of the
// caller's bytes count as written for them. The last of those counts only when the whole frame is written.
func (f *frameBuilder) advanceWritten(n int) int {
	if n == 0 {
		return 0
	}
	before := f.numUnreported
	f.unwritten = f.unwritten[n:]
	if len(f.unwritten) == 0 {
		bufpool.Put(f.frame)
		f.frame, f.unwritten = nil, nil
	}
	f.numUnreported = min(before, len(f.unwritten))
	return before - f.numUnreported
}

package core

// This file is on the hot path of message handling.

import (
	"net"
	"sync"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/base/netx"
)

// outboundBlock is a buffer of a connection's outbound queue. While it is being written, it belongs to the goroutine
// that writes, which must free it or put it back. The zero value stands for no block.
type outboundBlock struct {
	bytes        []byte
	shared       *sharedParts // nil if bytes is all that the block has
	msgs         int64        // running count of the connection's messages, up to the end of this block
	chargedBytes int64        // the block's part of outboundBudget
}

// sharedPart is a part of a shared payload that is sent in the middle of a block. It holds one reference.
type sharedPart struct {
	offset  int // in the block's bytes
	bytes   []byte
	payload *sharedPayload
}

// sharedPartBytes is the memory of a sharedPart, and of its pieces.
const sharedPartBytes = 96

// sharedParts lists the shared parts of a block, and has the state of writing such a block.
type sharedParts struct {
	list []sharedPart
	size int // of all parts

	pieces    [][]byte // the whole block in order, of which none is empty; set when writing begins
	unwritten [][]byte // the end of pieces

	vector  [][]byte    // the pieces of one write to a socket
	buffers net.Buffers // vector, for a write that consumes it

	// chunk is what is left of one write to a transport that takes only one buffer. It stays until it is written,
	// because such a transport may have encoded it already.
	chunk        []byte
	chunkBuffer  []byte // the memory of chunk, unless that is within one piece
	chargedBytes int64  // for chunkBuffer, and for the transport's copy of chunk
}

var idleParts = sync.Pool{New: func() any { return new(sharedParts) }}

// free gives up the block's memory and references.
func (b *outboundBlock) free() {
	bufpool.Put(b.bytes)
	if b.chargedBytes != 0 {
		outboundBudget.Add(-b.chargedBytes)
	}
	if b.shared != nil {
		b.shared.free()
	}
}

func (s *sharedParts) free() {
	for _, part := range s.list {
		part.payload.release()
	}
	s.endChunk()
	clear(s.list)
	clear(s.pieces)
	clear(s.vector[:cap(s.vector)])
	*s = sharedParts{list: s.list[:0], pieces: s.pieces[:0], vector: s.vector[:0]}
	idleParts.Put(s)
}

// unwrittenPieces returns the rest of a block with shared parts.
func (b *outboundBlock) unwrittenPieces() [][]byte {
	s := b.shared
	if len(s.pieces) > 0 {
		return s.unwritten
	}
	from := 0
	for _, part := range s.list {
		if part.offset > from {
			s.pieces = append(s.pieces, b.bytes[from:part.offset])
		}
		s.pieces = append(s.pieces, part.bytes)
		from = part.offset
	}
	if from < len(b.bytes) {
		s.pieces = append(s.pieces, b.bytes[from:])
	}
	s.unwritten = s.pieces
	return s.unwritten
}

// appendUnwritten appends the rest of the block to list, in one or more pieces. It leaves out the shared parts.
func (b *outboundBlock) appendUnwritten(list [][]byte) [][]byte {
	if b.shared == nil {
		return append(list, b.bytes)
	}
	for _, piece := range b.unwrittenPieces() {
		if isSameArray(piece, b.bytes) {
			list = append(list, piece)
		}
	}
	return list
}

// isSameArray reports whether a and b, which are not empty, can be extended to the same last byte.
func isSameArray(a, b []byte) bool { return &a[:cap(a)][cap(a)-1] == &b[:cap(b)][cap(b)-1] }

// nextVector returns the pieces for the next write of a block with shared parts, and their size.
func (b *outboundBlock) nextVector() (vector [][]byte, size int) {
	vector = b.shared.vector[:0]
	for _, piece := range b.unwrittenPieces() {
		if size == blockBytes || len(vector) == netx.MaxBuffers {
			break
		}
		n := min(len(piece), blockBytes-size)
		vector = append(vector, piece[:n])
		size += n
	}
	b.shared.vector = vector
	return vector, size
}

const (
	// minChunkBytes is the size of a TLS record. Smaller writes would cost more system calls.
	minChunkBytes = 16 << 10
	// budgetChunkDivisor limits a chunk to the free budget divided by this. A transport holds a copy of its chunk for
	// as long as the socket is full, and thousands may do so at once.
	budgetChunkDivisor = 128
)

// nextChunk returns the bytes for the next write to a transport that takes only one buffer.
func (b *outboundBlock) nextChunk() []byte {
	s := b.shared
	if s == nil {
		return b.bytes
	}
	if len(s.chunk) > 0 {
		return s.chunk
	}
	pieces := b.unwrittenPieces()
	// Nothing may allocate from here until the chunk is charged. While an allocation waits for the garbage collector,
	// other writers would see the same free budget.
	limit := int(min(max(outboundBudget.Free()/budgetChunkDivisor, minChunkBytes), blockBytes))
	size := 0
	for _, piece := range pieces {
		if len(piece) >= limit && size > 0 { // most of this piece can be written without a copy
			size = max(size, minChunkBytes)
			break
		}
		size += len(piece)
		if size >= limit {
			size = limit
			break
		}
	}
	if size <= len(pieces[0]) {
		outboundBudget.Set(&s.chargedBytes, int64(size))
		s.chunk = pieces[0][:size]
		return s.chunk
	}
	outboundBudget.Set(&s.chargedBytes, int64(2*size))
	s.chunkBuffer = bufpool.Get(size)
	for i, n := 0, 0; n < size; i++ {
		n += copy(s.chunkBuffer[n:], pieces[i])
	}
	s.chunk = s.chunkBuffer
	return s.chunk
}

func (s *sharedParts) endChunk() {
	bufpool.Put(s.chunkBuffer)
	s.chunk, s.chunkBuffer = nil, nil
	outboundBudget.Set(&s.chargedBytes, 0)
}

// advance records that n bytes have been written, and reports whether that completes the block.
func (b *outboundBlock) advance(n int) (isComplete bool) {
	s := b.shared
	if s == nil {
		// Reslicing would reduce the capacity, and the pool would then not take the block back.
		if n > 0 {
			b.bytes = b.bytes[:copy(b.bytes, b.bytes[n:])]
		}
		return len(b.bytes) == 0
	}
	if n < len(s.chunk) {
		s.chunk = s.chunk[n:]
	} else if len(s.chunk) > 0 {
		s.endChunk()
	}
	rest := b.unwrittenPieces()
	for n > 0 && n >= len(rest[0]) {
		n -= len(rest[0])
		rest = rest[1:]
	}
	if n > 0 {
		rest[0] = rest[0][n:]
	}
	s.unwritten = rest
	return len(rest) == 0
}

// tryWrite writes the start of b without blocking, and reports whether the transport has taken all that it was given.
func (c *Conn) tryWrite(b *outboundBlock) (n int, isAll bool) {
	var size int
	var err error
	if w := c.vectorWriterFor(b); w != nil {
		var vector [][]byte
		vector, size = b.nextVector()
		n, err = w.TryWriteBuffers(vector)
	} else {
		chunk := b.nextChunk()
		size = len(chunk)
		n, err = c.tryWriter.TryWrite(chunk)
	}
	return n, err == nil && n == size
}

// write writes the start of b, and waits until the transport has taken it.
func (c *Conn) write(b *outboundBlock) (int, error) {
	if c.vectorWriterFor(b) == nil {
		return c.nc.Write(b.nextChunk())
	}
	b.shared.buffers, _ = b.nextVector()
	return netx.WriteBuffers(c.nc, &b.shared.buffers)
}

// vectorWriterFor returns nil unless b has several pieces, and the transport can write them together.
func (c *Conn) vectorWriterFor(b *outboundBlock) *netx.NonBlockingWriter {
	if b.shared == nil {
		return nil
	}
	return netx.AsVectorWriter(c.tryWriter)
}

package link

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/midge-nats/midge/internal/base/netx"
)

// Conn compresses the data written to a connection and decompresses the data read from it. Only one goroutine may
// read, and only one goroutine at a time may write.
//
// Data is decompressed block by block as it is read, so a small malicious packet cannot expand to more memory than
// one S2 block.
type Conn struct {
	net.Conn

	// Immutable after construction.
	compression Compression
	auto        bool           // the negotiated mode is Auto
	start       time.Time      // when NewConn was called
	tryWriter   netx.TryWriter // nil if the connection supports only blocking writes

	// Used only by the goroutine that reads.
	raw    *bufio.Reader
	in     *s2.Reader    // decompresses raw; nil between two blocks
	minRTT time.Duration // shortest round-trip time measured so far; 0 until the first measurement

	// Used only by the goroutine that writes.
	frames   frameBuilder
	out      *s2.Writer
	outLevel string // compression level that the out field was created for

	level atomic.Pointer[string] // compression level of the next write
}

const (
	// maxBlockBytes is the size of the largest block that is decompressed. It is the limit of the S2 format.
	// [S2: 4 MiB]
	maxBlockBytes = 4 << 20
	// initialBlockSize is the initial size of the reader's block buffer, and the block size of the writer.
	initialBlockSize = 64 << 10
	// readBufferBytes is the size of the read buffer, which lets one read from the socket fetch the headers and bodies
	// of several small blocks.
	readBufferBytes = 16 << 10
)

// idleReaders lends a link its decompressor for one block at a time, because a decompressor keeps the size of the
// largest block that it has seen. Blocks are independent of each other.
var idleReaders = sync.Pool{New: func() any {
	return s2.NewReader(nil, s2.ReaderMaxBlockSize(maxBlockBytes), s2.ReaderAllocBlock(initialBlockSize), s2.ReaderIgnoreStreamIdentifier())
}}

// NewConn returns a Conn that compresses the traffic on nc. The mode argument is the result of Compression.Negotiate.
func NewConn(nc net.Conn, mode string, c Compression) *Conn {
	l := &Conn{Conn: nc, compression: c, auto: mode == Auto, start: time.Now(), tryWriter: netx.NewTryWriter(nc)}
	l.raw = bufio.NewReaderSize(nc, readBufferBytes)
	if l.auto {
		mode = c.levelForRTT(0)
	}
	l.level.Store(&mode)
	return l
}

// NetConn returns the underlying connection, so that callers can reach its TLS state.
func (l *Conn) NetConn() net.Conn { return l.Conn }

// Read reads decompressed bytes. The time from NewConn until the first bytes arrive is an upper bound of the
// round-trip time, so Read records it as the first measurement.
func (l *Conn) Read(p []byte) (int, error) {
	if l.minRTT == 0 {
		if err := l.readRefusal(); err != nil {
			return 0, err
		}
	}
	if l.in == nil {
		if _, err := l.raw.Peek(1); err != nil {
			return 0, err
		}
		l.in = idleReaders.Get().(*s2.Reader)
		l.in.Reset(l.raw)
	}
	n, err := l.in.Read(p)
	if n < len(p) && err == nil { // the block has ended
		l.in.Reset(nil)
		idleReaders.Put(l.in)
		l.in = nil
	}
	if l.minRTT == 0 && n > 0 {
		l.minRTT = max(time.Since(l.start), 1)
	}
	return n, err
}

// readRefusal returns the -ERR that the other server has sent in place of its first block. That happens on a stalled
// link: the server's authentication timeout ends before it has learned that the link is compressed.
func (l *Conn) readRefusal() error {
	first, err := l.raw.Peek(1)
	if err != nil || first[0] == streamIdentifier[0] {
		return err
	}
	if first[0] != '-' {
		return s2.ErrCorrupt
	}
	line, _ := l.raw.ReadSlice('\n') // a part of the line is worth reporting too
	return fmt.Errorf("the other server sent %.200q", bytes.TrimSpace(line))
}

// Write sends all of p. Each write starts a new S2 stream, as the other server expects. After a timeout, the next write
// must begin with the bytes of p that were not sent. [route.md 8]
func (l *Conn) Write(p []byte) (done int, err error) {
	for done < len(p) {
		if len(l.frames.unwritten) == 0 {
			if err := l.buildFrame(p[done:]); err != nil {
				return done, err
			}
		}
		n, err := l.Conn.Write(l.frames.unwritten)
		done += l.frames.advanceWritten(n)
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// TryWrite sends as much of p as the socket accepts without blocking. If the current level is not Uncompressed, it
// sends no new data, because compressing would delay the caller. The next write must begin with the bytes of p that
// were not sent.
func (l *Conn) TryWrite(p []byte) (done int, err error) {
	if l.tryWriter == nil {
		return 0, nil
	}
	for done < len(p) {
		if len(l.frames.unwritten) == 0 {
			if l.Level() != Uncompressed {
				return done, nil
			}
			l.frames.build(p[done:])
		}
		n, err := l.tryWriter.TryWrite(l.frames.unwritten)
		done += l.frames.advanceWritten(n)
		if err != nil || len(l.frames.unwritten) > 0 {
			return done, err
		}
	}
	return done, nil
}

// buildFrame builds the next frame from the start of p, at the current level.
func (l *Conn) buildFrame(p []byte) error {
	level := l.Level()
	if level == Uncompressed {
		l.frames.build(p)
		return nil
	}
	if level != l.outLevel {
		l.out, l.outLevel = newWriter(level), level
	}
	return l.frames.buildCompressed(p, l.out)
}

// RecordRTT records a measured round-trip time and, in mode Auto, adjusts the compression level. The level depends on
// the shortest round trip so far, because a longer round trip may only mean that a server is busy. More compression
// would slow that server down further.
func (l *Conn) RecordRTT(rtt time.Duration) {
	if l.minRTT == 0 || rtt < l.minRTT {
		l.minRTT = rtt
	}
	if level := l.compression.levelForRTT(l.minRTT); l.auto && level != l.Level() {
		l.level.Store(&level)
	}
}

// Level returns the compression level that is currently used for sending.
func (l *Conn) Level() string { return *l.level.Load() }

// newWriter returns an S2 writer for the given compression level. The writer starts no goroutines.
func newWriter(level string) *s2.Writer {
	o := []s2.WriterOption{s2.WriterConcurrency(1), s2.WriterBlockSize(initialBlockSize)}
	switch level {
	case Better:
		o = append(o, s2.WriterBetterCompression())
	case Best:
		o = append(o, s2.WriterBestCompression())
	}
	return s2.NewWriter(nil, o...)
}

package link

import (
	"bufio"
	"net"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/midge-nats/midge/internal/base/netx"
)

// Conn compresses what is written to a connection and decompresses what is read
// from it. One goroutine reads, and one at a time writes.
//
// Data is decompressed only as it is read, block by block, so a small packet cannot
// become more memory than one block of the format.
type Conn struct {
	net.Conn

	// Immutable after construction.
	compression Compression
	auto        bool
	start       time.Time
	try         netx.TryWriter // nil where only blocking writes are possible

	// Owned by the reader.
	in      *s2.Reader
	nearest time.Duration // the shortest round trip that was measured; 0 before

	// Owned by the writer.
	frames   frames // while nothing is compressed
	out      *s2.Writer
	outLevel string

	level atomic.Pointer[string] // for the next write
}

const (
	// maxBlock is the largest block that is decompressed: the format's own
	// limit. [S2: 4 MiB]
	maxBlock = 4 << 20
	// firstBlock is what a reader begins with.
	firstBlock = 64 << 10
	// readAhead collects the headers and bodies of small blocks in one read.
	readAhead = 16 << 10
)

// NewConn compresses a connection in a mode that was chosen.
func NewConn(nc net.Conn, mode string, c Compression) *Conn {
	l := &Conn{Conn: nc, compression: c, auto: mode == Auto, start: time.Now(), try: netx.Try(nc)}
	l.in = s2.NewReader(bufio.NewReaderSize(nc, readAhead), s2.ReaderMaxBlockSize(maxBlock), s2.ReaderAllocBlock(firstBlock))
	if l.auto {
		mode = c.level(0)
	}
	l.level.Store(&mode)
	return l
}

// NetConn returns the underlying connection, for netx.TLS.
func (l *Conn) NetConn() net.Conn { return l.Conn }

// Read returns decompressed bytes. The time until the first ones is an upper bound of the
// round trip.
func (l *Conn) Read(p []byte) (int, error) {
	n, err := l.in.Read(p)
	if l.nearest == 0 && n > 0 {
		l.nearest = max(time.Since(l.start), 1)
	}
	return n, err
}

// Write sends all of p, as separate S2 streams, which is what peers expect. [route.md 8]
func (l *Conn) Write(p []byte) (done int, err error) {
	for done < len(p) {
		if len(l.frames.left) == 0 {
			if level := l.Level(); level != Uncompressed {
				if err := l.compress(p[done:], level); err != nil {
					return 0, err // half a stream cannot be continued
				}
				return len(p), nil
			}
			l.frames.begin(p[done:])
		}
		n, err := l.Conn.Write(l.frames.left)
		done += l.frames.countWritten(n)
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// TryWrite sends as much as the socket takes without blocking. It sends nothing that needs
// compressing, so as not to delay the caller. The next write must continue where it ended.
func (l *Conn) TryWrite(p []byte) (done int, err error) {
	if l.try == nil {
		return 0, nil
	}
	for done < len(p) {
		if len(l.frames.left) == 0 {
			if l.Level() != Uncompressed {
				return done, nil
			}
			l.frames.begin(p[done:])
		}
		n, err := l.try.TryWrite(l.frames.left)
		done += l.frames.countWritten(n)
		if err != nil || len(l.frames.left) > 0 {
			return done, err
		}
	}
	return done, nil
}

// compress sends p as one compressed stream.
func (l *Conn) compress(p []byte, level string) error {
	if level != l.outLevel {
		l.out, l.outLevel = newWriter(level), level
	}
	l.out.Reset(l.Conn)
	if _, err := l.out.Write(p); err != nil {
		return err
	}
	return l.out.Flush()
}

// Measured sets the level by a round trip in mode Auto. It uses the shortest one so far:
// longer ones may be due to a busy server, which compression would slow down further.
func (l *Conn) Measured(rtt time.Duration) {
	if l.nearest == 0 || rtt < l.nearest {
		l.nearest = rtt
	}
	if level := l.compression.level(l.nearest); l.auto && level != l.Level() {
		l.level.Store(&level)
	}
}

// Level returns how the connection sends now.
func (l *Conn) Level() string { return *l.level.Load() }

// newWriter makes a writer of a level, without goroutines of its own.
func newWriter(level string) *s2.Writer {
	o := []s2.WriterOption{s2.WriterConcurrency(1), s2.WriterBlockSize(firstBlock)}
	switch level {
	case Better:
		o = append(o, s2.WriterBetterCompression())
	case Best:
		o = append(o, s2.WriterBestCompression())
	}
	return s2.NewWriter(nil, o...)
}

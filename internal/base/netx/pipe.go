package netx

import (
	"bytes"
	"errors"
	"io"
	"math"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// pipeBufferBytes is the buffer size of each direction of a pipe.
const pipeBufferBytes = 64 << 10

// Pipe returns the two ends of an in-memory connection. Unlike net.Pipe it is buffered, as sockets are, so one end
// can send an error message and close while the other end is still writing.
func Pipe() (a, b net.Conn) {
	there, back := newPipeBuffer(), newPipeBuffer()
	return &pipeEnd{in: back, out: there}, &pipeEnd{in: there, out: back}
}

// HasFakeClock is set while test.Synctest runs, and so while no other test of the process does.
var HasFakeClock atomic.Bool

// ClientPipe is Pipe for a client library. On a fake clock, the client's writes never wait. nats.go holds a sync.Mutex
// while it writes, and a goroutine that waits for a mutex stops that clock. A server that holds the client back for
// some time would therefore do so for ever.
func ClientPipe() (server, client net.Conn) {
	there, back := newPipeBuffer(), newPipeBuffer()
	if HasFakeClock.Load() {
		back.maxBytes = math.MaxInt
	}
	return &pipeEnd{in: back, out: there}, &pipeEnd{in: there, out: back}
}

// IsPipe reports whether nc is an end of a Pipe, or wraps one.
func IsPipe(nc net.Conn) bool { return nc != nil && nc.LocalAddr() == pipeAddr{} }

type pipeEnd struct{ in, out *pipeBuffer }

type pipeAddr struct{}

func (pipeAddr) Network() string { return "pipe" }
func (pipeAddr) String() string  { return "pipe" }

func (*pipeEnd) LocalAddr() net.Addr  { return pipeAddr{} }
func (*pipeEnd) RemoteAddr() net.Addr { return pipeAddr{} }

func (p *pipeEnd) Read(b []byte) (int, error) { return p.in.read(b) }

// Write discards b if the other end has closed and its last data is still unread. As with TCP, a client that writes
// CONNECT and PING separately then gets to read why it was refused.
func (p *pipeEnd) Write(b []byte) (int, error) {
	n, err := p.out.write(b)
	if errors.Is(err, io.ErrClosedPipe) && p.in.hasData() {
		return len(b), nil
	}
	return n, err
}

// Close closes both directions. The other end can still read the data that was written before.
func (p *pipeEnd) Close() error {
	p.in.close(false)
	p.out.close(true)
	return nil
}

// CloseWrite closes only the direction to the other end.
func (p *pipeEnd) CloseWrite() error {
	p.out.close(true)
	return nil
}

func (p *pipeEnd) SetReadDeadline(t time.Time) error {
	p.in.setDeadline(&p.in.readDeadline, t)
	return nil
}

func (p *pipeEnd) SetWriteDeadline(t time.Time) error {
	p.out.setDeadline(&p.out.writeDeadline, t)
	return nil
}

func (p *pipeEnd) SetDeadline(t time.Time) error {
	_ = p.SetReadDeadline(t)
	return p.SetWriteDeadline(t)
}

// pipeBuffer is one direction of a pipe.
type pipeBuffer struct {
	mu                          sync.Mutex // guards the fields below
	changed                     *sync.Cond // broadcast when a blocked read or write may be able to return
	buf                         bytes.Buffer
	maxBytes                    int
	writerClosed                bool // the writer has closed
	readerClosed                bool // the reader has closed
	readDeadline, writeDeadline deadline
}

// deadline is the time limit of reads or writes.
type deadline struct {
	at    time.Time // zero for no deadline
	timer *time.Timer
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

func newPipeBuffer() *pipeBuffer {
	s := &pipeBuffer{maxBytes: pipeBufferBytes}
	s.changed = sync.NewCond(&s.mu)
	return s
}

func (s *pipeBuffer) setDeadline(d *deadline, t time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
	d.at = t
	if !t.IsZero() {
		d.timer = time.AfterFunc(time.Until(t), s.wake)
	}
	s.changed.Broadcast()
}

// wake wakes the blocked reads and writes when a deadline passes. It locks mu so that the wake-up cannot be lost
// between their check of the deadline and their call to Wait.
func (s *pipeBuffer) wake() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed.Broadcast()
}

// hasData reports whether the buffer holds unread data.
func (s *pipeBuffer) hasData() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.buf.Len() > 0
}

func (s *pipeBuffer) read(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.readerClosed:
			return 0, net.ErrClosed
		case s.readDeadline.passed():
			return 0, os.ErrDeadlineExceeded
		case len(b) == 0:
			return 0, nil
		case s.buf.Len() > 0:
			s.changed.Broadcast()
			return s.buf.Read(b)
		case s.writerClosed:
			return 0, io.EOF
		}
		s.changed.Wait()
	}
}

func (s *pipeBuffer) write(b []byte) (written int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.writerClosed:
			return written, net.ErrClosed
		case s.readerClosed:
			return written, io.ErrClosedPipe
		case s.writeDeadline.passed():
			return written, os.ErrDeadlineExceeded
		}
		if n := min(len(b), s.maxBytes-s.buf.Len()); n > 0 {
			s.buf.Write(b[:n])
			b = b[n:]
			written += n
			s.changed.Broadcast()
		}
		if len(b) == 0 {
			return written, nil
		}
		s.changed.Wait()
	}
}

// close closes the buffer's writing side if the writer argument is true, and its reading side otherwise.
func (s *pipeBuffer) close(writer bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := &s.readDeadline
	if writer {
		s.writerClosed, own = true, &s.writeDeadline
	} else {
		s.readerClosed, s.buf = true, bytes.Buffer{}
	}
	if own.timer != nil {
		own.timer.Stop()
	}
	s.changed.Broadcast()
}

package netx

// Hot path.

import (
	"net"
	"syscall"
)

// readAhead is a wrapper that changes only how bytes are read: what is written
// goes to the connection below as it is.
type readAhead interface{ WritesTo() net.Conn }

// Raw returns the descriptor behind nc when bytes written to it are what the other side reads: a TCP or unix
// socket itself. TLS, compression and WebSocket connections have a layer in between, net.Pipe has no
// descriptor, and some systems have no non-blocking write here; for all of them it returns false. It looks at
// the concrete type, because a wrapper that embeds a *net.TCPConn has its SyscallConn method too.
func Raw(nc net.Conn) (syscall.RawConn, bool) {
	if !canWrite {
		return nil, false
	}
	for c, ok := nc.(readAhead); ok; c, ok = nc.(readAhead) {
		nc = c.WritesTo()
	}
	var sc syscall.Conn
	switch c := nc.(type) {
	case *net.TCPConn:
		sc = c
	case *net.UnixConn:
		sc = c
	default:
		return nil, false
	}
	rc, err := sc.SyscallConn()
	return rc, err == nil
}

// TryWriter writes what the socket accepts at once, and never blocks. The next write of any kind must continue
// where it ended.
type TryWriter interface {
	TryWrite(buf []byte) (n int, err error)
}

// Try returns a TryWriter for nc: nc itself if it is one, or one for its socket. It returns nil if neither is
// possible.
func Try(nc net.Conn) TryWriter {
	if w, ok := nc.(TryWriter); ok {
		return w
	}
	if rc, ok := Raw(nc); ok {
		return NewNonBlocking(rc)
	}
	return nil
}

// NonBlocking writes to a socket without ever waiting for it. One goroutine
// uses it at a time, and none writes to the connection meanwhile: whoever owns
// the connection arranges that.
type NonBlocking struct {
	rc  syscall.RawConn
	try func(fd uintptr) // made once, so that a write allocates nothing

	// The write in progress.
	buf []byte
	n   int
	err error
}

// NewNonBlocking returns a writer for a descriptor from Raw.
func NewNonBlocking(rc syscall.RawConn) *NonBlocking {
	w := &NonBlocking{rc: rc}
	w.try = func(fd uintptr) { w.n, w.err = write(fd, w.buf) }
	return w
}

// TryWrite makes one attempt to write buf and returns how much the socket took;
// a full socket takes nothing or a part, which is no error. It never parks the
// goroutine and allocates nothing.
//
// It goes through Control, not through RawConn.Write: that one refuses once a
// write deadline, left from an earlier blocking write, has passed, and waits
// for other writers.
func (w *NonBlocking) TryWrite(buf []byte) (n int, err error) {
	if len(buf) == 0 {
		return 0, nil
	}
	w.buf, w.n, w.err = buf, 0, nil
	err = w.rc.Control(w.try)
	w.buf = nil
	if err != nil {
		return 0, err
	}
	return w.n, w.err
}

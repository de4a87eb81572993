package netx

// This file is on the hot path of message handling.

import (
	"net"
	"syscall"
)

// writeThroughConn is implemented by connection wrappers that affect only reads. Writes pass unchanged to the
// underlying connection, which WritesTo returns.
type writeThroughConn interface{ WritesTo() net.Conn }

// writeTarget returns the connection to which the writes to nc go.
func writeTarget(nc net.Conn) net.Conn {
	for c, ok := nc.(writeThroughConn); ok; c, ok = nc.(writeThroughConn) {
		nc = c.WritesTo()
	}
	return nc
}

// RawConn returns the file descriptor of nc if nc writes directly to a TCP or Unix socket. It returns false for TLS,
// compressed and WebSocket connections, which transform the bytes; for net.Pipe, which has no descriptor; and on
// systems for which this package has no non-blocking write. It checks the concrete type of nc. Checking for a
// SyscallConn method would not do, because a wrapper that embeds a *net.TCPConn has that method too.
func RawConn(nc net.Conn) (syscall.RawConn, bool) {
	if !canWrite {
		return nil, false
	}
	var sc syscall.Conn
	switch c := writeTarget(nc).(type) {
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

// TryWriter writes as many bytes as the socket accepts immediately, and never blocks. After a partial write, the next
// write to the connection, by any method, must begin with the unwritten bytes.
type TryWriter interface {
	TryWrite(buf []byte) (n int, err error)
}

// NewTryWriter returns nc if nc implements TryWriter, and otherwise a NonBlockingWriter for nc's socket. It returns nil
// if nc does not write directly to a socket.
func NewTryWriter(nc net.Conn) TryWriter {
	if w, ok := nc.(TryWriter); ok {
		return w
	}
	if rc, ok := RawConn(nc); ok {
		return NewNonBlockingWriter(rc)
	}
	return nil
}

// NonBlockingWriter writes to a socket without blocking. The connection's owner must ensure that only one goroutine
// uses it at a time, and that nothing else writes to the connection meanwhile.
type NonBlockingWriter struct {
	rc        syscall.RawConn
	writeFunc func(fd uintptr) // closure for rc.Control; created once, so that writes do not allocate

	// The argument and the results of the current call to writeFunc.
	buf  []byte
	bufs [][]byte // takes the place of buf, unless it is nil
	n    int      // number of bytes written
	err  error
}

// NewNonBlockingWriter returns a writer for a descriptor that RawConn has returned.
func NewNonBlockingWriter(rc syscall.RawConn) *NonBlockingWriter {
	w := &NonBlockingWriter{rc: rc}
	w.writeFunc = func(fd uintptr) { w.n, w.err = write(fd, w.buf, w.bufs) }
	return w
}

// TryWrite makes one attempt to write buf and returns the number of bytes written. If the socket's buffer is full, it
// writes fewer bytes or none, and returns no error. It never parks the goroutine and allocates nothing.
//
// It uses RawConn.Control rather than RawConn.Write, because Write waits for other writers, and fails if a write
// deadline from an earlier blocking write has passed.
func (w *NonBlockingWriter) TryWrite(buf []byte) (n int, err error) {
	if len(buf) == 0 {
		return 0, nil
	}
	w.buf = buf
	n, err = w.control()
	w.buf = nil
	return n, err
}

// control calls writeFunc with the socket's descriptor.
func (w *NonBlockingWriter) control() (int, error) {
	err := w.rc.Control(w.writeFunc)
	if err != nil {
		return 0, err
	}
	return w.n, w.err
}

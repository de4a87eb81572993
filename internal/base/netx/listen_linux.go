package netx

import (
	"net"
	"sync/atomic"
	"syscall"
)

// Listen opens a TCP listener whose port is free as soon as the listener is closed.
//
// The port of a plain listener may stay in use after Close, because a forked child process has a copy of the socket
// until it calls exec. A program that embeds a server and also starts subprocesses could then not rely on restarting
// the server on the same port.
func Listen(addr string) (net.Listener, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	return &listener{TCPListener: l.(*net.TCPListener)}, nil
}

// listener is a TCP listener that shuts its socket down before it closes it.
type listener struct {
	*net.TCPListener
	closing atomic.Bool
}

// Accept implements net.Listener. Between the shutdown and the close of the socket, the system call fails with
// EINVAL. Accept returns net.ErrClosed instead, so that callers do not log a failure.
func (l *listener) Accept() (net.Conn, error) {
	nc, err := l.TCPListener.Accept()
	if err != nil && l.closing.Load() {
		return nil, net.ErrClosed
	}
	return nc, err
}

// Close implements net.Listener. It calls shutdown(2) first, so that the socket stops listening even if a forked child
// process still has its descriptor.
func (l *listener) Close() error {
	l.closing.Store(true)
	if raw, err := l.SyscallConn(); err == nil {
		// Errors are ignored: without the shutdown, the port is still freed when the last copy of the socket is
		// closed.
		_ = raw.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_RDWR) })
	}
	return l.TCPListener.Close()
}

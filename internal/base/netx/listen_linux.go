package netx

import (
	"net"
	"sync/atomic"
	"syscall"
)

// Listen opens a TCP listener whose port is free as soon as it is closed.
//
// A plain listener's is not: a child process that is being started has a copy of the socket
// until it has loaded its program. A program that embeds a server and runs others could not
// rely on starting the server again on the same port.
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

// Accept implements net.Listener. Between shutdown and close the system returns EINVAL, which callers would
// log as a failure.
func (l *listener) Accept() (net.Conn, error) {
	nc, err := l.TCPListener.Accept()
	if err != nil && l.closing.Load() {
		return nil, net.ErrClosed
	}
	return nc, err
}

// Close implements net.Listener. The shutdown ends listening for all copies of the socket.
func (l *listener) Close() error {
	l.closing.Store(true)
	if raw, err := l.SyscallConn(); err == nil {
		// If it fails, the port is free when the last copy is closed.
		_ = raw.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_RDWR) })
	}
	return l.TCPListener.Close()
}

package netx

import (
	"net"
	"time"
)

// Network is the interface through which servers listen for and dial each other. The addresses of its listeners and
// connections must be *net.TCPAddr.
type Network interface {
	Listen(addr string) (net.Listener, error)
	Dial(addr string, timeout time.Duration) (net.Conn, error)
}

// Sockets is the Network that uses the operating system's TCP sockets.
type Sockets struct{}

// Listen opens a TCP listener.
func (Sockets) Listen(addr string) (net.Listener, error) { return Listen(addr) }

// Dial makes a TCP connection.
func (Sockets) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", addr, timeout)
}

// RedialRequester is implemented by a Network that knows when other servers become reachable, as in a test cluster.
type RedialRequester interface {
	// RedialRequested returns a channel that is closed when a pause between attempts to dial should end early.
	RedialRequested() <-chan struct{}
}

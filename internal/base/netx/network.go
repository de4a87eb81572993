package netx

import (
	"net"
	"time"
)

// Network is where servers listen for each other and dial each other. The
// addresses of its listeners and connections are *net.TCPAddr.
type Network interface {
	Listen(addr string) (net.Listener, error)
	Dial(addr string, timeout time.Duration) (net.Conn, error)
}

// Sockets is the network of this machine.
type Sockets struct{}

// Listen opens a TCP listener.
func (Sockets) Listen(addr string) (net.Listener, error) { return Listen(addr) }

// Dial makes a TCP connection.
func (Sockets) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", addr, timeout)
}

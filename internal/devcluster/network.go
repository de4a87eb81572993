package devcluster

import (
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
)

// network provides the sockets for one server's routes, gateways and leafnode connections, and can cut them all.
type network struct {
	mu       sync.Mutex // guards the fields below
	isolated bool
	conns    []net.Conn
	redial   chan struct{}
}

var errIsolated = errors.New("this server is isolated")

func newNetwork() *network { return &network{redial: make(chan struct{})} }

// Dial implements netx.Network.
func (nw *network) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	if nw.isIsolated() {
		return nil, errIsolated
	}
	nc, err := netx.Sockets{}.Dial(addr, timeout)
	if err == nil && !nw.trackConn(nc) {
		return nil, errIsolated
	}
	return nc, err
}

// Listen implements netx.Network.
func (nw *network) Listen(addr string) (net.Listener, error) {
	l, err := netx.Listen(addr)
	if err != nil {
		return nil, err
	}
	return listener{l, nw}, nil
}

// listener closes the connections that arrive while its network is isolated.
type listener struct {
	net.Listener
	network *network
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	for {
		if nc, err := l.Listener.Accept(); err != nil || l.network.trackConn(nc) {
			return nc, err
		}
	}
}

// trackConn records a new connection and returns true. If the network is isolated, it closes the connection instead.
func (nw *network) trackConn(nc net.Conn) bool {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	if nw.isolated {
		nc.Close()
		return false
	}
	nw.conns = append(slices.DeleteFunc(nw.conns, isClosed), nc)
	return true
}

// isClosed reports whether a socket was closed. It asks the socket itself, because wrapping the socket to track Close
// calls would keep the server from using non-blocking writes.
func isClosed(nc net.Conn) bool {
	raw, err := nc.(syscall.Conn).SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}

func (nw *network) isIsolated() bool {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	return nw.isolated
}

func (nw *network) setIsolated(isolated bool) {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	nw.isolated = isolated
	if isolated {
		for _, nc := range nw.conns {
			nc.Close()
		}
		nw.conns = nil
	}
}

// RedialRequested implements netx.RedialRequester.
func (nw *network) RedialRequested() <-chan struct{} {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	return nw.redial
}

// requestRedial makes the server retry its failed connections now, instead of after the reconnect delay.
func (nw *network) requestRedial() {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	close(nw.redial)
	nw.redial = make(chan struct{})
}

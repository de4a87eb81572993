// Package simnet simulates a TCP network for servers that run in one process. Hosts are identified by IP address. The
// links between them can be cut, stalled, slow or thin, and a host can be frozen or killed.
//
// The package blocks only on channels and condition variables, so that testing/synctest can tell when all goroutines
// are idle. A write never waits: the buffers are unbounded.
package simnet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"time"
)

// Network is a set of hosts and the links between them.
type Network struct {
	mu        sync.Mutex // guards the fields below, and all hosts, links and connections
	listeners map[string]*listener
	conns     []*Conn // the dialer's end of each, until both ends are closed
	links     map[direction]*link
	frozen    map[string]int // the number of freezes in force, by host
	cuts      map[Pair]CutKind
	names     map[string][]string // addresses of host names
	nameDelay time.Duration       // how long a lookup takes
	balanced  map[string][]string // hosts behind one address, in the order of their turns
	port      int                 // of the last dialer
}

// New returns a network without faults, whose links take no time.
func New() *Network {
	return &Network{
		listeners: make(map[string]*listener), links: make(map[direction]*link), frozen: make(map[string]int), cuts: make(map[Pair]CutKind),
	}
}

// SetNames sets the addresses of the host names.
func (n *Network) SetNames(names map[string][]string) { n.change(func() { n.names = names }) }

// SetNameDelay sets how long a lookup takes.
func (n *Network) SetNameDelay(d time.Duration) { n.change(func() { n.nameDelay = d }) }

// SetBalancers sets the addresses of load balancers, each with the hosts that it dials in turn.
func (n *Network) SetBalancers(hosts map[string][]string) { n.change(func() { n.balanced = hosts }) }

// Conns returns the dialer's end of each connection that both ends have open, oldest first.
func (n *Network) Conns() []*Conn {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(n.conns), func(c *Conn) bool { return c.in.isEnded || c.out.isEnded })
}

// change runs f under the lock, and then lets all readers look at the result.
func (n *Network) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	for _, c := range n.conns {
		c.in.changed.Broadcast()
		c.out.changed.Broadcast()
	}
}

// Host is the network as one process sees it. It implements conf.Network.
type Host struct {
	net      *Network
	ip       string
	isKilled bool
}

// Host returns the network for a new process on the host with the given address.
func (n *Network) Host(ip string) *Host { return &Host{net: n, ip: ip} }

var errRefused = errors.New("connection refused")

// Listen opens a port of the host.
func (h *Host) Listen(addr string) (net.Listener, error) {
	a, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, err
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.isKilled {
		return nil, net.ErrClosed
	}
	if h.net.listeners[addr] != nil {
		return nil, fmt.Errorf("%s: address already in use", addr)
	}
	l := &listener{host: h, addr: a, queue: make(chan *Conn, 64), done: make(chan struct{})}
	h.net.listeners[addr] = l
	return l, nil
}

// Lookup returns the addresses of a host name.
func (h *Host) Lookup(ctx context.Context, name string) ([]string, error) {
	h.net.mu.Lock()
	delay := h.net.nameDelay
	h.net.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if ips := h.net.names[name]; ips != nil {
		return ips, nil
	}
	return nil, fmt.Errorf("no such host: %s", name)
}

// Dial connects to another host. It times out if the link is silent in either direction.
func (h *Host) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	to, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, err
	}
	c, err := h.connect(to)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		<-time.After(timeout)
	}
	return c, err
}

func (h *Host) connect(to *net.TCPAddr) (net.Conn, error) {
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	addr, ip := to.String(), to.IP.String()
	if hosts := n.balanced[ip]; hosts != nil {
		addr = n.balanceLocked(hosts, to.Port)
	}
	there, back := n.linkLocked(h.ip, ip), n.linkLocked(ip, h.ip)
	l := n.listeners[addr]
	switch {
	case h.isKilled:
		return nil, net.ErrClosed
	case there.isSilentLocked() || back.isSilentLocked():
		return nil, os.ErrDeadlineExceeded
	case l == nil || n.cuts[PairOf(h.ip, ip)] == Reset:
		return nil, errRefused
	}
	n.port++
	from := &net.TCPAddr{IP: net.ParseIP(h.ip), Port: 30000 + n.port%30000}
	ours := &Conn{host: h, in: newStream(back), out: newStream(there), local: from, remote: to}
	ours.peer = &Conn{host: l.host, in: ours.out, out: ours.in, local: to, remote: from, peer: ours}
	select {
	case l.queue <- ours.peer:
	default:
		return nil, errRefused
	}
	n.conns = append(slices.DeleteFunc(n.conns, func(c *Conn) bool { return c.in.isAbandoned && c.out.isAbandoned }), ours)
	return ours, nil
}

// balanceLocked returns the address of the next host that listens, in round-robin order.
func (n *Network) balanceLocked(hosts []string, port int) (addr string) {
	for range hosts {
		addr = fmt.Sprintf("%s:%d", hosts[0], port)
		copy(hosts, append(hosts[1:len(hosts):len(hosts)], hosts[0]))
		if n.listeners[addr] != nil {
			break
		}
	}
	return addr
}

// Kill closes the sockets of the process, as the kernel does when it dies, and lets it open no others. What the process
// has written still arrives. Kill does not block.
func (h *Host) Kill() {
	n := h.net
	n.change(func() {
		h.isKilled = true
		for _, l := range slices.Collect(maps.Values(n.listeners)) {
			if l.host == h {
				l.closeLocked()
			}
		}
		for _, c := range n.conns {
			for _, end := range []*Conn{c, c.peer} {
				if end.host == h {
					end.closeLocked()
				}
			}
		}
	})
}

type listener struct {
	host     *Host
	addr     *net.TCPAddr
	queue    chan *Conn
	done     chan struct{}
	isClosed bool
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.queue:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.host.net.change(l.closeLocked)
	return nil
}

func (l *listener) closeLocked() {
	if l.isClosed {
		return
	}
	l.isClosed = true
	delete(l.host.net.listeners, l.addr.String())
	close(l.done)
	for {
		select {
		case c := <-l.queue:
			c.closeLocked() // nobody accepts it any more
		default:
			return
		}
	}
}

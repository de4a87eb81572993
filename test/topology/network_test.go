package topology

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// network is a simulated network of hosts, identified by IP address, in which any two hosts can be partitioned ("cut").
// It blocks only on channels and condition variables, so that synctest can tell when all goroutines are idle.
type network struct {
	mu        sync.Mutex // guards the fields below
	listeners map[string]*listener
	conns     map[*conn]struct{} // the dialer's end of each
	cuts      map[pair]cutKind
	names     map[string][]string // addresses of host names
	balanced  map[string][]string // hosts behind one address, in the order of their turns
	port      int                 // of the last dialer
}

// pair is two hosts, in either order.
type pair struct{ a, b string }

func pairOf(a, b string) pair {
	if a > b {
		a, b = b, a
	}
	return pair{a, b}
}

// cutKind is how two hosts are partitioned.
type cutKind int

const (
	reset  cutKind = iota + 1 // connections end, dials are refused
	silent                    // packets are lost, and arrive when they are sent again after the cut
)

func newNetwork() *network {
	return &network{listeners: make(map[string]*listener), conns: make(map[*conn]struct{}), cuts: make(map[pair]cutKind)}
}

// host is the network as one host sees it.
type host struct {
	net *network
	ip  string
}

var errRefused = errors.New("connection refused")

// Listen opens a port of the host.
func (h host) Listen(addr string) (net.Listener, error) {
	a, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, err
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.net.listeners[addr] != nil {
		return nil, fmt.Errorf("%s: address already in use", addr)
	}
	l := &listener{net: h.net, addr: a, queue: make(chan net.Conn, 64), done: make(chan struct{})}
	h.net.listeners[addr] = l
	return l, nil
}

// Lookup returns the addresses of a host name.
func (h host) Lookup(name string, _ time.Duration) ([]string, error) {
	if ips := h.net.names[name]; ips != nil {
		return ips, nil
	}
	return nil, fmt.Errorf("no such host: %s", name)
}

// Dial connects to another host.
func (h host) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	to, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, err
	}
	n := h.net
	n.mu.Lock()
	if hosts := n.balanced[to.IP.String()]; hosts != nil {
		addr = n.balance(hosts, to.Port)
	}
	cut, l := n.cuts[pairOf(h.ip, to.IP.String())], n.listeners[addr]
	if cut != 0 || l == nil {
		n.mu.Unlock()
		if cut == silent {
			<-time.After(timeout)
			return nil, os.ErrDeadlineExceeded
		}
		return nil, errRefused
	}
	defer n.mu.Unlock()
	n.port++
	from := &net.TCPAddr{IP: net.ParseIP(h.ip), Port: 30000 + n.port}
	out, back := newStream(), newStream()
	ours := &conn{net: n, in: back, out: out, local: from, remote: to}
	theirs := &conn{net: n, in: out, out: back, local: to, remote: from}
	select {
	case l.queue <- theirs:
	default:
		return nil, errRefused
	}
	n.conns[ours] = struct{}{}
	return ours, nil
}

// balance returns the address of the next host that listens, in round-robin order.
func (n *network) balance(hosts []string, port int) (addr string) {
	for range hosts {
		addr = fmt.Sprintf("%s:%d", hosts[0], port)
		copy(hosts, append(hosts[1:len(hosts):len(hosts)], hosts[0]))
		if n.listeners[addr] != nil {
			break
		}
	}
	return addr
}

// between calls f for each connection between two hosts.
func (n *network) between(p pair, f func(c *conn)) {
	for c := range n.conns {
		if pairOf(c.local.IP.String(), c.remote.IP.String()) == p {
			f(c)
		}
	}
}

// cut partitions two hosts.
func (n *network) cut(p pair, kind cutKind) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cuts[p] = kind
	n.between(p, func(c *conn) {
		if kind == silent {
			c.in.stall(true)
			c.out.stall(true)
			return
		}
		c.in.end()
		c.out.end()
		delete(n.conns, c)
	})
}

// heal ends a cut. What was sent meanwhile arrives.
func (n *network) heal(p pair) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.cuts, p)
	n.between(p, func(c *conn) {
		c.in.stall(false)
		c.out.stall(false)
	})
}

type listener struct {
	net   *network
	addr  *net.TCPAddr
	queue chan net.Conn
	once  sync.Once
	done  chan struct{}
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
	l.once.Do(func() {
		l.net.mu.Lock()
		delete(l.net.listeners, l.addr.String())
		l.net.mu.Unlock()
		close(l.done)
		for {
			select {
			case c := <-l.queue:
				// Nobody accepts it any more.
				_ = c.Close()
			default:
				return
			}
		}
	})
	return nil
}

// conn is one end of a connection.
type conn struct {
	net           *network
	in, out       *stream
	local, remote *net.TCPAddr
}

func (c *conn) Read(b []byte) (int, error)        { return c.in.read(b) }
func (c *conn) Write(b []byte) (int, error)       { return c.out.write(b) }
func (c *conn) LocalAddr() net.Addr               { return c.local }
func (c *conn) RemoteAddr() net.Addr              { return c.remote }
func (c *conn) SetReadDeadline(t time.Time) error { c.in.deadline(t); return nil }
func (c *conn) SetWriteDeadline(time.Time) error  { return nil } // a write never waits
func (c *conn) SetDeadline(t time.Time) error     { return c.SetReadDeadline(t) }

// Close ends both directions. What was written before can still be read.
func (c *conn) Close() error {
	c.in.abandon()
	c.out.end()
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	delete(c.net.conns, c)
	return nil
}

// stream is one direction of a connection. Its buffer is unbounded.
type stream struct {
	mu      sync.Mutex
	changed *sync.Cond
	buf     []byte
	stalled bool // nothing arrives
	ended   bool // nothing more is written
	gone    bool // nobody reads any more
	expired bool // the read deadline has passed
	timer   *time.Timer
}

func newStream() *stream {
	s := &stream{}
	s.changed = sync.NewCond(&s.mu)
	return s
}

func (s *stream) read(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.gone:
			return 0, net.ErrClosed
		case s.expired:
			return 0, os.ErrDeadlineExceeded
		case len(s.buf) > 0 && !s.stalled:
			n := copy(b, s.buf)
			s.buf = s.buf[n:]
			return n, nil
		case s.ended && !s.stalled:
			return 0, io.EOF
		}
		s.changed.Wait()
	}
}

func (s *stream) write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended || s.gone && !s.stalled {
		return 0, net.ErrClosed
	}
	s.buf = append(s.buf, b...)
	s.changed.Broadcast()
	return len(b), nil
}

func (s *stream) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	s.changed.Broadcast()
}

func (s *stream) stall(on bool) { s.set(func() { s.stalled = on }) }
func (s *stream) end()          { s.set(func() { s.ended = true }) }
func (s *stream) abandon()      { s.set(func() { s.gone = true }) }

func (s *stream) deadline(t time.Time) {
	s.set(func() {
		if s.timer != nil {
			s.timer.Stop()
			s.timer = nil
		}
		s.expired = false
		if !t.IsZero() {
			s.timer = time.AfterFunc(time.Until(t), func() { s.set(func() { s.expired = true }) })
		}
	})
}

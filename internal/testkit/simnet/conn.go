package simnet

import (
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"
)

// packetBytes is the most that arrives at once, so that a large write trickles in over a thin link.
const packetBytes = 16 << 10

// Conn is one end of a connection.
type Conn struct {
	host          *Host
	peer          *Conn
	in, out       *stream
	local, remote *net.TCPAddr
}

// stream is one direction of a connection.
type stream struct {
	link        *link
	changed     *sync.Cond
	packets     []packet
	isEnded     bool      // nothing more is written
	isReset     bool      // the reader learns of the end even if the link is silent
	isAbandoned bool      // nobody reads any more
	deadline    time.Time // for reads; zero for none
	lastDelay   time.Duration
	ownDelay    time.Duration // on top of the link's; see AddDelay
	endArrives  time.Time     // set with isEnded
}

type packet struct {
	data          []byte
	sent, arrives time.Time
}

func newStream(l *link) *stream { return &stream{link: l, changed: sync.NewCond(&l.net.mu)} }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	for s := c.in; ; s.waitLocked() {
		switch {
		case s.isAbandoned:
			return 0, net.ErrClosed
		case !s.deadline.IsZero() && !time.Now().Before(s.deadline):
			return 0, os.ErrDeadlineExceeded
		case s.link.isSilentLocked() && !s.isReset:
		case len(s.packets) == 0 && s.isEnded && !time.Now().Before(s.endArrives):
			return 0, io.EOF
		default:
			if n := s.takeArrivedLocked(b); n > 0 || len(b) == 0 {
				return n, nil
			}
		}
	}
}

// takeArrivedLocked moves the bytes that have arrived into b, and returns their number.
func (s *stream) takeArrivedLocked(b []byte) (n int) {
	for now := time.Now(); n < len(b) && len(s.packets) > 0 && !s.packets[0].arrives.After(now); {
		p := &s.packets[0]
		if n == 0 {
			s.lastDelay = now.Sub(p.sent)
		}
		copied := copy(b[n:], p.data)
		n += copied
		p.data = p.data[copied:]
		if len(p.data) == 0 {
			s.packets = s.packets[1:]
		}
	}
	return n
}

// waitLocked waits for a change, for the next packet, for the end or for the deadline.
func (s *stream) waitLocked() {
	until := s.deadline
	next := s.endArrives
	if len(s.packets) > 0 {
		next = s.packets[0].arrives
	}
	if !next.IsZero() && !s.link.isSilentLocked() && (until.IsZero() || next.Before(until)) {
		until = next
	}
	if !until.IsZero() {
		timer := time.AfterFunc(time.Until(until), func() {
			s.changed.L.Lock()
			defer s.changed.L.Unlock()
			s.changed.Broadcast()
		})
		defer timer.Stop()
	}
	s.changed.Wait()
}

// LastDelay returns how long the first byte of the last Read was under way.
func (c *Conn) LastDelay() time.Duration {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	return c.in.lastDelay
}

// AddDelay makes what either end writes from now on, and its close, take longer by d.
func (c *Conn) AddDelay(d time.Duration) {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	c.in.ownDelay += d
	c.out.ownDelay += d
}

// Write implements net.Conn. It never waits.
func (c *Conn) Write(b []byte) (int, error) {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	s := c.out
	isRefused := s.isAbandoned && !s.link.isSilentLocked()
	if s.isEnded || isRefused {
		return 0, net.ErrClosed
	}
	for data := range slices.Chunk(slices.Clone(b), packetBytes) {
		s.packets = append(s.packets, packet{data: data, sent: time.Now(), arrives: s.link.sendLocked(len(data)).Add(s.ownDelay)})
	}
	s.changed.Broadcast()
	return len(b), nil
}

// Close ends both directions. The other end can still read what was written before.
func (c *Conn) Close() error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	c.closeLocked()
	return nil
}

func (c *Conn) closeLocked() {
	c.in.isAbandoned = true
	c.in.changed.Broadcast()
	c.out.endLocked()
}

// CloseWrite ends the direction to the other end, which can go on writing.
func (c *Conn) CloseWrite() error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	c.out.endLocked()
	return nil
}

func (s *stream) endLocked() {
	if !s.isEnded {
		s.isEnded, s.endArrives = true, time.Now().Add(s.ownDelay)
	}
	s.changed.Broadcast()
}

// Reset ends the connection at both ends. The bytes that are under way are lost.
func (c *Conn) Reset() { c.host.net.change(c.resetLocked) }

func (c *Conn) resetLocked() {
	for _, s := range []*stream{c.in, c.out} {
		if i := slices.IndexFunc(s.packets, func(p packet) bool { return s.link.isSilentLocked() || p.arrives.After(time.Now()) }); i >= 0 {
			s.packets = s.packets[:i]
		}
		s.isEnded, s.isReset = true, true
	}
}

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

// SetWriteDeadline implements net.Conn. It has no effect, because a write never waits.
func (c *Conn) SetWriteDeadline(time.Time) error { return nil }

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	c.in.deadline = t
	c.in.changed.Broadcast()
	return nil
}

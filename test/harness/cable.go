package harness

import (
	"bytes"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"
)

// Cable is a TCP proxy in front of a server. It can cut, stall, slow down or silently drop the traffic.
type Cable struct {
	listener   net.Listener
	targetAddr string // the address of the server

	mu    sync.Mutex // guards the fields below
	conns []net.Conn
	muted bool          // data is dropped while the connections stay open
	delay time.Duration // added to each write

	stallTriggers []string      // texts at which traffic stalls; see Hold
	released      chan struct{} // nil while nothing is held
}

// NewCable starts a proxy to an address, which need not be listening yet.
func NewCable(t testing.TB, to string) *Cable {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := &Cable{listener: l, targetAddr: to}
	t.Cleanup(func() {
		_ = l.Close()
		c.Release()
		c.Cut()
	})
	go c.accept()
	return c
}

// Addr returns where to dial instead of the server.
func (c *Cable) Addr() string { return c.listener.Addr().String() }

func (c *Cable) accept() {
	for {
		near, err := c.listener.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", c.targetAddr)
		if err != nil {
			_ = near.Close()
			continue
		}
		c.mu.Lock()
		c.conns = append(c.conns, near, far)
		c.mu.Unlock()
		go c.forward(near, far)
		go c.forward(far, near)
	}
}

// forward copies data in one direction.
func (c *Cable) forward(from, to net.Conn) {
	_, _ = io.Copy(faultWriter{to, c}, from) // ends with either connection
	_ = from.Close()
	_ = to.Close()
}

// faultWriter is a writer that applies the cable's faults.
type faultWriter struct {
	to    net.Conn
	cable *Cable
}

func (l faultWriter) Write(b []byte) (int, error) {
	l.cable.mu.Lock()
	muted, delay := l.cable.muted, l.cable.delay
	holdAt, released := l.cable.stallTriggers, l.cable.released
	l.cable.mu.Unlock()
	if released != nil && slices.ContainsFunc(holdAt, func(text string) bool { return bytes.Contains(b, []byte(text)) }) {
		<-released
	}
	if muted {
		return len(b), nil
	}
	if delay > 0 {
		<-time.After(delay)
	}
	return l.to.Write(b)
}

// Slow delays each further write of up to 32 KB by the given time. A delay of 0 restores full speed.
func (c *Cable) Slow(delay time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.delay = delay
}

// Hold stalls each direction of each connection at the first piece that contains one of the texts, until Release
// is called. Nothing is lost, and the other connections continue.
func (c *Cable) Hold(texts ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stallTriggers = texts; c.released == nil {
		c.released = make(chan struct{})
	}
}

// Release ends Hold.
func (c *Cable) Release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.released != nil {
		close(c.released)
		c.released = nil
	}
}

// Mute drops all further data, while the connections stay open at both ends.
func (c *Cable) Mute() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.muted = len(c.conns) > 0
}

// Cut closes the connections. The cable still accepts new ones.
func (c *Cable) Cut() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, end := range c.conns {
		_ = end.Close()
	}
	c.conns, c.muted = nil, false
}

package harness

import (
	"bytes"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
)

// FaultProxy is a TCP proxy in front of a server. It can cut, stall, slow down or silently drop the traffic.
type FaultProxy struct {
	network    netx.Network
	listener   net.Listener
	targetAddr string // the address of the server

	mu    sync.Mutex // guards the fields below
	conns []net.Conn
	muted bool          // data is dropped while the connections stay open
	delay time.Duration // added to each write

	stallTriggers []string      // texts at which traffic stalls; see StallOnText
	released      chan struct{} // nil while nothing is held

	dropTrigger string        // see DropNextWithText
	dropped     chan struct{} // nil unless a write is to be dropped
}

// NewFaultProxy starts a proxy to an address, which need not be listening yet.
func NewFaultProxy(t testing.TB, to string) *FaultProxy {
	t.Helper()
	network := serverNetwork()
	l, err := network.Listen(FreeAddr(t))
	if err != nil {
		t.Fatal(err)
	}
	c := &FaultProxy{network: network, listener: l, targetAddr: to}
	t.Cleanup(func() {
		_ = l.Close()
		c.EndStall()
		c.CloseConns()
	})
	go c.accept()
	return c
}

// Addr returns the proxy's address, which clients dial instead of the server's.
func (c *FaultProxy) Addr() string { return c.listener.Addr().String() }

func (c *FaultProxy) accept() {
	for {
		near, err := c.listener.Accept()
		if err != nil {
			return
		}
		far, err := c.network.Dial(c.targetAddr, timeout)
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
func (c *FaultProxy) forward(from, to net.Conn) {
	_, _ = io.Copy(faultWriter{to, c}, from) // ends with either connection
	_ = from.Close()
	_ = to.Close()
}

// faultWriter is a writer that applies the proxy's current faults: stalling, dropping or delaying data.
type faultWriter struct {
	to    net.Conn
	cable *FaultProxy
}

func (l faultWriter) Write(b []byte) (int, error) {
	l.cable.mu.Lock()
	muted, delay := l.cable.muted, l.cable.delay
	holdAt, released := l.cable.stallTriggers, l.cable.released
	if l.cable.dropped != nil && bytes.Contains(b, []byte(l.cable.dropTrigger)) {
		close(l.cable.dropped)
		muted, l.cable.dropped = true, nil
	}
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

// SetWriteDelay delays each further write of up to 32 KB by the given time. A delay of 0 restores full speed.
func (c *FaultProxy) SetWriteDelay(delay time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.delay = delay
}

// StallOnText makes the proxy pause when it is about to forward data that contains one of the texts. Only that
// direction of that connection pauses, until [FaultProxy.EndStall] is called. No data is lost.
func (c *FaultProxy) StallOnText(texts ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stallTriggers = texts
	if c.released == nil {
		c.released = make(chan struct{})
	}
}

// EndStall resumes the traffic that [FaultProxy.StallOnText] has paused.
func (c *FaultProxy) EndStall() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.released != nil {
		close(c.released)
		c.released = nil
	}
}

// DropTraffic drops all further data, while the connections stay open at both ends.
func (c *FaultProxy) DropTraffic() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.muted = len(c.conns) > 0
}

// DropNextWithText drops the next write that contains text, and then closes the returned channel. The connection must
// be idle otherwise, so that the write has whole messages.
func (c *FaultProxy) DropNextWithText(text string) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropTrigger, c.dropped = text, make(chan struct{})
	return c.dropped
}

// CloseConns closes all current connections. The proxy still accepts new ones.
func (c *FaultProxy) CloseConns() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, end := range c.conns {
		_ = end.Close()
	}
	c.conns, c.muted = nil, false
}

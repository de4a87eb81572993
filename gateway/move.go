package gateway

// This file moves an outbound connection from a server that stops to another server of its cluster. No message is lost,
// repeated or reordered, and the cluster's interest is known throughout. [G-43]

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// AskDialersToMove closes the listener, and tells the servers that have dialed this one that it stops. It returns their
// connections, which they close when they have moved. nats-server is not told.
func (m *Manager) AskDialersToMove() (asked []*core.Conn) {
	m.CloseListener()
	info := m.info()
	info.LameDuck = true
	for _, c := range m.Inbound() {
		if c.conn.PeerIsMidge() {
			c.isMoving.Store(true)
			c.conn.Send(info.Marshal())
			asked = append(asked, c.conn)
		}
	}
	return asked
}

// startMove dials a replacement for the outbound connection c, which stays in use meanwhile.
func (c *Conn) startMove() {
	m := c.manager
	if !c.isMoving.Swap(true) {
		m.deps.Broker.Go("dial gateway", func() { m.dialEachAddress(c.remote, c) })
	}
}

// takeOver makes c the outbound connection in place of old.
func (c *Conn) takeOver(old *Conn) {
	// The other server sends its interest before the PONG. If it stays silent, c is closed as stale.
	<-c.conn.Probe()
	release := c.conn.HoldOutput()
	defer release()
	if !c.manager.replaceOutbound(old, c) {
		c.conn.Close(protocol.ClientClosed)
		return
	}
	// A publisher may have chosen the old connection just before, and queue its message after the first PING.
	for range 2 {
		old.conn.PingAndWait(link.MoveStepTimeout)
	}
	old.conn.Close(protocol.ClientClosed)
}

// replaceOutbound makes next the outbound connection to its cluster. It returns false if next has closed, or if a third
// connection has taken the place of old.
func (m *Manager) replaceOutbound(old, next *Conn) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := next.remote
	if _, isClosed := next.conn.Closed(); isClosed || (r.conn != old && r.conn != nil) {
		return false
	}
	r.conn = next
	m.sortOutboundLocked()
	return true
}

// currentConn returns the registered outbound connection, or nil.
func (r *remoteCluster) currentConn() *Conn {
	r.manager.mu.Lock()
	defer r.manager.mu.Unlock()
	return r.conn
}

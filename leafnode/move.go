package leafnode

// This file moves a spoke from a hub that stops to another server of the hub's cluster. [L-39]
//
//  1. The hub sends an INFO with ldm.
//  2. The spoke pauses its clients, waits for their responses, and sends an INFO back.
//  3. The hub withdraws the spoke's interest from its cluster. Its PONG follows the messages that were under way.
//  4. The spoke ends its clients' pulls, closes, and dials. The clients resume when it has the new hub's interest.
//
// With two connections at once the spoke would need no pause, but the hub's cluster would send it each message twice.

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// AskSpokesToMove closes the listener, and tells the spokes that this server stops. It returns their connections, which
// they close when they are ready. nats-server is not told.
func (m *Manager) AskSpokesToMove() (asked []*core.Conn) {
	m.CloseListener()
	info := m.info()
	info.LameDuck = true
	for _, c := range m.Peers() {
		if c.remote == nil && !c.IsSpoke() && c.conn.PeerIsMidge() {
			c.isMoving.Store(true)
			c.sendInfoUpdate(info)
			asked = append(asked, c.conn)
		}
	}
	return asked
}

// startMove begins step 2, on the spoke's read loop. A spoke that knows no other address stays as long as it can. So
// does one that has only just connected, so that no hub can keep the clients paused.
func (c *Conn) startMove() {
	d, deps := c.dialer, &c.manager.deps
	canMove := deps.PrepareMove != nil && len(d.urls) > 1 && time.Since(c.conn.StartTime()) > defaultReconnectInterval
	if !canMove || c.isMoving.Swap(true) {
		return
	}
	deps.Broker.Go("move leafnode", func() {
		ready := protocol.Info{ServerID: deps.Info().ServerID, LameDuck: true}
		resume := deps.PrepareMove(c.conn, func() { c.conn.Send(ready.Marshal()) })
		if _, isClosed := c.conn.Closed(); isClosed { // the next connection may be complete already
			resume()
			return
		}
		d.resumeClients.Store(&resume)
		c.conn.Close(protocol.ClientClosed)
	})
}

// withdrawSpoke is step 3, on the hub's read loop.
func (c *Conn) withdrawSpoke() {
	c.isWithdrawn = true
	c.conn.WithdrawSubscriptions()
}

// finishMove is called when a dialed connection has been registered. The hub sends its interest before the next PONG.
func (c *Conn) finishMove() {
	resume := c.dialer.resumeClients.Swap(nil)
	if resume == nil {
		return
	}
	pong := c.conn.Probe()
	c.manager.deps.Broker.Go("move leafnode", func() {
		<-pong
		(*resume)()
	})
}

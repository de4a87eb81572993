package leafnode

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// This file applies the limits of the server, the account and the user to a leafnode connection. [A-26] [L-38]

// sendInfoAfterConnect sets the payload limit of an accepted connection, and sends info, the response to its CONNECT.
func (c *Conn) sendInfoAfterConnect(info *protocol.Info) {
	c.infoMu.Lock()
	defer c.infoMu.Unlock()
	c.connectInfoSent = true
	c.sendInfoLocked(info)
}

// sendInfoUpdate updates the payload limit of an accepted connection, and sends info. During the handshake it does
// nothing, because the spoke would mistake info for the response to its CONNECT.
func (c *Conn) sendInfoUpdate(info *protocol.Info) {
	c.infoMu.Lock()
	defer c.infoMu.Unlock()
	if c.connectInfoSent {
		c.sendInfoLocked(info)
	}
}

func (c *Conn) sendInfoLocked(info *protocol.Info) {
	c.applyPayloadLimitLocked(info)
	c.conn.Send(info.Marshal())
}

// applyPayloadLimitLocked puts the current payload limit in force, and adds it to info, which the caller sends before
// it releases c.infoMu.
func (c *Conn) applyPayloadLimitLocked(info *protocol.Info) {
	info.ClientID, info.MaxPayload = c.conn.ID(), c.payloadLimit()
	c.conn.SetInputLimits(info.MaxPayload, c.initialSettings.MaxControlLine)
}

// payloadLimit returns the lowest of the server's, the account's and the user's payload limits, in bytes.
func (c *Conn) payloadLimit() int64 {
	_, limit := c.conn.Grant().EffectiveLimits(0, c.initialSettings.MaxPayload)
	return limit
}

// exceedsSubscriptionLimit reports whether n subscriptions are more than the account or the user may have on one
// connection. The server's max_subscriptions applies only to clients.
func (c *Conn) exceedsSubscriptionLimit(n int) bool {
	limit := c.subscriptionLimit()
	return limit >= 0 && n > limit
}

// subscriptionLimit returns the lower of the account's and the user's limits on subscriptions. It is negative if
// neither has one.
func (c *Conn) subscriptionLimit() int {
	limit, _ := c.conn.Grant().EffectiveLimits(-1, -1)
	if limit == core.ZeroLimit {
		return 0
	}
	return limit
}

// LimitsChanged applies the new limits of acc to its leafnode connections.
func (m *Manager) LimitsChanged(acc *core.Account) {
	m.mu.Lock()
	peers := m.peers[acc]
	m.mu.Unlock()
	for _, c := range peers {
		c.updateLimits()
	}
}

// updateLimits applies the current limits of the account and the user.
func (c *Conn) updateLimits() {
	if c.exceedsSubscriptionLimit(c.conn.SubscriptionCount()) {
		c.conn.Fail(protocol.ErrMaxSubscriptionsClose)
		return
	}
	if c.payloadLimit() == c.conn.MaxPayload() {
		return
	}
	if c.remote != nil {
		c.conn.Close(protocol.ClientClosed) // reconnect, because the hub learns the limit only from CONNECT
	} else {
		c.sendInfoUpdate(c.manager.info())
	}
}

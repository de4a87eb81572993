package leafnode

import (
	"iter"
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// register adds a connection to its account's leafnodes. It sends all current interest to the other server in one
// write; later changes are sent as they happen. An older connection from the same server is replaced atomically, so if
// two connections register at the same time, exactly one of them stays open. [L-20]
func (m *Manager) register(c *Conn) error {
	if _, err := m.loopSubject(c.account); err != nil {
		return err
	}
	c.registered, c.origin = true, []byte(c.cluster)
	c.sentInterest = make(link.InterestCounts)
	if m.deps.HasGateways {
		c.sentInterest[gatewayReplyInterest] = 1
	}
	var replaced []*Conn
	c.sources.mu.Lock()
	c.sources.isOpen = true
	c.account.WithSubscriptions(func(all iter.Seq[*core.Subscription]) {
		for s := range all {
			if c.shouldAnnounce(s) {
				c.sentInterest[link.InterestOf(s)] += s.Weight()
			}
		}
		if !c.IsSpoke() {
			m.gatewayMu.Lock()
			for i, n := range m.gatewayInterest[c.account.Name()] {
				c.sentInterest[i] += n
			}
			m.gatewayMu.Unlock()
		}
		c.sentUnder = c.currentInterestRules()
		var lines []byte
		for i, n := range c.sentInterest {
			lines = c.appendInterest(lines, i, n)
		}
		c.conn.Send(lines)
		m.everRegistered.Store(true)
		m.mu.Lock()
		defer m.mu.Unlock()
		for _, o := range m.peers[c.account] {
			if c.replaces(o) {
				replaced = append(replaced, o)
			}
		}
		m.peers[c.account] = append(slices.Clip(m.peers[c.account]), c)
	})
	c.sources.mu.Unlock()
	for _, o := range replaced {
		c.log().Noticef("%s - Replacing connection from same server", c.conn)
		o.conn.Fail(errDuplicate)
	}
	c.log().Noticef("%s - Leafnode connection created for account: %s ", c.conn, c.account.Name())
	c.conn.EstimateRTT()
	c.conn.StartPing(m.settings().PingInterval, m.settings().MaxPingsOut, true)
	c.conn.NotifyOpened()
	c.updateLimits() // the limits may have changed during the handshake
	return nil
}

func (m *Manager) unregister(c *Conn) {
	if c.account == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	list := slices.DeleteFunc(slices.Clone(m.peers[c.account]), func(o *Conn) bool { return o == c })
	if len(list) == 0 {
		delete(m.peers, c.account)
		return
	}
	m.peers[c.account] = list
}

// replaces reports whether c supersedes the older connection o. It does if both were accepted from the same server
// and are bound to the same accounts.
func (c *Conn) replaces(o *Conn) bool {
	if c.remote != nil || o.remote != nil {
		return false
	}
	sameAccount := c.remoteAccount != "" && o.remoteAccount == c.remoteAccount
	return sameAccount && o.cluster == c.cluster && o.peerConnect.Name == c.peerConnect.Name
}

var errDuplicate = &protocol.Error{Text: "Duplicate Remote LeafNode Connection", Close: true, Reason: protocol.DuplicateRemoteLeafnodeConnection}

package gateway

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// gossipLines returns the INFO lines that tell the recipient cluster about all other known clusters. [G-9]
func (m *Manager) gossipLines(recipient string) []byte {
	id := m.deps.Info().ServerID
	m.mu.Lock()
	defer m.mu.Unlock()
	var lines []byte
	for _, r := range m.remotes {
		if r.name != recipient {
			lines = append(lines, gossipLine(id, "", r)...)
		}
	}
	return lines
}

// gossipLine returns an INFO with the addresses of a cluster.
func gossipLine(id, name string, r *remoteCluster) []byte {
	i := protocol.Info{ServerID: id, ServerName: name, Gateway: r.name, GatewayURLs: r.addressesLocked(), GatewayCmd: cmdGossip}
	return i.Marshal()
}

// ServerJoined is called with the route to a server that has joined this cluster. It sends the new server the addresses
// of the remote clusters that this server is connected to. [G-10]
func (m *Manager) ServerJoined(route *core.Conn) {
	info := m.deps.Info()
	m.mu.Lock()
	var lines []byte
	for _, r := range m.remotes {
		if r.conn != nil {
			lines = append(lines, gossipLine("GW"+info.ServerID, info.ServerName, r)...)
		}
	}
	m.mu.Unlock()
	if len(lines) > 0 {
		route.Send(lines)
	}
}

// HandleGossip handles an INFO in which another server of this cluster announces a remote cluster.
func (m *Manager) HandleGossip(info *protocol.Info) {
	if info.GatewayCmd == cmdGossip {
		m.DiscoverCluster(info.Gateway, info.GatewayURLs)
	}
}

// DiscoverCluster records the addresses of a cluster that another server has announced, and starts dialing that
// cluster. [G-5] [G-8] [G-9]
func (m *Manager) DiscoverCluster(name string, urls []string) {
	if name == "" || name == m.settings().Name {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.remotes[name]
	if r == nil {
		if m.settings().RejectUnknown {
			return
		}
		r = &remoteCluster{manager: m, name: name, hash: HashName(name), learnedAddresses: make(map[string]bool)}
		m.remotes[name] = r
	}
	r.learnAddressesLocked(urls)
	m.startDialingLocked(r)
}

// learnURLs records the addresses of a remote cluster and announces them to the other servers of this cluster. If
// replace is true, urls replaces the addresses learned earlier. [G-11]
func (m *Manager) learnURLs(r *remoteCluster, urls []string, replace bool) {
	info := m.deps.Info()
	m.mu.Lock()
	if replace {
		clear(r.learnedAddresses)
	}
	r.learnAddressesLocked(urls)
	line := gossipLine("GW"+info.ServerID, info.ServerName, r)
	m.mu.Unlock()
	m.deps.SendToRoutes(line)
}

// handleLaterInfo handles an INFO that arrives after the connection has been registered. [G-13] [G-38]
func (c *Conn) handleLaterInfo(info *protocol.Info) error {
	m := c.manager
	switch {
	case info.TraceUpdate:
		c.traceDomains.SetPeer(c.conn, info)
	case !c.IsOutbound():
		if info.GatewayCmd == 0 && info.Gateway != "" {
			m.DiscoverCluster(info.Gateway, info.GatewayURLs)
		}
	case info.GatewayCmd == cmdGossip:
		m.DiscoverCluster(info.Gateway, info.GatewayURLs)
	case info.GatewayCmd == cmdInterestStart, info.GatewayCmd == cmdInterestDone:
		return c.handleInterestCommand(info)
	case info.GatewayCmd != 0:
		m.deps.Broker.Log().Warnf("%s - Received unknown gateway command %v", c.conn, info.GatewayCmd)
	case info.Gateway == c.remote.name:
		m.learnURLs(c.remote, info.GatewayURLs, true)
		if info.LameDuck {
			c.startMove()
		}
	}
	return nil
}

// handleInterestCommand handles cmdInterestStart and cmdInterestDone, which the other server sends before and after its
// complete interest in an account.
func (c *Conn) handleInterestCommand(info *protocol.Info) error {
	account := string(info.GatewayCmdPayload)
	word, to := "start", modeTransitioning
	if info.GatewayCmd == cmdInterestDone {
		word, to = "complete", modeInterestOnly
	}
	if account == "" {
		return link.RefusalError(protocol.ProtocolViolation, "Account absent from receive-all-subscriptions-%s command", word)
	}
	c.interest.setMode(account, to)
	c.manager.deps.AccountChanged(account)
	return nil
}

package route

import "slices"

// moveToDedicatedRoute moves an account from the pool to a dedicated connection. The other server, identified by
// serverID, requests the move after it has reloaded its configuration. Both sides send their interest in the account
// again on the new connection. Until then, no messages of the account pass between the two servers. [route.md 7.5]
func (c *Conn) moveToDedicatedRoute(serverID, account string) {
	m := c.manager
	if !m.deps.AccountExists(account) {
		return
	}
	m.mu.Lock()
	if p := m.peers[serverID]; p != nil && p.pooled && !p.settings.hasDedicatedRoute(account) {
		s := *p.settings
		s.DedicatedAccounts = append(slices.Clip(s.DedicatedAccounts), account)
		next := *p
		next.settings = &s
		m.peers[serverID] = &next
		m.updatePeerSnapshotLocked()
	}
	m.mu.Unlock()
	for _, s := range c.conn.Subscriptions() {
		if s.Account().Name() == account {
			c.conn.RemoveInterest([]byte(s.SID()))
		}
	}
}

// hasDedicatedRoute reports whether an account has a dedicated connection to the given server, either by this server's
// configuration or because that server has requested one.
func (m *Manager) hasDedicatedRoute(serverID, account string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[serverID]; p != nil {
		return p.settings.hasDedicatedRoute(account)
	}
	return m.settings().hasDedicatedRoute(account)
}

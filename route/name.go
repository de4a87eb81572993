package route

import (
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// adoptClusterName switches to another server's cluster name if this server's name was generated and the other name
// takes precedence. A configured name takes precedence over a generated name, and of two generated names the one that
// sorts later wins. adoptClusterName reports whether the two names match afterwards. Routes that were established under
// the old name are closed and have to reconnect.
func (m *Manager) adoptClusterName(name string, dynamic bool) bool {
	if name == "" || name == core.NoOrigin || strings.ContainsAny(name, " \t") {
		return false
	}
	m.mu.Lock()
	old := m.settings()
	switch {
	case name == old.Name:
		m.mu.Unlock()
		return true
	case !old.DynamicName, dynamic && name < old.Name:
		m.mu.Unlock()
		return false
	}
	next := *old
	next.Name = name
	m.currentSettings.Store(&next)
	parted := m.removeAllPeersLocked()
	m.mu.Unlock()
	m.deps.Broker.Log().Noticef("Cluster name updated to %s", name)
	m.closeRemovedConns(parted, protocol.ClusterNameConflict)
	m.deps.ClusterRenamed()
	return true
}

// handleOtherClusterName reports whether an INFO carries a different cluster name than this server's. If so, it also
// tries to adopt that name, so that the next connection attempt can succeed. It logs an error if neither server will
// adopt the other's.
func (c *Conn) handleOtherClusterName(info *protocol.Info) bool {
	m := c.manager
	other := info.Cluster != "" && info.Cluster != m.settings().Name
	if other && !m.adoptClusterName(info.Cluster, info.Dynamic) && !info.Dynamic {
		m.deps.Broker.Log().Errorf("%s - Cluster name %.64q of server %.64q does not match this server's %q",
			c.conn, info.Cluster, info.ServerName, m.settings().Name)
	}
	return other
}

// removeAllPeersLocked removes all peers from the Manager and returns their connections, which the caller must close.
func (m *Manager) removeAllPeersLocked() []*Conn {
	var list []*Conn
	for _, p := range m.peers {
		list = append(list, p.conns()...)
	}
	clear(m.peers)
	m.updatePeerSnapshotLocked()
	return list
}

// closeRemovedConns closes connections that have been removed from the Manager, and calls Deps.URLsChanged.
func (m *Manager) closeRemovedConns(list []*Conn, reason protocol.CloseReason) {
	for _, c := range list {
		c.conn.Close(reason)
	}
	if len(list) > 0 {
		m.deps.URLsChanged()
	}
}

package leafnode

import (
	"context"
	"slices"

	"github.com/midge-nats/midge/protocol"
)

// Apply installs new settings: it dials the remotes that were added and disconnects from those that were removed. A
// remote keeps its connection if only its certificates or its denied subjects have changed. [C-18]
func (m *Manager) Apply(next *Settings) {
	m.mu.Lock()
	old := m.settings()
	m.currentSettings.Store(next)
	before := m.dialers
	m.dialers = nil
	var added []*Remote
	for _, r := range next.Remotes {
		i := slices.IndexFunc(before, func(d *dialer) bool { return d.nextRemote.Load().IsSameConnection(r) })
		if i < 0 {
			added = append(added, r)
			continue
		}
		before[i].nextRemote.Store(r)
		m.dialers = append(m.dialers, before[i])
		before = slices.Delete(before, i, i+1)
	}
	for _, r := range added {
		m.startDialerLocked(r, before...)
	}
	current := m.dialers
	m.mu.Unlock()
	for _, d := range before {
		d.stop()
	}
	for _, d := range current {
		if c := d.conn.Load(); c != nil {
			c.applyRemote()
		}
	}
	if !old.Compression.Equal(next.Compression) {
		m.reconnectSpokes()
	}
}

// startDialerLocked starts a dialer that keeps the remote r connected. The caller must stop the replaced dialers.
func (m *Manager) startDialerLocked(r *Remote, replaced ...*dialer) {
	if m.Stopped() {
		return
	}
	d := m.newDialer(r)
	m.dialers = append(m.dialers, d)
	m.deps.Broker.Go("dial leafnode", func() {
		d.awaitReplaced(replaced)
		d.run()
	})
}

// awaitReplaced waits until the connections of the replaced dialers have ended, but no longer than before a reconnect.
// The other server's interest is otherwise announced back to it on the new connection, which looks like a loop. [L-8]
func (d *dialer) awaitReplaced(replaced []*dialer) {
	ctx, cancel := context.WithTimeout(d.manager.Context(), d.pause)
	defer cancel()
	for _, old := range replaced {
		if ended := old.connEnded.Load(); ended != nil {
			select {
			case <-*ended:
			case <-ctx.Done():
			}
		}
	}
}

// stop closes the connection to the hub and stops the dialer from reconnecting.
func (d *dialer) stop() {
	d.nextRemote.Store(nil)
	if c := d.conn.Load(); c != nil {
		c.conn.Close(protocol.ClientClosed)
	}
}

// reconnectSpokes closes the connections from spokes, so that the spokes reconnect. New compression settings require
// this, because compression is negotiated in the handshake.
func (m *Manager) reconnectSpokes() {
	for _, c := range m.Peers() {
		if c.remote == nil {
			c.conn.Close(protocol.ClientClosed)
		}
	}
}

// RemoteConfig returns the current options (Remote.Config) of the remote that this connection dialed, or nil if a
// reload has removed that remote. For an accepted connection, dialed is false.
func (c *Conn) RemoteConfig() (config any, dialed bool) {
	if c.remote == nil {
		return nil, false
	}
	if r := c.dialer.nextRemote.Load(); r != nil {
		return r.Config, true
	}
	return nil, true
}

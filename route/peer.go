package route

import (
	"hash/fnv"
	"slices"
)

// PoolSlot returns the index of the pool connection that carries the interest in an account. Each server computes the
// slot for its own interest from its own pool size, and sends a message on the connection on which the matching
// interest arrived.
func PoolSlot(account string, poolSize int) int {
	if poolSize <= 1 {
		return 0
	}
	h := fnv.New32a()
	h.Write([]byte(account))
	return int(h.Sum32() % uint32(poolSize))
}

// peer is another server of the cluster together with the connections to it: a pool of connections, plus one
// connection for each dedicated account. Without pooling there is only a single connection. A peer is immutable; a
// change replaces it with a modified copy.
type peer struct {
	id        string
	settings  *Settings        // the cluster settings under which the peer's connections were created
	pooled    bool             // both servers have pooling turned on
	slots     []*Conn          // the pool; nil for a slot without a connection
	dedicated map[string]*Conn // by account
}

// firstConn returns the first open connection of the pool, or nil if there is none yet. This connection represents the
// server wherever only one connection is needed.
func (p *peer) firstConn() *Conn {
	for _, c := range p.slots {
		if c != nil && c.open.Load() {
			return c
		}
	}
	return nil
}

// poolEmpty reports whether the pool has no connection.
func (p *peer) poolEmpty() bool {
	return !slices.ContainsFunc(p.slots, func(c *Conn) bool { return c != nil })
}

// conns lists all connections.
func (p *peer) conns() []*Conn {
	list := slices.DeleteFunc(slices.Clone(p.slots), func(c *Conn) bool { return c == nil })
	for _, c := range p.dedicated {
		list = append(list, c)
	}
	return list
}

// firstFreeSlot returns the first pool slot without a connection, -1 if there is none.
func (p *peer) firstFreeSlot() int { return slices.Index(p.slots, nil) }

// connFor returns the connection on which this server sends its subscriptions in an account to the peer. It returns nil
// while that connection is down; no other connection is used in its place. [route.md 7.4]
func (p *peer) connFor(account string) *Conn {
	switch {
	case !p.pooled:
		return p.slots[0]
	case p.settings.hasDedicatedRoute(account):
		return p.dedicated[account]
	}
	return p.slots[PoolSlot(account, p.settings.PoolSize)]
}

// withConnReplaced returns a copy of the peer in which replacement takes the place of c, as a pool connection or as a
// dedicated connection. A nil replacement leaves that place empty.
func (p *peer) withConnReplaced(c, replacement *Conn) *peer {
	n := &peer{id: p.id, settings: p.settings, pooled: p.pooled, slots: slices.Clone(p.slots), dedicated: make(map[string]*Conn)}
	for acc, d := range p.dedicated {
		n.dedicated[acc] = d
	}
	switch {
	case c.dedicatedAccount == "":
		n.slots[c.slot] = replacement
	case replacement == nil:
		delete(n.dedicated, c.dedicatedAccount)
	default:
		n.dedicated[c.dedicatedAccount] = replacement
	}
	return n
}

// connInSlotOf returns the connection that currently has the same pool slot or dedicated account as c, or nil if there
// is none.
func (p *peer) connInSlotOf(c *Conn) *Conn {
	if c.dedicatedAccount != "" {
		return p.dedicated[c.dedicatedAccount]
	}
	return p.slots[c.slot]
}

// negotiatePool reports whether pooling is used with a server that has announced peerPoolSize. It also returns the
// number of pool connections, which is the greater of the two servers' pool sizes.
func (s *Settings) negotiatePool(peerPoolSize int) (pooled bool, size int) {
	if s.PoolSize <= 0 || peerPoolSize <= 0 {
		return false, 1
	}
	return true, min(max(s.PoolSize, peerPoolSize), maxPoolSize)
}

// maxPoolSize is the maximum number of pool connections to one server, whatever pool size that server announces.
const maxPoolSize = 256

// isConnMissing reports whether a connection to the given server has yet to be dialed. If an account is given, missing
// is true if the account has no dedicated connection. If account is empty, missing is true if the pool has a free slot.
// The connected result is true if there is at least one connection to the server.
func (m *Manager) isConnMissing(serverID, account string) (connected, missing bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[serverID]
	switch {
	case p == nil || len(p.conns()) == 0:
		return false, true
	case account != "":
		return true, p.dedicated[account] == nil
	}
	return true, p.firstFreeSlot() >= 0
}

// claimSlot assigns c to a slot among the connections to the server with the given id. If this server dialed, c gets
// the next free slot; otherwise it gets the slot that the other server chose. The result ok reports whether c got a
// slot, first whether c is the first pool connection to that server, and displaced is the connection that held the slot
// before, if any.
func (m *Manager) claimSlot(c *Conn, id string, peerPoolSize int) (displaced *Conn, first, ok bool) {
	greater := m.deps.Info().ServerID > id // this server's id is greater than the other server's
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.settings()
	if !c.isValidUnderSettings(s) {
		return nil, false, false
	}
	p := m.peers[id]
	if p == nil {
		yes, size := s.negotiatePool(peerPoolSize)
		p = &peer{id: id, settings: s, pooled: yes, slots: make([]*Conn, size)}
	}
	if c.url != nil && c.dedicatedAccount == "" && p.pooled {
		c.slot = p.firstFreeSlot()
		if c.slot < 0 {
			c.slot = 0
			return nil, false, false
		}
	}
	if c.slot >= len(p.slots) {
		return nil, false, false
	}
	old := p.connInSlotOf(c)
	if old != nil && !shouldReplaceConn(c, old, greater) {
		return nil, false, false
	}
	first = c.dedicatedAccount == "" && p.poolEmpty()
	m.peers[id] = p.withConnReplaced(c, c)
	m.everConnected = m.everConnected || first
	m.updatePeerSnapshotLocked()
	return old, first, true
}

// releaseSlot frees a connection's slot. It reports whether c was the last pool connection to the given server, and
// whether it was the last connection of any kind.
func (m *Manager) releaseSlot(c *Conn, serverID string) (lastOfPool, last bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[serverID]
	if p == nil || c.slot >= len(p.slots) || p.connInSlotOf(c) != c {
		return false, false
	}
	p = p.withConnReplaced(c, nil)
	m.peers[serverID] = p
	last = len(p.conns()) == 0
	if last {
		delete(m.peers, serverID)
	}
	m.updatePeerSnapshotLocked()
	return c.dedicatedAccount == "" && p.poolEmpty(), last
}

// updatePeerSnapshotLocked updates the lock-free snapshot of the peers.
func (m *Manager) updatePeerSnapshotLocked() {
	list := make([]*peer, 0, len(m.peers))
	for _, p := range m.peers {
		list = append(list, p)
	}
	m.peerSnapshot.Store(&list)
}

package route

import (
	"hash/fnv"
	"slices"
)

// Slot returns the pool slot that carries the interest in an account. Each server uses its own pool
// size for its own interest, and sends messages on the connection that the interest came from.
//
func Slot(account string, pool int) int {
	if pool <= 1 {
		return 0
	}
	h := fnv.New32a()
	h.Write([]byte(account))
	return int(h.Sum32() % uint32(pool))
}

// peer is another server of the cluster and the connections to it: a pool of
// them, or one with a server that has no pool, and one for each dedicated
// account. Immutable: a change makes another.
type peer struct {
	id        string
	settings  *Settings // in force when its connections were created
	pooled    bool
	slots     []*Conn          // nil where there is none
	dedicated map[string]*Conn // by account
}

// lead returns the first connection of the pool, which represents the server; nil if there is none
// yet.
func (p *peer) lead() *Conn {
	for _, c := range p.slots {
		if c != nil && c.open.Load() {
			return c
		}
	}
	return nil
}

// empty reports whether the pool has no connection.
func (p *peer) empty() bool {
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

// free returns the first pool slot without a connection, -1 if there is none.
func (p *peer) free() int { return slices.Index(p.slots, nil) }

// connFor returns the connection on which interest in an account is sent, nil while it is
// missing: another does not stand in for it. [route.md 7.4]
func (p *peer) connFor(account string) *Conn {
	switch {
	case !p.pooled:
		return p.slots[0]
	case p.settings.dedicated(account):
		return p.dedicated[account]
	}
	return p.slots[Slot(account, p.settings.PoolSize)]
}

// replace returns a copy of the peer with at, which may be nil, in c's slot.
func (p *peer) replace(c, at *Conn) *peer {
	n := &peer{id: p.id, settings: p.settings, pooled: p.pooled, slots: slices.Clone(p.slots), dedicated: make(map[string]*Conn)}
	for acc, d := range p.dedicated {
		n.dedicated[acc] = d
	}
	switch {
	case c.dedicated == "":
		n.slots[c.slot] = at
	case at == nil:
		delete(n.dedicated, c.dedicated)
	default:
		n.dedicated[c.dedicated] = at
	}
	return n
}

// connAtPlaceOf returns the connection in c's slot.
func (p *peer) connAtPlaceOf(c *Conn) *Conn {
	if c.dedicated != "" {
		return p.dedicated[c.dedicated]
	}
	return p.slots[c.slot]
}

// pooled reports whether connections to a server with such a pool are pooled, and
// how many there are: as many as the greater pool has.
func (s *Settings) pooled(theirs int) (yes bool, size int) {
	if s.PoolSize <= 0 || theirs <= 0 {
		return false, 1
	}
	return true, min(max(s.PoolSize, theirs), maxPool)
}

// maxPool bounds the pool that another server may have us dial.
const maxPool = 256

// missingConn reports whether there is a route to a server, and whether a pool slot or dedicated
// account lacks its connection.
func (m *Manager) missingConn(id, account string) (linked, lacks bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[id]
	switch {
	case p == nil || len(p.conns()) == 0:
		return false, true
	case account != "":
		return true, p.dedicated[account] == nil
	}
	return true, p.free() >= 0
}

// claimPlace assigns a connection its slot: the next free one if this server dialed, otherwise the
// one that the other server chose. It returns the connection that it displaces, if any, and whether
// it is the first to that server.
func (m *Manager) claimPlace(c *Conn, id string, theirs int) (displaced *Conn, first, ok bool) {
	greater := m.deps.Info().ServerID > id // than the other server
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.settings()
	if !c.fitsSettings(s) {
		return nil, false, false
	}
	p := m.peers[id]
	if p == nil {
		yes, size := s.pooled(theirs)
		p = &peer{id: id, settings: s, pooled: yes, slots: make([]*Conn, size)}
	}
	if c.url != nil && c.dedicated == "" && p.pooled {
		if c.slot = p.free(); c.slot < 0 {
			c.slot = 0
			return nil, false, false
		}
	}
	if c.slot >= len(p.slots) {
		return nil, false, false
	}
	old := p.connAtPlaceOf(c)
	if old != nil && !replaces(c, old, greater) {
		return nil, false, false
	}
	first = c.dedicated == "" && p.empty()
	m.peers[id] = p.replace(c, c)
	m.everUp = m.everUp || first
	m.publishPeersLocked()
	return old, first, true
}

// releasePlace frees a connection's slot, and reports whether it was the last of the pool, and
// the last of all to that server.
func (m *Manager) releasePlace(c *Conn, id string) (lastOfPool, last bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[id]
	if p == nil || c.slot >= len(p.slots) || p.connAtPlaceOf(c) != c {
		return false, false
	}
	p = p.replace(c, nil)
	m.peers[id] = p
	if last = len(p.conns()) == 0; last {
		delete(m.peers, id)
	}
	m.publishPeersLocked()
	return c.dedicated == "" && p.empty(), last
}

// publishPeersLocked updates the lock-free snapshot of the peers.
func (m *Manager) publishPeersLocked() {
	list := make([]*peer, 0, len(m.peers))
	for _, p := range m.peers {
		list = append(list, p)
	}
	m.view.Store(&list)
}

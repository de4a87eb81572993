package route

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// announcedAccounts is the set of accounts whose complete interest has been sent on a connection. When the interest of
// an account that is not in the set changes, the account's complete interest is sent instead of the single change.
type announcedAccounts struct {
	mu       sync.Mutex
	accounts map[*core.Account]*access.Permissions // the import permission by which the interest was sent
}

// get returns the import permission by which the interest of acc was sent, and reports whether acc is in the set.
func (t *announcedAccounts) get(acc *core.Account) (imports *access.Permissions, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	imports, ok = t.accounts[acc]
	return imports, ok
}

func (t *announcedAccounts) set(acc *core.Account, imports *access.Permissions) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.accounts == nil {
		t.accounts = make(map[*core.Account]*access.Permissions)
	}
	t.accounts[acc] = imports
}

func (t *announcedAccounts) remove(acc *core.Account) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.accounts, acc)
}

// SubscriptionChanged announces a change in the interest of this server or its leafnodes to every registered server.
// Interest that arrived over other kinds of link is not passed on, because the servers where it originates announce it
// themselves. SubscriptionChanged is called with the account's interest lock held, so the protocol lines are sent in
// the order of the changes. [R-22] [R-23] [R-26] [L-12]
func (m *Manager) SubscriptionChanged(s *core.Subscription, delta int32) {
	if s.Private() {
		return
	}
	i := link.InterestOf(s)
	if c := s.Conn(); c != nil && c.Kind().IsLink() {
		if !c.Kind().AdvertisedToRoutes() {
			return
		}
		i.Origin = cmp.Or(s.OriginCluster(), core.NoOrigin)
	}
	acc := s.Account()
	before, now := m.tallies.ForAccount(acc).Add(i, delta)
	if !i.ShouldPropagate(before, now) {
		return
	}
	for _, p := range *m.peerSnapshot.Load() {
		c := p.connFor(acc.Name())
		if c == nil || !c.open.Load() {
			continue
		}
		if imports, ok := c.sentAccounts.get(acc); !ok {
			c.syncAccountInterest(acc) // the complete interest includes this change
		} else if imports.MaySubscribe(i.Subject, "") {
			c.sendInterest(s, i, now)
		}
	}
}

// interestTimeout is the longest time that AwaitInterestPropagation waits.
const interestTimeout = time.Second / 2

// AwaitInterestPropagation waits until the other servers have processed this server's current interest in an account.
// Without this wait, a message in a different account, which travels on a different connection, could overtake the
// interest. A server that has timed out once is not waited for again until it has caught up.
func (m *Manager) AwaitInterestPropagation(acc *core.Account) {
	probes := make(map[*Conn]<-chan struct{})
	for _, p := range *m.peerSnapshot.Load() {
		if c := p.connFor(acc.Name()); c != nil && c.open.Load() && !c.hasOverduePong() {
			probes[c] = c.conn.Probe()
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), interestTimeout)
	defer cancel()
	for c, done := range probes {
		select {
		case <-done:
		case <-ctx.Done():
			c.timedOutProbe.Store(&done)
		}
	}
}

// hasOverduePong reports whether AwaitInterestPropagation has timed out on a PING to the other server, and the PONG has
// still not arrived.
func (c *Conn) hasOverduePong() bool {
	done := c.timedOutProbe.Load()
	if done == nil {
		return false
	}
	select {
	case <-*done:
		return false
	default:
		return true
	}
}

// EachSentInterest calls fn for each interest that this server announces to the cluster for the account, before the
// import permission is applied. For a queue group, n is the number of members.
func (m *Manager) EachSentInterest(acc *core.Account, fn func(i link.Interest, n int32)) {
	acc.WithInterestLock(func() {
		for i, n := range m.tallies.ForAccount(acc) {
			fn(i, n)
		}
	})
}

// syncInterest calls syncAccountInterest for the accounts that the connection carries. The connection is already
// visible to SubscriptionChanged, which sends any changes that happen in the meantime.
func (c *Conn) syncInterest() {
	for acc := range c.manager.deps.Broker.Accounts() {
		if c.carriesInterest(acc.Name()) {
			acc.WithInterestLock(func() { c.syncAccountInterest(acc) })
		}
	}
}

// syncAccountInterest sends the interest in acc that the import permission allows, and that the other server does not
// have yet. It withdraws what only an earlier permission allowed. The caller holds the account's interest lock.
func (c *Conn) syncAccountInterest(acc *core.Account) {
	imports := c.manager.settings().Import
	old, isAnnounced := c.sentAccounts.get(acc)
	if isAnnounced && old.Equal(imports) {
		return
	}
	c.sentAccounts.set(acc, imports)
	var lines []byte
	for i, n := range c.manager.tallies.ForAccount(acc) {
		wasSent, isSent := isAnnounced && old.MaySubscribe(i.Subject, ""), imports.MaySubscribe(i.Subject, "")
		if wasSent && !isSent {
			lines = c.appendInterest(lines, acc, i, 0)
		} else if isSent && !wasSent {
			lines = c.appendInterest(lines, acc, i, n)
		}
	}
	if len(lines) > 0 {
		c.conn.SendInterest(acc, lines)
	}
}

// resendInterest sends this server's complete interest again. A nats-server keeps its routes when a reload changes its
// export permissions, and has discarded the interest that the old ones denied. [route.md 9.4]
func (c *Conn) resendInterest() {
	for acc := range c.manager.deps.Broker.Accounts() {
		if c.carriesInterest(acc.Name()) {
			acc.WithInterestLock(func() {
				c.syncAccountInterest(acc) // a reload may have left interest to withdraw
				c.sentAccounts.remove(acc)
				c.syncAccountInterest(acc)
			})
		}
	}
}

// carriesInterest reports whether c is the connection on which this server announces its interest in an account.
func (c *Conn) carriesInterest(account string) bool {
	for _, p := range *c.manager.peerSnapshot.Load() {
		if p.id == c.info.Load().ServerID {
			return p.connFor(account) == c
		}
	}
	return false
}

// sendInterest sends the change of interest that s has caused to the other server.
func (c *Conn) sendInterest(s *core.Subscription, i link.Interest, n int32) {
	var buffer [128]byte // saves allocations under the account's lock
	line := c.appendInterest(buffer[:0], s.Account(), i, n)
	if len(line) == 0 {
		return
	}
	if s.BatchesInterest() {
		c.conn.SendInBackground(line)
	} else {
		c.conn.SendInterest(s.Account(), line)
	}
}

// appendInterest appends an RS+ line to dst if n is positive, and an RS- line otherwise. For a queue group, n is the
// number of members.
func (c *Conn) appendInterest(dst []byte, acc *core.Account, i link.Interest, n int32) []byte {
	in := &protocol.Interest{Origin: c.originIfPeerSupports(i.Origin), Subject: i.Subject, Queue: i.Queue, Weight: int(n)}
	if c.dedicatedAccount == "" {
		in.Account = acc.Name()
	}
	if !c.conn.AdmitAnnouncement(acc, in) {
		return dst
	}
	if n > 0 {
		return protocol.AppendRouteSub(dst, in)
	}
	return protocol.AppendRouteUnsub(dst, in, c.Parser.UnsubOrigin)
}

// originIfPeerSupports returns the origin cluster o of an interest, or "" if the other server would not understand it.
// Some servers support no origins at all. Others lack only core.NoOrigin, the placeholder for a leafnode without a
// cluster name.
func (c *Conn) originIfPeerSupports(o string) string {
	info := c.info.Load()
	supportsOrigins := info != nil && info.LeafOrigin
	if !supportsOrigins || (o == core.NoOrigin && !info.LeafNoOrigin) {
		return ""
	}
	return o
}

// formatWithoutAccount appends the control line of a message without its account, for a connection that is dedicated
// to an account.
func formatWithoutAccount(dst []byte, m *protocol.LinkMsg) []byte {
	m.Account = nil
	return protocol.AppendRouteMsg(dst, m)
}

// formatWithoutOrigin appends the control line of a message without its origin cluster, for a server that does not
// support origins.
func formatWithoutOrigin(dst []byte, m *protocol.LinkMsg) []byte {
	m.Origin = nil
	return protocol.AppendRouteMsg(dst, m)
}

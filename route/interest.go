package route

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// sentAccounts is the set of accounts whose whole interest was sent to a peer: for the
// others a change is sent with the rest.
type sentAccounts struct {
	mu       sync.Mutex
	accounts map[*core.Account]bool
}

// add adds an account, and reports whether it was there before.
func (t *sentAccounts) add(acc *core.Account) (already bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.accounts == nil {
		t.accounts = make(map[*core.Account]bool)
	}
	already = t.accounts[acc]
	t.accounts[acc] = true
	return already
}

// SubscriptionChanged sends every registered server the interest of this server and its
// leafnodes. Servers behind other links announce their own. It is called under the
// account's interest lock: the order of the lines is that of the changes.
// [R-26] [L-12]
func (m *Manager) SubscriptionChanged(s *core.Subscription, by int32) {
	if s.Private() {
		return
	}
	i := link.InterestOf(s)
	if c := s.Conn(); c != nil && c.Kind().IsLink() {
		if !c.Kind().AdvertisedToRoutes() {
			return
		}
		i.Origin = cmp.Or(s.Origin(), core.NoOrigin)
	}
	acc := s.Account()
	all := m.tallies.Of(acc)
	before, now := all.Add(i, by)
	if !i.Changed(before, now) {
		return
	}
	for _, p := range *m.view.Load() {
		c := p.connFor(acc.Name())
		if c == nil || !c.open.Load() {
			continue
		}
		if c.sent.add(acc) {
			c.sendInterest(acc, i, now)
			continue
		}
		c.sendAllInterest(acc, all) // which includes the change
	}
}

// interestTimeout is how long AwaitInterest waits.
const interestTimeout = time.Second / 2

// AwaitInterest waits until the other servers know this server's interest in an account as it is now.
// A message in another account, which takes another connection, could overtake it otherwise. A server
// that was too slow once is not waited for until it has caught up.
func (m *Manager) AwaitInterest(acc *core.Account) {
	probes := make(map[*Conn]<-chan struct{})
	for _, p := range *m.view.Load() {
		if c := p.connFor(acc.Name()); c != nil && c.open.Load() && !c.isLate() {
			probes[c] = c.conn.Probe()
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), interestTimeout)
	defer cancel()
	for c, done := range probes {
		select {
		case <-done:
		case <-ctx.Done():
			c.lateProbe.Store(&done)
		}
	}
}

// isLate reports whether the other server has not yet responded to a probe that timed out.
func (c *Conn) isLate() bool {
	done := c.lateProbe.Load()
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

// EachSentInterest calls fn for each interest in an account that was sent to the cluster, with the
// number of a queue group's members. All servers of a cluster are expected to have the
// same permissions.
func (m *Manager) EachSentInterest(acc *core.Account, fn func(i link.Interest, n int32)) {
	s := m.settings()
	acc.HoldInterest(func() {
		for i, n := range m.tallies.Of(acc) {
			if s.Import.MaySubscribe(i.Subject, "") && s.Export.MaySubscribe(i.Subject, "") {
				fn(i, n)
			}
		}
	})
}

// sendSnapshot sends a new connection all interest in its accounts.
// SubscriptionChanged, which sees the peer already, sends what changes meanwhile.
//
func (c *Conn) sendSnapshot() {
	for acc := range c.manager.deps.Broker.Accounts() {
		if !c.carriesInterest(acc.Name()) {
			continue
		}
		acc.HoldInterest(func() {
			if !c.sent.add(acc) {
				c.sendAllInterest(acc, c.manager.tallies.Of(acc))
			}
		})
	}
}

// carriesInterest reports whether this is the connection for the interest in an account.
func (c *Conn) carriesInterest(account string) bool {
	for _, p := range *c.manager.view.Load() {
		if p.id == c.info.Load().ServerID {
			return p.connFor(account) == c
		}
	}
	return false
}

func (c *Conn) sendAllInterest(acc *core.Account, all link.Tally) {
	var lines []byte
	for i, n := range all {
		lines = c.appendInterest(lines, acc, i, n)
	}
	if len(lines) > 0 {
		c.conn.Send(lines)
	}
}

// sendInterest sends one change.
func (c *Conn) sendInterest(acc *core.Account, i link.Interest, n int32) {
	if line := c.appendInterest(nil, acc, i, n); len(line) > 0 {
		c.conn.Send(line)
	}
}

// appendInterest writes RS+ with the number of a group's members, or RS-; nothing
// for what other servers may not send here.
func (c *Conn) appendInterest(dst []byte, acc *core.Account, i link.Interest, n int32) []byte {
	if !c.manager.settings().Import.MaySubscribe(i.Subject, "") {
		return dst
	}
	in := &protocol.Interest{Origin: c.origin(i.Origin), Subject: i.Subject, Queue: i.Queue, Weight: int(n)}
	if c.dedicated == "" {
		in.Account = acc.Name()
	}
	if !c.conn.MayAnnounce(acc, in) {
		return dst
	}
	if n > 0 {
		return protocol.AppendRouteSub(dst, in)
	}
	return protocol.AppendRouteUnsub(dst, in, c.Parser.UnsubOrigin)
}

// origin returns the origin cluster to send to the other server: "" if that server does not support
// origins, or if o is core.NoOrigin and it does not support that.
func (c *Conn) origin(o string) string {
	info := c.info.Load()
	if info == nil || !info.LeafOrigin || o == core.NoOrigin && !info.LeafNoOrigin {
		return ""
	}
	return o
}

// formatWithoutAccount writes control lines for a connection that is dedicated to an
// account.
func formatWithoutAccount(dst []byte, m *protocol.LinkMsg) []byte {
	m.Account = nil
	return protocol.AppendRouteMsg(dst, m)
}

// formatWithoutOrigin writes control lines for a server that does not know of origins.
func formatWithoutOrigin(dst []byte, m *protocol.LinkMsg) []byte {
	m.Origin = nil
	return protocol.AppendRouteMsg(dst, m)
}

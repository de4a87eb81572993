package gateway

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// The commands that an INFO can carry on a gateway connection. cmdGossip announces a cluster. cmdInterestStart and
// cmdInterestDone are sent before and after the complete list of an account's plain (non-queue) subscriptions.
// [gateway.md 3]
const (
	cmdGossip        = 1
	cmdInterestStart = 2
	cmdInterestDone  = 3
)

// SubscriptionChanged notifies other clusters when a subject gets its first subscription in this cluster, and when
// its last subscription is removed. [G-16] [G-17] [G-18]
func (m *Manager) SubscriptionChanged(s *core.Subscription, delta int32) {
	if s.Private() || delta == 0 {
		return
	}
	acc, i := s.Account(), link.InterestOf(s)
	all := m.tallies.ForAccount(acc)
	before, now := all.Add(i, delta)
	if !link.ChangedFromOrToZero(before, now) {
		return
	}
	for _, c := range m.Inbound() {
		c.sendInterestChange(acc, all, i, now > 0)
	}
}

// EachSentInterest calls fn for each interest that this server has announced to other clusters for acc.
func (m *Manager) EachSentInterest(acc *core.Account, fn func(i link.Interest)) {
	acc.WithInterestLock(func() {
		for i := range m.tallies.ForAccount(acc) {
			fn(i)
		}
	})
}

// sendInterestChange tells the other server that the interest i has begun or ended. If nothing has been sent to that
// server for the account yet, it sends the account's complete interest instead. [G-15]
func (c *Conn) sendInterestChange(acc *core.Account, all link.InterestCounts, i link.Interest, begins bool) {
	already, absent := c.sentAccounts.add(acc.Name())
	if !already {
		var lines []byte
		if absent {
			lines = protocol.AppendAccountSub(lines, acc.Name()) // [G-19]
		}
		c.conn.SendInterest(acc, c.appendAccountInterest(lines, acc, all))
		return
	}
	c.conn.SendInterest(acc, c.appendInterest(nil, acc, i, begins))
}

// sendAllInterest sends the interest of all accounts to a newly registered server. The connection is already visible to
// SubscriptionChanged, which sends any changes that happen in the meantime. [gateway.md 5.2]
func (c *Conn) sendAllInterest() {
	for acc := range c.manager.deps.Broker.Accounts() {
		acc.WithInterestLock(func() {
			if already, _ := c.sentAccounts.add(acc.Name()); !already {
				c.conn.SendInterest(acc, c.appendAccountInterest(nil, acc, c.manager.tallies.ForAccount(acc)))
			}
		})
	}
}

// appendAccountInterest appends an account's complete interest to dst: its queue groups, the command cmdInterestStart,
// its plain subscriptions, and the command cmdInterestDone.
func (c *Conn) appendAccountInterest(dst []byte, acc *core.Account, all link.InterestCounts) []byte {
	for i := range all {
		if i.Queue != "" {
			dst = c.appendInterest(dst, acc, i, true)
		}
	}
	dst = append(dst, c.manager.interestCommandInfo(cmdInterestStart, acc)...)
	for i := range all {
		if i.Queue == "" {
			dst = c.appendInterest(dst, acc, i, true)
		}
	}
	return append(dst, c.manager.interestCommandInfo(cmdInterestDone, acc)...)
}

// interestCommandInfo returns an INFO line that carries the gateway command n for an account. [G-13] [G-38]
func (m *Manager) interestCommandInfo(n int, acc *core.Account) []byte {
	i := protocol.Info{Gateway: m.settings().Name, GatewayCmd: n, GatewayCmdPayload: []byte(acc.Name())}
	return i.Marshal()
}

// appendInterest appends an RS+ line to dst if the interest begins, and an RS- line if it ends. A queue group is
// always announced with the weight 1.
func (c *Conn) appendInterest(dst []byte, acc *core.Account, i link.Interest, begins bool) []byte {
	in := &protocol.Interest{Account: acc.Name(), Subject: i.Subject, Queue: i.Queue}
	if begins {
		in.Weight = 1
	}
	switch {
	case !c.conn.AdmitAnnouncement(acc, in):
		return dst
	case begins:
		return protocol.AppendRouteSub(dst, in)
	}
	return protocol.AppendRouteUnsub(dst, in, false)
}

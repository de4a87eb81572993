package core

import (
	"slices"
	"time"
)

// Withdraw tells the other servers that s is gone, but keeps it in its account. Unlike after an unsubscribe, the
// messages that are on their way are still delivered. They have arrived once Broker.PingLinksAndWait returns.
func (s *Subscription) Withdraw() {
	s.withdrawFromAccount()
	if c := s.conn; c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, shadow := range s.listShadows() {
			shadow.withdrawFromAccount()
		}
	}
}

func (s *Subscription) withdrawFromAccount() {
	s.acc.interestMu.Lock()
	defer s.acc.unlockInterestOf(s)
	if !s.closed.Load() && !s.isInert() {
		s.acc.announceLocked(s, -s.weight.Load())
		s.isWithdrawn = true
	}
}

// IsGone reports whether s has been withdrawn or removed.
func (s *Subscription) IsGone() bool {
	s.acc.interestMu.Lock()
	defer s.acc.unlockInterest()
	return s.isWithdrawn || s.closed.Load()
}

// WithdrawSubscriptions withdraws the subscriptions of a client or leafnode, including those that it makes later.
func (c *Conn) WithdrawSubscriptions() {
	c.mu.Lock()
	c.isWithdrawn = true
	c.mu.Unlock()
	c.Withdraw(c.Subscriptions())
}

// Withdraw withdraws some subscriptions of c, with few writes to each link.
func (c *Conn) Withdraw(subs []*Subscription) {
	c.changeInBatches(slices.Values(subs), (*Subscription).Withdraw)
}

// PingLinksAndWait is like PingRoutesAndWait. Unless acc is nil, it also pings the gateways and the leafnodes of acc.
// It skips the links that are overdue by the timeout.
func (b *Broker) PingLinksAndWait(acc *Account, timeout time.Duration) {
	links := b.pingedLinks(KindRoute)
	if acc != nil {
		links = slices.Concat(links, b.pingedLinks(KindGateway), acc.Leafnodes())
	}
	pingAndWait(slices.DeleteFunc(links, func(c *Conn) bool { return !c.ping.isStarted.Load() || c.IsOverdue(timeout) }), timeout)
}

// ProbeIfLink is like Probe for a link whose handshake is complete. It does nothing for other connections.
func (c *Conn) ProbeIfLink() {
	if c.Kind().IsLink() && c.ping.isStarted.Load() {
		c.Probe()
	}
}

// IsOverdue reports whether the peer is silent, or has not responded to a probe within the timeout.
func (c *Conn) IsOverdue(timeout time.Duration) bool {
	return c.ping.isSilent.Load() || c.hasProbeOlderThan(timeout)
}

// HasGatewayOrLeafnode reports whether the server is connected to a server outside its cluster.
func (b *Broker) HasGatewayOrLeafnode() bool {
	return b.ConnCount(KindGateway)+b.ConnCount(KindLeafHub)+b.ConnCount(KindLeafSpoke) > 0
}

package leafnode

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// gatewayReplies is the interest of a server with gateways in responses for other clusters. The next server
// forwards its own without it, but not those of leafnodes behind it. [leafnode.md 7.1] [gateway.md 8.3]
var gatewayReplies = link.Interest{Subject: protocol.GatewayReplyPrefix + ">"}

// SubscriptionChanged notifies the account's leafnodes that this interest concerns. It
// is called under the account's interest lock: the order of the lines is that of the
// changes. [L-6] [L-7]
func (m *Manager) SubscriptionChanged(s *core.Subscription, by int32) {
	for _, c := range m.connsOf(s.Account()) {
		if c.shouldAnnounce(s) {
			c.countInterest(link.InterestOf(s), by)
		}
	}
}

// GatewayInterestChanged notifies the account's spokes of the interest of other
// clusters behind gateways: what a spoke publishes has to come here first. A hub is not
// notified, because every server of a spoke's cluster would send the messages on. [L-7]
func (m *Manager) GatewayInterestChanged(account string, i link.Interest, by int32) {
	acc := m.deps.Broker.LookupAccount(account)
	if acc == nil {
		m.countGatewayInterest(account, i, by)
		return
	}
	acc.HoldInterest(func() {
		m.countGatewayInterest(account, i, by)
		for _, c := range m.connsOf(acc) {
			if !c.Spoke() {
				c.countInterest(i, by)
			}
		}
	})
}

func (m *Manager) countGatewayInterest(account string, i link.Interest, by int32) {
	m.gatewayMu.Lock()
	defer m.gatewayMu.Unlock()
	all := m.gatewayInterest[account]
	if all == nil {
		all = make(link.Tally)
		m.gatewayInterest[account] = all
	}
	all.Add(i, by)
	if len(all) == 0 {
		delete(m.gatewayInterest, account)
	}
}

// shouldAnnounce reports whether a subscription is sent to the other server. Its own and its
// cluster's are not, nor those of other leafnodes if it is isolated. A spoke sends its hub only its
// own interest and that of its spokes. [leafnode.md 7.1] [L-10] [L-11]
func (c *Conn) shouldAnnounce(s *core.Subscription) bool {
	if s.Private() && strings.HasPrefix(s.Subject(), loopPrefix) {
		return false
	}
	o := s.Conn()
	if o == nil {
		return true
	}
	if o == c.conn || s.Origin() != "" && s.Origin() == c.cluster {
		return false
	}
	if c.isolated && (o.Kind().IsLeafnode() || s.Origin() != "") {
		return false
	}
	return c.conn.Kind().HearsOf(o.Kind())
}

// countInterest counts an interest and sends the change if the other server needs it.
func (c *Conn) countInterest(i link.Interest, by int32) {
	before, now := c.sent.Add(i, by)
	if !i.Changed(before, now) {
		return
	}
	if line := c.appendInterest(nil, i, now); len(line) > 0 {
		c.conn.Send(line)
	}
}

// EachSentInterest calls f for the interest that was sent to the other server, with the number of a
// queue group's members.
func (c *Conn) EachSentInterest(f func(i link.Interest, n int32)) {
	c.account.HoldInterest(func() {
		for i, n := range c.sent {
			if !c.mayNotSubscribe(i) && !c.isIgnoredThere(i) {
				f(i, n)
			}
		}
	})
}

// mayNotSubscribe reports whether an interest is not sent: what a spoke may not
// subscribe to, and replication, in which leafnodes take no part. [leafnode.md 7.2] [P-32]
func (c *Conn) mayNotSubscribe(i link.Interest) bool {
	if strings.HasPrefix(i.Subject, core.ReplicationPrefix) {
		return true
	}
	return c.Spoke() && !isServerSubject(i.Subject) && !maySubscribe(c.permissions.Load(), i.Subject, i.Queue)
}

// isIgnoredThere reports whether the spoke ignores an interest because it may not publish to the
// subject.
func (c *Conn) isIgnoredThere(i link.Interest) bool {
	p := c.permissions.Load()
	return !c.Spoke() && p != nil && !isServerSubject(i.Subject) && !subject.HasWildcard(i.Subject) && !p.MayPublish([]byte(i.Subject))
}

// Accounts names the accounts at both ends, the hub's first; once if they are
// called the same.
func (c *Conn) Accounts() string {
	hub, spoke := c.account.Name(), c.remoteAccount
	if c.Spoke() {
		hub, spoke = spoke, hub
	}
	if hub == "" || spoke == "" || hub == spoke {
		return cmp.Or(hub, spoke)
	}
	return hub + " of the hub, " + spoke + " of the leafnode"
}

// appendInterest writes LS+ with the number of a group's members, or LS-; nothing for
// what a spoke may not subscribe to. [leafnode.md 7.2]
func (c *Conn) appendInterest(dst []byte, i link.Interest, n int32) []byte {
	if c.mayNotSubscribe(i) {
		return dst
	}
	in := &protocol.Interest{Subject: i.Subject, Queue: i.Queue, Weight: int(n)}
	if !c.conn.MayAnnounce(c.account, in) {
		return dst
	}
	if n > 0 {
		return protocol.AppendLeafSub(dst, in)
	}
	return protocol.AppendLeafUnsub(dst, in)
}

// isServerSubject reports whether permissions do not matter for a subject: it is the
// servers' own.
func isServerSubject(subj string) bool {
	return strings.HasPrefix(subj, loopPrefix) || protocol.ForGateways(subj)
}

// maySubscribe reports whether rules let a leafnode be interested in a subject, for
// a queue group if one is named. A wildcard need only overlap what is allowed:
// messages are looked at one by one. [leafnode.md 8]
func maySubscribe(p *access.Permissions, subj, queue string) bool {
	if p == nil {
		return true
	}
	r := p.Rules()
	for _, d := range r.SubscribeDeny {
		if s, ok := ruleFor(d, queue); ok && subject.IsSubset(subj, s) {
			return false
		}
	}
	for _, a := range r.SubscribeAllow {
		if s, ok := ruleFor(a, queue); ok && subject.Overlaps(subj, s) {
			return true
		}
	}
	return len(r.SubscribeAllow) == 0
}

// ruleFor returns the subject of a rule, false if it is about other queue groups.
func ruleFor(rule, queue string) (subj string, ok bool) {
	subj, group, named := strings.Cut(rule, " ")
	return subj, !named || queue != "" && subject.Matches(queue, strings.TrimSpace(group))
}

// checkInterest checks the other server's interest against its permissions. A violation of the
// rules listed in INFO closes the connection. Rules for queue groups are not in INFO, and patterns
// need only overlap, so interest that violates those is ignored.
func (c *Conn) checkInterest(subj, queue string) (ignored bool, err error) {
	may := c.permissions.Load()
	switch {
	case c.Spoke() || isServerSubject(subj) || maySubscribe(may, subj, queue):
		return false, nil
	case subject.HasWildcard(subj) || queue != "" && maySubscribe(may, subj, ""):
		c.log().Debugf("%s - Interest in %q, queue %q, is not permitted", c.conn, subj, queue)
		return true, nil
	}
	c.log().Errorf("%s - Subscription Violation on %q - Check other side configuration", c.conn, subj)
	c.retryAfter = longPause
	return true, link.Refuse(protocol.ProtocolViolation, "Permissions Violation for Subscription to %q", subj)
}

// addInterest notes what the other server wants. [leafnode.md 7.3]
func (c *Conn) addInterest(p *protocol.Parser) error {
	if !c.registered {
		return errUnbound
	}
	subj := string(p.Subject)
	if c.manager.ownLoop(c.account, p.Subject) {
		return c.closeForLoop()
	}
	if ignored, err := c.checkInterest(subj, string(p.Queue)); ignored {
		return err
	}
	if c.Spoke() && !isServerSubject(subj) && !subject.HasWildcard(subj) && !c.permissions.Load().MayPublish(p.Subject) {
		return nil // it would not be sent
	}
	c.noteAPIInterest(p.Subject)
	if l := c.account.Limits().Subscriptions; l >= 0 && c.conn.SubscriptionCount() >= l {
		c.conn.ReplyErr(protocol.ErrMaxSubscriptions)
		return nil
	}
	if err := c.conn.AddInterest(c.account, p.Subject, p.Queue, []byte(c.cluster), p.Key, p.Weight); err != nil {
		c.log().Debugf("%s - Interest in %q: %v", c.conn, p.Subject, err)
	}
	return nil
}

// closeForLoop ends a connection by which this server's own interest has come back.
// [L-8]
func (c *Conn) closeForLoop() error {
	c.retryAfter = longPause
	text := fmt.Sprintf("Loop detected for leafnode account=%q. Delaying attempt to reconnect for %v", c.account.Name(), longPause)
	c.log().Errorf("%s - %s", c.conn, text)
	return link.Refuse(protocol.ProtocolViolation, "%s", text)
}

// errUnbound rejects interest before the handshake is complete.
var errUnbound = &protocol.Error{Text: protocol.ErrAuthorization.Text, Close: true, Reason: protocol.ProtocolViolation}

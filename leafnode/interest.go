package leafnode

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/notice"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// gatewayReplyInterest is the interest in all gateway reply subjects, which carry responses to other clusters. A server
// with gateways announces it to its leafnodes. Without it, a leafnode would still forward such responses from its own
// clients, but not those from further leafnodes behind it. [leafnode.md 7.1] [gateway.md 8.3]
var gatewayReplyInterest = link.Interest{Subject: protocol.GatewayReplyPrefix + ">"}

const (
	// oldGatewayReplies is what nats-server 2.9 announces in addition to gatewayReplyInterest.
	oldGatewayReplies = protocol.OldGatewayReplyPrefix + "*.>"
	allAPIRequests    = protocol.StreamPrefix + "API.>"
)

// SubscriptionChanged announces a change of subscription s to each leafnode of the account that needs to know of it.
// The delta argument is the change in the subscription count. SubscriptionChanged is called with the account's interest
// lock held, so the protocol lines are sent in the order of the changes. [L-6] [L-7]
func (m *Manager) SubscriptionChanged(s *core.Subscription, delta int32) {
	for _, c := range m.connsOf(s.Account()) {
		// When a hub stops, each of its leafnodes would otherwise be told of the departure of all the others.
		if _, isClosed := c.conn.Closed(); !isClosed && c.shouldAnnounce(s) {
			c.updateInterestCount(link.InterestOf(s), delta)
		}
	}
}

// GatewayInterestChanged announces a change in the interest of a remote cluster to the account's spokes, which can
// reach that cluster only through this server's gateways. Hubs are not told. If they were, every server in this cluster
// would forward a hub's messages to the remote cluster. [L-7]
func (m *Manager) GatewayInterestChanged(account string, i link.Interest, delta int32) {
	acc := m.deps.Broker.LookupAccount(account)
	if acc == nil {
		m.countGatewayInterest(account, i, delta)
		return
	}
	acc.WithInterestLock(func() {
		m.countGatewayInterest(account, i, delta)
		for _, c := range m.connsOf(acc) {
			if !c.IsSpoke() {
				c.updateInterestCount(i, delta)
			}
		}
	})
}

func (m *Manager) countGatewayInterest(account string, i link.Interest, delta int32) {
	m.gatewayMu.Lock()
	defer m.gatewayMu.Unlock()
	all := m.gatewayInterest[account]
	if all == nil {
		all = make(link.InterestCounts)
		m.gatewayInterest[account] = all
	}
	all.Add(i, delta)
	if len(all) == 0 {
		delete(m.gatewayInterest, account)
	}
}

// shouldAnnounce reports whether a subscription is announced to the other server. A subscription that came from that
// server or its cluster is not announced. If the connection is isolated, neither is a subscription from any other
// leafnode. A spoke announces to its hub only its own interest and the interest of its own spokes. [leafnode.md 7.1]
// [L-10] [L-11]
func (c *Conn) shouldAnnounce(s *core.Subscription) bool {
	if s.Private() && strings.HasPrefix(s.Subject(), loopPrefix) {
		return false
	}
	o := s.Conn()
	if o == nil {
		return !c.offersAPIToNATSServer(s)
	}
	if o == c.conn || (s.OriginCluster() != "" && s.OriginCluster() == c.cluster) {
		return false
	}
	if c.isolated && (o.Kind().IsLeafnode() || s.OriginCluster() != "") {
		return false
	}
	return c.conn.Kind().ReceivesInterestFrom(o.Kind())
}

// updateInterestCount adjusts the number of subscriptions behind the interest i, and sends LS+ or LS- if the other
// server needs to know of the change.
func (c *Conn) updateInterestCount(i link.Interest, delta int32) {
	before, now := c.sentInterest.Add(i, delta)
	if !i.ShouldPropagate(before, now) {
		return
	}
	if line := c.appendInterest(nil, i, now); len(line) > 0 {
		c.conn.SendInterest(c.account, line)
	}
}

// EachSentInterest calls f for each interest that was sent to the other server. For a queue group, n is the number of
// members.
func (c *Conn) EachSentInterest(f func(i link.Interest, n int32)) {
	c.account.WithInterestLock(func() {
		for i, n := range c.sentInterest {
			if !c.withholdsInterest(c.sentUnder, i) {
				f(i, n)
			}
		}
	})
}

// interestRules are the values of Conn.permissions and Conn.receivePermissions by which interest is announced.
type interestRules struct{ permissions, receive *access.Permissions }

func (c *Conn) currentInterestRules() interestRules {
	return interestRules{c.permissions.Load(), c.receivePermissions.Load()}
}

// appendInterestChanges switches to the current permissions. It appends LS- to dst for each interest that only they
// withhold, and LS+ for each that only the previous ones did. The caller holds the account's interest lock.
func (c *Conn) appendInterestChanges(dst []byte) []byte {
	old := c.sentUnder
	c.sentUnder = c.currentInterestRules()
	for i, n := range c.sentInterest {
		wasSent, isSent := !c.withholdsInterest(old, i), !c.withholdsInterest(c.sentUnder, i)
		if wasSent && !isSent {
			dst = c.appendInterestLine(dst, i, 0)
		} else if isSent && !wasSent {
			dst = c.appendInterestLine(dst, i, n)
		}
	}
	return dst
}

// withholdsInterest reports whether r keeps an interest from being sent to the other server. That server learns only of
// subjects on which it may send messages. Interest in replication subjects is always withheld, because leafnodes take
// no part in replication. [leafnode.md 7.2] [P-32]
func (c *Conn) withholdsInterest(r interestRules, i link.Interest) bool {
	switch {
	case strings.HasPrefix(i.Subject, core.ReplicationPrefix):
		return true
	case strings.HasPrefix(i.Subject, loopPrefix), i.Subject == gatewayReplyInterest.Subject, i.Subject == oldGatewayReplies:
		return false
	case c.IsSpoke():
		if !maySubscribe(r.permissions, i.Subject, i.Queue) {
			return true
		}
	case i.Subject == allAPIRequests:
		// The border of a domain does not hide that the API exists, so that a spoke can say why a request is not
		// carried.
		return false
	}
	return !r.receive.MayPublishWithin(i.Subject)
}

// DescribeAccounts describes the accounts at both ends of the connection, the hub's account first. If both have the
// same name, it returns just that name.
func (c *Conn) DescribeAccounts() string {
	hub, spoke := c.account.Name(), c.remoteAccount
	if c.IsSpoke() {
		hub, spoke = spoke, hub
	}
	if hub == "" || spoke == "" || hub == spoke {
		return cmp.Or(hub, spoke)
	}
	return hub + " of the hub, " + spoke + " of the leafnode"
}

// appendInterest appends an LS+ line to dst if n is positive, and an LS- line otherwise. For a queue group, n is the
// number of members. It appends nothing for an interest that must not be sent; see withholdsInterest. [leafnode.md 7.2]
func (c *Conn) appendInterest(dst []byte, i link.Interest, n int32) []byte {
	if c.withholdsInterest(c.sentUnder, i) {
		return dst
	}
	return c.appendInterestLine(dst, i, n)
}

func (c *Conn) appendInterestLine(dst []byte, i link.Interest, n int32) []byte {
	in := &protocol.Interest{Subject: i.Subject, Queue: i.Queue, Weight: int(n)}
	if !c.conn.AdmitAnnouncement(c.account, in) {
		return dst
	}
	if n > 0 {
		return protocol.AppendLeafSub(dst, in)
	}
	return protocol.AppendLeafUnsub(dst, in)
}

// isServerSubject reports whether a subject is used internally by servers, for loop detection or gateway replies.
// Permissions do not apply to such subjects.
func isServerSubject(subj string) bool {
	return strings.HasPrefix(subj, loopPrefix) || protocol.ForGateways(subj)
}

// maySubscribe reports whether the permissions p allow a leafnode to have interest in a subject, as a member of the
// given queue group unless queue is empty. A wildcard subject only has to overlap an allowed subject, because each
// message is checked against the permissions as well. [leafnode.md 8]
func maySubscribe(p *access.Permissions, subj, queue string) bool {
	if p == nil {
		return true
	}
	r := p.Rules()
	for _, d := range r.SubscribeDeny {
		if s, ok := ruleSubjectForQueue(d, queue); ok && subject.IsSubset(subj, s) {
			return false
		}
	}
	for _, a := range r.SubscribeAllow {
		if s, ok := ruleSubjectForQueue(a, queue); ok && subject.Overlaps(subj, s) {
			return true
		}
	}
	return len(r.SubscribeAllow) == 0
}

// ruleSubjectForQueue returns the subject of a permission rule, and reports whether the rule applies to the given queue
// group. A rule that names no queue group always applies.
func ruleSubjectForQueue(rule, queue string) (subj string, ok bool) {
	subj, group, named := strings.Cut(rule, " ")
	return subj, !named || (queue != "" && access.MatchesQueue(queue, strings.TrimSpace(group)))
}

// permitsInterest reports whether the permissions allow an interest of the other server. A spoke refuses only the
// subjects on which it may not send, because that interest is of no use.
func (c *Conn) permitsInterest(subj, queue string) bool {
	switch may := c.permissions.Load(); {
	case isServerSubject(subj):
		return true
	case c.IsSpoke():
		return subject.HasWildcard(subj) || may.MayPublish([]byte(subj))
	default:
		return maySubscribe(may, subj, queue)
	}
}

// refuseInterest handles an LS+ that the permissions do not allow. It returns an error that closes the connection,
// unless the other server could have announced the interest in good faith; it is then set aside. That applies to a
// wildcard subject, which a server announces if it merely overlaps an allowed subject. It also applies if only a queue
// group rule is violated, because INFO does not carry such rules, on a hub that has dialed, because the other server is
// not told of deny_exports, and after a change of the permissions.
func (c *Conn) refuseInterest(p *protocol.Parser) error {
	s, subj := &c.sources, string(p.Subject)
	mayBeUninformed := c.IsSpoke() || c.remote != nil || s.hasChanged.Load()
	if mayBeUninformed || subject.HasWildcard(subj) || maySubscribe(c.permissions.Load(), subj, "") {
		c.log().Debugf("%s - Interest in %q, queue %q, is not permitted", c.conn, subj, p.Queue)
		if !c.exceedsSubscriptionLimit(s.refused.Len() + 1) {
			s.refused.Add(c.account, p.Subject, p.Queue, c.origin, p.Key, p.Weight)
		}
		return nil
	}
	c.log().Errorf("%s - Subscription Violation on %q - Check other side configuration", c.conn, subj)
	c.retryAfter = misconfigurationPause
	return link.RefusalError(protocol.ProtocolViolation, "Permissions Violation for Subscription to %q", subj)
}

// addInterest handles an LS+ line, with which the other server announces a subscription. [leafnode.md 7.3]
func (c *Conn) addInterest(p *protocol.Parser) error {
	if !c.registered {
		return errHandshakeIncomplete
	}
	subj := string(p.Subject)
	if c.manager.isOwnLoopSubject(c.account, p.Subject) {
		return c.closeForLoop()
	}
	c.sources.mu.Lock()
	defer c.sources.mu.Unlock()
	c.sources.refused.Remove(p.Key)
	if !c.permitsInterest(subj, string(p.Queue)) {
		return c.refuseInterest(p)
	}
	c.detectPeerJetStream(p.Subject)
	if c.exceedsSubscriptionLimit(c.conn.SubscriptionCount() + 1) {
		if time.Since(c.subsLimitLogged) >= time.Minute {
			c.subsLimitLogged = time.Now()
			c.log().Errorf("%s - %v: interest in %.256q is refused by the limit of the leafnode's user or account", c.conn, protocol.ErrMaxSubscriptions, subj)
		}
		if !isServerSubject(subj) {
			c.conn.ReportDeniedSubscription(subj, "", c.subscriptionLimit())
		}
		c.conn.ReplyErr(protocol.ErrMaxSubscriptions)
		return nil
	}
	if !c.subsLimitLogged.IsZero() {
		notice.ForgetDeniedInterest(c.conn, subj)
	}
	if err := c.conn.AddInterest(c.account, p.Subject, p.Queue, []byte(c.cluster), p.Key, p.Weight); err != nil {
		c.log().Debugf("%s - Interest in %q: %v", c.conn, p.Subject, err)
	}
	return nil
}

// removeInterest handles an LS- line.
func (c *Conn) removeInterest(key []byte) {
	c.sources.mu.Lock()
	defer c.sources.mu.Unlock()
	c.sources.refused.Remove(key)
	c.conn.RemoveInterest(key)
}

// closeForLoop logs a leafnode loop and returns the error that closes the connection. A loop is detected when this
// server's own loop detection subscription arrives back on a connection. [L-8]
func (c *Conn) closeForLoop() error {
	c.retryAfter = misconfigurationPause
	text := fmt.Sprintf("Loop detected for leafnode account=%q. Delaying attempt to reconnect for %v", c.account.Name(), misconfigurationPause)
	c.log().Errorf("%s - %s", c.conn, text)
	return link.RefusalError(protocol.ProtocolViolation, "%s", text)
}

// errHandshakeIncomplete is the error for interest or messages that arrive before the handshake is complete.
var errHandshakeIncomplete = &protocol.Error{Text: protocol.ErrAuthorization.Text, Close: true, Reason: protocol.ProtocolViolation}

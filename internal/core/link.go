package core

import (
	"strconv"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// ConfigureAsLink makes the connection a link: it sets the style of its control lines, and whether the other server
// supports headers and tracing. Call it before Serve or on the read loop, before the connection's first subscription.
func (c *Conn) ConfigureAsLink(style ControlLineFormatter, headers, traces bool) {
	c.style = style
	// Without its headers, a trace-only message would arrive as a real one.
	c.peerSupportsTracing.Store(traces && headers)
	c.SetDeliveryOptions(headers, true)
	c.SetPeerLimits(0, 0)
}

// BecomeSpoke makes this server the spoke of an accepted leafnode connection whose peer has
// declared itself the hub. Call it on the read loop, before AdmitLeafnode. [L-31]
func (c *Conn) BecomeSpoke() {
	was := Kind(c.kind.Swap(uint32(KindLeafSpoke)))
	c.publisher.kind = KindLeafSpoke
	c.broker.openConns[was].Add(-1)
	c.broker.openConns[KindLeafSpoke].Add(1)
}

// SetRemoteAccount sets the name that the other server uses for the connection's account. Call it before the
// connection's first subscription.
func (c *Conn) SetRemoteAccount(account string) {
	if acc := c.Account(); acc != nil && account != "" && account != acc.name {
		c.remoteAccount = strconv.Quote(account)
	}
}

// SetLinkObserver sets the link's observer. It must be called before Serve. A shutdown may be closing the link
// already, in which case the observer may not be told.
func (c *Conn) SetLinkObserver(o LinkObserver) { c.linkObserver.Store(&o) }

// AddInterest adds a subscription that the other server of a link has announced. For a queue group, weight is the
// number of members. The key identifies the subscription for RemoveInterest; if the key is already in use, only the
// weight is updated.
func (c *Conn) AddInterest(acc *Account, subject, queue, origin, key []byte, weight int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeReason.Load() != 0 || isEnvelope(queue) {
		return nil
	}
	if s := c.subs[string(key)]; s != nil {
		acc.setWeight(s, int32(max(weight, 1)))
		return nil
	}
	s := newSubscription(acc, c, subject, queue, key, mono.Now())
	s.origin, s.isWithdrawn = newOriginName(string(origin)), c.isWithdrawn
	s.weight.Store(int32(max(weight, 1)))
	if err := acc.insertSubscription(s); err != nil {
		return protocol.ErrInvalidSubject
	}
	if c.subs == nil {
		c.subs = make(map[string]*Subscription)
	}
	c.subs[s.sid] = s
	if c.grant.Load() != nil {
		s.addShadows()
	}
	return nil
}

// AdmitLeafnode gives a leafnode connection the permissions and limits in g, and adds the connection to g's account. It
// returns an error if the account has reached its limit of leafnodes. [leafnode.md 5]
func (c *Conn) AdmitLeafnode(g *Grant) error {
	if !g.Account.addLeafnode(c) {
		g.Account.NoteFact(flows.Fact{FactKey: flows.FactKey{Kind: flows.FactRefusedClient, Detail: flows.DetailLeafnodes}, Count: 1})
		return protocol.ErrMaxAccountConnections
	}
	c.setGrant(g)
	return nil
}

// ReplaceLeafnodeGrant replaces a leafnode's user, permissions and limits. The account must stay the same.
func (c *Conn) ReplaceLeafnodeGrant(g *Grant) { c.setGrant(g) }

// SetSendPermissions restricts the messages sent over a link to the subjects on which p allows publishing; nil
// removes the restriction. [leafnode.md 8]
func (c *Conn) SetSendPermissions(p *access.Permissions) { c.sendPermissions.Store(p) }

// sendDeniedReason checks whether the link's permissions allow sending a message on subject. If queue is not empty, the
// check is for a member of that queue group. It returns "" if the message may be sent, and a trace.NotDelivered
// reason otherwise. [T-31]
func (c *Conn) sendDeniedReason(subject []byte, queue string) string {
	subject = TrimGatewayPrefix(subject)
	switch p := c.sendPermissions.Load(); {
	case !c.mayReceive(subject, queue):
		return trace.NotDeliveredSubscriptionDenied
	case p == nil || p.MayPublish(subject):
		return ""
	case c.Kind().IsRoute() && IsStateSubject(subject) && p.ListsAllow(subject):
		return "" // the servers of a cluster share their streams, whichever subject a stored copy has
	case c.Kind().IsRoute():
		// For a route, a denial by the cluster's permissions is reported as a denied subscription.
		return trace.NotDeliveredSubscriptionDenied
	}
	return trace.NotDeliveredPublishDenied
}

// MaySend reports whether the link's permissions allow this server to send a message on subject.
func (c *Conn) MaySend(subject []byte) bool { return c.sendDeniedReason(subject, "") == "" }

// AdmitResponse reports whether allow_responses lets the other server of a link publish to subject. It does if that
// server was sent a request with this reply subject. In that case AdmitResponse uses up one permitted response.
func (c *Conn) AdmitResponse(subject []byte) bool {
	if !c.hasAllowResponses.Load() || !c.useResponsePermission(TrimGatewayPrefix(subject)) {
		return false
	}
	c.flushQueued(false) // the interest in the subject may have been withdrawn
	return true
}

// RemoveInterest removes a subscription of another server; an unknown key is ignored.
func (c *Conn) RemoveInterest(key []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.subs[string(key)]; s != nil {
		c.unsubscribeLocked(s)
	}
}

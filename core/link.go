package core

import (
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// SetLink makes the connection a link: it sets the style of its control lines, and whether the
// other server supports headers and tracing. Call it before Serve or on the read loop, before
// anything is subscribed.
func (c *Conn) SetLink(style LinkStyle, headers, traces bool) {
	c.style = style
	c.remoteTraces.Store(traces)
	c.SetDelivery(headers, true)
	c.SetPeerLimits(0, 0)
}

// BecomeSpoke makes this server the spoke of an accepted leafnode connection whose peer has
// declared itself the hub. Call it on the read loop, before Bind. [L-31]
func (c *Conn) BecomeSpoke() {
	was := Kind(c.kind.Swap(uint32(KindLeafSpoke)))
	c.publisher.kind = KindLeafSpoke
	c.broker.openConns[was].Add(-1)
	c.broker.openConns[KindLeafSpoke].Add(1)
}

// SetRemoteAccount sets the name that the other server has for the connection's account.
// It is called before anything is subscribed.
func (c *Conn) SetRemoteAccount(account string) {
	if acc := c.Account(); acc != nil && account != "" && account != acc.name {
		c.remoteAccount = strconv.Quote(account)
	}
}

// AddInterest adds a subscription of another server: a plain one, or weight members
// of a queue group. key identifies it for RemoveInterest; a known key only changes
// the weight.
func (c *Conn) AddInterest(acc *Account, subject, queue, origin, key []byte, weight int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reason.Load() != 0 || isPositionMark(queue) {
		return nil
	}
	if s := c.subs[string(key)]; s != nil {
		acc.setWeight(s, int32(max(weight, 1)))
		return nil
	}
	s := newSubscription(acc, c, subject, queue, key, time.Now().UnixNano())
	s.origin = string(origin)
	s.weight.Store(int32(max(weight, 1)))
	if err := acc.insertSubscription(s); err != nil {
		return protocol.ErrInvalidSubject
	}
	if c.subs == nil {
		c.subs = make(map[string]*Subscription)
	}
	c.subs[s.sid] = s
	if c.grant.Load() != nil {
		c.addShadowsLocked(s)
	}
	return nil
}

// Bind binds a leafnode connection to its grant, if the account's limit allows it.
// [leafnode.md 5]
func (c *Conn) Bind(g *Grant) error {
	if !g.Account.addLeafnode(c) {
		return protocol.ErrMaxAccountConnections
	}
	c.setGrant(g)
	return nil
}

// Rebind replaces a leafnode's grant by another one for the same account.
func (c *Conn) Rebind(g *Grant) { c.setGrant(g) }

// SetSendPermissions limits what is sent over a link to the subjects that p allows to
// publish; nil for no limit. [leafnode.md 8]
func (c *Conn) SetSendPermissions(p *access.Permissions) { c.sendPermissions.Store(p) }

// sendDenied returns why a message of a subject is not sent to the other server of a
// link, or to a member of a queue group there if one is named; "" if it is sent. [T-31]
func (c *Conn) sendDenied(subject []byte, queue string) string {
	subject = PlainReply(subject)
	switch p := c.sendPermissions.Load(); {
	case !c.mayReceive(subject, queue):
		return trace.NotDeliveredSubscriptionDenied
	case p == nil || p.MayPublish(subject):
		return ""
	case c.Kind().IsRoute(): // a cluster's permissions count as those of subscriptions
		return trace.NotDeliveredSubscriptionDenied
	}
	return trace.NotDeliveredPublishDenied
}

// MaySend reports whether the permissions of a link let this server send it a subject.
func (c *Conn) MaySend(subject []byte) bool { return c.sendDenied(subject, "") == "" }

// MayAnswer reports whether the other server of a link may publish to a subject because
// it was sent a request with that reply subject, and uses up that permission.
func (c *Conn) MayAnswer(subject []byte) bool {
	return c.tracksReplies.Load() && c.useReply(PlainReply(subject))
}

// RemoveInterest removes a subscription of another server; an unknown key is ignored.
func (c *Conn) RemoveInterest(key []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.subs[string(key)]; s != nil {
		c.unsubscribeLocked(s)
	}
}

package core

import (
	"time"
)

// forwardReply sends a reply to a request from another cluster to that cluster only; done reports whether m
// was such a reply. A server without gateways sends it to its hubs. [gateway.md 8.3]
func (p *Publisher) forwardReply(m *Msg) (done, delivered bool) {
	switch c := p.conn; {
	case IsGatewayReply(m.Subject):
		if p.broker.gateways == nil && m.From.IsLink() {
			return false, false
		}
		return true, p.forwardMapped(m)
	case c != nil && c.mappedReplies.Any() && m.From == c.Kind():
		full := c.mappedReplies.Find(m.Subject)
		if full == "" {
			return false, false
		}
		n := p.PushCopy(m)
		if n == nil {
			return true, false
		}
		n.Subject = []byte(full)
		delivered = p.forwardMapped(n)
		p.Pop()
		return true, delivered
	}
	return false, false
}

// forwardMapped sends a message whose subject is a mapped reply on its way back.
func (p *Publisher) forwardMapped(m *Msg) (delivered bool) {
	if g := p.broker.gateways; g != nil {
		delivered = g.ForwardReply(p, m)
	}
	if m.From.IsLink() {
		return delivered
	}
	for _, c := range m.Account.Leafnodes() {
		if c.Kind().IsSpoke() && p.ForwardTo(c, m, nil) {
			delivered = true
		}
	}
	return delivered
}

// ForwardTo sends m to one link, with another reply than its own unless that is nil.
func (p *Publisher) ForwardTo(c *Conn, m *Msg, reply []byte) bool {
	first := len(p.links)
	p.AddTarget(c, reply, nil)
	return p.sendToLinks(first, m)
}

// HasRecentSubscription reports whether a client or leafnode of this server has subscribed to a subject within
// the time given: other clusters may not know of that subscription yet when they respond. [G-26]
func (p *Publisher) HasRecentSubscription(acc *Account, subject []byte, within time.Duration) bool {
	r := p.match(acc, subject)
	since := time.Now().Add(-within).UnixNano()
	fresh := func(list []*Subscription) bool {
		for _, s := range list {
			if (s.conn == nil || !s.conn.Kind().IsLink() || s.conn.Kind().IsLeafnode()) && s.created > since {
				return true
			}
		}
		return false
	}
	if fresh(r.Plain) {
		return true
	}
	for i := range r.Queues {
		if fresh(r.Queues[i].Members) {
			return true
		}
	}
	return false
}

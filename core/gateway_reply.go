package core

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// Hot path.

// gatewayReplyPrefix begins the reply subjects that come from other clusters: "_GR_.CCCCCC.SSSSSS." precedes
// the requester's own reply subject, and names the cluster and the server that the response goes to.
// [gateway.md 8.2]
const (
	gatewayReplyPrefix      = protocol.GatewayReplyPrefix
	gatewayReplyPrefixBytes = len(gatewayReplyPrefix + "CCCCCC.SSSSSS.")
)

// GatewayReplyLifetime is how long the prefix of a mapped reply is remembered for the response. [G-26] [G-32]
const GatewayReplyLifetime = 2 * time.Second

// IsGatewayReply reports whether a subject is the mapped reply of another cluster.
func IsGatewayReply(s []byte) bool {
	return len(s) > gatewayReplyPrefixBytes && s[0] == '_' && string(s[:len(gatewayReplyPrefix)]) == gatewayReplyPrefix &&
		s[len(gatewayReplyPrefix)+6] == '.' && s[gatewayReplyPrefixBytes-1] == '.'
}

// SplitGatewayReply returns the hashes of cluster and server of a mapped reply, and the requester's
// own subject.
func SplitGatewayReply(s []byte) (cluster, server, plain []byte) {
	n := len(gatewayReplyPrefix)
	return s[n : n+6], s[n+7 : n+13], s[gatewayReplyPrefixBytes:]
}

// PlainReply returns a subject without the gateway reply prefix. That is what users see, and what permissions
// apply to.
func PlainReply(subject []byte) []byte {
	if IsGatewayReply(subject) {
		return subject[gatewayReplyPrefixBytes:]
	}
	return subject
}

// gatewayReplies holds the mapped replies that were delivered to a client without their prefix.
type gatewayReplies struct {
	any   atomic.Bool // checked before each publish
	mu    sync.Mutex  // guards the fields below
	full  map[string]mappedReply
	swept time.Time
}

type mappedReply struct {
	subject string
	expires time.Time
}

// Any reports whether the table may have an entry.
func (a *gatewayReplies) Any() bool { return a.any.Load() }

// Remember strips the prefix from a reply subject and keeps it for the response. For equal subjects the latest
// wins. [G-27]
func (a *gatewayReplies) Remember(reply []byte) (plain []byte) {
	_, _, plain = SplitGatewayReply(reply)
	full := string(reply)
	now := time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.full == nil {
		a.full = make(map[string]mappedReply)
	}
	a.full[full[gatewayReplyPrefixBytes:]] = mappedReply{full, now.Add(GatewayReplyLifetime)}
	a.sweepLocked(now)
	a.any.Store(true)
	return plain
}

// Find returns the mapped reply that a subject stands for, "" if none does.
func (a *gatewayReplies) Find(subject []byte) string {
	now := time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sweepLocked(now)
	r, ok := a.full[string(subject)]
	if !ok || now.After(r.expires) {
		return ""
	}
	return r.subject
}

// sweepLocked occasionally removes expired entries.
func (a *gatewayReplies) sweepLocked(now time.Time) {
	if now.Sub(a.swept) < GatewayReplyLifetime {
		return
	}
	a.swept = now
	for k, r := range a.full {
		if now.After(r.expires) {
			delete(a.full, k)
		}
	}
	if len(a.full) == 0 {
		a.any.Store(false)
	}
}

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

package core

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/protocol"
)

// This file is on the hot path of message handling.

// gatewayReplyPrefix begins the reply subject of a request from another cluster. The full prefix,
// "_GR_.CCCCCC.SSSSSS.", precedes the requester's own reply subject, and identifies the cluster and the server to
// which the response must be sent. [gateway.md 8.2]
const (
	gatewayReplyPrefix      = protocol.GatewayReplyPrefix
	gatewayReplyPrefixBytes = len(gatewayReplyPrefix + "CCCCCC.SSSSSS.")
)

// GatewayReplyLifetime is how long the server remembers the gateway prefix of a reply subject, in order to restore it
// on the response. [G-26] [G-32]
const GatewayReplyLifetime = 2 * time.Second

// IsGatewayReply reports whether s is a reply subject with a gateway prefix, "_GR_.CCCCCC.SSSSSS.".
func IsGatewayReply(s []byte) bool {
	return len(s) > gatewayReplyPrefixBytes && s[0] == '_' && string(s[:len(gatewayReplyPrefix)]) == gatewayReplyPrefix &&
		s[len(gatewayReplyPrefix)+6] == '.' && s[gatewayReplyPrefixBytes-1] == '.'
}

// SplitGatewayReply splits a gateway reply subject into the cluster hash, the server hash and the requester's own
// reply subject.
func SplitGatewayReply(s []byte) (cluster, server, plain []byte) {
	n := len(gatewayReplyPrefix)
	return s[n : n+6], s[n+7 : n+13], s[gatewayReplyPrefixBytes:]
}

// TrimGatewayPrefix returns subject without its gateway reply prefix, if it has one. Users see only the subject without
// the prefix, and permissions apply to that form.
func TrimGatewayPrefix(subject []byte) []byte {
	if IsGatewayReply(subject) {
		return subject[gatewayReplyPrefixBytes:]
	}
	return subject
}

// gatewayReplies remembers the gateway reply subjects that were delivered to a client with their prefix removed, so
// that the prefix can be restored when the client responds.
type gatewayReplies struct {
	nonEmpty       atomic.Bool // whether the table may have entries; checked before each publish
	mu             sync.Mutex  // guards the fields below
	byPlainSubject map[string]gatewayReplyEntry
	lastSweep      time.Time
}

type gatewayReplyEntry struct {
	subject string // the full reply subject, with its gateway prefix
	expires time.Time
}

// MayHaveEntries reports whether the table may have an entry.
func (a *gatewayReplies) MayHaveEntries() bool { return a.nonEmpty.Load() }

// RecordAndTrimPrefix records a gateway reply subject and returns it without its prefix. If two reply subjects differ
// only in their prefix, the later one replaces the earlier. [G-27]
func (a *gatewayReplies) RecordAndTrimPrefix(reply []byte) (plain []byte) {
	_, _, plain = SplitGatewayReply(reply)
	full := string(reply)
	now := time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byPlainSubject == nil {
		a.byPlainSubject = make(map[string]gatewayReplyEntry)
	}
	a.byPlainSubject[full[gatewayReplyPrefixBytes:]] = gatewayReplyEntry{full, now.Add(GatewayReplyLifetime)}
	a.removeExpiredLocked(now)
	a.nonEmpty.Store(true)
	return plain
}

// PrefixedSubject returns the full gateway reply subject that was recorded for subject, or "" if there is none or it
// has expired.
func (a *gatewayReplies) PrefixedSubject(subject []byte) string {
	now := time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.removeExpiredLocked(now)
	r, ok := a.byPlainSubject[string(subject)]
	if !ok || now.After(r.expires) {
		return ""
	}
	return r.subject
}

// removeExpiredLocked removes expired entries, at most once per GatewayReplyLifetime.
func (a *gatewayReplies) removeExpiredLocked(now time.Time) {
	if now.Sub(a.lastSweep) < GatewayReplyLifetime {
		return
	}
	a.lastSweep = now
	for k, r := range a.byPlainSubject {
		if now.After(r.expires) {
			delete(a.byPlainSubject, k)
		}
	}
	if len(a.byPlainSubject) == 0 {
		a.nonEmpty.Store(false)
	}
}

// forwardGatewayReply checks whether m is a response to a request from another cluster, and if so sends it to that
// cluster only. A server without gateways sends such a response to its leafnode hubs. The first result reports whether
// m was handled as such a response. [gateway.md 8.3]
func (p *Publisher) forwardGatewayReply(m *Msg) (done, delivered bool) {
	switch c := p.conn; {
	case IsGatewayReply(m.Subject):
		if p.broker.gateways == nil && m.From.IsLink() {
			return false, false
		}
		return true, p.forwardToRequesterCluster(m)
	case c != nil && c.gatewayReplies.MayHaveEntries() && m.From == c.Kind():
		full := c.gatewayReplies.PrefixedSubject(m.Subject)
		if full == "" {
			return false, false
		}
		steering := p.steerIfAck(m)
		if steering == SteerHeld || steering == SteerRefused {
			return true, steering == SteerHeld
		}
		if n := p.PushFrameCopy(m); n != nil {
			n.Subject = []byte(full)
			delivered = p.forwardToRequesterCluster(n)
			p.PopFrame()
		}
		if steering == SteerTracked {
			p.endHandoff(m, delivered)
		}
		return true, delivered
	}
	return false, false
}

// forwardToRequesterCluster forwards m, whose subject is a gateway reply subject, toward the requester. It sends m
// through the gateways. If m did not arrive over a link, it also sends m to this server's leafnode hubs.
func (p *Publisher) forwardToRequesterCluster(m *Msg) (delivered bool) {
	if g := p.broker.gateways; g != nil {
		delivered = g.ForwardReply(p, m)
	}
	if m.From.IsLink() {
		return delivered
	}
	for _, c := range m.Account.Leafnodes() {
		if c.Kind().IsSpoke() && c.mayCarryLogin(m) && p.ForwardTo(c, m, nil) {
			delivered = true
		}
	}
	return delivered
}

// ForwardTo sends m over the link c and reports whether the link accepted it. If reply is not nil, it replaces the
// message's reply subject.
func (p *Publisher) ForwardTo(c *Conn, m *Msg, reply []byte) bool {
	first := len(p.links)
	p.AddTarget(c, reply, nil)
	return p.sendToLinks(first, m)
}

// HasRecentSubscription reports whether a client or leafnode of this server has subscribed to subject, or to a matching
// wildcard, within the given duration. This matters for reply subjects: another cluster may send its response before it
// has learned of the new subscription. [G-26]
func (p *Publisher) HasRecentSubscription(acc *Account, subject []byte, within time.Duration) bool {
	r := p.Match(acc, subject)
	since := mono.Now().Add(-within)
	fresh := func(list []*Subscription) bool {
		for _, s := range list {
			isLocalOrLeafnode := s.conn == nil || !s.conn.Kind().IsLink() || s.conn.Kind().IsLeafnode()
			if isLocalOrLeafnode && s.created > since {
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

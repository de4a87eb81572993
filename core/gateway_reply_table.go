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

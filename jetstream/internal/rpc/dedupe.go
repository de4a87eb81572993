package rpc

import (
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// RequestDeduplicator remembers for a few seconds which requests this server has accepted, so that the server does not
// execute a request twice. A request can arrive twice if it is repeated, or if another server also received it and
// forwards it later.
type RequestDeduplicator struct {
	mu                sync.Mutex              // guards the fields below
	rotatedAt         time.Time               // when the current set was started
	current, previous map[requestKey]struct{} // the requests admitted since rotatedAt, and in the period before
}

// requestKey identifies a request by its reply subject, within a scope such as a stream.
type requestKey struct{ reply, scope string }

const (
	// dedupeWindow is the minimum time for which a request is remembered.
	dedupeWindow = 5 * time.Second
	// maxDedupeWindow takes its place while the queue is behind.
	maxDedupeWindow = time.Minute
)

// Admit reports whether a request should be handled. It returns false for a duplicate: a request whose reply subject
// was already admitted in the same scope, such as the same stream.
//
// A client may reuse one reply subject for many requests, so a repeated reply subject counts as a duplicate in only
// two cases: if a service import generated the subject, or if mayBeDuplicate is true. The caller passes true for a
// request that another server has held back and then forwarded.
//
// The arrived argument is when the request joined this server's queue, or zero if it bypassed the queue. Only these times
// age the remembered requests, so that a duplicate is still recognized after a long wait in the queue.
func (d *RequestDeduplicator) Admit(reply, scope string, mayBeDuplicate bool, arrived time.Time) bool {
	if reply == "" {
		return true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); arrived.Sub(d.rotatedAt) > dedupeWindow || now.Sub(d.rotatedAt) > maxDedupeWindow {
		d.rotatedAt, d.previous, d.current = now, d.current, make(map[requestKey]struct{})
	}
	// A gateway may add a prefix to the reply subject. Strip it, because the same request has no prefix when another
	// server forwards it.
	k := requestKey{string(core.PlainReply([]byte(reply))), scope}
	_, now := d.current[k]
	_, before := d.previous[k]
	d.current[k] = struct{}{}
	return !now && !before || !mayBeDuplicate && !strings.Contains(reply, protocol.ServiceReplyPrefix)
}

package rpc

import (
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// Dedupe remembers for a few seconds which requests this server has accepted, so that it does not execute one
// twice that was repeated, or held on another server.
type Dedupe struct {
	mu          sync.Mutex // guards the fields below
	rotated     time.Time
	now, before map[requestKey]struct{}
}

type requestKey struct{ reply, scope string }

// dedupeWindow is the minimum time for which a request is remembered.
const dedupeWindow = 5 * time.Second

// Admit reports whether to handle a request: not if it was admitted before in the same scope, such as its
// stream. A client may use one reply subject for many requests, so duplicates are rejected only if an import
// has generated the subject, or if again is set because another server has held the request.
func (d *Dedupe) Admit(reply, scope string, again bool) bool {
	if reply == "" {
		return true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); now.Sub(d.rotated) > dedupeWindow {
		d.rotated, d.before, d.now = now, d.now, make(map[requestKey]struct{})
	}
	// The copy that a gateway has delivered may have a prefix which a forwarded one lacks.
	k := requestKey{string(core.PlainReply([]byte(reply))), scope}
	_, now := d.now[k]
	_, before := d.before[k]
	d.now[k] = struct{}{}
	return !now && !before || !again && !strings.Contains(reply, protocol.ServiceReplyPrefix)
}

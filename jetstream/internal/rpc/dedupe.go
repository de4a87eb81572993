package rpc

import (
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// Dedupe remembers for a few seconds which requests this server has accepted. It keeps the server from executing a
// request twice when the request is repeated, or is forwarded by another server that had held it.
type Dedupe struct {
	mu                sync.Mutex // guards the fields below
	rotatedAt         time.Time
	current, previous map[requestKey]struct{}
}

type requestKey struct{ reply, scope string }

// dedupeWindow is the minimum time for which a request is remembered.
const dedupeWindow = 5 * time.Second

// Admit reports whether a request should be handled. It returns false for a duplicate: a request whose reply subject
// was already admitted in the same scope, such as the same stream.
//
// A client may reuse one reply subject for many requests, so a repeated reply subject counts as a duplicate in only
// two cases: if a service import generated the subject, or if the parameter again is true, which means that another
// server has held and then forwarded the request.
func (d *Dedupe) Admit(reply, scope string, again bool) bool {
	if reply == "" {
		return true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); now.Sub(d.rotatedAt) > dedupeWindow {
		d.rotatedAt, d.previous, d.current = now, d.current, make(map[requestKey]struct{})
	}
	// The copy that a gateway has delivered may have a prefix which a forwarded one lacks.
	k := requestKey{string(core.PlainReply([]byte(reply))), scope}
	_, now := d.current[k]
	_, before := d.previous[k]
	d.current[k] = struct{}{}
	return !now && !before || !again && !strings.Contains(reply, protocol.ServiceReplyPrefix)
}

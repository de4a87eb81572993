package rpc

import (
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// Dedupe remembers for some seconds which calls this server has taken on, so that it does not carry
// out one twice that was repeated, or held on another server.
type Dedupe struct {
	mu          sync.Mutex // guards the fields below
	turned      time.Time
	now, before map[requestKey]struct{}
}

type requestKey struct{ reply, scope string }

// dedupeWindow is for how long at least they are remembered.
const dedupeWindow = 5 * time.Second

// Admit reports whether a call is to be answered: not if it was admitted before in the same scope, such
// as the stream that it is about. A client may use one reply subject for many calls, so that is checked
// only if an import has generated the subject, or again says that another server has held the call.
func (h *Dedupe) Admit(reply, scope string, again bool) bool {
	if reply == "" {
		return true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if now := time.Now(); now.Sub(h.turned) > dedupeWindow {
		h.turned, h.before, h.now = now, h.now, make(map[requestKey]struct{})
	}
	k := requestKey{reply, scope}
	_, now := h.now[k]
	_, before := h.before[k]
	h.now[k] = struct{}{}
	return !now && !before || !again && !strings.Contains(reply, protocol.ServiceReplyPrefix)
}

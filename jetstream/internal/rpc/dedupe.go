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
func (d *Dedupe) Admit(reply, scope string, again bool) bool {
	if reply == "" {
		return true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); now.Sub(d.turned) > dedupeWindow {
		d.turned, d.before, d.now = now, d.now, make(map[requestKey]struct{})
	}
	k := requestKey{reply, scope}
	_, now := d.now[k]
	_, before := d.before[k]
	d.now[k] = struct{}{}
	return !now && !before || !again && !strings.Contains(reply, protocol.ServiceReplyPrefix)
}

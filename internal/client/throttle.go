package client

import (
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
)

// handshakeThrottle limits the number of TLS handshakes per second, because one handshake is more expensive than
// handling a thousand messages. [client.md 11]
type handshakeThrottle struct {
	mu          sync.Mutex
	windowStart mono.Time // start of the current one-second window
	count       int64     // handshakes since windowStart
}

// exceedsLimit counts a handshake and reports whether the count for the current second exceeds limit. A limit of 0
// means unlimited.
func (t *handshakeThrottle) exceedsLimit(limit int64) bool {
	if limit <= 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := mono.Now(); now.Sub(t.windowStart) >= time.Second {
		t.windowStart, t.count = now, 0
	}
	t.count++
	return t.count > limit
}

package client

import (
	"sync"
	"time"
)

// handshakeThrottle limits the number of TLS handshakes per second, because one handshake costs more than a thousand
// messages. [client.md 11]
type handshakeThrottle struct {
	mu          sync.Mutex
	windowStart time.Time
	count       int64
}

// exceedsLimit counts a handshake and reports whether the count for the current second exceeds limit. A limit of 0 means
// unlimited.
func (t *handshakeThrottle) exceedsLimit(limit int64) bool {
	if limit <= 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := time.Now().Truncate(time.Second); !now.Equal(t.windowStart) {
		t.windowStart, t.count = now, 0
	}
	t.count++
	return t.count > limit
}

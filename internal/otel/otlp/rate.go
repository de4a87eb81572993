package otlp

import (
	"sync"
	"time"
)

// RateLimiter is a token bucket that limits how many messages are exported per second. It saves up at most one second's
// worth of tokens. The zero value is ready to use, and it is safe for concurrent use. [O-36]
type RateLimiter struct {
	mu         sync.Mutex
	tokens     float64
	lastRefill time.Time
}

// Allow reports whether one more message is within the limit, and if so counts it. A negative limit means unlimited.
func (r *RateLimiter) Allow(limit int, now time.Time) bool {
	if limit < 0 {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	full := float64(limit)
	if r.tokens += now.Sub(r.lastRefill).Seconds() * full; r.tokens > full || r.lastRefill.IsZero() {
		r.tokens = full
	}
	r.lastRefill = now
	if r.tokens < 1 {
		return false
	}
	r.tokens--
	return true
}

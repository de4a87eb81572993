package otlp

import (
	"sync"
	"time"
)

// Rate limits how many messages are exported per second, without bursts. The zero value is
// ready, and safe for concurrent use. [O-36]
type Rate struct {
	mu   sync.Mutex
	left float64
	last time.Time
}

// Take reports whether one more message is within the limit. A negative limit is none.
func (r *Rate) Take(limit int, now time.Time) bool {
	if limit < 0 {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	full := float64(limit)
	if r.left += now.Sub(r.last).Seconds() * full; r.left > full || r.last.IsZero() {
		r.left = full
	}
	r.last = now
	if r.left < 1 {
		return false
	}
	r.left--
	return true
}

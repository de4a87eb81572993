package otlp

import (
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"
)

// mayTryAgain reports whether the same spans may be sent again. [O-31]
func (a *response) mayTryAgain() bool {
	switch a.status {
	case 0, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return false
}

// isMisdirected reports whether the address or the credentials are wrong. After an operator
// has corrected them, the same spans can be sent again.
func (a *response) isMisdirected() bool {
	switch a.status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound:
		return true
	}
	return a.status/100 == 3 || a.html
}

// isAccepted reports whether the collector has the spans. An HTML page means that the
// address is that of another server.
func (a *response) isAccepted() bool { return a.status/100 == 2 && !a.html }

// Pauses before a batch is sent again. [O-31]
const (
	firstPause = time.Second
	maxPause   = 30 * time.Second
	maxAsked   = time.Hour
)

// turn is when the next request may leave.
type turn struct {
	notBefore time.Time
	pause     time.Duration // reached without success
	asked     bool          // by the collector: it is to be kept even at the end
}

// postpone sets the next turn after a failure.
func (t *turn) postpone(a response, now time.Time) {
	if wait, ok := parseRetryAfter(a.retryAfter, now); ok {
		t.notBefore, t.asked = now.Add(min(wait, maxAsked)), true
		return
	}
	t.pause = min(max(2*t.pause, firstPause), maxPause)
	t.notBefore, t.asked = now.Add(time.Duration((0.5+rand.Float64())*float64(t.pause))), false
}

// parseRetryAfter parses seconds or a date. It ignores times that are not in the future,
// so that a collector cannot turn the pause off. [RFC 9110, 10.2.3]
func parseRetryAfter(s string, now time.Time) (time.Duration, bool) {
	if seconds, err := strconv.ParseUint(s, 10, 64); err == nil {
		return time.Duration(min(seconds, uint64(maxAsked/time.Second))) * time.Second, seconds > 0
	}
	if date, err := http.ParseTime(s); err == nil {
		return date.Sub(now), date.After(now)
	}
	return 0, false
}

// growAfter is how long a smaller batch is kept. [O-31]
const growAfter = 10 * time.Minute

// batchSize is how many spans go into a request, fewer after the collector found one
// too large.
type batchSize struct {
	configured int
	smaller    int // 0 for as configured
	changed    time.Time
}

func (b *batchSize) now(now time.Time) int {
	if b.smaller == 0 {
		return b.configured
	}
	if now.Sub(b.changed) >= growAfter {
		b.smaller, b.changed = 2*b.smaller, now
	}
	if b.smaller >= b.configured {
		b.smaller = 0
		return b.configured
	}
	return b.smaller
}

// shrink halves the size after a request of so many spans was too large.
func (b *batchSize) shrink(spans int, now time.Time) {
	b.smaller, b.changed = max(1, min(b.now(now), spans)/2), now
}

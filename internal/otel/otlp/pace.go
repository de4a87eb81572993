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

// isMisdirected reports whether the response indicates a wrong collector address or wrong credentials. The same spans
// can be sent again once an operator has corrected the configuration.
func (a *response) isMisdirected() bool {
	switch a.status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound:
		return true
	}
	return a.status/100 == 3 || a.html
}

// isAccepted reports whether the collector accepted the request. An HTML response does not count, because it means
// that the address belongs to some other web server.
func (a *response) isAccepted() bool { return a.status/100 == 2 && !a.html }

// Delays before a failed batch is retried: the first and the longest backoff, and the longest Retry-After that is
// honored. [O-31]
const (
	firstPause = time.Second
	maxPause   = 30 * time.Second
	maxAsked   = time.Hour
)

// turn holds the retry state, which determines when the next request may be sent.
type turn struct {
	notBefore time.Time
	pause     time.Duration // current backoff; doubles with each failure
	asked     bool          // notBefore comes from Retry-After, so it also applies during Close
}

// postpone schedules the next request after a failure. It uses the response's Retry-After header if there is one, and
// exponential backoff with jitter otherwise.
func (t *turn) postpone(a response, now time.Time) {
	if wait, ok := parseRetryAfter(a.retryAfter, now); ok {
		t.notBefore, t.asked = now.Add(min(wait, maxAsked)), true
		return
	}
	t.pause = min(max(2*t.pause, firstPause), maxPause)
	t.notBefore, t.asked = now.Add(time.Duration((0.5+rand.Float64())*float64(t.pause))), false
}

// parseRetryAfter parses a Retry-After header, which holds seconds or a date. It ignores times that are not in the
// future, so that a collector cannot disable the backoff. [RFC 9110, 10.2.3]
func parseRetryAfter(s string, now time.Time) (time.Duration, bool) {
	if seconds, err := strconv.ParseUint(s, 10, 64); err == nil {
		return time.Duration(min(seconds, uint64(maxAsked/time.Second))) * time.Second, seconds > 0
	}
	if date, err := http.ParseTime(s); err == nil {
		return date.Sub(now), date.After(now)
	}
	return 0, false
}

// growAfter is how long a reduced batch size stays in effect before it is doubled again. [O-31]
const growAfter = 10 * time.Minute

// batchSize tracks the maximum number of spans per request. The number is reduced after the collector rejects a
// request as too large.
type batchSize struct {
	configured int
	smaller    int // reduced size; 0 if the configured size applies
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

// shrink halves the batch size after the collector rejected a request with the given number of spans as too large.
func (b *batchSize) shrink(spans int, now time.Time) {
	b.smaller, b.changed = max(1, min(b.now(now), spans)/2), now
}

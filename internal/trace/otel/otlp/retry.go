package otlp

import (
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// isRetryable reports whether the request failed for a temporary reason, so that its spans may be sent again. [O-31]
func (a *response) isRetryable() bool {
	switch a.status {
	case 0, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return false
}

// isConfigError reports whether the response indicates a wrong collector address or wrong credentials. The same spans
// can be sent again once an operator has corrected the configuration.
func (a *response) isConfigError() bool {
	switch a.status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound:
		return true
	}
	return a.status/100 == 3 || (a.isHTML && !a.isTooLarge()) // a reverse proxy sends its 413 as HTML
}

// isTooLarge reports whether the request was refused for its size. The OpenTelemetry Collector says so with status 400
// and the text of http.MaxBytesError. [O-31]
func (a *response) isTooLarge() bool {
	return a.status == http.StatusRequestEntityTooLarge ||
		(a.status == http.StatusBadRequest && strings.Contains(a.errorText, "request body too large"))
}

// isAccepted reports whether the collector accepted the request. An HTML response does not count, because it means
// that the address belongs to some other web server.
func (a *response) isAccepted() bool { return a.status/100 == 2 && !a.isHTML }

// Delays before a failed batch is retried: the first and the longest backoff, and the longest Retry-After that is
// honored. [O-31]
const (
	firstBackoff  = time.Second
	maxBackoff    = 30 * time.Second
	maxRetryAfter = time.Hour
)

// retryState determines when the next request may be sent after a failure.
type retryState struct {
	notBefore      time.Time     // earliest time for the next request
	backoff        time.Duration // current backoff; doubles with each failure
	fromRetryAfter bool          // notBefore comes from Retry-After, so it also applies during Close
}

// scheduleRetry schedules the next request after a failure. It uses the response's Retry-After header if there is one,
// and exponential backoff with jitter otherwise.
func (t *retryState) scheduleRetry(resp response, now time.Time) {
	if wait, ok := parseRetryAfter(resp.retryAfter, now); ok {
		t.notBefore, t.fromRetryAfter = now.Add(min(wait, maxRetryAfter)), true
		return
	}
	t.backoff = min(max(2*t.backoff, firstBackoff), maxBackoff)
	t.notBefore, t.fromRetryAfter = now.Add(time.Duration((0.5+rand.Float64())*float64(t.backoff))), false
}

// parseRetryAfter parses a Retry-After header, which holds seconds or a date. It ignores times that are not in the
// future, so that a collector cannot disable the backoff. [RFC 9110, 10.2.3]
func parseRetryAfter(s string, now time.Time) (time.Duration, bool) {
	if seconds, err := strconv.ParseUint(s, 10, 64); err == nil {
		return time.Duration(min(seconds, uint64(maxRetryAfter/time.Second))) * time.Second, seconds > 0
	}
	if date, err := http.ParseTime(s); err == nil {
		return date.Sub(now), date.After(now)
	}
	return 0, false
}

// batchGrowInterval is how long a reduced batch size stays in effect before it is doubled again. [O-31]
const batchGrowInterval = 10 * time.Minute

// batchSize tracks the maximum number of spans per request. The number is reduced after the collector rejects a
// request as too large.
type batchSize struct {
	configured int
	reduced    int // reduced size; 0 if the configured size applies
	changedAt  time.Time
}

// current returns the batch size to use now. It doubles a reduced size once batchGrowInterval has passed.
func (b *batchSize) current(now time.Time) int {
	if b.reduced == 0 {
		return b.configured
	}
	if now.Sub(b.changedAt) >= batchGrowInterval {
		b.reduced, b.changedAt = 2*b.reduced, now
	}
	if b.reduced >= b.configured {
		b.reduced = 0
		return b.configured
	}
	return b.reduced
}

// shrink halves the batch size after the collector rejected a request as too large. numSpans is the number of spans in
// that request.
func (b *batchSize) shrink(numSpans int, now time.Time) {
	b.reduced, b.changedAt = max(1, min(b.current(now), numSpans)/2), now
}

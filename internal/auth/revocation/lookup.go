package revocation

import (
	"fmt"
	"time"
)

const (
	// optionalResponseTimeout is a shortened wait for an OCSP response. It applies if the handshake can succeed without
	// the response, and the previous request for the same certificate timed out. The usual wait, ca_timeout, is often
	// at least as long as the peer's handshake timeout. Without a shorter wait, the peer could never connect while a
	// responder hangs.
	optionalResponseTimeout = 500 * time.Millisecond
	// overdueGrace is how long after its timeout a request is waited for, so that it can report its own error.
	overdueGrace = 100 * time.Millisecond
	// maxTimedOutCerts limits the size of Manager.timedOutCerts, the set of certificates whose last request timed out.
	maxTimedOutCerts = 100_000
)

// requestKey identifies an OCSP request in flight. Handshakes with the same key share one request. [V-6]
type requestKey struct {
	cert    fingerprint
	timeout time.Duration // the request's time limit
}

// inFlightRequest is an OCSP request in progress, which one or more handshakes wait for.
type inFlightRequest struct {
	done    chan struct{} // closed when outcome is set
	outcome fetchResult
	isRetry bool // the previous request for this certificate timed out
	// deadline is when the request's timeout ends. A slow name lookup makes the request go on beyond it, so that the
	// response is in the cache when the peer connects again.
	deadline time.Time
}

// statusLookup is the search for one certificate's status. The result comes from the cache or from a request in flight.
type statusLookup struct {
	certWithIssuer
	cached  *response
	flight  *inFlightRequest // the request to wait for; nil if the cached response is still fresh
	started time.Time
}

// startStatusLookup starts looking up a certificate's status. It does not wait for the result, so that the statuses of
// all certificates in a chain can be requested concurrently.
func (m *Manager) startStatusLookup(q statusQuery, w validityWindow) *statusLookup {
	l := &statusLookup{certWithIssuer: q.certWithIssuer, cached: m.peerCache.get(q.certWithIssuer), started: time.Now()}
	if l.cached.isFresh(w) {
		m.hits.Add(1)
		return l
	}
	m.misses.Add(1)
	key := requestKey{fingerprintOf(q.cert), q.timeout}
	m.mu.Lock()
	defer m.mu.Unlock()
	l.flight = m.flights[key]
	if l.flight == nil {
		f := &inFlightRequest{done: make(chan struct{}), isRetry: m.timedOutCerts[key.cert], deadline: l.started.Add(q.timeout)}
		l.flight, m.flights[key] = f, f
		m.deps.Goroutines.Go("ocsp request", func() {
			f.outcome = m.refreshStatus(q, w)
			m.finishRequest(key, f)
		})
	}
	return l
}

// refreshStatus requests a certificate's status from the responders and caches the response.
func (m *Manager) refreshStatus(q statusQuery, w validityWindow) fetchResult {
	known := m.peerCache.get(q.certWithIssuer)
	// Another request may have completed since the caller checked the cache.
	if known.isFresh(w) {
		return fetchResult{response: known}
	}
	r, err := m.fetchStatus(q)
	if err != nil {
		return fetchResult{err: err}
	}
	r = responseToKeep(known, r)
	if r.isCurrent(w) || r.revoked() {
		m.peerCache.put(q.cert, r)
	}
	if r.revoked() {
		m.noteRevoked(q.cert)
	}
	return fetchResult{response: r}
}

// finishRequest records that an OCSP request has ended and whether it timed out, and wakes the handshakes that are
// waiting for it.
func (m *Manager) finishRequest(key requestKey, f *inFlightRequest) {
	m.mu.Lock()
	delete(m.flights, key)
	delete(m.timedOutCerts, key.cert)
	if f.outcome.err != nil && !time.Now().Before(f.deadline) {
		if len(m.timedOutCerts) >= maxTimedOutCerts {
			clear(m.timedOutCerts)
		}
		m.timedOutCerts[key.cert] = true
	}
	m.mu.Unlock()
	close(f.done)
}

// result returns the response that the lookup has found so far, or nil.
func (l *statusLookup) result() *response {
	if l.flight == nil {
		return l.cached
	}
	select {
	case <-l.flight.done:
		return l.flight.outcome.response
	default:
		return nil
	}
}

// wait blocks until the lookup has a result, and returns it. If responseOptional is set and the previous request for
// the certificate timed out, wait gives up after optionalResponseTimeout.
func (l *statusLookup) wait(responseOptional bool) (*response, error) {
	if l.flight == nil {
		return l.cached, nil
	}
	limit := time.Until(l.flight.deadline) + overdueGrace
	if responseOptional && l.flight.isRetry {
		limit = min(limit, time.Until(l.started.Add(optionalResponseTimeout)))
	}
	select {
	case <-l.flight.done:
	case <-time.After(limit):
	}
	select {
	case <-l.flight.done:
		return l.flight.outcome.response, l.flight.outcome.err
	default:
		return nil, fmt.Errorf("%w: still no response after a timeout", errUnreachable)
	}
}

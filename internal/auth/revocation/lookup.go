package revocation

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// shortWait is how long a handshake that may pass without a response waits for one after
	// the last request for that certificate has timed out. A peer's own timeout is often
	// no longer than ca_timeout, so it would never get in while a responder hangs.
	shortWait = 500 * time.Millisecond
	// maxTimedOut bounds the certificates that are remembered for that.
	maxTimedOut = 100_000
)

// flightKey identifies which handshakes share a request. [V-6]
type flightKey struct {
	cert    fingerprint
	timeout time.Duration
}

// flight is a request that handshakes wait for.
type flight struct {
	done    chan struct{} // closed when outcome is set
	outcome outcome
	retry   bool // the previous request timed out
}

// lookup is a certificate's status, from the cache or on its way.
type lookup struct {
	issued
	cached  *response
	flight  *flight // nil if cached is the result
	started time.Time
}

// lookUp returns at once, so that the certificates of a chain are requested concurrently.
func (m *Manager) lookUp(q query, w window) *lookup {
	l := &lookup{issued: q.issued, cached: m.peers.get(q.issued), started: time.Now()}
	if l.cached.fresh(w) {
		m.hits.Add(1)
		return l
	}
	m.misses.Add(1)
	key := flightKey{fingerprintOf(q.cert), q.timeout}
	m.mu.Lock()
	defer m.mu.Unlock()
	if l.flight = m.flights[key]; l.flight == nil {
		f := &flight{done: make(chan struct{}), retry: m.timedOut[key.cert]}
		l.flight, m.flights[key] = f, f
		m.deps.Goroutines.Go("ocsp request", func() {
			f.outcome = m.refresh(q, w)
			m.finish(key, f)
		})
	}
	return l
}

// refresh requests a status and caches it.
func (m *Manager) refresh(q query, w window) outcome {
	known := m.peers.get(q.issued)
	if known.fresh(w) { // a request has ended since the caller looked
		return outcome{response: known}
	}
	r, err := m.fetch(q)
	if err != nil {
		return outcome{err: err}
	}
	if r = newest(known, r); r.current(w) || r.revoked() {
		m.peers.put(q.cert, r)
	}
	return outcome{response: r}
}

// finish wakes the handshakes that wait for a request.
func (m *Manager) finish(key flightKey, f *flight) {
	m.mu.Lock()
	delete(m.flights, key)
	delete(m.timedOut, key.cert)
	if errors.Is(f.outcome.err, context.DeadlineExceeded) {
		if len(m.timedOut) >= maxTimedOut {
			clear(m.timedOut)
		}
		m.timedOut[key.cert] = true
	}
	m.mu.Unlock()
	close(f.done)
}

// wait returns the result. optional says that the caller can do without a response.
func (l *lookup) wait(optional bool) (*response, error) {
	if l.flight == nil {
		return l.cached, nil
	}
	if optional && l.flight.retry {
		select {
		case <-l.flight.done:
		case <-time.After(time.Until(l.started.Add(shortWait))):
		}
		select {
		case <-l.flight.done:
		default:
			return nil, fmt.Errorf("%w: still no response after a timeout", errUnreachable)
		}
	}
	<-l.flight.done
	return l.flight.outcome.response, l.flight.outcome.err
}

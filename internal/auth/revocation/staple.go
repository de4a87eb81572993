package revocation

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/crypto/ocsp"

	"github.com/midge-nats/midge/conf"
)

const (
	// stapleTimeout is the time limit for requesting the status of one of the server's own certificates.
	stapleTimeout = 5 * time.Second
	// A staple is renewed when half of its remaining lifetime has passed, but no sooner than minRenewalDelay and no
	// later than maxRenewalDelay.
	minRenewalDelay = 250 * time.Millisecond
	maxRenewalDelay = time.Hour
	// The delay after a failed renewal doubles from minRenewalDelay up to maxRetryDelay.
	maxRetryDelay = 30 * time.Second
)

// newStapleWindow returns the window for checking staples, both this server's and its peers'. c may be nil. An expired
// staple is never accepted, whatever the clock skew. [V-10]
func newStapleWindow(c *conf.OCSPConfig) validityWindow {
	w := validityWindow{early: secondsToDuration(conf.DefaultOCSPClockSkew), ttl: 48 * time.Hour}
	if c != nil && c.ClockSkew != nil {
		w.early = *c.ClockSkew
	}
	return w
}

// ErrRevoked is wrapped by the error that reports the server's own certificate as revoked.
var ErrRevoked = errors.New("revoked")

// staple holds the OCSP status of one of the server's certificates. Listeners with the same certificate share one
// staple, and the staple survives reloads that keep the certificate.
type staple struct {
	// Immutable after construction.
	query  statusQuery
	window validityWindow

	// Guarded by mu.
	mu         sync.Mutex
	response   *response     // good or revoked; nil until the first response arrives
	renewAt    time.Time     // time of the next renewal
	retryDelay time.Duration // the current retry delay; 0 if the last renewal succeeded
}

// latest returns the most recent OCSP response, or nil if none has arrived yet.
func (s *staple) latest() *response {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.response
}

// der returns the encoded response to present in a handshake. It returns nil once a good response has expired,
// because peers refuse an expired staple even if they do not require stapling.
func (s *staple) der() []byte {
	if r := s.latest(); r.isFresh(s.window) || r.revoked() {
		return r.raw
	}
	return nil
}

// untilRenewal returns the time to the next renewal.
func (s *staple) untilRenewal() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Until(s.renewAt)
}

// updateAndScheduleRenewal records a new response, or a failure if r is nil, and schedules the next renewal. It returns
// the time until that renewal. [V-11]
func (s *staple) updateAndScheduleRenewal(r *response) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait := maxRenewalDelay
	if r != nil {
		s.response = r
	}
	failed := !r.isFresh(s.window)
	if failed {
		wait = min(2*s.retryDelay, maxRetryDelay)
	}
	if s.response.isFresh(s.window) {
		wait = min(wait, time.Until(s.response.expiresAt(s.window))/2)
	}
	wait = max(wait, minRenewalDelay)
	s.renewAt, s.retryDelay = time.Now().Add(wait), 0
	if failed {
		s.retryDelay = wait
	}
	return wait
}

// renewStaple requests a new response for a staple. It returns an error unless the certificate's status is good.
func (m *Manager) renewStaple(s *staple) error {
	q, name := s.query, printableSubject(s.query.cert)
	r, err := m.fetchStatus(q)
	if errors.Is(err, errUnreachable) && s.latest() == nil {
		if saved := m.stapleCache.get(q.certWithIssuer); saved.isFresh(s.window) {
			m.deps.Log.Warnf("Using the saved OCSP status for certificate [%s]: %v", name, err)
			r, err = saved, nil
		}
	}
	if err == nil {
		r = responseToKeep(s.latest(), r)
		switch {
		case r.status == ocsp.Unknown:
			err = errors.New("the status is unknown")
		case !r.revoked() && !r.isCurrent(s.window):
			err = errors.New("the response is not current")
		}
	}
	if err != nil {
		s.updateAndScheduleRenewal(nil)
		return fmt.Errorf("bad OCSP status update for certificate [%s]: %w", name, err)
	}
	wait := s.updateAndScheduleRenewal(r)
	m.stapleCache.put(q.cert, r)
	if r.revoked() {
		return s.revokedError()
	}
	m.deps.Log.Noticef("Found OCSP status for certificate [%s]: good, next update %s, checking again in %v",
		name, r.expiresAt(s.window).UTC().Format(time.RFC3339), wait.Round(time.Millisecond))
	return nil
}

func (s *staple) revokedError() error {
	return fmt.Errorf("OCSP status for certificate [%s]: %w; replace the certificate", printableSubject(s.query.cert), ErrRevoked)
}

// oidTLSFeature identifies the TLS feature extension. A certificate is Must-Staple if that extension lists
// featureStatusRequest. [RFC 7633]
var oidTLSFeature = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 24}

const featureStatusRequest = 5

// mustStaple reports whether a certificate is valid only with a staple.
func mustStaple(cert *x509.Certificate) bool {
	for _, e := range cert.Extensions {
		if e.Id.Equal(oidTLSFeature) {
			var features []int
			_, err := asn1.Unmarshal(e.Value, &features)
			return err == nil && slices.Contains(features, featureStatusRequest)
		}
	}
	return false
}

// findIssuer returns the issuer of one of the server's certificates. It searches the rest of the certificate's chain,
// then the CAs of the TLS configuration, then the system's root CAs.
func findIssuer(leaf *x509.Certificate, chain [][]byte, cfg *tls.Config) (*x509.Certificate, error) {
	for _, der := range chain {
		if c, err := x509.ParseCertificate(der); err == nil && leaf.CheckSignatureFrom(c) == nil {
			return c, nil
		}
	}
	var err error
	for _, roots := range []*x509.CertPool{cfg.RootCAs, cfg.ClientCAs, nil} {
		var chains [][]*x509.Certificate
		chains, err = leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
		if err == nil {
			return chains[0][min(1, len(chains[0])-1)], nil
		}
	}
	return nil, fmt.Errorf("no issuers found (%w): append the issuer's certificate to cert_file, or name it in ca_file", err)
}

package revocation

import (
	"crypto/tls"
	"fmt"

	"golang.org/x/crypto/ocsp"
)

// verifyStaple checks the staple of a route's or gateway's peer during the handshake. [V-11]
//
// Whether a missing staple is acceptable depends on the peer's INFO, which arrives later and can be forged. So if the
// staple is missing, verifyStaple queries the OCSP responder, and a peer with a revoked certificate is refused before
// it receives this server's credentials.
func (m *Manager) verifyStaple(kind string, s tls.ConnectionState) error {
	c, ok := peerCertificate(s)
	if !ok {
		return nil
	}
	if len(s.OCSPResponse) == 0 {
		if m.isRevoked(c) {
			return fmt.Errorf("%s peer missing OCSP Staple, and its certificate [%s] is revoked", kind, printableSubject(c.cert))
		}
		return nil
	}
	r, err := c.verify(s.OCSPResponse)
	if err == nil && r.revoked() {
		m.noteRevoked(c.cert)
	}
	switch {
	case err != nil:
		return fmt.Errorf("bad OCSP Staple from %s peer: %w", kind, err)
	case r.status != ocsp.Good:
		return fmt.Errorf("bad status for OCSP Staple from %s peer: %s", kind, statusName(r.status))
	case !r.isCurrent(m.plan.Load().stapleWindow):
		return fmt.Errorf("OCSP Staple from %s peer is not current", kind)
	}
	return nil
}

// peerCertificate returns the peer's certificate and its issuer. It reports false if there is no verified issuer,
// which happens with the `insecure` option or if the certificate is itself a trust anchor.
func peerCertificate(s tls.ConnectionState) (certWithIssuer, bool) {
	for _, chain := range s.VerifiedChains {
		if len(chain) > 1 {
			return certWithIssuer{chain[0], chain[1]}, true
		}
	}
	return certWithIssuer{}, false
}

// isRevoked reports whether a certificate is known to be revoked. It waits only briefly for the OCSP responder, because
// the wait counts against the peer's TLS handshake timeout.
func (m *Manager) isRevoked(c certWithIssuer) bool {
	p := m.plan.Load()
	urls := p.responderURLs(c.cert)
	if len(urls) == 0 {
		return false
	}
	l := m.startStatusLookup(statusQuery{c, urls, 2 * optionalResponseTimeout}, validityWindow{early: p.stapleWindow.early, ttl: maxRenewalDelay})
	if r, err := l.wait(true); err == nil && r.isCurrent(p.stapleWindow) {
		return r.revoked()
	}
	return m.peerCache.get(c).revoked()
}

// CheckStaplePresent returns an error if the peer of a route or gateway should have sent an OCSP staple and did not.
// The parameter conn identifies the connection in the log. [V-11]
func (m *Manager) CheckStaplePresent(kind string, conn fmt.Stringer, s tls.ConnectionState) error {
	p := m.plan.Load()
	c, ok := peerCertificate(s)
	if !ok || !p.staplingKinds[kind] || len(s.OCSPResponse) > 0 {
		return nil
	}
	if p.stapleRequired || mustStaple(c.cert) {
		return fmt.Errorf("%s peer missing OCSP Staple", kind)
	}
	// By default a server staples only Must-Staple certificates.
	m.deps.Log.Warnf("%s - %s peer missing OCSP Staple: accepted, since its certificate is not Must-Staple and ocsp is not set", conn, kind)
	return nil
}

package revocation

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"time"

	"golang.org/x/crypto/ocsp"

	"github.com/midge-nats/midge/conf"
)

// The errors with which a handshake fails the OCSP check, depending on whether the peer is the TLS client or the TLS
// server. [V-4]
var (
	errClientNotValid = errors.New("client not OCSP valid")
	errServerNotValid = errors.New("server not OCSP valid")
)

// The reasons that are reported in events about invalid certificates. The texts match those of nats-server.
const (
	reasonFetchFailed     = "Failed OCSP response fetch"
	reasonParseFailed     = "Failed OCSP response parse"
	reasonNotCurrent      = "OCSP response not in effectivity window"
	reasonBadStatusPrefix = "Invalid OCSP response status: "
)

// peerPolicy is the ocsp_peer option of one tls block. [V-1]
type peerPolicy struct {
	conf.OCSPPeer
	timeout time.Duration // time limit for the OCSP responders of one certificate
	window  validityWindow
}

// newPeerPolicy returns the policy for a tls block, or nil if the block does not enable OCSP checks of peers.
func newPeerPolicy(block *conf.TLS) *peerPolicy {
	if !block.VerifiesOCSP() {
		return nil
	}
	o := *block.OCSPPeer
	return &peerPolicy{
		OCSPPeer: o, timeout: cmp.Or(secondsToDuration(o.Timeout), secondsToDuration(conf.DefaultOCSPTimeout)),
		window: validityWindow{
			early: secondsToDuration(o.ClockSkew), late: secondsToDuration(o.ClockSkew),
			ttl: cmp.Or(secondsToDuration(o.TTLUnsetNextUpdate), secondsToDuration(conf.DefaultOCSPTTL)),
		},
	}
}

// secondsToDuration converts an option value in seconds to a duration. It clamps the value to between zero and a
// century, so that sums of such durations cannot overflow.
func secondsToDuration(s float64) time.Duration {
	const century = 100 * 365 * 24 * 3600
	return time.Duration(min(max(s, 0), century) * float64(time.Second))
}

// verifyPeer accepts a peer if at least one of its certificate chains passes the OCSP check. Otherwise it returns the
// refusal argument as the error. It is called from VerifyConnection, which, unlike VerifyPeerCertificate, also runs for
// resumed sessions. [V-2]
func (m *Manager) verifyPeer(p *peerPolicy, kind string, s tls.ConnectionState, refusal error) error {
	if len(s.PeerCertificates) == 0 {
		// There is nothing to check. If a certificate is required, crypto/tls refuses the peer itself.
		return nil
	}
	peer := s.PeerCertificates[0]
	lookups := m.startChainLookups(p, s.VerifiedChains)
	bad := make(map[fingerprint]bool)
	for _, chain := range s.VerifiedChains {
		good := true
		for _, cert := range chain[:len(chain)-1] {
			key := fingerprintOf(cert)
			_, isChecked := bad[key] // chains can share certificates, and each is reported only once
			if l := lookups[key]; l != nil && !isChecked {
				reason := m.awaitRejectionReason(p, l)
				bad[key] = reason != ""
				if bad[key] && !p.WarnOnly {
					m.deps.OnInvalidCert(peer, cert, reason)
				}
			}
			good = good && !bad[key]
		}
		if good {
			m.noteAdmitted(p, s, lookups)
			return nil
		}
	}
	if p.WarnOnly {
		m.deps.Log.Warnf("OCSP verify fail for [%s] but WarnOnly is true so allowing", printableSubject(peer))
		return nil
	}
	m.deps.OnPeerRejected(kind, peer, refusal.Error())
	return refusal
}

// startChainLookups starts looking up the OCSP status of each certificate in the chains. It skips trust anchors, and
// certificates without a responder URL.
func (m *Manager) startChainLookups(p *peerPolicy, chains [][]*x509.Certificate) map[fingerprint]*statusLookup {
	lookups := make(map[fingerprint]*statusLookup)
	for _, chain := range chains {
		for i, cert := range chain[:len(chain)-1] {
			if key, urls := fingerprintOf(cert), httpResponderURLs(cert.OCSPServer); len(urls) > 0 && lookups[key] == nil {
				lookups[key] = m.startStatusLookup(statusQuery{certWithIssuer{cert, chain[i+1]}, urls, p.timeout}, p.window)
			}
		}
	}
	return lookups
}

// awaitRejectionReason waits for a certificate's status and applies the policy p. If the certificate is not acceptable,
// it logs and returns the reason. Otherwise it returns "". [V-3]
func (m *Manager) awaitRejectionReason(p *peerPolicy, l *statusLookup) (reason string) {
	log, name := m.deps.Log, printableSubject(l.cert)
	r, err := l.wait(p.AllowWhenCAUnreachable || p.WarnOnly)
	switch {
	case errors.Is(err, errUnreachable):
		log.Warnf("Attempt to obtain OCSP response from CA responder for [%s] failed: %v", name, err)
		// A request that was canceled by a shutdown does not show that the responder is unreachable, so
		// AllowWhenCAUnreachable does not apply to it.
		if !p.AllowWhenCAUnreachable || m.ctx.Err() != nil {
			return reasonFetchFailed
		}
		r = m.peerCache.get(l.certWithIssuer)
		if !r.revoked() {
			log.Warnf("Failed to obtain OCSP CA response for [%s] but AllowWhenCAUnreachable set; no cached revocation so allowing", name)
			return ""
		}
	case err != nil:
		log.Errorf("Could not parse OCSP CA response for [%s]: %v", name, err)
		return reasonParseFailed
	case !r.isCurrent(p.window):
		log.Warnf("New OCSP CA response obtained for [%s] but not current", name)
		return reasonNotCurrent
	case r.status == ocsp.Good, r.status == ocsp.Unknown && p.UnknownIsGood:
		return ""
	}
	log.Warnf("OCSP verify fail for [%s] with CA status [%s]", name, statusName(r.status))
	return reasonBadStatusPrefix + statusName(r.status)
}

package notice

// This file remembers the TLS handshakes that have failed because of an expired certificate. Such a handshake ends
// before its client has proved to have the key, or has given a name. So it is no refusal of a known client, and makes
// no consumer stuck. [I-18]

import (
	"crypto/sha256"
	"crypto/x509"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// maxExpiredCertificates is how many a server remembers, for departureMemory.
const maxExpiredCertificates = 256

// fingerprint identifies a certificate. It is zero for none.
type fingerprint [sha256.Size]byte

// expiredCertificate is the last handshake with one certificate.
type expiredCertificate struct {
	fingerprint fingerprint
	at          time.Time
	account     *core.Account // nil unless the certificate is mapped to a user
	user        string
}

// serverState is what the Witness keeps for no account in particular.
type serverState struct {
	mu      sync.Mutex
	expired []*expiredCertificate // oldest first
}

// fingerprintOf returns that of the certificate with which c has connected.
func fingerprintOf(c *core.Conn) fingerprint {
	if tc, ok := netx.FindTLSConn(c.Transport()); ok {
		if certs := tc.ConnectionState().PeerCertificates; len(certs) > 0 {
			return sha256.Sum256(certs[0].Raw)
		}
	}
	return fingerprint{}
}

// RecordExpiredCertificate remembers a failed handshake. A trusted authority must have issued cert, so that strangers
// cannot push out the others. a is nil unless cert is mapped to one of its users.
func RecordExpiredCertificate(b *core.Broker, cert *x509.Certificate, a *core.Account, user string) {
	e := &expiredCertificate{fingerprint: sha256.Sum256(cert.Raw), at: time.Now(), account: a, user: redact.Truncate(user)}
	s := ensure[serverState](b.Evidence())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expired = slices.DeleteFunc(s.expired, func(old *expiredCertificate) bool { return old.fingerprint == e.fingerprint })
	s.expired = recent.Append(s.expired, e, maxExpiredCertificates)
}

// FindFailedHandshakeAfter returns the latest failed handshake with the very certificate of the client that has left
// with d, or nil.
func FindFailedHandshakeAfter(a *core.Account, d *Departure) *Departure {
	return findFailedHandshake(a, func(e *expiredCertificate) bool { return e.fingerprint == d.certificate && e.at.After(d.At) })
}

// FindFailedHandshakeOfUser returns the latest failed handshake within maxAge whose certificate is mapped to a user of
// the account, or nil.
func FindFailedHandshakeOfUser(a *core.Account, maxAge time.Duration) *Departure {
	return findFailedHandshake(a, func(e *expiredCertificate) bool { return e.account == a && time.Since(e.at) < maxAge })
}

func findFailedHandshake(a *core.Account, matches func(*expiredCertificate) bool) *Departure {
	s := ensure[serverState](a.Broker().Evidence())
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range slices.Backward(s.expired) {
		if time.Since(e.at) < departureMemory && matches(e) {
			client := &core.ClientIdentity{User: e.user, Server: a.Broker().ServerName()}
			return &Departure{Client: client, Why: drops.CertificateExpired, At: e.at, IsRefusal: true}
		}
	}
	return nil
}

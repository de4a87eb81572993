package link

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"net"
	"time"
)

// CheckAccepted verifies the certificate of a peer that connected at a past time against the
// authorities of cfg. A peer without a certificate passes, and so does any if cfg verifies none or
// leaves the choice of authorities to a callback.
func CheckAccepted(s tls.ConnectionState, cfg *tls.Config, connected time.Time) error {
	if len(s.PeerCertificates) == 0 || cfg.ClientAuth < tls.VerifyClientCertIfGiven || cfg.GetConfigForClient != nil {
		return nil
	}
	return verify(s, cfg, connected, x509.VerifyOptions{Roots: cfg.ClientCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
}

// CheckDialed verifies the certificate of a server that was dialed at a past time against the
// authorities of cfg, unless cfg is insecure.
func CheckDialed(s tls.ConnectionState, cfg *tls.Config, connected time.Time, peer net.Addr) error {
	if cfg.InsecureSkipVerify {
		return nil
	}
	o := x509.VerifyOptions{Roots: cfg.RootCAs, DNSName: cfg.ServerName}
	if len(s.VerifiedChains) == 0 { // the handshake was insecure, so the name has yet to be checked
		host, _, _ := net.SplitHostPort(peer.String()) // the state has no name if it was an IP address
		o.DNSName = cmp.Or(cfg.ServerName, s.ServerName, host, peer.String())
	}
	return verify(s, cfg, connected, o)
}

// verify checks who has issued the peer's certificates, whether or not they have expired since the
// handshake. An authority has to be valid at the time of the handshake or now: its certificate may
// have been renewed too.
func verify(s tls.ConnectionState, cfg *tls.Config, connected time.Time, o x509.VerifyOptions) error {
	o.Intermediates = x509.NewCertPool()
	for _, cert := range s.PeerCertificates[1:] {
		o.Intermediates.AddCert(timeless(cert))
	}
	leaf := timeless(s.PeerCertificates[0])
	o.CurrentTime = connected
	if _, err := leaf.Verify(o); err == nil {
		return nil
	}
	o.CurrentTime = time.Now()
	if cfg.Time != nil {
		o.CurrentTime = cfg.Time()
	}
	_, err := leaf.Verify(o)
	return err
}

// timeless returns a copy of a certificate that is valid at any time. Its signature still holds,
// since that covers the raw bytes.
func timeless(cert *x509.Certificate) *x509.Certificate {
	c := *cert
	c.NotBefore, c.NotAfter = time.Time{}, time.Date(9999, time.December, 31, 0, 0, 0, 0, time.UTC)
	return &c
}

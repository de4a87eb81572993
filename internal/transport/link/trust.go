package link

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"net"
	"time"
)

// VerifyClientCert verifies the client certificate of an established incoming connection against the certificate
// authorities in cfg. connectedAt is the time at which the peer connected. VerifyClientCert returns nil without
// verifying if the peer has no certificate, if cfg does not verify client certificates, or if cfg selects the
// authorities through GetConfigForClient.
func VerifyClientCert(s tls.ConnectionState, cfg *tls.Config, connectedAt time.Time) error {
	if len(s.PeerCertificates) == 0 || cfg.ClientAuth < tls.VerifyClientCertIfGiven || cfg.GetConfigForClient != nil {
		return nil
	}
	return verifyIssuer(s, cfg, connectedAt, x509.VerifyOptions{Roots: cfg.ClientCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
}

// VerifyServerCert verifies the server certificate of an established outgoing connection against the certificate
// authorities in cfg. connectedAt is the time at which the server was dialed. VerifyServerCert returns nil without
// verifying if cfg has InsecureSkipVerify set.
func VerifyServerCert(s tls.ConnectionState, cfg *tls.Config, connectedAt time.Time, peer net.Addr) error {
	if cfg.InsecureSkipVerify {
		return nil
	}
	o := x509.VerifyOptions{Roots: cfg.RootCAs, DNSName: cfg.ServerName}
	// If the handshake skipped verification, the server's name has not been checked yet.
	if len(s.VerifiedChains) == 0 {
		// s.ServerName is empty if an IP address was dialed, so the peer's address is the fallback.
		host, _, _ := net.SplitHostPort(peer.String())
		o.DNSName = cmp.Or(cfg.ServerName, s.ServerName, host, peer.String())
	}
	return verifyIssuer(s, cfg, connectedAt, o)
}

// verifyIssuer checks that the peer's certificates were issued by a trusted authority, even if those certificates have
// expired since the handshake. The authority's own certificate must be valid at the time of the handshake or, because
// it may have been renewed since, at the current time.
func verifyIssuer(s tls.ConnectionState, cfg *tls.Config, connectedAt time.Time, o x509.VerifyOptions) error {
	o.Intermediates = x509.NewCertPool()
	for _, cert := range s.PeerCertificates[1:] {
		o.Intermediates.AddCert(withoutExpiry(cert))
	}
	leaf := withoutExpiry(s.PeerCertificates[0])
	o.CurrentTime = connectedAt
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

// withoutExpiry returns a copy of cert whose validity period is unlimited. The copy's signature still verifies, because
// the signature covers the raw bytes, which are unchanged.
func withoutExpiry(cert *x509.Certificate) *x509.Certificate {
	c := *cert
	c.NotBefore, c.NotAfter = time.Time{}, time.Date(9999, time.December, 31, 0, 0, 0, 0, time.UTC)
	return &c
}

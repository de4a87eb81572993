package link

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/url"
	"time"
)

// errStranger refuses a valid certificate that belongs to no configured server.
var errStranger = errors.New("the certificate names no host of a configured URL")

// ServerTLS returns the TLS configuration of a port for routes or gateways. It always
// requires a certificate. With known URLs the certificate has to name the host of
// one of them: verify_cert_and_check_known_urls. [config.md 2.3]
func ServerTLS(cfg *tls.Config, known []*url.URL) *tls.Config {
	cfg = cfg.Clone()
	cfg.ClientAuth = tls.RequireAndVerifyClientCert
	if get := cfg.GetConfigForClient; get != nil { // its result replaces cfg
		cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			own, err := get(hello)
			if own == nil || err != nil {
				return nil, err
			}
			return ServerTLS(own, known), nil
		}
	}
	if known == nil {
		return cfg
	}
	next := cfg.VerifyConnection
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		if next != nil {
			if err := next(s); err != nil {
				return err
			}
		}
		return CheckKnown(s, known)
	}
	return cfg
}

// CheckKnown returns an error unless the peer's certificate names the host of one of the URLs.
// With nil any certificate passes.
func CheckKnown(s tls.ConnectionState, known []*url.URL) error {
	if known == nil {
		return nil
	}
	for _, u := range known {
		if s.PeerCertificates[0].VerifyHostname(u.Hostname()) == nil {
			return nil
		}
	}
	return errStranger
}

// CheckIssuer verifies the certificate of a server that dialed at a past time against the current
// authorities, nil for the system's. A certificate that has merely expired since then passes.
func CheckIssuer(s tls.ConnectionState, authorities *x509.CertPool, dialed time.Time) error {
	o := x509.VerifyOptions{
		Roots: authorities, Intermediates: x509.NewCertPool(), CurrentTime: dialed, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	for _, cert := range s.PeerCertificates[1:] {
		o.Intermediates.AddCert(cert)
	}
	_, err := s.PeerCertificates[0].Verify(o)
	if err != nil { // a renewed authority may be valid only from a later time
		o.CurrentTime = time.Now()
		_, err = s.PeerCertificates[0].Verify(o)
	}
	return err
}

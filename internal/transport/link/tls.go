package link

import (
	"crypto/tls"
	"errors"
	"net/url"
)

// errUnknownHost is returned for a certificate that is valid but does not belong to any configured server.
var errUnknownHost = errors.New("the certificate names no host of a configured URL")

// ServerTLS returns the TLS configuration for a route or gateway listener, which always requires a client
// certificate. If the known argument is not nil, the certificate must also be valid for the host of one of its
// URLs; this implements verify_cert_and_check_known_urls. [config.md 2.3]
func ServerTLS(cfg *tls.Config, known []*url.URL) *tls.Config {
	cfg = cfg.Clone()
	cfg.ClientAuth = tls.RequireAndVerifyClientCert
	// The configuration that GetConfigForClient returns replaces cfg, so it needs the same requirements.
	if get := cfg.GetConfigForClient; get != nil {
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
		return CheckKnownHost(s, known)
	}
	return cfg
}

// CheckKnownHost returns an error unless the peer's certificate is valid for the host of one of the known URLs. If the
// slice is nil, any certificate is accepted.
func CheckKnownHost(s tls.ConnectionState, known []*url.URL) error {
	if known == nil {
		return nil
	}
	for _, u := range known {
		if s.PeerCertificates[0].VerifyHostname(u.Hostname()) == nil {
			return nil
		}
	}
	return errUnknownHost
}

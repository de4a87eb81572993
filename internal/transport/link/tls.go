package link

import (
	"crypto/tls"
	"errors"
	"net/url"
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

package revocation

import (
	"crypto/tls"
	"slices"
	"time"

	"github.com/midge-nats/midge/conf"
)

// tlsHooks implements the OCSP callbacks that are installed in one TLS configuration.
type tlsHooks struct {
	manager    *Manager
	plan       *OCSPPlan
	original   *tls.Config // the configuration without OCSP callbacks
	kind       string      // the kind of connection: "Client", "Leafnode", "Router" or "Gateway"
	peerPolicy *peerPolicy // nil without ocsp_peer
	// isStapledLink is set for routes and gateways that use OCSP stapling. On such connections this server checks the
	// peer's staple, and sends its own staple even when it is the TLS client.
	isStapledLink    bool
	handshakeTimeout time.Duration // TLS handshake timeout
}

// config returns the TLS configuration with the OCSP callbacks, for both dialed and accepted connections. A dialed
// connection uses the configuration directly. An accepted connection gets a separate configuration from
// GetConfigForClient.
func (h *tlsHooks) config() *tls.Config {
	cfg := h.withVerification(h.original, errServerNotValid)
	cfg.GetConfigForClient = h.configForClient
	if h.isStapledLink && cfg.GetClientCertificate == nil {
		cfg.GetClientCertificate = h.clientCertificate
	}
	return cfg
}

// configForClient returns the TLS configuration for one accepted connection. It includes the current staples.
func (h *tlsHooks) configForClient(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	base := h.original
	// A program that embeds the server may have set its own callback.
	if get := base.GetConfigForClient; get != nil {
		own, err := get(hello)
		if err != nil {
			return nil, err
		}
		if own != nil {
			base = own
		}
	}
	cfg := h.withVerification(base, errClientNotValid)
	cfg.Certificates = h.withStaples(cfg.Certificates)
	if h.peerPolicy == nil {
		return cfg, nil
	}
	// Extend the handshake deadline by the time allowed for OCSP responders, so that a slow responder does not make the
	// peer time out. This callback runs only after a ClientHello, so a silent peer gets no extension.
	return cfg, hello.Conn.SetDeadline(time.Now().Add(h.handshakeTimeout + h.peerPolicy.timeout))
}

// withVerification returns a copy of the base configuration that also runs the OCSP checks on the peer. The checks run
// after any existing VerifyConnection callback has passed. A peer that fails the ocsp_peer check is rejected with the
// error in the refusal argument.
func (h *tlsHooks) withVerification(base *tls.Config, refusal error) *tls.Config {
	cfg := base.Clone()
	if h.isStapledLink {
		// Disable session resumption, because a resumed session carries no new staple.
		cfg.SessionTicketsDisabled = true
	}
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		if base.VerifyConnection != nil {
			if err := base.VerifyConnection(s); err != nil {
				return err
			}
		}
		if h.isStapledLink {
			if err := h.manager.verifyStaple(h.kind, s); err != nil {
				return err
			}
		}
		if h.peerPolicy == nil {
			return nil
		}
		return h.manager.verifyPeer(h.peerPolicy, h.kind, s, refusal)
	}
	return cfg
}

// clientCertificate selects a client certificate in the same way as crypto/tls, and attaches its staple. TLS 1.3 allows
// clients to staple too, and nats-server requires a staple from routes and gateways that dial it.
func (h *tlsHooks) clientCertificate(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	for _, c := range h.withStaples(h.original.Certificates) {
		if request.SupportsCertificate(&c) == nil {
			return &c, nil
		}
	}
	return new(tls.Certificate), nil
}

// withStaples returns copies of certificates with their current staples.
func (h *tlsHooks) withStaples(certs []tls.Certificate) []tls.Certificate {
	certs = slices.Clone(certs)
	for i, c := range certs {
		if len(c.Certificate) == 0 {
			continue
		}
		if s := h.plan.staples[string(c.Certificate[0])]; s != nil {
			certs[i].OCSPStaple = s.der()
		}
	}
	return certs
}

// DialHandshakeTimeout returns the time limit for a TLS handshake that this server starts. The limit is the TLS
// timeout, plus the time allowed for OCSP responders if the tls block has ocsp_peer.
func DialHandshakeTimeout(block *conf.TLS, timeout time.Duration) time.Duration {
	p := newPeerPolicy(block)
	if p == nil {
		return timeout
	}
	if timeout <= 0 {
		timeout = secondsToDuration(conf.DefaultLinkTLSTimeout)
	}
	return timeout + p.timeout
}

package revocation

import (
	"crypto/tls"
	"slices"
	"time"

	"github.com/midge-nats/midge/conf"
)

// hooks are the callbacks that one TLS configuration gets.
type hooks struct {
	manager *Manager
	plan    *Plan
	plain   *tls.Config
	kind    string
	peers   *peerPolicy   // nil without ocsp_peer
	link    bool          // the peer's staple is checked, and this server staples when it dials
	timeout time.Duration // of a handshake
}

// config returns the configuration for both directions. Its own callbacks apply when this
// server dials; an accepted connection gets another one from GetConfigForClient.
func (h *hooks) config() *tls.Config {
	cfg := h.verifying(h.plain, errServerNotValid)
	cfg.GetConfigForClient = h.accept
	if h.link && cfg.GetClientCertificate == nil {
		cfg.GetClientCertificate = h.clientCertificate
	}
	return cfg
}

// accept returns the configuration of one accepted connection, with the current staples.
func (h *hooks) accept(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	base := h.plain
	if get := base.GetConfigForClient; get != nil { // of a program that embeds the server
		own, err := get(hello)
		if err != nil {
			return nil, err
		}
		if own != nil {
			base = own
		}
	}
	cfg := h.verifying(base, errClientNotValid)
	cfg.Certificates = h.stapled(cfg.Certificates)
	if h.peers == nil {
		return cfg, nil
	}
	// The wait for responders is not the peer's fault. A peer that sends nothing does not
	// get this far, and so has the TLS timeout only.
	return cfg, hello.Conn.SetDeadline(time.Now().Add(h.timeout + h.peers.timeout))
}

// verifying returns a copy of a configuration that checks the peer after its own checks.
func (h *hooks) verifying(base *tls.Config, refusal error) *tls.Config {
	cfg := base.Clone()
	if h.link {
		cfg.SessionTicketsDisabled = true // a resumed session has no new staple
	}
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		if base.VerifyConnection != nil {
			if err := base.VerifyConnection(s); err != nil {
				return err
			}
		}
		if h.link {
			if err := h.manager.verifyStaple(h.kind, s); err != nil {
				return err
			}
		}
		if h.peers == nil {
			return nil
		}
		return h.manager.verifyPeer(h.peers, h.kind, s, refusal)
	}
	return cfg
}

// clientCertificate chooses as crypto/tls does. TLS 1.3 lets a client staple too, and
// nats-server requires that of routes and gateways.
func (h *hooks) clientCertificate(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	for _, c := range h.stapled(h.plain.Certificates) {
		if request.SupportsCertificate(&c) == nil {
			return &c, nil
		}
	}
	return new(tls.Certificate), nil
}

// stapled returns copies of certificates with their current staples.
func (h *hooks) stapled(certs []tls.Certificate) []tls.Certificate {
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

// DialTimeout returns the time for a handshake that this server starts: its TLS timeout,
// and with ocsp_peer in the block the wait for responders.
func DialTimeout(block *conf.TLS, timeout time.Duration) time.Duration {
	p := newPeerPolicy(block)
	if p == nil {
		return timeout
	}
	if timeout <= 0 {
		timeout = seconds(conf.DefaultTLSTimeout)
	}
	return timeout + p.timeout
}

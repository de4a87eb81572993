package server

// This file has the checks by which a connection ends when its TLS handshake would no longer be accepted. [C-18] [V-7]

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/auth/revocation"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

var errNoCertificate = errors.New("it has no certificate, which is required now")

// predatesTLS reports whether c was opened under the options old, which had no TLS for it. Such a connection is not on
// its way to a handshake.
func (s *Server) predatesTLS(c *core.Conn, old *Options) bool {
	return c.StartTime().Before(s.configLoadTime()) && tlsPolicyOf(c, old).config == nil
}

// checkHandshake returns an error if cfg, the configuration of p without the OCSP callbacks, would not let a handshake
// end in state. It does not verify the certificate.
func checkHandshake(state tls.ConnectionState, cfg *tls.Config, p tlsPolicy) error {
	if p.mutual && len(state.PeerCertificates) == 0 {
		return errNoCertificate
	}
	if cfg.GetConfigForClient != nil && !p.dialed { // an embedding program chooses the configuration
		return nil
	}
	needsCertificate := cfg.ClientAuth == tls.RequireAnyClientCert || cfg.ClientAuth == tls.RequireAndVerifyClientCert
	hasCipherList := state.Version < tls.VersionTLS13 && len(cfg.CipherSuites) > 0
	switch {
	case needsCertificate && len(state.PeerCertificates) == 0:
		return errNoCertificate
	case state.Version < cfg.MinVersion:
		return fmt.Errorf("it uses %s, which is too old now", tls.VersionName(state.Version))
	case hasCipherList && !slices.Contains(cfg.CipherSuites, state.CipherSuite):
		return fmt.Errorf("it uses the cipher suite %s, which is no longer allowed", tls.CipherSuiteName(state.CipherSuite))
	}
	return nil
}

// tlsObserver is a core.ConnObserver that checks the clients and leafnodes whose handshake a reload has overtaken.
type tlsObserver struct{ server *Server }

// Opened implements core.ConnObserver. It checks every connection, because a WebSocket connection starts only after its
// handshake. It spares those that have started since the reload the cost of verifying their chain again.
func (o tlsObserver) Opened(c *core.Conn) {
	s := o.server
	opts := s.getOpts()
	old := opts
	if c.StartTime().Before(s.configLoadTime()) {
		old = nil
		s.revocation.RecheckPeers()
	}
	if err := s.checkCertificate(c, old, opts); err != nil {
		s.closeUntrustedConn(c, err)
	}
}

// LeftAccount implements core.ConnObserver.
func (tlsObserver) LeftAccount(*core.Account) {}

// Closed implements core.ConnObserver.
func (tlsObserver) Closed(*core.Conn, protocol.CloseReason) {}

// eachCertifiedPeer calls yield for each open connection whose peer has presented a certificate.
func (s *Server) eachCertifiedPeer(yield func(revocation.OpenPeer) bool) {
	opts := s.getOpts()
	s.broker.EachConn(func(c *core.Conn) bool {
		state := tlsState(c)
		if _, isClosed := c.Closed(); isClosed || len(state.PeerCertificates) == 0 {
			return true
		}
		return yield(revocation.OpenPeer{Kind: revocationKind(c.Kind()), State: state, Block: tlsPolicyOf(c, opts).block, Close: func(why error) {
			s.log.Warnf("%s - Closing the connection: %v", c, why)
			c.Fail(protocol.ErrAuthorization)
		}})
	})
}

func revocationKind(k core.Kind) string {
	switch {
	case k.IsRoute():
		return revocation.KindRouter
	case k.IsGateway():
		return revocation.KindGateway
	case k.IsLeafnode():
		return revocation.KindLeafnode
	}
	return revocation.KindClient
}

package server

import (
	"crypto/x509"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/auth/revocation"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// The OCSP types. They have the same names as in nats-server's server package.
type (
	// OCSPConfig configures the stapling of the server's certificates.
	OCSPConfig = conf.OCSPConfig
	// OCSPMode selects which certificates get a staple.
	OCSPMode = conf.OCSPMode
	// OCSPResponseCacheConfig configures the cache of OCSP responses that the ocsp_peer option uses.
	OCSPResponseCacheConfig = conf.OCSPResponseCacheConfig
	// OCSPResponseCacheVarz describes the ocsp_peer response cache in Varz.
	OCSPResponseCacheVarz = monitor.OCSPCacheInfo
)

// The OCSP stapling modes.
const (
	OCSPModeAuto   = conf.OCSPModeAuto
	OCSPModeAlways = conf.OCSPModeAlways
	OCSPModeNever  = conf.OCSPModeNever
	OCSPModeMust   = conf.OCSPModeMust
)

// ErrCertificateRevoked means that one of the server's own certificates has been revoked. The errors from StartError,
// ShutdownError and a reload may wrap it. [V-11]
var ErrCertificateRevoked = revocation.ErrRevoked

// newRevocationManager creates the OCSP manager, and replaces the TLS configurations in opts with configurations that
// perform OCSP stapling and checks. Listeners and dialers take their TLS configurations from the options, so none of
// them can bypass OCSP.
func (s *Server) newRevocationManager(opts *Options) (*revocation.Manager, error) {
	return revocation.New(revocation.Deps{
		Log: s.log, Goroutines: s.goroutines, OnOwnCertRevoked: s.shutDownWithError, OpenPeers: s.eachCertifiedPeer,
		OnInvalidCert: func(peer, cert *x509.Certificate, reason string) {
			if s.system != nil {
				s.system.PublishPeerLinkInvalid(peer, cert, reason)
			}
		},
		OnPeerRejected: func(kind string, peer *x509.Certificate, reason string) {
			if s.system != nil {
				s.system.PublishPeerRejected(kind, peer, reason)
			}
		},
	}, opts)
}

// startOCSP fetches the initial OCSP staples.
func (s *Server) startOCSP(*Options) error {
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	return s.revocation.Start()
}

// prepareOCSPReload prepares OCSP for a reload. It replaces the TLS configurations in the new options, next, with
// configurations that perform OCSP stapling and checks, and fetches their staples.
func (s *Server) prepareOCSPReload(next *Options) (*revocation.OCSPPlan, error) {
	plan, err := s.revocation.Prepare(next)
	if err != nil {
		return nil, err
	}
	return plan, s.revocation.FetchNewStaples(plan)
}

// shutDownWithError stops the server because of an error, and leaves the process running. It does not log the error as
// fatal, because an embedding program's logger might exit the process on a fatal error.
func (s *Server) shutDownWithError(err error) {
	if s.shutdownErr.CompareAndSwap(nil, &err) {
		s.log.Errorf("Shutting down: %v", err)
		// Shutdown waits for the server's goroutines, so it must not run on one of them.
		time.AfterFunc(0, s.Shutdown)
	}
}

// ShutdownError returns the error that made the running server shut itself down, or nil if that has not happened.
func (s *Server) ShutdownError() error {
	if err := s.shutdownErr.Load(); err != nil {
		return *err
	}
	return nil
}

// newOCSPStapleVerifier returns a function that verifies the OCSP staple of a route or gateway peer when the peer's
// first INFO arrives. [V-11]
func (s *Server) newOCSPStapleVerifier(kind string) func(*core.Conn) error {
	return func(c *core.Conn) error {
		tc, ok := netx.FindTLSConn(c.Transport())
		if !ok {
			return nil
		}
		if err := s.revocation.CheckStaplePresent(kind, c, tc.ConnectionState()); err != nil {
			s.log.Errorf("%s - TLS handshake error: %v", c, err)
			return link.SilentCloseError(protocol.TLSHandshakeFailure)
		}
		return nil
	}
}

// ocspCacheInfo describes the ocsp_peer response cache for monitoring. It returns nil if there is no cache.
func (s *Server) ocspCacheInfo() *monitor.OCSPCacheInfo {
	st, ok := s.revocation.CacheStats()
	if !ok {
		return nil
	}
	return &monitor.OCSPCacheInfo{
		Type: conf.OCSPCacheLocal, Hits: st.Hits, Misses: st.Misses,
		Responses: st.Good + st.Revoked + st.Unknown, Goods: st.Good, Revokes: st.Revoked, Unknowns: st.Unknown,
	}
}

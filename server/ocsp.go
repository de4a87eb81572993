package server

import (
	"crypto/x509"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth/revocation"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// The types of OCSP, by their names in nats-server's package.
type (
	// OCSPConfig configures the stapling of the server's certificates.
	OCSPConfig = conf.OCSPConfig
	// OCSPMode selects which certificates get a staple.
	OCSPMode = conf.OCSPMode
	// OCSPResponseCacheConfig configures the cache of ocsp_peer.
	OCSPResponseCacheConfig = conf.OCSPResponseCacheConfig
	// OCSPResponseCacheVarz describes that cache in Varz.
	OCSPResponseCacheVarz = monitor.OCSPCacheInfo
)

// The modes of stapling.
const (
	OCSPModeAuto   = conf.OCSPModeAuto
	OCSPModeAlways = conf.OCSPModeAlways
	OCSPModeNever  = conf.OCSPModeNever
	OCSPModeMust   = conf.OCSPModeMust
)

// ErrCertificateRevoked is wrapped by the error of StartError, ShutdownError or a reload
// if one of the server's own certificates is revoked. [V-11]
var ErrCertificateRevoked = revocation.ErrRevoked

// newRevocation replaces the TLS configurations in opts by ones that do OCSP. The options
// in force always hold those, so that no listener or dialer can miss them.
func (s *Server) newRevocation(opts *Options) (*revocation.Manager, error) {
	return revocation.New(revocation.Deps{
		Log: s.log, Goroutines: s.goroutines, Revoked: s.shutDownFor,
		Invalid: func(peer, cert *x509.Certificate, reason string) {
			if s.system != nil {
				s.system.PeerLinkInvalid(peer, cert, reason)
			}
		},
		Rejected: func(kind string, peer *x509.Certificate, reason string) {
			if s.system != nil {
				s.system.PeerRejected(kind, peer, reason)
			}
		},
	}, opts)
}

// startRevocation gets the first staples.
func (s *Server) startRevocation(*Options) error {
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	return s.revocation.Start()
}

// prepareRevocation does for a reload what newRevocation and startRevocation do.
func (s *Server) prepareRevocation(next *Options) (*revocation.Plan, error) {
	plan, err := s.revocation.Prepare(next)
	if err != nil {
		return nil, err
	}
	return plan, s.revocation.Fetch(plan)
}

// shutDownFor stops the server because of an error, and leaves the process running. It
// does not log the error as fatal, since a program's logger may exit then.
func (s *Server) shutDownFor(err error) {
	if s.shutdownErr.CompareAndSwap(nil, &err) {
		s.log.Errorf("Shutting down: %v", err)
		time.AfterFunc(0, s.Shutdown) // not among the server's goroutines: Shutdown waits for those
	}
}

// ShutdownError returns the error for which a running server has shut itself down, nil if
// it has not.
func (s *Server) ShutdownError() error {
	if err := s.shutdownErr.Load(); err != nil {
		return *err
	}
	return nil
}

// stapleCheck returns the check of a route's or gateway's first INFO. [V-11]
func (s *Server) stapleCheck(kind string) func(*core.Conn, *protocol.Info) error {
	return func(c *core.Conn, info *protocol.Info) error {
		tc, ok := netx.TLS(c.Transport())
		if !ok {
			return nil
		}
		if err := s.revocation.CheckStapled(kind, c, tc.ConnectionState(), info); err != nil {
			s.log.Errorf("%s - TLS handshake error: %v", c, err)
			return link.CloseSilently(protocol.TLSHandshakeFailure)
		}
		return nil
	}
}

// ocspCacheInfo describes the cache of ocsp_peer, nil if there is none.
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

package server

import (
	"crypto/tls"
	"errors"
	"net/url"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/gateway"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/leafnode"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/route"
)

// defaultLinkCredentials returns the credentials of the first configured user. This server sends them when it dials a
// route or gateway URL that contains no credentials.
func defaultLinkCredentials(users []conf.LinkUser) (user, password string) {
	if len(users) == 0 {
		return "", ""
	}
	return users[0].Username, users[0].Password
}

var (
	errPasswordNoLongerValid = errors.New("its user and password are no longer accepted")
	errNoTLS                 = errors.New("it does not use TLS, which is required now")
)

// reviewLogins closes the clients and leafnodes that the reloaded policies do not admit, and returns the grants of the
// others. [C-18]
func (s *Server) reviewLogins(policies *auth.Policies) (grants []core.GrantChange) {
	s.broker.EachConn(func(c *core.Conn) bool {
		if c.Kind().IsClient() && auth.IdentityOf(c) != nil {
			grants = append(grants, policies.For(c).Review(c))
		}
		return true
	})
	// A leafnode that is still in its handshake is checked when it has registered.
	for _, l := range s.leafnodes.Peers() {
		if c := l.Core(); auth.IdentityOf(c) != nil {
			grants = append(grants, policies.For(c).Review(c))
		}
	}
	return grants
}

// closeUntrustedConns closes the connections that the reloaded options would reject: routes and gateways whose
// password is no longer valid, and any connection whose certificate is no longer trusted. Links that are still in their
// TLS handshake, or are about to send credentials, are skipped here; they call verifyPeerCertOrClose later. [C-18]
func (s *Server) closeUntrustedConns(old, next *Options) {
	login := s.auth.NewLinkCheck()
	s.broker.EachConn(func(c *core.Conn) bool {
		var presented *link.Credentials // nil unless c is an incoming link that has sent CONNECT
		switch peer := c.Peer().(type) {
		case *route.Conn:
			presented = peer.PeerCredentials()
		case *gateway.Conn:
			presented = peer.PeerCredentials()
		}
		switch {
		case presented != nil && login(c, &protocol.Connect{User: presented.User, Pass: presented.Password}) != nil:
			s.closeUntrustedConn(c, errPasswordNoLongerValid)
		case presented != nil, tlsState(c).HandshakeComplete, s.predatesTLS(c, old):
			if err := s.checkCertificate(c, old, next); err != nil {
				s.closeUntrustedConn(c, err)
			}
		}
		return true
	})
	s.revocation.RecheckPeers()
}

// reauthorize returns the grant that the user of a closed client connection has now, or an error if the user may no
// longer connect.
func (s *Server) reauthorize(c *core.Conn) (*core.Grant, error) {
	if !s.configLoadTime().Before(c.StartTime()) {
		if err := s.checkCertificate(c, nil, s.getOpts()); err != nil {
			return nil, err
		}
	}
	if s.operators != nil {
		return s.operators.manager.Reauthorize(c)
	}
	g, e := s.auth.Policies().For(c).Recheck(c)
	if e != nil {
		return nil, errors.New(e.Reason.String())
	}
	return g, nil
}

// verifyPeerCertOrClose reports whether the current options trust the peer's certificate, and closes c if they do not.
// It is the link.TrustCheck of routes, gateways and leafnodes.
func (s *Server) verifyPeerCertOrClose(c *core.Conn) bool {
	err := s.checkCertificate(c, nil, s.getOpts())
	if err != nil {
		s.closeUntrustedConn(c, err)
	}
	return err == nil
}

func (s *Server) closeUntrustedConn(c *core.Conn, why error) {
	if _, closed := c.Closed(); !closed {
		s.log.Warnf("%s - Closing the connection after the reload: %v", c, why)
		c.Fail(protocol.ErrAuthorization)
	}
}

// checkCertificate returns an error if the new options, next, do not trust the certificate of c's peer. If c uses TLS,
// its handshake must be complete. Verifying the certificate chains of many clients is expensive. The chain of an
// incoming connection is therefore verified only if old is nil, or if next changes the certificate authorities or the
// client authentication mode.
func (s *Server) checkCertificate(c *core.Conn, old, next *Options) error {
	p, state := tlsPolicyOf(c, next), tlsState(c)
	switch {
	case p.config == nil, !state.HandshakeComplete && netx.IsPipe(c.Transport()): // an in-process client needs no TLS
		return nil
	case !state.HandshakeComplete && p.isOptional:
		return nil
	case !state.HandshakeComplete:
		return errNoTLS
	}
	if err := checkHandshake(state, s.revocation.OriginalConfig(p.config), p); err != nil {
		return err
	}
	if p.block != nil && len(p.block.Pinned) > 0 {
		if err := p.block.CheckPinned(state); err != nil {
			return err
		}
	}
	if p.dialed {
		return link.VerifyServerCert(state, p.config, c.StartTime(), c.Transport().RemoteAddr())
	}
	if p.mutual && p.block != nil && p.block.KnownURLs {
		if err := link.CheckKnownHost(state, append([]*url.URL{}, p.urls...)); err != nil {
			return err
		}
	}
	if old != nil {
		was := tlsPolicyOf(c, old).config
		if was != nil && was.ClientAuth == p.config.ClientAuth && was.ClientCAs.Equal(p.config.ClientCAs) {
			return nil
		}
	}
	// Use the configuration without the OCSP callbacks. VerifyClientCert would mistake them for an embedding program's
	// GetConfigForClient and skip the verification.
	cfg := s.revocation.OriginalConfig(p.config)
	if p.mutual {
		cfg = link.ServerTLS(cfg, nil)
	}
	return link.VerifyClientCert(state, cfg, c.StartTime())
}

// tlsState returns a connection's TLS state, or the zero value if the connection does not use TLS.
func tlsState(c *core.Conn) tls.ConnectionState {
	if tc, ok := netx.FindTLSConn(c.Transport()); ok {
		return tc.ConnectionState()
	}
	return tls.ConnectionState{}
}

// tlsPolicy holds the TLS options that apply to one connection.
type tlsPolicy struct {
	config *tls.Config // nil without TLS
	block  *conf.TLS   // the parsed tls block; may be nil if the options were not read from a file
	dialed bool        // this server dialed the connection
	mutual bool        // a route or gateway: both sides need a certificate
	urls   []*url.URL  // configured route or gateway URLs, for verify_cert_and_check_known_urls

	isOptional bool // allow_non_tls
}

func tlsPolicyOf(c *core.Conn, opts *Options) tlsPolicy {
	switch peer := c.Peer().(type) {
	case *route.Conn:
		dialed, _ := peer.Solicited()
		return tlsPolicy{config: opts.Cluster.TLSConfig, block: opts.Cluster.TLSBlock, dialed: dialed, mutual: true, urls: opts.Routes}
	case *gateway.Conn:
		p := tlsPolicy{config: opts.Gateway.TLSConfig, block: opts.Gateway.TLSBlock, dialed: peer.IsOutbound(), mutual: true}
		for _, r := range opts.Gateway.Gateways {
			p.urls = append(p.urls, r.URLs...)
			if r.Name == peer.DialedCluster() && r.TLSConfig != nil {
				p.config, p.block = r.TLSConfig, r.TLSBlock
			}
		}
		return p
	case *leafnode.Conn:
		if config, dialed := peer.RemoteConfig(); dialed {
			if r, ok := config.(*conf.RemoteLeafOpts); ok {
				return tlsPolicy{config: r.TLSConfig, block: r.TLSBlock, dialed: true}
			}
			return tlsPolicy{}
		}
	}
	switch {
	case netx.IsWebSocket(c.Transport()) && opts.Websocket.NoTLS:
		return tlsPolicy{}
	case netx.IsWebSocket(c.Transport()):
		return tlsPolicy{config: opts.Websocket.TLSConfig, block: opts.Websocket.TLSBlock}
	case c.MQTT() != nil:
		return tlsPolicy{config: opts.MQTT.TLSConfig, block: opts.MQTT.TLSBlock}
	case c.Kind().IsLeafnode():
		return tlsPolicy{config: opts.LeafNode.TLSConfig, block: opts.LeafNode.TLSBlock}
	}
	return tlsPolicy{config: opts.TLSConfig, block: opts.TLSBlock, isOptional: opts.AllowNonTLS}
}

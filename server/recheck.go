package server

import (
	"crypto/tls"
	"errors"
	"net/url"
	"slices"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/gateway"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/link"
	"github.com/midge-nats/midge/internal/netx"
	"github.com/midge-nats/midge/leafnode"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/route"
)

// acceptsLink reports whether credentials are among those of routes or gateways. Without users
// all are.
func acceptsLink(users []conf.LinkUser, user, password string) bool {
	return len(users) == 0 || slices.ContainsFunc(users, func(u conf.LinkUser) bool {
		return auth.SameUser(u.Username, u.Password, user, password)
	})
}

// ownCredentials returns the credentials that this server presents where no URL has any.
func ownCredentials(users []conf.LinkUser) (user, password string) {
	if len(users) == 0 {
		return "", ""
	}
	return users[0].Username, users[0].Password
}

// closeStaleConnections closes what the new options would not let in: routes and gateways whose
// password or certificate no longer holds, and any connection whose key is no longer pinned. It
// runs after the links have their new settings, so that a handshake in progress is checked either
// here or against those. [C-18]
func (s *Server) closeStaleConnections(old, next *Options) {
	var gatewayURLs []*url.URL
	for _, r := range next.Gateway.Gateways {
		gatewayURLs = append(gatewayURLs, r.URLs...)
	}
	routes := newLinkPort(next.Cluster.Users(), old.Cluster.TLSConfig, next.Cluster.TLSConfig, next.Cluster.TLSBlock, next.Routes)
	gateways := newLinkPort(next.Gateway.Users(), old.Gateway.TLSConfig, next.Gateway.TLSConfig, next.Gateway.TLSBlock, gatewayURLs)
	s.broker.Conns(func(c *core.Conn) bool {
		err := checkPinned(c, next)
		switch peer := c.Peer().(type) {
		case *route.Conn:
			err = errors.Join(err, routes.check(c, peer.Presented()))
		case *gateway.Conn:
			err = errors.Join(err, gateways.check(c, peer.Presented()))
		}
		if err != nil {
			s.log.Warnf("%s - Closing the connection after the reload: %v", c, err)
			c.Fail(protocol.ErrAuthorization)
		}
		return true
	})
}

// linkPort is what the port of routes or gateways requires of other servers.
type linkPort struct {
	users     []conf.LinkUser
	accepted  map[link.Credentials]bool // a pool of routes costs one bcrypt comparison
	tls       *tls.Config
	newIssuer bool       // the certificate authorities have changed
	known     []*url.URL // nil if a certificate may name any host
}

func newLinkPort(users []conf.LinkUser, old, next *tls.Config, block *conf.TLS, urls []*url.URL) *linkPort {
	p := &linkPort{users: users, accepted: make(map[link.Credentials]bool), tls: next}
	p.newIssuer = next != nil && (old == nil || !old.ClientCAs.Equal(next.ClientCAs))
	if block != nil && block.KnownURLs {
		p.known = append([]*url.URL{}, urls...)
	}
	return p
}

var (
	errStalePassword = errors.New("its user and password are no longer accepted")
	errNoCertificate = errors.New("it has no certificate, and TLS is required now")
)

// check returns why a connection would not be accepted now. presented is nil for one that this
// server dialed, or that has yet to send CONNECT.
func (p *linkPort) check(c *core.Conn, presented *link.Credentials) error {
	if presented == nil {
		return nil
	}
	ok, checked := p.accepted[*presented]
	if !checked {
		ok = acceptsLink(p.users, presented.User, presented.Password)
		p.accepted[*presented] = ok
	}
	if !ok {
		return errStalePassword
	}
	if p.tls == nil {
		return nil
	}
	state := tlsState(c)
	if len(state.PeerCertificates) == 0 {
		return errNoCertificate
	}
	if p.newIssuer {
		if err := link.CheckIssuer(state, p.tls.ClientCAs, c.Start()); err != nil {
			return err
		}
	}
	return link.CheckKnown(state, p.known)
}

// tlsState returns the state of a connection's TLS, which is empty without TLS.
func tlsState(c *core.Conn) tls.ConnectionState {
	if tc, ok := netx.TLS(c.Transport()); ok {
		return tc.ConnectionState()
	}
	return tls.ConnectionState{}
}

// checkPinned returns an error if the options pin other keys than the one that the connection has
// presented.
func checkPinned(c *core.Conn, opts *Options) error {
	state := tlsState(c)
	if !state.HandshakeComplete {
		return nil
	}
	if block := tlsBlockOf(c, opts); block != nil && len(block.Pinned) > 0 {
		return block.CheckPinned(state)
	}
	return nil
}

// tlsBlockOf returns the tls block that applies to a connection, nil for none.
func tlsBlockOf(c *core.Conn, opts *Options) *conf.TLS {
	switch peer := c.Peer().(type) {
	case *route.Conn:
		return opts.Cluster.TLSBlock
	case *gateway.Conn:
		for _, r := range opts.Gateway.Gateways {
			if r.Name == peer.Dialed() && r.TLSConfig != nil {
				return r.TLSBlock
			}
		}
		return opts.Gateway.TLSBlock
	case *leafnode.Conn:
		if config, dialed := peer.RemoteConfig(); dialed {
			if r, ok := config.(*conf.RemoteLeafOpts); ok {
				return r.TLSBlock
			}
			return nil
		}
	}
	switch {
	case netx.WebSocket(c.Transport()):
		return opts.Websocket.TLSBlock
	case c.Kind().IsLeafnode():
		return opts.LeafNode.TLSBlock
	}
	return opts.TLSBlock
}

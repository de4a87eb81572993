package server

import (
	"crypto/tls"
	"net/url"
	"slices"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// loopbackUserName is how the log and monitoring show the auth.LoopbackUser.
const loopbackUserName = "loopback"

// compileLoopbackUser returns the loopback user if the options ask for it and configure no authentication, and
// otherwise nil. [D-27]
func (s *Server) compileLoopbackUser(shared *auth.Policy, opts *Options) (*auth.LoopbackUser, error) {
	if opts.IsLocalClient == nil || opts.NoSystemAccount {
		return nil, nil
	}
	if shared.RequiresAuth() || authenticatesClients(opts) || authenticatesLeafnodes(opts) {
		return nil, nil
	}
	// The routes and gateways of a sandbox have a generated password, and lead only to the other servers of the
	// sandbox.
	if authenticatesServers(opts) && !s.isInSandbox() {
		return nil, nil
	}
	permissions, err := access.NewPermissions(access.Rules{
		PublishAllow:   []string{watch.RequestSubject("*"), "$SYS.REQ.SERVER.*.EXPLAIN"},
		SubscribeAllow: []string{watch.ResultPrefix + "*", "_INBOX.>"},
	})
	if err != nil {
		return nil, err
	}
	return &auth.LoopbackUser{
		User:        auth.User{Name: loopbackUserName, Account: s.broker.Account(opts.SystemAccount), Permissions: permissions},
		ClientNames: []string{watch.ClientName, explain.ClientName},
		IsLocal:     opts.IsLocalClient,
	}, nil
}

// authenticatesClients reports whether clients are authenticated in a way that auth.Policy.RequiresAuth does not cover.
func authenticatesClients(o *Options) bool {
	listenerHasCredentials := o.Websocket.Username != "" || o.Websocket.Token != "" || o.MQTT.Username != "" || o.MQTT.Token != ""
	return len(o.TrustedProxies) > 0 || listenerHasCredentials ||
		slices.ContainsFunc([]*tls.Config{o.TLSConfig, o.Websocket.TLSConfig, o.MQTT.TLSConfig}, requestsCertificate)
}

// authenticatesLeafnodes reports whether leafnode connections have credentials, in either direction.
func authenticatesLeafnodes(o *Options) bool {
	l := &o.LeafNode
	return l.Username != "" || l.Nkey != "" || len(l.Users) > 0 || requestsCertificate(l.TLSConfig) ||
		slices.ContainsFunc(l.Remotes, func(r *conf.RemoteLeafOpts) bool {
			return r.Credentials != "" || r.Nkey != "" || r.TLSConfig != nil || haveCredentials(r.URLs)
		})
}

// authenticatesServers reports whether routes or gateways have credentials. With TLS, they always verify certificates.
func authenticatesServers(o *Options) bool {
	routes := len(o.Cluster.Users()) > 0 || o.Cluster.TLSConfig != nil || haveCredentials(o.Routes)
	inboundGateways := len(o.Gateway.Users()) > 0 || o.Gateway.TLSConfig != nil
	return routes || inboundGateways || slices.ContainsFunc(o.Gateway.Gateways, func(g *conf.RemoteGatewayOpts) bool {
		return g.TLSConfig != nil || haveCredentials(g.URLs)
	})
}

func requestsCertificate(c *tls.Config) bool { return c != nil && c.ClientAuth != tls.NoClientCert }

func haveCredentials(urls []*url.URL) bool {
	return slices.ContainsFunc(urls, func(u *url.URL) bool { return u.User != nil })
}

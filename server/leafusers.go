package server

import (
	"cmp"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/protocol"
)

// leafAuth authenticates incoming leafnode connections. It uses the users of the leafnodes block if there are any,
// and otherwise authenticates leafnodes like clients. [leafnode.md 5]
type leafAuth struct {
	server    *Server
	proxyAuth *auth.ProxyAuthenticator // checks proxy signatures, and wraps the authenticator for clients
}

func (a *leafAuth) authenticate(c *core.Conn, said *protocol.LinkConnect) (*core.Grant, error) {
	return a.proxyAuth.AuthenticateWith(c, &said.Connect, func() (*core.Grant, error) { return a.checkCredentials(c, said) })
}

// checkCredentials checks the credentials in a leafnode's CONNECT. The caller checks the proxy signature.
func (a *leafAuth) checkCredentials(c *core.Conn, connect *protocol.LinkConnect) (*core.Grant, error) {
	if own := a.server.leafAuthRules(a.server.getOpts(), a.server.auth.Rules()); own != nil {
		return auth.New(own).Authenticate(c, &connect.Connect)
	}
	if a.server.webSocket != nil && netx.IsWebSocket(c.Transport()) {
		// Use the WebSocket authenticator, because the websocket block may have its own no_auth_user.
		return a.server.webSocket.auth.Authenticate(c, &connect.Connect)
	}
	return a.proxyAuth.Next.Authenticate(c, &connect.Connect)
}

// leafAuthRules returns the authentication rules of the leafnodes block, or nil if leafnodes authenticate like clients.
func (s *Server) leafAuthRules(opts *Options, clients *auth.Rules) *auth.Rules {
	l := &opts.LeafNode
	account := func(name string) *core.Account { return s.broker.Account(cmp.Or(name, core.GlobalAccount)) }
	single := &auth.User{Name: cmp.Or(l.Username, l.Nkey), Password: l.Password, Account: account(l.Account), ProxyRequired: l.ProxyRequired}
	own := &auth.Rules{GlobalAccount: single.Account, MapTLS: l.TLSBlock != nil && l.TLSBlock.Map}
	switch {
	case l.Username != "":
		own.SingleUser = single
	case l.Nkey != "":
		own.NKeys = map[string]*auth.User{l.Nkey: single}
	case len(l.Users) > 0:
		own.Users = make(map[string]*auth.User, len(l.Users))
		for _, u := range l.Users {
			name := u.AccountName
			// Programs that embed the server set Account rather than AccountName.
			if name == "" && u.Account != nil {
				name = u.Account.Name
			}
			own.Users[u.Username] = &auth.User{
				Name: u.Username, Password: u.Password, Account: account(name),
				ConnectionTypes: u.AllowedConnectionTypes, ProxyRequired: u.ProxyRequired,
			}
		}
	case clients.RequiresAuth() || hasOperators(opts):
		return nil
	}
	return own
}

// authRulesForLeafConn returns the rules by which the leafnode c was authenticated.
func (s *Server) authRulesForLeafConn(c *core.Conn, opts *Options, clients *auth.Rules) *auth.Rules {
	if own := s.leafAuthRules(opts, clients); own != nil {
		return own
	}
	return authRulesFor(c, opts, clients)
}

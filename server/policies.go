package server

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/core"
)

// compilePolicies computes the policy of each listener. This is the only place where one listener takes anything from
// the options of another.
func (s *Server) compilePolicies(opts *Options) (*auth.Policies, error) {
	shared, err := s.compileSharedPolicy(opts)
	if err != nil {
		return nil, err
	}
	w, m := &opts.Websocket, &opts.MQTT
	p := &auth.Policies{
		Client:    deriveListenerPolicy(shared, opts.TLSMap, ""),
		WebSocket: deriveListenerPolicy(s.withOwnLogin(shared, opts, w.Username, w.Password, w.Token), mapsCertificates(w.TLSBlock), w.NoAuthUser),
		MQTT:      deriveListenerPolicy(s.withOwnLogin(shared, opts, m.Username, m.Password, m.Token), mapsCertificates(m.TLSBlock), m.NoAuthUser),
		Route:     compileLinkPolicy(opts.Cluster.Users(), opts.Cluster.TLSBlock),
		Gateway:   compileLinkPolicy(opts.Gateway.Users(), opts.Gateway.TLSBlock),
	}
	p.WebSocket.Cookies = auth.Cookies{JWT: w.JWTCookie, User: w.UserCookie, Password: w.PassCookie, Token: w.TokenCookie}
	p.MQTT.PasswordIsJWT = hasOperators(opts)

	// Over WebSocket, a leafnode takes only the default user from that listener. [leafnode.md 5]
	leafnodes := s.compileLeafnodePolicy(shared, opts)
	p.Leafnode = deriveListenerPolicy(leafnodes, mapsCertificates(opts.LeafNode.TLSBlock), "")
	p.LeafnodeWebSocket = p.Leafnode
	if !hasLeafnodeUsers(opts) {
		p.LeafnodeWebSocket = deriveListenerPolicy(leafnodes, mapsCertificates(opts.LeafNode.TLSBlock), w.NoAuthUser)
	}

	markCertificateUsers(p.Client, "STANDARD")
	markCertificateUsers(p.WebSocket, "WEBSOCKET")
	markCertificateUsers(p.MQTT, "MQTT", "MQTT_WS")
	markCertificateUsers(p.Leafnode, "LEAFNODE", "LEAFNODE_WS")
	p.Client.LoopbackUser, err = s.compileLoopbackUser(shared, opts)
	return p, err
}

// compileSharedPolicy compiles the top-level options, from which the listeners of clients and leafnodes start.
func (s *Server) compileSharedPolicy(opts *Options) (*auth.Policy, error) {
	p := &auth.Policy{TrustedProxies: opts.TrustedProxies, Callout: s.compileAuthCallout(opts)}
	if s.operators != nil {
		p.Operator = s.operators.manager
		return p, nil
	}
	if err := s.compileUsers(p, opts); err != nil {
		return nil, err
	}
	if len(p.Users) == 0 {
		s.setSingleLogin(p, opts, opts.Username, opts.Password, opts.Authorization)
	}
	anonymous := &auth.User{Account: s.broker.Account(core.GlobalAccount)}
	switch {
	case len(p.Users)+len(p.NKeys) == 0 && p.TokenUser == nil:
		p.OpenUser = anonymous
	case opts.NoAuthUser != "":
		p.DefaultUser = cmp.Or(p.Users[opts.NoAuthUser], p.NKeys[opts.NoAuthUser])
	case opts.AdmitsAnonymous():
		p.DefaultUser = anonymous
	}
	return p, nil
}

// compileUsers sets the users and nkey users of p to those that the options list.
func (s *Server) compileUsers(p *auth.Policy, opts *Options) error {
	p.Users = make(map[string]*auth.User, len(opts.Users))
	for _, u := range opts.Users {
		permissions, err := compilePermissions(cmp.Or(u.Permissions, defaultPermissions(opts, u.Account)))
		if err != nil {
			return fmt.Errorf("user %q: %w", u.Username, err)
		}
		p.Users[u.Username] = &auth.User{
			Name: u.Username, Passwords: []string{u.Password}, Account: s.accountOf(u.Account), Permissions: permissions,
			ConnectionTypes: u.AllowedConnectionTypes, ProxyRequired: u.ProxyRequired,
		}
	}
	p.NKeys = make(map[string]*auth.User, len(opts.Nkeys))
	for _, u := range opts.Nkeys {
		permissions, err := compilePermissions(cmp.Or(u.Permissions, defaultPermissions(opts, u.Account)))
		if err != nil {
			return fmt.Errorf("nkey %q: %w", u.Nkey, err)
		}
		p.NKeys[u.Nkey] = &auth.User{
			Name: u.Nkey, Account: s.accountOf(u.Account), Permissions: permissions,
			ConnectionTypes: u.AllowedConnectionTypes, ProxyRequired: u.ProxyRequired,
		}
	}
	return nil
}

// setSingleLogin gives p the token, or else the single user, of an authorization block. Both lead to the global
// account.
func (s *Server) setSingleLogin(p *auth.Policy, opts *Options, user, password, token string) {
	u := &auth.User{Account: s.broker.Account(core.GlobalAccount), ProxyRequired: opts.ProxyRequired}
	if token != "" {
		u.Passwords = []string{token}
		p.TokenUser = u
	} else if user != "" {
		u.Name = user
		u.Passwords = []string{password}
		p.Users = map[string]*auth.User{user: u}
	}
}

// withOwnLogin returns the policy of a WebSocket or MQTT block, whose user or token takes the place of the top-level
// one. With an operator, only JWTs count.
func (s *Server) withOwnLogin(shared *auth.Policy, opts *Options, user, password, token string) *auth.Policy {
	if shared.Operator != nil || (user == "" && token == "") {
		return shared
	}
	p := &auth.Policy{TrustedProxies: shared.TrustedProxies, NKeys: shared.NKeys}
	if user != "" {
		token = ""
	}
	s.setSingleLogin(p, opts, user, password, token)
	if shared.Callout != nil {
		// auth_users names top-level users, and the listener's own user is none of them.
		rules := *shared.Callout
		rules.AuthUsers = nil
		p.Callout = &rules
	}
	return p
}

func hasLeafnodeUsers(opts *Options) bool {
	l := &opts.LeafNode
	return l.Username != "" || l.Nkey != "" || len(l.Users) > 0
}

// compileLeafnodePolicy returns the policy of the leafnodes block. Users of that block replace all other methods, and
// the callout too. [leafnode.md 5]
func (s *Server) compileLeafnodePolicy(shared *auth.Policy, opts *Options) *auth.Policy {
	l := &opts.LeafNode
	account := func(name string) *core.Account { return s.broker.Account(cmp.Or(name, core.GlobalAccount)) }
	p := &auth.Policy{TrustedProxies: shared.TrustedProxies}
	single := &auth.User{Name: cmp.Or(l.Username, l.Nkey), Account: account(l.Account), ProxyRequired: l.ProxyRequired}
	switch {
	case l.Username != "":
		single.Passwords = []string{l.Password}
		p.Users = map[string]*auth.User{l.Username: single}
	case l.Nkey != "":
		p.NKeys = map[string]*auth.User{l.Nkey: single}
	case len(l.Users) > 0:
		p.Users = make(map[string]*auth.User, len(l.Users))
		for _, u := range l.Users {
			name := u.AccountName
			// Programs that embed the server set Account rather than AccountName.
			if name == "" && u.Account != nil {
				name = u.Account.Name
			}
			p.Users[u.Username] = &auth.User{
				Name: u.Username, Passwords: []string{u.Password}, Account: account(name),
				ConnectionTypes: u.AllowedConnectionTypes, ProxyRequired: u.ProxyRequired || l.ProxyRequired,
			}
		}
	default:
		*p = *shared
		if p.OpenUser != nil {
			p.OpenUser = &auth.User{Account: single.Account}
		}
	}
	if r := shared.Callout; r != nil {
		// allowed_accounts exempts no leafnode from the callout.
		p.Callout = &auth.CalloutRules{Account: r.Account, AuthUsers: r.AuthUsers}
		if !hasLeafnodeUsers(opts) {
			p.Callout.Service = r.Service
		}
	}
	return p
}

// deriveListenerPolicy returns a copy of base with a listener's own verify_and_map and no_auth_user.
func deriveListenerPolicy(base *auth.Policy, verifyAndMap bool, noAuthUser string) *auth.Policy {
	p := *base
	if noAuthUser != "" {
		p.DefaultUser = cmp.Or(p.Users[noAuthUser], p.NKeys[noAuthUser])
	}
	admitsAnonymous := p.DefaultUser != nil && p.DefaultUser.Name == ""
	if verifyAndMap && (len(p.Users) > 0 || admitsAnonymous) {
		p.Certificates = auth.NewCertificateMap(p.Users)
	}
	return &p
}

func mapsCertificates(b *conf.TLS) bool { return b != nil && b.Map }

// markCertificateUsers marks the users without a password to whom p maps certificates, on connections of the given
// types. Other listeners share these users, and must not take the name alone for a proof.
func markCertificateUsers(p *auth.Policy, connectionTypes ...string) {
	if p.Certificates == nil {
		return
	}
	for _, u := range p.Users {
		if slices.ContainsFunc(connectionTypes, u.AllowsType) {
			u.NeedsCertificate = slices.Contains(u.Passwords, "")
		}
	}
}

// compileLinkPolicy returns the policy for routes or gateways. Without users, it admits every server.
func compileLinkPolicy(users []conf.LinkUser, block *conf.TLS) *auth.Policy {
	if len(users) == 0 {
		return &auth.Policy{OpenUser: new(auth.User)}
	}
	p := &auth.Policy{Users: make(map[string]*auth.User)}
	for _, u := range users {
		if p.Users[u.Username] == nil {
			p.Users[u.Username] = &auth.User{Name: u.Username}
		}
		// With a certificate and no configured password, it does not matter what the URL of the other server holds.
		if u.Password != "" || !mapsCertificates(block) {
			p.Users[u.Username].Passwords = append(p.Users[u.Username].Passwords, u.Password)
		}
	}
	return deriveListenerPolicy(p, mapsCertificates(block), "")
}

package conf

import (
	"crypto/tls"
	"fmt"
	"slices"
)

// findings collects errors and warnings about options that would not take effect because of other options.
// unsupported.go explains which cases are errors and which are warnings. The checks run on the final options rather
// than on the file, because flags and embedding programs can both cause and resolve such conflicts.
type findings struct {
	places            places
	refused, warnings []Problem
}

// refuse records an error for the option at path if the given condition is true.
func (f *findings) refuse(when bool, path, why string) {
	if when {
		f.refused = append(f.refused, Problem{Pos: f.places[path], Text: fmt.Sprintf("%q would be ignored: %s", path, why)})
	}
}

// warn records a warning for the option at path if the given condition is true.
func (f *findings) warn(when bool, path, why string) {
	if when {
		f.warnings = append(f.warnings, Problem{Pos: f.places[path], Text: fmt.Sprintf("%q is not used: %s", path, why)})
	}
}

// Unused returns warnings about options that have no effect but do not prevent the server from starting. [C-9]
func (o *Options) Unused() []Problem { return o.ineffective().warnings }

// checkEffective returns an error if an option that protects the server, such as a password or certificate check,
// would be ignored.
func (o *Options) checkEffective() error {
	if refused := o.ineffective().refused; len(refused) > 0 {
		return &Errors{refused}
	}
	return nil
}

func (o *Options) ineffective() *findings {
	f := &findings{places: o.places}
	f.clientUsers(o)
	f.operators(o)
	f.otherUsers(o)
	f.linkPasswords(o)
	f.clientTLS(o)
	f.otherTLS(o)
	_, mqtt := o.places["mqtt"]
	f.warn(mqtt || o.MQTT.Port != 0, "mqtt", "midge does not speak MQTT")
	f.warn(o.JetStream && o.JetStreamCipher != "" && o.JetStreamKey == "" && o.JetStreamOldKey == "", "jetstream.cipher",
		`without "key", streams are stored unencrypted`)
	f.warn(o.JetStream && o.JetStreamOldKey != "" && o.JetStreamKey == "", "jetstream.prev_key", `without "key", encrypted streams are not opened`)
	f.warn(o.RoutesStr != "" && len(o.Routes) == 0, "RoutesStr", "set Routes, for example with RoutesFromStr")
	return f
}

const (
	needsUser = `it needs a "user" beside it`
	eachUser  = "it applies to a single user or token only; set it for each user, or in the users' JWTs"
)

// clientUsers looks for options in the top-level authorization block that would not take effect.
func (f *findings) clientUsers(o *Options) {
	listed := len(o.Users)+len(o.Nkeys) > 0
	_, inBlock := o.places["authorization.users"]
	_, fromFile := o.places["authorization.default_permissions"]
	f.refuse(o.Password != "" && o.Username == "", "authorization.password", needsUser)
	f.refuse(o.DefaultPermissions != nil && !inBlock && (fromFile || !listed), "authorization.default_permissions",
		`it, or "permissions", applies to the "users" of the same block only; list the users there, or set it in each account`)
	f.refuse(o.ProxyRequired && (o.Username == "" && o.Authorization == "" || listed || o.AuthCallout != nil || o.hasOperators()),
		"authorization.proxy_required", eachUser)
	for _, a := range o.Accounts {
		if o.AuthCallout == nil || a.DefaultPermissions == nil {
			continue
		}
		hasUser := slices.ContainsFunc(o.Users, func(u *User) bool { return sameAccount(u.Account, a) }) ||
			slices.ContainsFunc(o.Nkeys, func(u *NkeyUser) bool { return sameAccount(u.Account, a) })
		if !hasUser {
			f.refused = append(f.refused, Problem{Pos: a.Pos, Text: fmt.Sprintf(`"default_permissions" of account %q would be ignored: `+
				"the users of auth_callout have the permissions in their JWTs; let the service set them", a.Name)})
		}
	}
	f.warn(o.Username != "" && (len(o.Users) > 0 || o.Authorization != ""), "authorization.user", "a list of users or a token takes its place")
	f.warn(o.Authorization != "" && len(o.Users) > 0, "authorization.token", "the list of users takes its place")
}

// operators looks for options that have no effect without a trusted operator, and for options that have no effect
// when an operator is trusted.
func (f *findings) operators(o *Options) {
	const replaced = "with an operator, clients authenticate by JWTs"
	trusted := o.hasOperators()
	f.warn(!trusted && (o.Resolver != nil || o.AccountResolver != nil), "resolver", "accounts come from it only where an operator is trusted")
	f.refuse(!trusted && len(o.PinnedAccounts) > 0, "resolver_pinned_accounts", `it needs an "operator"`)
	f.refuse(trusted && o.AuthCallout != nil, "authorization.auth_callout", "with an operator, set it in the account's JWT")
	f.warn(trusted && o.Username != "", "authorization.user", replaced)
	f.warn(trusted && o.Authorization != "", "authorization.token", replaced)
	f.warn(trusted && len(o.Users)+len(o.Nkeys) > 0, "authorization.users", replaced)
}

// otherUsers looks for options that would not take effect in the authorization blocks of the cluster, gateway,
// WebSocket and leafnode listeners.
func (f *findings) otherUsers(o *Options) {
	const shared = "WebSocket clients authenticate as the configured users; remove it, and limit users with allowed_connection_types"
	w, l := &o.Websocket, &o.LeafNode
	f.refuse(o.Cluster.Password != "" && o.Cluster.Username == "", "cluster.authorization.password", needsUser)
	f.refuse(o.Gateway.Password != "" && o.Gateway.Username == "", "gateway.authorization.password", needsUser)
	if w.Port != 0 {
		f.refuse(w.Password != "" && w.Username == "", "websocket.authorization.password", needsUser)
		f.refuse(w.Username != "" && len(o.Users) > 0, "websocket.authorization.user", shared)
		f.refuse(w.Token != "" && len(o.Users) > 0, "websocket.authorization.token", shared)
		f.warn(w.Token != "" && w.Username != "", "websocket.authorization.token", "the user takes its place")
	}
	if l.Port == 0 {
		return
	}
	single := l.Username != "" || l.Nkey != ""
	f.refuse(l.Password != "" && l.Username == "", "leafnodes.authorization.password", needsUser)
	f.refuse(l.ProxyRequired && !single, "leafnodes.authorization.proxy_required", eachUser)
	f.refuse(slices.ContainsFunc(l.Users, func(u *User) bool { return u.Permissions != nil }), "LeafNode.Users.Permissions",
		"put the user into Users, where its permissions apply to leafnodes too")
	f.warn(l.Account != "" && !single && len(l.Users) > 0, "leafnodes.authorization.account", `each entry of "users" names its own account`)
	f.warn(l.Nkey != "" && l.Username != "", "leafnodes.authorization.nkey", "the user takes its place")
	f.warn(single && len(l.Users) > 0, "leafnodes.authorization.users", "the single user or nkey takes their place")
}

// clientTLS looks for TLS options of the client listener that would not take effect. The listener is secured only by
// TLSConfig, so an embedding program that sets fields such as TLSCert must also build TLSConfig from them.
func (f *findings) clientTLS(o *Options) {
	const remedy = "set TLSConfig, for example with GenTLSConfig"
	if o.TLSConfig == nil {
		// TLS, TLSCert and TLSKey only cause warnings, because programs written for nats-server set these three
		// fields without TLSConfig and then connect in plain text. [embedded.md]
		f.warn(o.TLS, "TLS", remedy)
		f.warn(o.TLSCert != "" || o.TLSKey != "", "TLSCert", remedy)
		f.refuse(o.TLSCaCert != "", "TLSCaCert", remedy)
		f.refuse(o.TLSHandshakeFirst, "TLSHandshakeFirst", remedy)
	}
	f.refuse(o.TLSVerify && !asksForCertificate(o.TLSConfig), "TLSVerify", "set ClientAuth in TLSConfig, or Verify for GenTLSConfig")
	f.refuse(o.TLSMap && !asksForCertificate(o.TLSConfig), "TLSMap", "set ClientAuth in TLSConfig, or Verify for GenTLSConfig")
	f.warn(o.TLSMap && (len(o.Users) == 0 && o.Username == "" || o.hasOperators()), "tls.verify_and_map",
		`there are no users to map certificates to; add them, or write "verify"`)
	f.pins("tls", o.TLSBlock, o.TLSConfig)
}

func asksForCertificate(c *tls.Config) bool {
	return c != nil && (c.ClientAuth != tls.NoClientCert || c.GetConfigForClient != nil)
}

// pins records an error if the tls block b lists pinned certificates but the tls.Config c does not verify them, which
// can happen when an embedding program fills in both.
func (f *findings) pins(path string, b *TLS, c *tls.Config) {
	f.refuse(b != nil && len(b.Pinned) > 0 && (c == nil || c.VerifyConnection == nil), path+".pinned_certs",
		"TLSConfig has no VerifyConnection that checks them")
}

// otherTLS looks for options that would not take effect in the tls blocks of the cluster, gateway, leafnode and
// WebSocket listeners, and of leafnode and gateway remotes.
func (f *findings) otherTLS(o *Options) {
	for _, l := range []struct {
		path   string
		block  *TLS
		config *tls.Config
		peers  bool // true for the route and gateway listeners
	}{
		{"cluster.tls", o.Cluster.TLSBlock, o.Cluster.TLSConfig, true}, {"gateway.tls", o.Gateway.TLSBlock, o.Gateway.TLSConfig, true},
		{"leafnodes.tls", o.LeafNode.TLSBlock, o.LeafNode.TLSConfig, false}, {"websocket.tls", o.Websocket.TLSBlock, o.Websocket.TLSConfig, false},
	} {
		if l.block == nil {
			continue
		}
		f.pins(l.path, l.block, l.config)
		f.refuse(l.block.RateLimit > 0, l.path+".connection_rate_limit", "only the top-level tls block limits the rate; limit this port in a firewall")
		f.refuse(l.peers && l.block.Map, l.path+".verify_and_map", `restrict servers with "verify_cert_and_check_known_urls" or "pinned_certs"`)
		f.warn(l.peers && l.block.HandshakeFirst, l.path+".handshake_first", "routes and gateways send INFO before the handshake")
	}
	l := &o.LeafNode
	if l.TLSBlock != nil && l.TLSBlock.Map && len(l.Users) == 0 && l.Username == "" {
		const remedy = `list the certificates' users in leafnodes.authorization.users, or write "verify"`
		// If client users are configured, ignoring verify_and_map would let the holder of any certificate log in as
		// any of those users, so it is an error rather than a warning.
		byPassword := len(o.Users) > 0 || o.Username != ""
		f.refuse(byPassword, "leafnodes.tls.verify_and_map", remedy)
		f.warn(!byPassword, "leafnodes.tls.verify_and_map", remedy)
	}
	for _, r := range l.Remotes {
		f.pins("leafnodes.remotes.tls", r.TLSBlock, r.TLSConfig)
	}
	for _, r := range o.Gateway.Gateways {
		f.pins("gateway.gateways.tls", r.TLSBlock, r.TLSConfig)
	}
}

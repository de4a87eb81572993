package conf

import (
	"crypto/tls"
	"fmt"
	"slices"
)

// ineffectiveOptions collects errors and warnings about options that would not take effect because of other options.
// unsupported.go explains which cases are errors and which are warnings. The checks run on the final options rather
// than on the file, because a flag or an embedding program can create or resolve such a conflict.
type ineffectiveOptions struct {
	positions      optionPositions
	errs, warnings []Problem
	notes          []Problem // need no change of the configuration
}

// refuseIf records an error if cond is true. The error says that the option named by path, such as "tls.verify", would
// be ignored, and why.
func (f *ineffectiveOptions) refuseIf(cond bool, path, why string) {
	if cond {
		f.errs = append(f.errs, Problem{Pos: f.positions[path], Text: fmt.Sprintf("%q would be ignored: %s", path, why)})
	}
}

// warnIf records a warning if cond is true. The warning says that the option named by path is not used, and why.
func (f *ineffectiveOptions) warnIf(cond bool, path, why string) {
	if cond {
		f.warnings = append(f.warnings, Problem{Pos: f.positions[path], Text: fmt.Sprintf("%q is not used: %s", path, why)})
	}
}

// Unused returns warnings about options that have no effect, or that lock clients out. They do not prevent the server
// from starting. [C-9]
func (o *Options) Unused() []Problem { return o.findIneffectiveOptions().warnings }

// checkNoSecurityOptionIgnored returns an error if an option that protects the server, such as a password or
// certificate check, would be ignored.
func (o *Options) checkNoSecurityOptionIgnored() error {
	if refused := o.findIneffectiveOptions().errs; len(refused) > 0 {
		return &Errors{refused}
	}
	return nil
}

func (o *Options) findIneffectiveOptions() *ineffectiveOptions {
	f := &ineffectiveOptions{positions: o.positions}
	f.checkClientAuth(o)
	f.checkOperatorMode(o)
	f.checkListenerAuth(o)
	f.checkLinkPasswords(o)
	f.checkClientTLS(o)
	f.checkLinkAndWebSocketTLS(o)
	f.checkLockouts(o)
	f.checkMsgTrace(o)
	f.checkMQTT(o)
	f.checkStorageLimits(o)
	f.warnIf(o.JetStream && o.JetStreamCipher != "" && o.JetStreamKey == "" && o.JetStreamOldKey == "", "jetstream.cipher",
		`without "key", streams are stored unencrypted`)
	f.warnIf(o.JetStream && o.JetStreamOldKey != "" && o.JetStreamKey == "", "jetstream.prev_key", `without "key", encrypted streams are not opened`)
	f.warnIf(o.RoutesStr != "" && len(o.Routes) == 0, "RoutesStr", "set Routes, for example with RoutesFromStr")
	return f
}

const (
	whyNeedsUser          = `it needs a "user" beside it`
	whySingleUserOnly     = "it applies to a single user or token only; set it for each user, or in the users' JWTs"
	whyCalloutPermissions = "the users of auth_callout have the permissions in their JWTs; let the service set them"
)

// checkClientAuth looks for options in the top-level authorization block that would not take effect.
func (f *ineffectiveOptions) checkClientAuth(o *Options) {
	listed := len(o.Users)+len(o.Nkeys) > 0
	_, inBlock := o.positions["authorization.users"]
	_, fromFile := o.positions["authorization.default_permissions"]
	f.refuseIf(o.Password != "" && o.Username == "", "authorization.password", whyNeedsUser)
	f.refuseIf(o.DefaultPermissions != nil && !inBlock && (fromFile || !listed), "authorization.default_permissions",
		`it, or "permissions", applies to the "users" of the same block only; list the users there, or set it in each account`)
	hasSingleUser := (o.Username != "" || o.Authorization != "") && !listed
	f.refuseIf(o.ProxyRequired && (!hasSingleUser || o.AuthCallout != nil || o.hasOperators()),
		"authorization.proxy_required", whySingleUserOnly)
	for _, a := range o.Accounts {
		if o.AuthCallout == nil || a.DefaultPermissions == nil {
			continue
		}
		hasUser := slices.ContainsFunc(o.Users, func(u *User) bool { return sameAccount(u.Account, a) }) ||
			slices.ContainsFunc(o.Nkeys, func(u *NkeyUser) bool { return sameAccount(u.Account, a) })
		if !hasUser {
			f.errs = append(f.errs, Problem{Pos: a.Pos, Text: fmt.Sprintf(`"default_permissions" of account %q would be ignored: `+
				whyCalloutPermissions, a.Name)})
		} else {
			f.notes = append(f.notes, Problem{Pos: a.Pos, Text: fmt.Sprintf(`"default_permissions" of account %q apply only to `+
				"clients that skip the callout: "+whyCalloutPermissions, a.Name)})
		}
	}
	if o.AuthCallout != nil && o.DefaultPermissions != nil {
		f.notes = append(f.notes, Problem{Pos: o.positions["authorization.default_permissions"],
			Text: `"default_permissions" apply only to clients that skip the callout: ` + whyCalloutPermissions})
	}
	f.warnIf(o.Username != "" && (len(o.Users) > 0 || o.Authorization != ""), "authorization.user", "a list of users or a token takes its place")
	f.warnIf(o.Authorization != "" && len(o.Users) > 0, "authorization.token", "the list of users takes its place")
}

// checkOperatorMode looks for options that have no effect without a trusted operator, and for options that have no
// effect when an operator is trusted.
func (f *ineffectiveOptions) checkOperatorMode(o *Options) {
	const replaced = "with an operator, clients authenticate by JWTs"
	trusted := o.hasOperators()
	f.warnIf(!trusted && (o.Resolver != nil || o.AccountResolver != nil), "resolver", "accounts come from it only where an operator is trusted")
	f.refuseIf(!trusted && len(o.PinnedAccounts) > 0, "resolver_pinned_accounts", `it needs an "operator"`)
	f.refuseIf(trusted && o.AuthCallout != nil, "authorization.auth_callout", "with an operator, set it in the account's JWT")
	f.warnIf(trusted && o.Username != "", "authorization.user", replaced)
	f.warnIf(trusted && o.Authorization != "", "authorization.token", replaced)
	f.warnIf(trusted && len(o.Users)+len(o.Nkeys) > 0, "authorization.users", replaced)
}

// checkListenerAuth looks for options that would not take effect in the authorization blocks of the cluster, gateway,
// WebSocket and leafnode listeners.
func (f *ineffectiveOptions) checkListenerAuth(o *Options) {
	const shared = "WebSocket clients authenticate as the configured users; remove it, and limit users with allowed_connection_types"
	w, l := &o.Websocket, &o.LeafNode
	f.refuseIf(o.Cluster.Password != "" && o.Cluster.Username == "", "cluster.authorization.password", whyNeedsUser)
	f.refuseIf(o.Gateway.Password != "" && o.Gateway.Username == "", "gateway.authorization.password", whyNeedsUser)
	if w.Port != 0 {
		f.refuseIf(w.Password != "" && w.Username == "", "websocket.authorization.password", whyNeedsUser)
		f.refuseIf(w.Username != "" && len(o.Users) > 0, "websocket.authorization.user", shared)
		f.refuseIf(w.Token != "" && len(o.Users) > 0, "websocket.authorization.token", shared)
		f.warnIf(w.Token != "" && w.Username != "", "websocket.authorization.token", "the user takes its place")
		const replaced = "with an operator, only JWTs admit WebSocket clients; give the clients JWTs, and remove it"
		f.warnIf(o.hasOperators() && w.Username != "", "websocket.authorization.user", replaced)
		f.warnIf(o.hasOperators() && w.Token != "", "websocket.authorization.token", replaced)
	}
	if l.Port == 0 {
		return
	}
	single := l.Username != "" || l.Nkey != ""
	f.refuseIf(l.Password != "" && l.Username == "", "leafnodes.authorization.password", whyNeedsUser)
	f.refuseIf(l.ProxyRequired && o.leafnodesUseTopLevelUsers(), "leafnodes.authorization.proxy_required",
		"it applies to the users of the same block only; set it for each user, or in the users' JWTs")
	f.refuseIf(slices.ContainsFunc(l.Users, func(u *User) bool { return u.Permissions != nil }), "LeafNode.Users.Permissions",
		"put the user into Users, where its permissions apply to leafnodes too")
	f.warnIf(l.Account != "" && !single && len(l.Users) > 0, "leafnodes.authorization.account", `each entry of "users" names its own account`)
	f.warnIf(l.Nkey != "" && l.Username != "", "leafnodes.authorization.nkey", "the user takes its place")
	f.warnIf(single && len(l.Users) > 0, "leafnodes.authorization.users", "the single user or nkey takes their place")
}

// checkStorageLimits looks for accounts whose limits add up to more than a standalone server has. That is no error,
// because released versions start with it. [J-132]
func (f *ineffectiveOptions) checkStorageLimits(o *Options) {
	if !o.JetStream || o.Cluster.Port != 0 || o.Gateway.Port != 0 {
		return
	}
	check := func(option string, size int64, limitOf func(*JetStreamLimits) int64) {
		left := size
		for _, a := range o.Accounts {
			if size <= 0 || a.JetStream == nil {
				continue
			}
			left -= max(limitOf(a.JetStream), 0)
			if left < 0 {
				f.warnings = append(f.warnings, Problem{Pos: a.Pos, Text: fmt.Sprintf("with account %q, the accounts' limits add up to "+
					"more than %q, so one account can take the space of another; lower the limits, or raise that size", a.Name, option)})
				return
			}
		}
	}
	check("max_memory_store", o.JetStreamMaxMemory, func(l *JetStreamLimits) int64 { return l.MaxMemory })
	check("max_file_store", o.JetStreamMaxStore, func(l *JetStreamLimits) int64 { return l.MaxStore })
}

// checkMQTT looks for options of the mqtt block that would not take effect.
func (f *ineffectiveOptions) checkMQTT(o *Options) {
	m := &o.MQTT
	if m.Port == 0 {
		return
	}
	if alone := o.Cluster.Port == 0 && o.Gateway.Port == 0 && o.LeafNode.Port == 0 && len(o.LeafNode.Remotes) == 0; alone && !o.JetStream && !m.NoPersistence {
		f.warnings = append(f.warnings, Problem{Pos: f.positions["mqtt"], Text: "mqtt requires JetStream to be enabled if running in standalone mode: " +
			`"mqtt" has no persistent sessions and no retained messages; enable JetStream, or set "persistence: false"`})
	}
	const replaced = "with an operator, the password of an MQTT client is its JWT"
	f.refuseIf(m.Password != "" && m.Username == "", "mqtt.authorization.password", whyNeedsUser)
	f.warnIf(m.Token != "" && m.Username != "", "mqtt.authorization.token", "the user takes its place")
	f.warnIf(o.hasOperators() && m.Username != "", "mqtt.authorization.user", replaced)
	f.warnIf(o.hasOperators() && m.Token != "", "mqtt.authorization.token", replaced)
	hasNoUsers := len(o.Users) == 0 && o.Username == "" && m.Username == ""
	mapsCertificates := m.TLSBlock != nil && m.TLSBlock.Map
	f.warnIf(mapsCertificates && (hasNoUsers || o.hasOperators()),
		"mqtt.tls.verify_and_map", `no configured users are mapped to certificates; add them, or write "verify"`)
}

// checkClientTLS looks for TLS options of the client listener that would not take effect. The listener is secured only
// by TLSConfig, so an embedding program that sets fields such as TLSCert must also build TLSConfig from them.
func (f *ineffectiveOptions) checkClientTLS(o *Options) {
	const remedy = "set TLSConfig, for example with GenTLSConfig"
	if o.TLSConfig == nil {
		// Setting the field TLS, TLSCert or TLSKey without TLSConfig causes only a warning. Some programs that embed
		// nats-server do that and then connect in plain text, and an error would break them. [embedded.md]
		f.warnIf(o.TLS, "TLS", remedy)
		f.warnIf(o.TLSCert != "" || o.TLSKey != "", "TLSCert", remedy)
		f.refuseIf(o.TLSCaCert != "", "TLSCaCert", remedy)
		f.refuseIf(o.TLSHandshakeFirst, "TLSHandshakeFirst", remedy)
	}
	f.refuseIf(o.TLSVerify && !asksForCertificate(o.TLSConfig), "TLSVerify", "set ClientAuth in TLSConfig, or Verify for GenTLSConfig")
	f.refuseIf(o.TLSMap && !asksForCertificate(o.TLSConfig), "TLSMap", "set ClientAuth in TLSConfig, or Verify for GenTLSConfig")
	f.warnIf(o.TLSMap && ((len(o.Users) == 0 && o.Username == "") || o.hasOperators()), "tls.verify_and_map",
		`there are no users to map certificates to; add them, or write "verify"`)
	f.checkPinnedCerts("tls", o.TLSBlock, o.TLSConfig)
}

func asksForCertificate(c *tls.Config) bool {
	return c != nil && (c.ClientAuth != tls.NoClientCert || c.GetConfigForClient != nil)
}

// checkPinnedCerts records an error if the tls block b lists pinned certificates but the tls.Config c does not verify
// them. That can happen when an embedding program builds b and c itself.
func (f *ineffectiveOptions) checkPinnedCerts(path string, b *TLS, c *tls.Config) {
	f.refuseIf(b != nil && len(b.Pinned) > 0 && (c == nil || c.VerifyConnection == nil), path+".pinned_certs",
		"TLSConfig has no VerifyConnection that checks them")
}

// checkLinkAndWebSocketTLS looks for options that would not take effect in the tls blocks of the cluster, gateway,
// leafnode and WebSocket listeners, and of leafnode and gateway remotes.
func (f *ineffectiveOptions) checkLinkAndWebSocketTLS(o *Options) {
	for _, l := range []struct {
		path   string
		block  *TLS
		config *tls.Config
		peers  bool // the listener accepts routes or gateways
	}{
		{"cluster.tls", o.Cluster.TLSBlock, o.Cluster.TLSConfig, true}, {"gateway.tls", o.Gateway.TLSBlock, o.Gateway.TLSConfig, true},
		{"leafnodes.tls", o.LeafNode.TLSBlock, o.LeafNode.TLSConfig, false}, {"websocket.tls", o.Websocket.TLSBlock, o.Websocket.TLSConfig, false},
		{"mqtt.tls", o.MQTT.TLSBlock, o.MQTT.TLSConfig, false},
	} {
		if l.block == nil {
			continue
		}
		f.checkPinnedCerts(l.path, l.block, l.config)
		f.refuseIf(l.block.RateLimit > 0, l.path+".connection_rate_limit", "only the top-level tls block limits the rate; limit this port in a firewall")
		f.warnIf(l.peers && l.block.HandshakeFirst, l.path+".handshake_first", "routes and gateways always do the TLS handshake first")
	}
	const needsUser = `name the certificates' user in the authorization block beside it, or write "verify"`
	f.refuseIf(o.Cluster.TLSBlock.mapsCertificates() && len(o.Cluster.Users()) == 0, "cluster.tls.verify_and_map", needsUser)
	f.refuseIf(o.Gateway.TLSBlock.mapsCertificates() && len(o.Gateway.Users()) == 0, "gateway.tls.verify_and_map", needsUser)
	l := &o.LeafNode
	hasNamedUsers := len(l.Users) > 0 || l.Username != "" || (l.Nkey == "" && (len(o.Users) > 0 || o.Username != "") && !o.hasOperators())
	f.warnIf(l.TLSBlock.mapsCertificates() && !hasNamedUsers, "leafnodes.tls.verify_and_map",
		`there are no users to map certificates to; add them, or write "verify"`)
	for _, r := range l.Remotes {
		f.checkPinnedCerts("leafnodes.remotes.tls", r.TLSBlock, r.TLSConfig)
	}
	for _, r := range o.Gateway.Gateways {
		f.checkPinnedCerts("gateway.gateways.tls", r.TLSBlock, r.TLSConfig)
	}
}

package reference_test

import "strings"

// Parts of the patterns.
const (
	admitted     = `in .*`
	askedAdmits  = `asked, in .*`
	askedRefuses = `asked, refused`
	anyLogin     = `(login|tls|servers|callout)/.*`
	anyCallout   = `callout/.*`
	mqttRows     = `mqtt5?(-ws)?`
	leafRows     = `leaf(-ws)?`
)

func loginDifferences() []difference {
	return []difference{{
		"A leafnode sends a second `CONNECT`",
		"Logs it in again, and keeps the first user's permissions", "Closes the link",
		"Stricter. No server sends one.",
		[]*pattern{{scenario: anyLogin, row: leafRows, column: `.*\+then-.*`, natsServer: admitted, midge: "refused at the second"}},
	}, {
		"A client of the `no_auth_user` sends a second `CONNECT`",
		"Fills in that user's password or nkey", "Goes by what the second `CONNECT` has",
		"The client gets only the user whose credentials it presents.",
		[]*pattern{
			{scenario: "login/default-(nkey|on-both)", column: `nothing\+then-alice-no-pass`, natsServer: admitted, midge: "refused at the second"},
			{scenario: "login/default-nkey", column: `nothing\+then-alice`, natsServer: "in B, restricted", midge: "in A as alice"},
		},
	}, {
		"An MQTT device logs in to an account without JetStream, such as the system account",
		"Refuses it", "Admits it, without persistence",
		"The device has proved its identity, and gets that user's rights.",
		[]*pattern{
			{scenario: anyLogin, row: mqttRows, column: "sys", natsServer: refused, midge: "in SYS as sys"},
			{scenario: "login/two-system-users", row: mqttRows, column: "bob", natsServer: refused, midge: "in SYS as bob, restricted"},
			{scenario: "callout/(global-account|single-user)", row: mqttRows, column: "auth", natsServer: refused, midge: `in \$G as auth`},
			{scenario: "callout/responses", row: mqttRows, column: `user-in-(\$G|SYS)`, natsServer: askedRefuses, midge: `asked, in (\$G|SYS)`},
		},
	}, {
		"`proxy_required` in a block whose users it does not apply to, or `password` without `user`",
		"Starts, and ignores the option", "Does not start",
		"Stricter. The configuration promises a protection that it would not give.",
		[]*pattern{onlyNATSServerStarts(
			"login/proxy-(block|block-alone|block-and-accounts|leaf-block|top-and-leaf-user)|login/password-without-user|servers/no-user")},
	}, {
		"`leafnodes.authorization.users` in operator mode, or a WebSocket `user` beside nkey users",
		"Does not start", "Starts",
		"These users prove their identity, and get what the configuration says.",
		[]*pattern{{scenario: "login/(operator-leaf-users|ws-user-over-nkeys)", natsServer: doesNotStart, midge: starts}},
	}, {
		"A JWT in `resolver_preload` for a `full` resolver is not valid",
		"Does not start", "Starts, and refuses that account's users",
		"Neither server admits them, and the other accounts keep working.",
		[]*pattern{{scenario: "activation/.*-(for-another|other-kind|narrower|by-importer)", natsServer: doesNotStart, midge: starts}},
	}, {
		"Leafnodes fill an account's limit of connections",
		"Refuses a client", "Admits it",
		"The client has proved its identity, and leafnodes have a limit of their own.",
		[]*pattern{{scenario: "jwt/leafnodes-fill-limit", natsServer: refused, midge: "in A"}},
	}, {
		"A client that `default_sentinel` admits names a user in `CONNECT`",
		"Shows that name in `/connz`", "Shows the sentinel",
		"Stricter. Nothing has proved the name.",
		[]*pattern{{scenario: "callout/operator-default-sentinel-of-a", column: "alice", natsServer: "in A as alice", midge: "in A"}},
	}, {
		"An in-process client, which the comparison holds against a TCP client of `nats-server`",
		"A TCP client has the connection type `STANDARD`", "It has the type `IN_PROCESS`",
		"That is the purpose of the type.",
		[]*pattern{
			{scenario: anyLogin, row: "in-process", column: `(?i).*(STANDARD|IN_PROCESS).*`, natsServer: ".*", like: swapType},
			{scenario: "login/default-typed", row: "in-process", natsServer: "in A.*|refused at the second", midge: refused},
		},
	}, {
		"An in-process client does not start TLS, although the listener requires it",
		"Refuses a TCP client", "Goes by its other credentials; it gets no user that needs a certificate",
		"It is part of the server's own program, and nothing travels over a network.",
		[]*pattern{
			{scenario: "(tls|callout)/.*", row: "in-process", column: `[^+]*`, natsServer: refused, like: plus("cert-stranger")},
			{scenario: "tls/pinned(-unverified)?", row: "in-process", column: `[^+]*`, natsServer: refused, midge: `in \$G( as \w+)?`},
		},
	}}
}

var swapType = strings.NewReplacer("STANDARD", "IN_PROCESS", "standard", "IN_PROCESS", "IN_PROCESS", "STANDARD").Replace

// plus returns the column of the same login with one more thing presented.
func plus(name string) func(string) string {
	return func(column string) string { return column + "+" + name }
}

func certificateDifferences() []difference {
	return []difference{{
		"`pinned_certs` on the WebSocket listener or a leafnode remote",
		"Ignores it", "Enforces it",
		"Stricter. The configuration asks for it.",
		[]*pattern{
			{scenario: "tls/pinned(-ws-only)?", row: "(.*-)?ws", column: `.*\+cert-(bob|leafy|stranger)`, natsServer: admitted, midge: refused},
			{scenario: "tls/pinned-unverified", row: "(.*-)?ws", natsServer: admitted, midge: refused},
			{scenario: "dial/leaf-not-pinned", natsServer: "up", midge: "down"},
		},
	}, {
		"A user without a password can reach a listener with `verify_and_map` only as `MQTT_WS` or `LEAFNODE_WS`",
		"Admits it by name on other listeners", "Refuses it there",
		"Stricter. It is a certificate's user, whose name is no secret.",
		[]*pattern{
			{scenario: "tls/typed-map-mqtt", column: ".*MQTT_WS.*", natsServer: admitted, midge: refused},
			{scenario: "tls/typed-map-leaf", column: ".*LEAFNODE_WS.*", natsServer: admitted, midge: refused},
		},
	}, {
		"`verify_and_map` with a single `user` instead of a list",
		"Ignores the mapping", "Needs that user's certificate, and its password",
		"Stricter. The configuration asks for the mapping.",
		[]*pattern{
			{scenario: "tls/map-single", column: `alice\+cert-(bob|stranger)`, natsServer: admitted, midge: refused},
			{scenario: "tls/map-leaf-user", column: `leaf-password|leafy(\+cert-(alice|bob|stranger))?`, natsServer: "in L", midge: refused},
		},
	}, {
		"`verify_and_map` on routes or gateways whose user has a password",
		"Needs only the certificate", "Needs both",
		"Stricter. The configuration asks for both.",
		[]*pattern{{scenario: "servers/tls-map-passwords", column: `.*\+cert-(route|gate)`, natsServer: "in", midge: refused}},
	}, {
		"`verify_and_map` on routes or gateways without a user",
		"Starts, and admits nobody", "Does not start",
		"Stricter. The mistake shows at once.",
		[]*pattern{onlyNATSServerStarts("servers/tls-map-alone")},
	}, {
		"`verify_and_map` with `verify: false`",
		"Starts, and admits either nobody or the certificates' users; that varies between starts", "Does not start",
		"Stricter. The two options contradict each other.",
		[]*pattern{onlyNATSServerStarts("tls/map-without-verify")},
	}, {
		"A user's name is another spelling of the certificate's distinguished name",
		"Matches fewer spellings", "Admits it",
		"The certificate has proved that name.",
		[]*pattern{{scenario: "tls/names-dn-two-units", column: "dn-two-units", natsServer: refused, midge: `in \$G`}},
	}, {
		"`verify_cert_and_check_known_urls`, with the same IP address in a URL and in the certificate",
		"Refuses it", "Admits it",
		"The certificate proves the address that the configuration names.",
		[]*pattern{{scenario: "servers/tls-known", column: `.*\+cert-(ip-only|server)`, natsServer: refused, midge: "in"}},
	}, {
		"`verify_cert_and_check_known_urls`, with a certificate for the host name `*`",
		"Matches any host name without a dot", "Refuses it",
		"Stricter. Such a certificate names no host.",
		[]*pattern{{scenario: "tls/names-known-urls", column: "any-host", natsServer: "in", midge: refused}},
	}, {
		"A leafnode remote has a `tls://` URL, and the hub has no TLS",
		"Connects in plain text", "Does not connect",
		"Stricter. The credentials would be sent unencrypted.",
		[]*pattern{{scenario: "dial/leaf-tls-scheme", natsServer: "up", midge: "down"}},
	}}
}

func calloutDifferences() []difference {
	return []difference{{
		"With a callout, a peer names a user that only a certificate identifies, and lacks that certificate",
		"Asks the service", "Refuses it without asking",
		"Stricter. The service could not tell the claimed name from a proven one.",
		[]*pattern{{scenario: "callout/tls-map.*", column: "(alice|bob|auth).*", natsServer: askedAdmits, midge: refused}},
	}, {
		"A callout issues a revoked user, a user of an account that is not pinned, or a bearer user where the account disallows them",
		"Admits it", "Refuses it",
		"Stricter. These rules hold for all users.",
		[]*pattern{
			{scenario: "callout/operator-app-(revokes-all|not-pinned)", natsServer: askedAdmits, midge: askedRefuses},
			{scenario: "callout/operator-responses-no-bearers", column: "user-bearer", natsServer: askedAdmits, midge: askedRefuses},
		},
	}, {
		"The callout's account has reached its limit of connections",
		"Refuses a sentinel", "Asks the service",
		"The peer has proved its identity, and counts in the account that it joins.",
		[]*pattern{{scenario: "jwt/service-fills-limit", natsServer: refused, midge: "in APP as granted"}},
	}, {
		"The user in a callout's request, if the peer has proved one identity and claims another",
		"The claimed `nkey`, or the name that an earlier response has issued", "The proven user",
		"Stricter. A service may decide by this name.",
		[]*pattern{
			{
				scenario: anyCallout, column: `alice\+(auth-as-nkey|service-nkey-unsigned)`, detail: "client_info.user",
				natsServer: "auth|the service's key", midge: "alice",
			},
			{scenario: "callout/(allowed-a-)?default-.*", column: ".*nkey.*", detail: "client_info.user", natsServer: "auth|.*'s key", midge: "bob"},
			{scenario: "callout/default-.*", column: `nothing\+ping-first`, detail: `.*\.(user|name_tag)`, natsServer: grantedName, midge: "bob|none"},
		},
	}, {
		"Further fields of a callout's request: `jwt` without an operator, `nonce` without nkey users, and `client_tls` for MQTT over WebSocket",
		"Leaves them out", "Has them",
		"Only the service sees them, and needs them to check what the peer presents.",
		[]*pattern{
			{scenario: anyCallout, column: "foreign-jwt", detail: "connect_opts.jwt", natsServer: "none", midge: "a JWT"},
			{scenario: anyCallout, column: `(.*\+|service-)?nkey`, detail: "client_info.nonce", natsServer: "none", midge: "set"},
			{scenario: anyCallout, row: "mqtt5?-ws", detail: "client_tls", natsServer: "none", midge: "0 certs, [01] verified_chains"},
		},
	}}
}

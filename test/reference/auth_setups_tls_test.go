package reference_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// tlsEverywhere gives each listener the same tls block. The leafnode listener only verifies, because it maps
// certificates only to users of its own.
func tlsEverywhere(name, top, block string) setup {
	leaf := strings.Replace(block, "verify_and_map", "verify", 1)
	return setup{name: name, on: onAll, top: top + block, ws: block, mqtt: block, leaf: leaf}
}

// tlsSetups verify, map or pin certificates.
func tlsSetups() []setup {
	op := operatorWithA()
	return []setup{
		{name: "map-leaf-only", on: onAll, top: certUsers, leaf: tlsMap + authorization("users: [{user: leafy, account: L}]")},
		{name: "map-mqtt-only", on: onAll, top: certUsers, mqtt: tlsMap},
		{name: "map-ws-leaf-plain", on: onLeafs, top: twoUsers, ws: tlsMap},
		tlsEverywhere("only", twoUsers, tlsOnly),
		tlsEverywhere("verify", twoUsers, tlsVerify),
		tlsEverywhere("verify-alone", "", tlsVerify),
		tlsEverywhere("map", certUsers, tlsMap),
		tlsEverywhere("map-passwords", usersAndNkey, tlsMap),
		tlsEverywhere("map-default", certUsers+"no_auth_user: bob\n", tlsMap),
		tlsEverywhere("map-single", singleUser, tlsMap),
		tlsEverywhere("map-token", topToken, tlsMap),
		tlsEverywhere("map-alone", "", tlsMap),
		tlsEverywhere("map-system-user", onlySystemUser, tlsMap),
		tlsEverywhere("map-operator", op, tlsMap),
		{name: "map-top-only", on: "client ws mqtt leaf", top: twoUsers + tlsMap},
		// No listener is tried, because whom nats-server admits here varies from one start to the next.
		{name: "map-without-verify", top: certUsers + tlsBlock("server", "verify_and_map: true, verify: false")},
		{name: "map-top", on: onAll, top: certUsers + tlsMap},
		{name: "map-top-passwords", on: onAll, top: twoUsers + tlsMap, ws: tlsVerify, mqtt: tlsVerify, leaf: tlsVerify},
		{name: "map-ws", on: onAll, top: certUsers, ws: tlsMap},
		{name: "map-mqtt", on: onMQTT, top: certUsers, mqtt: tlsMap, ws: tlsVerify},
		{name: "map-leaf", on: onLeafs, top: certUsers, leaf: tlsMap},
		{name: "map-leaf-users", on: onLeafs, top: twoUsers, leaf: tlsMap + authorization("users: [{user: leafy, account: L}]")},
		{
			name: "map-leaf-users-ws-verify", on: onLeafs,
			top:  twoUsers,
			ws:   tlsVerify,
			leaf: tlsMap + authorization("users: [{user: leafy, account: L}]"),
		},
		{name: "map-ws-leaf-users", on: onLeafs, top: certUsers, ws: tlsMap, leaf: leafUsers},
		{name: "map-leaf-user", on: onLeafs, top: twoUsers, leaf: tlsMap + leafUser},
		{name: "verify-leaf-only", on: onLeafs, leaf: tlsVerify},
		tlsEverywhere("pinned", "", tlsPinned("verify: true")),
		tlsEverywhere("pinned-unverified", "", tlsPinned("")),
		{name: "pinned-leaf-only", on: onLeafs, ws: tlsVerify, leaf: tlsPinned("verify: true")},
		{name: "pinned-mqtt-only", on: onMQTT, ws: tlsVerify, mqtt: tlsPinned("verify: true")},
		{name: "pinned-ws-only", on: onAll, ws: tlsPinned("verify: true")},
	}
}

// typedNameSetups map certificates on one listener, and have a user without a password for each pair of connection
// types. Peers give only these users' names.
func typedNameSetups() []setup {
	var entries []string
	var byName []login
	for i, first := range connectionTypes {
		for _, second := range connectionTypes[i:] {
			name := first + "." + second
			entries = append(entries, fmt.Sprintf("{user: %q, allowed_connection_types: [%s, %s]}", name, first, second))
			byName = append(byName, withPassword(name, name, ""))
		}
	}
	logins := func(s setup, l listener) []login {
		if l.isInProcess {
			return nil // it has another type than the TCP client that it is held against
		}
		if !s.hasTLS(l) {
			return byName
		}
		secured := slices.Clone(byName)
		for i := range secured {
			secured[i].transport = usualTLS
			secured[i].cert = "stranger"
		}
		return secured
	}
	const on = "client ws mqtt mqtt-ws leaf leaf-ws"
	users := accountsWith(strings.Join(entries, ","), bobEntry)
	return []setup{
		{name: "typed-map-top", on: on, top: users + tlsMap, logins: logins},
		{name: "typed-map-ws", on: on, top: users, ws: tlsMap, logins: logins},
		{name: "typed-map-mqtt", on: on, top: users, mqtt: tlsMap, logins: logins},
		{name: "typed-map-leaf", on: on, top: users, leaf: tlsMap, logins: logins},
	}
}

// tlsStartSetups make TLS optional, or start it before INFO.
func tlsStartSetups() []setup {
	first := tlsBlock("server", "handshake_first: true")
	firstVerify := tlsBlock("server", "verify: true, handshake_first: true")
	earlyFallback := tlsBlock("server", `handshake_first: "5ms"`)
	lateFallback := tlsBlock("server", `handshake_first: "20s"`)
	return []setup{
		{name: "optional", on: "client leaf", top: twoUsers + tlsOnly + "allow_non_tls: true", leaf: tlsOnly},
		{name: "optional-verify", on: "client", top: tlsVerify + "allow_non_tls: true"},
		{name: "optional-map", on: "client", top: certUsers + tlsMap + "allow_non_tls: true"},
		{name: "optional-map-passwords", on: "client", top: usersAndNkey + tlsMap + "allow_non_tls: true\nno_auth_user: bob"},
		{name: "optional-pinned", on: "client", top: tlsPinned("verify: true") + "allow_non_tls: true"},
		{name: "first", on: "client leaf", top: twoUsers + first, leaf: first, logins: loginsBy(tlsFirst, neverWaits)},
		{
			name: "first-before-fallback", on: "client leaf",
			top:    twoUsers + lateFallback,
			leaf:   lateFallback,
			logins: loginsBy(tlsFirst, neverWaits),
		},
		{name: "first-after-fallback", on: "client leaf", top: twoUsers + earlyFallback, leaf: earlyFallback, logins: loginsBy(usualTLS, noTLS)},
		{name: "first-optional", on: "client", top: firstVerify + "allow_non_tls: true", logins: loginsBy(tlsFirst, neverWaits)},
	}
}

// nameSetups try each way in which a certificate can name its holder. Each user has an account that tells it apart.
func nameSetups() []setup {
	byForm := map[string]string{
		"EMAIL": "ann@example.com", "HOST": "app.example.com", "URI": "spiffe://example.com/app",
		"DN": "CN=app,OU=Ops,O=Acme", "DOMAIN": "CN=app,DC=example,DC=com", "UNITS": "CN=app,OU=Dev+OU=Ops,O=Acme",
	}
	var accounts, leafAccounts, leafEntries string
	for account, user := range byForm {
		accounts += fmt.Sprintf("%s { jetstream: on, users: [{user: %q}] }\n", account, user)
		leafAccounts += account + " {}\n"
		leafEntries += fmt.Sprintf("{user: %q, account: %s}\n", user, account)
	}
	oneUser := func(name, user string) setup {
		return setup{name: name, on: "client", top: tlsMap + authorization(fmt.Sprintf("users: [{user: %q}]", user)), logins: nameLogins}
	}
	wrongType := `accounts {
		EMAIL { users: [{user: "ann@example.com", allowed_connection_types: [WEBSOCKET]}] }
		HOST { users: [{user: "app.example.com"}] }
	}
	`
	known := tlsBlock("server", "verify_cert_and_check_known_urls: true")
	return []setup{
		{name: "names", on: "client ws mqtt", top: "accounts {\n" + accounts + "}\n" + tlsMap, ws: tlsMap, mqtt: tlsMap, logins: nameLogins},
		{
			name: "names-leaf", on: "leaf",
			top:    "accounts {\n" + leafAccounts + "}",
			leaf:   tlsMap + authorization("users: ["+leafEntries+"]"),
			logins: nameLogins,
		},
		{name: "names-wrong-type", on: "client ws", top: wrongType + tlsMap, ws: tlsMap, logins: nameLogins},
		oneUser("names-dn-reversed", "O=Acme,OU=Ops,CN=app"),
		oneUser("names-dn-shuffled", "OU=Ops,CN=app,O=Acme"),
		oneUser("names-dn-spaces", "CN=app, OU=Ops, O=Acme"),
		oneUser("names-dn-lower-keys", "cn=app,ou=Ops,o=Acme"),
		oneUser("names-dn-two-units", "CN=app,OU=Ops,OU=Dev,O=Acme"),
		oneUser("names-dn-domain-first", "DC=com,DC=example,CN=app"),
		oneUser("names-cn", "CN=app"),
		oneUser("names-bare-cn", "app"),
		oneUser("names-wildcard", "*.example.com"),
		oneUser("names-upper", "APP.example.com"),
		{
			name: "names-known-urls", on: onServers, logins: nameLogins,
			route:   known + `routes: ["nats://localhost:<nobody-port>"]`,
			gateway: known + `gateways: [{name: D, url: "nats://localhost:<nobody-port>"}]`,
		},
	}
}

func nameLogins(setup, listener) (logins []login) {
	for _, name := range slices.Sorted(maps.Keys(nameForms())) {
		logins = append(logins, login{name: name, transport: usualTLS, cert: name})
	}
	return logins
}

package reference_test

import (
	"fmt"
	"strings"

	"golang.org/x/crypto/bcrypt"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// Parts of configurations.
const (
	jetStream      = "jetstream { store_dir: \"<dir>\" }\n"
	denySecret     = `permissions { publish { deny: "secret.>" }, subscribe { deny: "secret.>" } }`
	topToken       = "authorization { token: top-token }\n"
	singleUser     = "authorization { user: alice, password: alice-pw }\n"
	onlySystemUser = "accounts { SYS { users: [{user: sys, password: sys-pw}] } }\nsystem_account: SYS\n"
	aliceEntry     = "{user: alice, password: alice-pw}"
	bobEntry       = "{user: bob, password: bob-pw, " + denySecret + "}"
)

var (
	ninaEntry    = "{nkey: " + ninaKey.id + ", " + denySecret + "}"
	twoUsers     = accountsWith(aliceEntry, bobEntry)
	usersAndNkey = accountsWith(aliceEntry, bobEntry+","+ninaEntry)
	certUsers    = accountsWith("{user: alice}", "{user: bob, "+denySecret+"}")
	trustedProxy = "proxies { trusted: [{key: " + proxyKey.id + "}] }\n"

	wsUser    = authorization("user: wes, password: wes-pw")
	wsToken   = authorization("token: ws-token")
	mqttUser  = authorization("user: mia, password: mia-pw")
	mqttToken = authorization("token: mqtt-token")
	leafUser  = authorization("user: leafy, password: leafy-pw, account: L")
	leafUsers = authorization("users: [{user: leafy, password: leafy-pw, account: L}, {user: bob, password: bob-pw}]")

	aliceHash       = hashed("alice-pw")
	connectionTypes = []string{"STANDARD", "WEBSOCKET", "MQTT", "MQTT_WS", "LEAFNODE", "LEAFNODE_WS", "IN_PROCESS"}
)

func authorization(options string) string { return "authorization { " + options + " }\n" }

// accountsWith returns the accounts A and B with the given users, L without users, and a system account.
func accountsWith(usersOfA, usersOfB string) string {
	return fmt.Sprintf(`accounts {
		A { jetstream: on, users: [%s] }
		B { jetstream: on, users: [%s] }
		L { jetstream: on }
		SYS { users: [{user: sys, password: sys-pw}] }
	}
	system_account: SYS
	`, usersOfA, usersOfB)
}

// typedEntries returns alice, and for each connection type a user of that name who may use only that type.
func typedEntries() string {
	entries := []string{aliceEntry}
	for _, name := range connectionTypes {
		entries = append(entries, fmt.Sprintf("{user: %[1]s, password: pw, allowed_connection_types: [%[1]s]}", name))
	}
	return strings.Join(entries, ",")
}

func hashed(secret string) string {
	return string(testutil.Must(bcrypt.GenerateFromPassword([]byte(secret), bcrypt.MinCost)))
}

func operatorWithA() string { return operatorMode("MEMORY", accountJWT(accountA, enableJetStream)) }

// userSetups have their users at the top level.
func userSetups() []setup {
	return []setup{
		{name: "none", on: onAll},
		{name: "token", on: onAll, top: topToken},
		{name: "token-bcrypt", on: onAll, top: authorization(fmt.Sprintf("token: %q", hashed("top-token")))},
		{name: "single", on: onAll, top: singleUser},
		{name: "single-bcrypt", on: onAll, top: authorization(fmt.Sprintf("user: alice, password: %q", aliceHash))},
		{name: "single-no-password", on: onAll, top: authorization("user: alice")},
		{name: "users-global", on: onAll, top: authorization("users: [" + aliceEntry + "," + bobEntry + "]")},
		{
			name: "users-default-permissions", on: onAll,
			top: authorization("default_" + denySecret + ", users: [" + aliceEntry + ", {nkey: " + ninaKey.id + "}]"),
		},
		{name: "users", on: onAll, top: twoUsers},
		{name: "users-without-password", on: onAll, top: certUsers},
		{name: "nkeys", on: onAll, top: authorization("users: [" + ninaEntry + "]")},
		{name: "mixed", on: onAll, top: usersAndNkey},
		{name: "only-system-user", on: onAll, top: onlySystemUser},
		{name: "system-user-and-token", on: onAll, top: onlySystemUser + topToken},
		{name: "system-user-and-single", on: onAll, top: onlySystemUser + singleUser},
		{name: "system-user-and-empty-block", on: onAll, top: onlySystemUser + authorization("timeout: 20")},
		{
			name: "system-user-and-listener-users", on: onAll,
			top:  onlySystemUser,
			ws:   wsUser,
			mqtt: mqttUser,
			leaf: authorization("user: leafy, password: leafy-pw"),
		},
		{name: "system-user-and-listener-tokens", on: onAll, top: onlySystemUser, ws: wsToken, mqtt: mqttToken},
		{
			name: "system-user-and-empty-account", on: onAll,
			top: "accounts { A {}, SYS { users: [{user: sys, password: sys-pw}] } }\nsystem_account: SYS\n",
		},
		{
			name: "two-system-users", on: onAll,
			top: "accounts { SYS { users: [{user: sys, password: sys-pw}, " + bobEntry + "] } }\nsystem_account: SYS\n",
		},
		{name: "system-user-and-leaf-user", on: onAll, top: onlySystemUser, leaf: authorization("user: leafy, password: leafy-pw")},
		{name: "system-user-and-leaf-account", on: onLeafs, top: onlySystemUser, leaf: authorization("account: SYS")},
		{name: "system-user-and-ws-default", on: onAll, top: onlySystemUser, ws: "no_auth_user: sys"},
		{name: "system-nkey", on: onAll, top: "accounts { SYS { users: [" + ninaEntry + "] } }\nsystem_account: SYS\n"},
		{name: "accounts-and-token", on: onAll, top: twoUsers + topToken},
		{name: "accounts-and-single", on: onAll, top: accountsWith("", bobEntry) + singleUser},
		{name: "default-user", on: onAll, top: usersAndNkey + "no_auth_user: bob"},
		{name: "default-nkey", on: onAll, top: usersAndNkey + "no_auth_user: " + ninaKey.id},
		{name: "default-typed", on: onAll, top: accountsWith(typedEntries(), bobEntry) + "no_auth_user: STANDARD"},
		{name: "typed", on: onAll, top: accountsWith(typedEntries(), "{nkey: "+ninaKey.id+", allowed_connection_types: [WEBSOCKET, LEAFNODE]}")},
		{name: "password-without-user", on: "client ws leaf", top: authorization("password: alice-pw")},
	}
}

// listenerSetups give the WebSocket and MQTT listeners credentials of their own.
func listenerSetups() []setup {
	return []setup{
		{name: "ws-user-over-users", on: onAll, top: twoUsers, ws: wsUser},
		{name: "default-on-listeners", on: onAll, top: usersAndNkey, ws: "no_auth_user: bob", mqtt: "no_auth_user: alice"},
		{name: "default-on-ws", on: onAll, top: twoUsers, ws: "no_auth_user: bob"},
		{name: "default-on-both", on: onAll, top: twoUsers + "no_auth_user: alice", ws: "no_auth_user: bob", mqtt: "no_auth_user: bob"},
		{name: "listener-users", on: onAll, ws: wsUser, mqtt: mqttUser, leaf: authorization("user: leafy, password: leafy-pw")},
		{name: "ws-user-over-nkeys", on: "client ws", top: authorization("users: [" + ninaEntry + "]"), ws: wsUser},
		{name: "ws-user-only", on: onAll, ws: wsUser},
		{name: "ws-token-only", on: onAll, ws: wsToken},
		{name: "mqtt-user-only", on: onAll, mqtt: mqttUser},
		{name: "listener-users-over-token", on: onAll, top: topToken, ws: wsUser, mqtt: mqttUser},
		{name: "listener-tokens-over-single", on: onAll, top: singleUser, ws: wsToken, mqtt: mqttToken},
		{name: "listener-users-over-users", on: onAll, top: twoUsers, ws: wsUser, mqtt: mqttUser},
		{name: "listener-users-over-nkeys", on: onAll, top: authorization("users: [" + ninaEntry + "]"), ws: wsUser, mqtt: mqttUser},
		{
			name: "listener-timeouts", on: onAll,
			top:  singleUser,
			ws:   authorization("timeout: 20"),
			mqtt: authorization("timeout: 20"),
			leaf: authorization("timeout: 20"),
		},
		{name: "cookies", on: onUpgraded, top: twoUsers, ws: "user_cookie: u, pass_cookie: p, token_cookie: t"},
		{name: "cookies-token", on: onUpgraded, top: topToken, ws: "user_cookie: u, pass_cookie: p, token_cookie: t"},
	}
}

// leafSetups give the leafnode listener credentials or an account of its own.
func leafSetups() []setup {
	return []setup{
		{name: "leaf-user", on: onLeafs + " client", top: usersAndNkey, leaf: leafUser},
		{name: "leaf-user-and-default", on: onLeafs, top: twoUsers + "no_auth_user: alice", leaf: leafUser, ws: "no_auth_user: bob"},
		{name: "leaf-users", on: onLeafs + " client", top: usersAndNkey, leaf: leafUsers},
		{name: "leaf-users-and-default", on: onLeafs, top: twoUsers + "no_auth_user: alice", leaf: leafUsers},
		{
			name: "leaf-users-with-account", on: onLeafs,
			top:  twoUsers,
			leaf: authorization("account: L, users: [{user: leafy, password: leafy-pw}]"),
		},
		{name: "leaf-users-with-permissions", on: onLeafs, top: twoUsers, leaf: authorization("users: [" + bobEntry + "]")},
		{name: "leaf-users-typed", on: onLeafs, top: twoUsers, leaf: authorization("users: [" + typedEntries() + "]")},
		{name: "leaf-nkey", on: onLeafs + " client", top: usersAndNkey, leaf: authorization("nkey: " + leafKey.id + ", account: L")},
		{name: "leaf-nkey-alone", on: onLeafs, leaf: authorization("nkey: " + leafKey.id)},
		{name: "leaf-nkey-and-user", on: onLeafs, leaf: authorization("user: leafy, password: leafy-pw, nkey: " + leafKey.id)},
		{name: "leaf-token", on: onLeafs, leaf: authorization("token: top-token")},
		{name: "leaf-account", on: onLeafs, top: "accounts { L {} }", leaf: authorization("account: L")},
		{name: "leaf-account-and-users", on: onLeafs, top: twoUsers, leaf: authorization("account: L")},
		{name: "leaf-account-and-token", on: onLeafs, top: "accounts { L {} }\n" + topToken, leaf: authorization("account: L")},
		{name: "leaf-account-and-single", on: onLeafs, top: "accounts { L {} }\n" + singleUser, leaf: authorization("account: L")},
		{name: "leaf-account-and-ws-user", on: onLeafs, top: "accounts { L {} }\n", ws: wsUser, leaf: authorization("account: L")},
	}
}

// proxySetups require a trusted proxy.
func proxySetups() []setup {
	return []setup{
		{
			name: "proxy-users", on: onAll,
			top: trustedProxy +
				accountsWith("{user: alice, password: alice-pw, proxy_required: true}", bobEntry+",{nkey: "+ninaKey.id+", proxy_required: true}"),
		},
		{name: "proxy-block", on: onAll, top: trustedProxy + authorization("proxy_required: true, users: ["+aliceEntry+","+ninaEntry+"]")},
		{name: "proxy-block-and-accounts", on: onAll, top: trustedProxy + usersAndNkey + authorization("proxy_required: true")},
		{name: "proxy-block-alone", on: onAll, top: trustedProxy + authorization("proxy_required: true")},
		{
			name: "proxy-single", on: onAll,
			top:  trustedProxy + authorization("proxy_required: true, user: alice, password: alice-pw"),
			ws:   wsUser,
			mqtt: mqttToken,
		},
		{name: "proxy-token", on: onAll, top: trustedProxy + authorization("proxy_required: true, token: top-token")},
		{
			name: "proxy-default-user", on: onAll,
			top: trustedProxy + accountsWith("{user: alice, password: alice-pw, proxy_required: true}", bobEntry) + "no_auth_user: alice",
		},
		{name: "proxy-leaf-user", on: onLeafs, top: trustedProxy, leaf: authorization("proxy_required: true, user: leafy, password: leafy-pw")},
		{name: "proxy-leaf-users", on: onLeafs, top: trustedProxy, leaf: authorization("proxy_required: true, users: [" + aliceEntry + "]")},
		{name: "proxy-leaf-block", on: onLeafs, top: trustedProxy + twoUsers, leaf: authorization("proxy_required: true")},
		{
			name: "proxy-top-and-leaf-user", on: onLeafs,
			top:  trustedProxy + authorization("proxy_required: true, users: ["+aliceEntry+"]"),
			leaf: authorization("user: leafy, password: leafy-pw"),
		},
	}
}

// operatorSetups have an operator.
func operatorSetups() []setup {
	op := operatorWithA()
	return []setup{
		{name: "operator", on: onAll, top: op + trustedProxy, ws: "jwt_cookie: j"},
		{name: "operator-ws-user", on: onAll, top: op, ws: wsUser},
		{name: "operator-ws-token", on: onAll, top: op, ws: wsToken},
		{name: "operator-mqtt-user", on: onAll, top: op, mqtt: mqttUser},
		{name: "operator-mqtt-token", on: onAll, top: op, mqtt: mqttToken},
		{name: "operator-leaf-user", on: onLeafs, top: op, leaf: authorization("user: leafy, password: leafy-pw")},
		{name: "operator-leaf-users", on: onLeafs, top: op, leaf: authorization("users: [" + aliceEntry + "]")},
		{name: "operator-leaf-nkey", on: onLeafs, top: op, leaf: authorization("nkey: " + leafKey.id)},
		{name: "operator-leaf-account", on: onLeafs, top: op, leaf: authorization("account: " + systemAccount.id)},
		{name: "operator-account-not-yet-valid", on: "client", top: operatorMode("MEMORY", accountJWT(accountA, validLater))},
		{name: "operator-expired", on: "client", top: strings.Replace(op, operatorJWT, expiredOperatorJWT(), 1)},
		{name: "operator-token", on: onAll, top: op + topToken},
	}
}

// serverSetups are for routes and gateways.
func serverSetups() []setup {
	routeUser, gatewayUser := authorization("user: route, password: route-pw"), authorization("user: gate, password: gate-pw")
	known := tlsBlock("server", "verify_cert_and_check_known_urls: true")
	return []setup{
		{name: "none", on: onServers},
		{name: "top-token", on: onServers, top: topToken},
		{name: "top-users", on: onServers, top: twoUsers},
		{name: "operator", on: onServers, top: operatorWithA()},
		{name: "users", on: onServers + " client leaf", top: twoUsers, route: routeUser, gateway: gatewayUser},
		{
			name: "bcrypt", on: onServers,
			route:   authorization(fmt.Sprintf("user: route, password: %q", hashed("route-pw"))),
			gateway: authorization(fmt.Sprintf("user: gate, password: %q", hashed("gate-pw"))),
		},
		{name: "no-password", on: onServers, route: authorization("user: route"), gateway: authorization("user: gate")},
		{name: "no-user", on: onServers, route: authorization("password: route-pw"), gateway: authorization("password: gate-pw")},
		{name: "route-token", on: onServers, route: authorization("token: top-token")},
		{name: "gateway-token", on: onServers, gateway: authorization("token: top-token")},
		{name: "default-user", on: onServers, top: twoUsers + "no_auth_user: alice", route: routeUser, gateway: gatewayUser},
		{name: "tls", on: onServers, route: tlsOnly, gateway: tlsOnly},
		{name: "tls-users", on: onServers, route: tlsOnly + routeUser, gateway: tlsOnly + gatewayUser},
		{name: "tls-insecure", on: onServers, route: tlsBlock("server", "insecure: true"), gateway: tlsBlock("server", "insecure: true")},
		{name: "tls-map", on: onServers, route: tlsMap + authorization("user: route"), gateway: tlsMap + authorization("user: gate")},
		{name: "tls-map-passwords", on: onServers, route: tlsMap + routeUser, gateway: tlsMap + gatewayUser},
		{name: "tls-map-alone", on: onServers, route: tlsMap, gateway: tlsMap},
		{name: "tls-pinned", on: onServers, route: tlsPinned(""), gateway: tlsPinned("")},
		{
			name: "tls-known", on: onServers,
			route:   known + `routes: ["nats://<nobody>"]`,
			gateway: known + `gateways: [{name: D, url: "nats://<nobody>"}]`,
		},
		{name: "tls-known-none", on: onServers, route: known, gateway: known},
		{name: "reject-unknown", on: "gateway", gateway: `reject_unknown_cluster: true, gateways: [{name: D, url: "nats://<nobody>"}]`},
	}
}

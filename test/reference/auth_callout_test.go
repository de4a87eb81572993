package reference_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
)

const authEntry = "{user: auth, password: auth-pw}"

var (
	serviceByPassword = &serviceOptions{credentials: []nats.Option{nats.UserInfo("auth", "auth-pw")}}
	serviceByNkey     = &serviceOptions{credentials: []nats.Option{nats.Nkey(serviceKey.id, serviceKey.Sign)}}
	// serviceByDefault presents nothing, or only its certificate.
	serviceByDefault = &serviceOptions{}

	usualCallout = calloutBlock("account: AUTH, auth_users: [auth]", "")
	calloutUsers = calloutAccounts(authEntry, aliceEntry, bobEntry)
)

// calloutAccounts returns the callout's account with the given users and "other", A and B with the given users, and
// APP for the users that the service issues.
func calloutAccounts(usersOfAuth, usersOfA, usersOfB string) string {
	more := fmt.Sprintf(`accounts {
		AUTH { jetstream: on, users: [%s, {user: other, password: other-pw}] }
		APP { jetstream: on }`, usersOfAuth)
	return strings.Replace(accountsWith(usersOfA, usersOfB), "accounts {", more, 1)
}

// calloutBlock returns an authorization block with options for the callout, and options beside it.
func calloutBlock(options, beside string) string {
	return fmt.Sprintf("authorization { timeout: 20\n%s\nauth_callout { issuer: %s, %s }\n}\n", beside, calloutAccount.id, options)
}

// calloutSetups have a callout in the configuration file.
func calloutSetups() []setup {
	usual := calloutUsers + usualCallout
	withNkeys := calloutAccounts(authEntry, aliceEntry, bobEntry+","+ninaEntry) + usualCallout
	nkeyService := calloutAccounts("{nkey: "+serviceKey.id+"}", aliceEntry, ninaEntry) + calloutBlock("account: AUTH, auth_users: ["+serviceKey.id+"]", "")
	global := "accounts { APP { jetstream: on } }\n" + calloutBlock("auth_users: [auth]", "users: ["+authEntry+","+aliceEntry+"]")
	single := "accounts { APP { jetstream: on } }\n" + calloutBlock("auth_users: [auth]", "user: auth, password: auth-pw")
	allowing := func(accounts string) string {
		return calloutUsers + calloutBlock("account: AUTH, auth_users: [auth], allowed_accounts: ["+accounts+"]", "")
	}
	sealed := calloutUsers + calloutBlock("account: AUTH, auth_users: [auth], xkey: "+serviceXkey.id, "")
	typed := calloutAccounts("{user: auth, password: auth-pw, allowed_connection_types: [STANDARD, IN_PROCESS]}",
		"{user: alice, password: alice-pw, allowed_connection_types: [WEBSOCKET]}", bobEntry)
	proxied := calloutAccounts(authEntry, "{user: alice, password: alice-pw, proxy_required: true}", bobEntry)
	setups := []setup{
		{name: "users", top: usual},
		{name: "nkeys", top: withNkeys},
		{name: "service-by-nkey", top: nkeyService, service: serviceByNkey},
		{name: "service-by-default", top: usual + "no_auth_user: auth", service: serviceByDefault},
		{name: "global-account", top: global},
		{name: "single-user", top: single},
		{name: "auth-user-of-other-account", top: calloutUsers + calloutBlock("account: AUTH, auth_users: [auth, alice]", "")},
		{name: "typed", top: typed + usualCallout},
		{name: "default-user", top: usual + "no_auth_user: bob"},
		{name: "default-nkey", top: withNkeys + "no_auth_user: " + ninaKey.id},
		{name: "default-on-listeners", top: usual, ws: "no_auth_user: bob", mqtt: "no_auth_user: alice"},
		{name: "auth-user-default-on-listeners", top: usual, ws: "no_auth_user: auth", mqtt: "no_auth_user: auth"},
		{name: "allowed-auth", top: allowing("AUTH")},
		{name: "allowed-a", top: allowing("A")},
		{name: "allowed-app", top: allowing("APP")},
		{name: "allowed-undefined", on: "client", top: allowing("Z")},
		{name: "allowed-any", on: "client", top: allowing(`"*"`)},
		{name: "issuer-is-a-user", on: "client", top: strings.Replace(usual, calloutAccount.id, unknownKey.id, 1)},
		{name: "allowed-a-default-b", top: allowing("A") + "no_auth_user: bob"},
		{name: "allowed-a-leaf-users", on: onLeafs, top: allowing("A"), leaf: leafUsers},
		{name: "listener-users-over-users", top: usual, ws: wsUser, mqtt: mqttUser},
		{name: "listener-users", top: single, ws: wsUser, mqtt: mqttUser},
		{name: "listener-tokens", top: single, ws: wsToken, mqtt: mqttToken},
		{name: "cookies", on: onUpgraded, top: usual, ws: "user_cookie: u, pass_cookie: p, token_cookie: t"},
		{name: "leaf-user", on: onLeafs, top: usual, leaf: leafUser},
		{name: "leaf-users", on: onLeafs, top: usual, leaf: leafUsers},
		{name: "leaf-user-named-auth", on: onLeafs, top: usual, leaf: authorization("users: [{user: auth, password: x, account: L}]")},
		{name: "leaf-nkey", on: onLeafs, top: usual, leaf: authorization("nkey: " + leafKey.id + ", account: L")},
		{name: "leaf-account", on: onLeafs, top: usual, leaf: authorization("account: L")},
		{name: "proxy-users", on: "client ws leaf", top: trustedProxy + proxied + usualCallout},
		{name: "servers", on: onServers, top: usual, route: authorization("user: route, password: route-pw"), logins: usualLogins},
		{name: "xkey", on: "client mqtt leaf", top: sealed},
		{name: "responses", top: usual, logins: responseLogins(withToken("token", "top-token"), configuredResponses())},
		{name: "responses-allowed-a", on: "client", top: allowing("A"), logins: responseLogins(alice, configuredResponses())},
		{name: "responses-xkey", on: "client", top: sealed, logins: responseLogins(alice, sealedResponses())},
		{name: "responses-proxy", on: "client leaf", top: trustedProxy + usual, logins: proxyResponseLogins(alice)},
		{
			name: "response-missing", on: "client",
			top:    impatient(usual),
			logins: timingOut(login{name: "nothing", response: response{isMissing: true}}),
		},
	}
	return withDefaults(setups, serviceByPassword, calloutLogins)
}

// calloutTLSSetups combine a callout with certificates.
func calloutTLSSetups() []setup {
	byCert := calloutAccounts("{user: auth}", "{user: alice}", "{user: bob, "+denySecret+"}")
	mapped := func(name, top string) setup {
		s := tlsEverywhere(name, top, tlsMap)
		s.service = serviceByDefault
		return s
	}
	setups := []setup{
		tlsEverywhere("tls", calloutUsers+usualCallout, tlsOnly),
		tlsEverywhere("tls-verify", calloutUsers+usualCallout, tlsVerify),
		mapped("tls-map", byCert+usualCallout),
		mapped("tls-map-allowed-a", byCert+calloutBlock("account: AUTH, auth_users: [auth], allowed_accounts: [A]", "")),
		{name: "tls-map-top", on: "ws mqtt leaf", top: byCert + usualCallout + tlsMap, service: serviceByDefault},
		{name: "tls-map-ws", on: onUpgraded, top: calloutUsers + usualCallout, ws: tlsMap},
		{name: "tls-map-leaf", on: "leaf", top: calloutUsers + usualCallout, leaf: tlsMap},
		{
			name: "tls-map-leaf-users", on: "leaf",
			top:  calloutUsers + usualCallout,
			leaf: tlsMap + authorization("users: [{user: alice, account: L}]"),
		},
	}
	return withDefaults(setups, serviceByPassword, calloutLogins)
}

// impatient returns the configuration with a short timeout for logins.
func impatient(config string) string {
	return strings.Replace(config, "authorization { timeout: 20", "authorization { timeout: 1", 1)
}

// timingOut returns logins that a server may refuse by letting its timeout pass.
func timingOut(logins ...login) func(setup, listener) []login {
	for i := range logins {
		logins[i].mayTimeOut = true
	}
	return func(setup, listener) []login { return logins }
}

// withDefaults fills in what the setups of a callout leave out.
func withDefaults(setups []setup, service *serviceOptions, logins func(setup, listener) []login) []setup {
	for i := range setups {
		s := &setups[i]
		if s.on == "" {
			s.on = onAll
		}
		if s.service == nil {
			s.service = service
		}
		if s.logins == nil {
			s.logins = logins
		}
	}
	return setups
}

func calloutLogins(s setup, l listener) []login {
	authUser, authName := withPassword("auth", "auth", "auth-pw"), withPassword("auth-no-pass", "auth", "")
	logins := []login{nothing, alice, authUser, authName}
	if s.hasTLS(l) {
		return withCertificates(logins, l, "", "alice", "auth", "stranger")
	}
	logins = append(logins, bob, withPassword("alice-wrong", "alice", "x"), withPassword("auth-wrong", "auth", "x"),
		withPassword("unknown", "x", "x"), withPassword("other", "other", "other-pw"), withToken("token", "top-token"),
		withPassword("sys", "sys", "sys-pw"))
	if strings.Contains(s.ws+s.mqtt, "authorization") {
		logins = append(logins, withPassword("wes", "wes", "wes-pw"), withPassword("mia", "mia", "mia-pw"),
			withToken("ws-token", "ws-token"), withToken("mqtt-token", "mqtt-token"))
	}
	if s.leaf != "" {
		logins = append(logins, withPassword("leafy", "leafy", "leafy-pw"), withNkey("leaf-nkey", leafKey.id, leafKey))
	}
	if strings.Contains(s.ws, "user_cookie") {
		logins = append(logins, cookieLogins()...)
	}
	if l.kind == kindMQTT {
		return logins
	}
	if strings.Contains(s.top, "proxies") {
		logins = append(logins, throughProxies([]login{nothing, alice, authUser})...)
	}
	return append(logins, nina,
		withNkey("nkey-unsigned", ninaKey.id, nil),
		withNkey("service-nkey", serviceKey.id, serviceKey),
		withNkey("service-nkey-unsigned", serviceKey.id, nil),
		withPassword("service-nkey-as-user", serviceKey.id, ""),
		withNkey("auth-as-nkey", "auth", nil),
		alice.plusNkey("auth-as-nkey", "auth", nil),
		alice.plusNkey("service-nkey-unsigned", serviceKey.id, nil),
		authName.plusNkey("nkey", ninaKey.id, ninaKey),
		withJWT("foreign-jwt", foreignJWT, nil),
		nothing.plus("ping-first", func(in *login) { in.pingsFirst = true }),
	)
}

// foreignJWT is a user of an account that no server knows.
var foreignJWT = bearerJWT(newAccountKey("foreign"), nil)

// responseLogins presents the same credentials for each response.
func responseLogins(in login, responses map[string]response) func(setup, listener) []login {
	return func(setup, listener) (logins []login) {
		for name, r := range responses {
			in.name, in.response = name, r
			logins = append(logins, in)
		}
		slices.SortFunc(logins, func(a, b login) int { return strings.Compare(a.name, b.name) })
		return logins
	}
}

func proxyResponseLogins(in login) func(setup, listener) []login {
	in.name, in.response = "proxy-required", forUser(func(c *jwt.UserClaims) { c.ProxyRequired = true })
	return func(setup, listener) []login { return append(throughProxies([]login{in}), in) }
}

func forUser(edit func(*jwt.UserClaims)) response { return response{editUser: edit} }

func forEnvelope(edit func(*jwt.AuthorizationResponseClaims)) response {
	return response{editEnvelope: edit}
}

// commonResponses make sense with and without an operator.
func commonResponses() map[string]response {
	type envelope = jwt.AuthorizationResponseClaims
	stranger := newAccountKey("stranger")
	later := time.Now().Add(12 * time.Hour).UTC()
	otherHours := []jwt.TimeRange{{Start: later.Format("15") + ":00:00", End: later.Format("15") + ":59:00"}}
	responses := map[string]response{
		"usual":               {},
		"empty":               {text: new("")},
		"garbage":             {text: new("no JWT")},
		"error":               forEnvelope(func(c *envelope) { c.Jwt, c.Error = "", "no" }),
		"error-and-user":      forEnvelope(func(c *envelope) { c.Error = "no" }),
		"no-user":             forEnvelope(func(c *envelope) { c.Jwt = "" }),
		"account-as-user":     forEnvelope(func(c *envelope) { c.Jwt = accountJWT(appAccount, nil) }),
		"for-other-login":     forEnvelope(func(c *envelope) { c.Subject = unknownKey.id }),
		"for-other-server":    forEnvelope(func(c *envelope) { c.Audience = newKey(nkeys.PrefixByteServer, "other").id }),
		"for-no-server":       forEnvelope(func(c *envelope) { c.Audience = "" }),
		"expired":             forEnvelope(func(c *envelope) { c.Expires = 5 }),
		"by-stranger":         {signer: stranger},
		"by-stranger-for-it":  {signer: stranger, editEnvelope: func(c *envelope) { c.IssuerAccount = calloutAccount.id }},
		"for-other-account":   forEnvelope(func(c *envelope) { c.IssuerAccount = appAccount.id }),
		"user-by-stranger":    {userSigner: stranger},
		"user-of-other-login": forUser(func(c *jwt.UserClaims) { c.Subject = unknownKey.id }),
		"user-expired":        forUser(func(c *jwt.UserClaims) { c.Expires = 5 }),
		"user-not-yet-valid":  forUser(func(c *jwt.UserClaims) { c.NotBefore = later.Unix() }),
		"user-unnamed":        forUser(func(c *jwt.UserClaims) { c.Name = "" }),
		"user-named-auth":     forUser(func(c *jwt.UserClaims) { c.Name = "auth" }),
		"user-restricted":     forUser(func(c *jwt.UserClaims) { c.Sub.Deny.Add("secret.>") }),
		"user-bearer":         forUser(func(c *jwt.UserClaims) { c.BearerToken = true }),
		"user-other-network":  forUser(func(c *jwt.UserClaims) { c.Src.Add("192.0.2.0/24") }),
		"user-other-hours":    forUser(func(c *jwt.UserClaims) { c.Locale, c.Times = "UTC", otherHours }),
		"user-proxy-required": forUser(func(c *jwt.UserClaims) { c.ProxyRequired = true }),
	}
	for _, name := range append([]string{"FUTURE"}, connectionTypes...) {
		responses["user-"+name] = forUser(func(c *jwt.UserClaims) { c.AllowedConnectionTypes.Add(name) })
	}
	return responses
}

func configuredResponses() map[string]response {
	responses := commonResponses()
	for _, account := range []string{"", "A", "AUTH", "SYS", "$G", "UNKNOWN"} {
		responses["user-in-"+account] = forUser(func(c *jwt.UserClaims) { c.Audience = account })
	}
	responses["user-with-issuer-account"] = forUser(func(c *jwt.UserClaims) { c.IssuerAccount = appAccount.id })
	return responses
}

func sealedResponses() map[string]response {
	stranger := newAccountKey("stranger")
	return map[string]response{
		"plain":                   {},
		"plain-by-stranger":       {signer: stranger},
		"sealed":                  {sealer: serviceXkey},
		"sealed-by-stranger":      {sealer: serviceXkey, signer: stranger},
		"sealed-user-by-stranger": {sealer: serviceXkey, userSigner: stranger},
		"sealed-with-other-xkey":  {sealer: newKey(nkeys.PrefixByteCurve, "another xkey")},
	}
}

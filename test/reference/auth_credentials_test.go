package reference_test

import (
	"slices"
	"strings"
	"sync"

	"github.com/nats-io/jwt/v2"
)

var (
	nothing = login{name: "nothing"}
	alice   = withPassword("alice", "alice", "alice-pw")
	bob     = withPassword("bob", "bob", "bob-pw")
	nina    = withNkey("nkey", ninaKey.id, ninaKey)
)

func withPassword(name, user, password string) login {
	return login{name: name, options: connectOptions{User: user, Password: password}}
}

func withToken(name, token string) login {
	return login{name: name, options: connectOptions{Token: token}}
}

func withNkey(name, nkey string, signer *key) login {
	return login{name: name, options: connectOptions{Nkey: nkey}, signer: signer}
}

func withJWT(name, token string, signer *key) login {
	return login{name: name, options: connectOptions{JWT: token}, signer: signer}
}

// plus returns the login with one more thing presented.
func (in login) plus(name string, edit func(*login)) login {
	in.name += "+" + name
	edit(&in)
	return in
}

func (in login) plusNkey(name, nkey string, signer *key) login {
	return in.plus(name, func(in *login) { in.options.Nkey, in.signer = nkey, signer })
}

func (in login) plusToken(name, token string) login {
	return in.plus(name, func(in *login) { in.options.Token = token })
}

// usualLogins returns what is presented to a listener. With TLS, a few credentials are combined with each certificate.
func usualLogins(s setup, l listener) []login {
	logins := basicLogins(l)
	hasOperator := strings.Contains(s.top, "operator:")
	if hasOperator {
		logins = append(logins, basicJWTLogins()...)
	}
	if s.hasTLS(l) {
		return withCertificates(logins, l, certificatesFor(l)...)
	}
	if hasOperator {
		logins = append(logins, unusualJWTLogins()...)
	}
	if strings.Contains(s.top, "proxies") && l.kind != kindMQTT {
		logins = append(logins, throughProxies(logins)...)
	}
	logins = append(logins, otherPasswordLogins()...)
	if strings.Contains(s.top+s.leaf, "allowed_connection_types") {
		for _, name := range connectionTypes {
			logins = append(logins, withPassword(name, name, "pw"))
		}
	}
	if strings.Contains(s.ws, "user_cookie") {
		logins = append(logins, cookieLogins()...)
	}
	if l.kind == kindMQTT {
		return logins
	}
	return slices.Concat(logins, mixedLogins(), disorderlyLogins(l))
}

func basicLogins(l listener) []login {
	logins := []login{nothing, alice}
	if l.joinsServers() {
		for _, user := range []string{"route", "gate"} {
			logins = append(logins, withPassword(user, user, user+"-pw"), withPassword(user+"-no-pass", user, ""),
				withPassword(user+"-wrong", user, "x"))
		}
		return logins
	}
	logins = append(logins, withPassword("alice-no-pass", "alice", ""), bob, withToken("token", "top-token"))
	if l.kind == kindLeaf {
		logins = append(logins, withPassword("leafy", "leafy", "leafy-pw"), withPassword("leafy-no-pass", "leafy", ""))
	}
	if l.speaksNonce() {
		logins = append(logins, nina)
	}
	return logins
}

var basicJWTLogins = sync.OnceValue(func() []login {
	restricted := userJWT(accountA, holderKey, func(c *jwt.UserClaims) { c.Sub.Deny.Add("secret.>") })
	return []login{
		withJWT("jwt", restricted, holderKey),
		withJWT("jwt-unsigned", restricted, nil),
		withJWT("jwt-bearer", bearerJWT(accountA, nil), nil),
	}
})

var unusualJWTLogins = sync.OnceValue(func() []login {
	plain := userJWT(accountA, holderKey, nil)
	bearer := func(name string, edit func(*jwt.UserClaims)) login {
		return withJWT("jwt-"+name, bearerJWT(accountA, edit), holderKey)
	}
	logins := []login{
		withJWT("jwt-wrong-signer", plain, ninaKey),
		withJWT("jwt", plain, nil).plusNkey("other-nkey", ninaKey.id, ninaKey),
		withJWT("jwt-unknown-account", bearerJWT(newAccountKey("unknown"), nil), nil),
		{name: "jwt-cookie", cookie: "j=" + bearerJWT(accountA, nil)},
		bearer("proxy-required", func(c *jwt.UserClaims) { c.ProxyRequired = true }),
		bearer("other-network", func(c *jwt.UserClaims) { c.Src.Add("192.0.2.0/24") }),
		bearer("expired", func(c *jwt.UserClaims) { c.Expires = 5 }),
		bearer("claims-system-account", func(c *jwt.UserClaims) { c.IssuerAccount = systemAccount.id }),
	}
	for _, name := range append([]string{"FUTURE", "standard"}, connectionTypes...) {
		logins = append(logins, bearer(name, func(c *jwt.UserClaims) { c.AllowedConnectionTypes = jwt.StringList{name} }))
	}
	return logins
})

func certificatesFor(l listener) []string {
	switch {
	case l.joinsServers():
		return []string{"", "alice", "route", "gate", "server", "ip-only", "foreign-alice"}
	case l.kind == kindLeaf:
		return []string{"", "alice", "bob", "stranger", "foreign-alice", "leafy"}
	}
	return []string{"", "alice", "bob", "stranger", "foreign-alice"}
}

// withCertificates combines each login with each certificate, and tries it without TLS too.
func withCertificates(logins []login, l listener, certs ...string) (combined []login) {
	for _, in := range logins {
		for _, cert := range certs {
			combined = append(combined, in.plus(choose(cert == "", "tls", "cert-"+cert), func(in *login) {
				in.transport, in.cert = usualTLS, cert
			}))
		}
		if !l.joinsServers() {
			combined = append(combined, in)
		}
	}
	return combined
}

// loginsBy returns logins for a listener that may start TLS before INFO: one way with TLS, and one without.
func loginsBy(secure, insecure transport) func(setup, listener) []login {
	return func(_ setup, l listener) (logins []login) {
		if l.isInProcess {
			return nil // the order of INFO and TLS is a matter of sockets
		}
		for _, in := range []login{nothing, alice} {
			logins = append(logins,
				in.plus("tls", func(in *login) { in.transport = secure }),
				in.plus("cert-alice", func(in *login) { in.transport, in.cert = secure, "alice" }))
			in.transport = insecure
			logins = append(logins, in)
		}
		return logins
	}
}

func throughProxies(logins []login) (proxied []login) {
	for _, in := range logins {
		proxied = append(proxied,
			in.plus("proxy", func(in *login) { in.proxy = proxyKey }),
			in.plus("other-proxy", func(in *login) { in.proxy = unknownKey }))
	}
	return proxied
}

// otherPasswordLogins are wrong, in the wrong field, or meant for one listener.
func otherPasswordLogins() []login {
	return []login{
		withPassword("alice-wrong", "alice", "x"),
		withPassword("unknown", "x", "x"),
		withPassword("pass-only", "", "alice-pw"),
		withPassword("hash-as-pass", "alice", aliceHash),
		withPassword("token-as-user", "top-token", ""),
		withPassword("token-as-pass", "x", "top-token"),
		withPassword("nkey-as-user", ninaKey.id, ""),
		withPassword("sys", "sys", "sys-pw"),
		withPassword("wes", "wes", "wes-pw"),
		withPassword("mia", "mia", "mia-pw"),
		withPassword("leaf-password", "leafy", "leafy-pw"),
		withToken("token-wrong", "x"),
		withToken("ws-token", "ws-token"),
		withToken("mqtt-token", "mqtt-token"),
	}
}

func cookieLogins() []login {
	return []login{
		{name: "cookie-alice", cookie: "u=alice; p=alice-pw"},
		{name: "cookie-token", cookie: "t=top-token"},
		bob.plus("cookie-alice", func(in *login) { in.cookie = "u=alice; p=alice-pw" }),
		{name: "alice-no-pass+cookie-pass", cookie: "p=alice-pw", options: connectOptions{User: "alice"}},
	}
}

// mixedLogins fill fields of CONNECT that MQTT does not have.
func mixedLogins() []login {
	return []login{
		withNkey("nkey-unsigned", ninaKey.id, nil),
		withNkey("nkey-wrong-signer", ninaKey.id, unknownKey),
		withNkey("nkey-unknown", unknownKey.id, unknownKey),
		withNkey("leaf-nkey", leafKey.id, leafKey),
		withNkey("leaf-nkey-unsigned", leafKey.id, nil),
		withNkey("user-as-nkey", "bob", nil),
		withJWT("malformed-jwt", "a.b.c", nil),
		alice.plusNkey("nkey", ninaKey.id, ninaKey),
		alice.plusNkey("nkey-unsigned", ninaKey.id, nil),
		alice.plusNkey("nkey-unknown", unknownKey.id, unknownKey),
		alice.plusToken("token-wrong", "x"),
		withPassword("unknown", "x", "x").plusToken("token", "top-token"),
		alice.plus("account", func(in *login) { in.options.Account = "B" }),
		alice.plus("hub", func(in *login) { in.options.IsHub = true }),
		{name: "other-gateway", options: connectOptions{Gateway: "E"}},
	}
}

// disorderlyLogins send something before CONNECT, the CONNECT of another protocol, or a second CONNECT.
func disorderlyLogins(l listener) (logins []login) {
	subscribe := map[kind]string{
		kindClient: "SUB secret.x 9\r\n", kindLeaf: "LS+ secret.x\r\n",
		kindRoute: "RS+ $G secret.x\r\n", kindGateway: "RS+ $G secret.x\r\n",
	}
	for _, in := range []login{nothing, alice} {
		logins = append(logins,
			in.plus("ping-first", func(in *login) { in.pingsFirst = true }),
			in.plus("subscribe-first", func(in *login) { in.before = subscribe[l.kind] }))
		for _, other := range []kind{kindClient, kindLeaf, kindRoute, kindGateway} {
			if other != l.kind {
				logins = append(logins, in.plus("as-"+string(other), func(in *login) { in.poseAs = other }))
			}
		}
	}
	if l.joinsServers() {
		return logins
	}
	for _, first := range []login{nothing, bob} {
		for _, second := range []login{nothing, alice, withPassword("alice-no-pass", "alice", "")} {
			logins = append(logins, first.plus("then-"+second.name, func(in *login) { in.after = controlLine("CONNECT", second.options) }))
		}
	}
	return logins
}

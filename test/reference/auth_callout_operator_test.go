package reference_test

import (
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
)

var (
	serviceJWT   = userJWT(calloutAccount, serviceKey, nil)
	serviceByJWT = &serviceOptions{credentials: []nats.Option{presentJWT(serviceJWT, serviceKey)}, hasOperator: true}

	revokedKey = newUserKey("a revoked key")
	// sentinelJWT is a user of the callout's account that has no rights of its own.
	sentinelJWT = bearerJWT(calloutAccount, func(c *jwt.UserClaims) {
		c.Name = "sentinel"
		c.Pub.Deny.Add(">")
		c.Sub.Deny.Add(">")
	})
	sentinel = withJWT("sentinel", sentinelJWT, nil)
)

// operatorCallout returns the configuration of an operator whose account AUTH has a callout for users of APP.
func operatorCallout(editAuth, editApp func(*jwt.AccountClaims), moreAccounts ...string) string {
	auth := accountJWT(calloutAccount, func(c *jwt.AccountClaims) {
		enableJetStream(c)
		c.SigningKeys.Add(calloutSigner.id)
		c.Authorization.AuthUsers.Add(serviceKey.id)
		c.Authorization.AllowedAccounts.Add(appAccount.id)
		c.RevokeAt(revokedKey.id, time.Now().Add(time.Hour))
		if editAuth != nil {
			editAuth(c)
		}
	})
	app := accountJWT(appAccount, func(c *jwt.AccountClaims) {
		enableJetStream(c)
		c.SigningKeys.Add(appSigner.id)
		scope := jwt.NewUserScope()
		scope.Key = appScope.id
		scope.Template.Sub.Deny.Add("secret.>")
		c.SigningKeys.AddScopedSigner(scope)
		if editApp != nil {
			editApp(c)
		}
	})
	accounts := append(moreAccounts, auth, app, accountJWT(accountA, enableJetStream))
	return operatorMode("MEMORY", accounts...) + authorization("timeout: 20")
}

// operatorCalloutSetups have a callout in an account JWT.
func operatorCalloutSetups() []setup {
	usual := operatorCallout(nil, nil)
	sealed := operatorCallout(func(c *jwt.AccountClaims) { c.Authorization.XKey = serviceXkey.id }, nil)
	anyAccount := operatorCallout(func(c *jwt.AccountClaims) { c.Authorization.AllowedAccounts = jwt.StringList{"*"} }, nil)
	noAccount := operatorCallout(func(c *jwt.AccountClaims) { c.Authorization.AllowedAccounts = nil }, nil)
	noBearers := func(c *jwt.AccountClaims) { c.Limits.DisallowBearer = true }
	defaults := operatorCallout(nil, func(c *jwt.AccountClaims) { c.DefaultPermissions.Sub.Deny.Add("secret.>") })
	responses := responseLogins(sentinel, operatorResponses())
	onlyUsual := responseLogins(sentinel, map[string]response{"usual": {}})
	setups := []setup{
		{name: "operator", top: usual, ws: "jwt_cookie: j"},
		{name: "operator-default-sentinel", top: usual + "default_sentinel: " + sentinelJWT, ws: "jwt_cookie: j"},
		{name: "operator-default-sentinel-of-a", on: "client mqtt leaf", top: usual + "default_sentinel: " + bearerJWT(accountA, nil)},
		{name: "operator-default-sentinel-not-bearer", on: "client", top: usual + "default_sentinel: " + serviceJWT},
		{name: "operator-bad-sentinels", on: "client", top: impatient(usual), logins: timingOut(badSentinels()...)},
		{name: "operator-bad-sentinels-mqtt", on: "mqtt", top: impatient(usual), logins: timingOut(badSentinels()...)},
		{name: "operator-bad-sentinels-leaf", on: "leaf", top: impatient(usual), logins: timingOut(badSentinels()...)},
		{name: "operator-no-bearers", on: "client", top: impatient(operatorCallout(noBearers, nil)), logins: timingOut(sentinel)},
		{name: "operator-app-not-pinned", on: "client", top: usual + "resolver_pinned_accounts: [" + calloutAccount.id + "]", logins: onlyUsual},
		{name: "operator-xkey", on: "client", top: sealed},
		{name: "operator-leaf-account", on: "leaf", top: usual, leaf: authorization("account: " + accountA.id)},
		{name: "operator-ws-token", on: onUpgraded, top: usual, ws: wsToken},
		tlsEverywhere("operator-tls-verify", usual, tlsVerify),
		{name: "operator-responses", top: usual, logins: responses},
		{name: "operator-responses-any-account", on: "client", top: anyAccount, logins: responses},
		{name: "operator-responses-no-account", on: "client", top: noAccount, logins: responses},
		{name: "operator-responses-no-bearers", on: "client", top: operatorCallout(nil, noBearers), logins: responses},
		{name: "operator-responses-defaults", on: "client leaf", top: defaults, logins: onlyUsual},
		{name: "operator-responses-xkey", on: "client", top: sealed, logins: responseLogins(sentinel, sealedResponses())},
		{name: "operator-responses-proxy", on: "client leaf", top: usual + trustedProxy, logins: proxyResponseLogins(sentinel)},
		{name: "operator-app-expired", on: "client", top: operatorCallout(nil, func(c *jwt.AccountClaims) { c.Expires = 5 }), logins: onlyUsual},
		{
			name: "operator-app-revokes-all", on: "client", logins: onlyUsual,
			top: operatorCallout(nil, func(c *jwt.AccountClaims) { c.RevokeAt(jwt.All, time.Now().Add(time.Hour)) }),
		},
		{
			name: "operator-app-full", on: "client leaf", logins: onlyUsual,
			top: operatorCallout(nil, func(c *jwt.AccountClaims) { c.Limits.Conn, c.Limits.LeafNodeConn = 0, 0 }),
		},
	}
	return withDefaults(setups, serviceByJWT, operatorCalloutLogins)
}

func operatorCalloutLogins(s setup, l listener) []login {
	if s.hasTLS(l) {
		return withCertificates([]login{nothing, sentinel}, l, "", "stranger")
	}
	logins := []login{
		nothing, alice, sentinel,
		withToken("token", "top-token"),
		withToken("ws-token", "ws-token"),
		withJWT("sentinel-by-signing-key", bearerJWT(calloutSigner, func(c *jwt.UserClaims) { c.IssuerAccount = calloutAccount.id }), nil),
		unusualSentinel("expired", func(c *jwt.UserClaims) { c.Expires = 5 }),
		unusualSentinel("named-as-service", func(c *jwt.UserClaims) { c.Name = serviceKey.id }),
		withJWT("user-of-app", bearerJWT(appAccount, nil), nil),
		withJWT("foreign-jwt", foreignJWT, nil),
		withJWT("malformed-jwt", "a.b.c", nil),
		{name: "sentinel-cookie", cookie: "j=" + sentinelJWT},
		{name: "foreign-jwt-cookie", cookie: "j=" + foreignJWT},
	}
	if l.kind == kindMQTT {
		return logins
	}
	return append(logins, nina,
		sentinel.plusToken("token", "top-token"),
		sentinel.plus("alice", func(in *login) { in.options.User, in.options.Password = "alice", "alice-pw" }),
		sentinel.plusNkey("service-nkey-unsigned", serviceKey.id, nil),
		sentinel.plus("service-nkey-as-user", func(in *login) { in.options.User = serviceKey.id }),
		withJWT("sentinel-signed", userJWT(calloutAccount, holderKey, nil), holderKey),
		withJWT("service", serviceJWT, serviceKey),
	)
}

func unusualSentinel(name string, edit func(*jwt.UserClaims)) login {
	return withJWT("sentinel-"+name, bearerJWT(calloutAccount, edit), nil)
}

// badSentinels are users of the callout's account that fail a check. nats-server refuses them only at its timeout.
func badSentinels() []login {
	signed := userJWT(calloutAccount, holderKey, nil)
	return []login{
		withJWT("sentinel-unsigned", signed, nil),
		withJWT("sentinel-wrong-signer", signed, unknownKey),
		withJWT("service-unsigned", serviceJWT, nil),
		unusualSentinel("revoked", func(c *jwt.UserClaims) { c.Subject = revokedKey.id }),
		unusualSentinel("other-network", func(c *jwt.UserClaims) { c.Src.Add("192.0.2.0/24") }),
		unusualSentinel("WEBSOCKET", func(c *jwt.UserClaims) { c.AllowedConnectionTypes.Add("WEBSOCKET") }),
		unusualSentinel("proxy-required", func(c *jwt.UserClaims) { c.ProxyRequired = true }),
	}
}

func operatorResponses() map[string]response {
	issuedFor := func(account *key) func(*jwt.UserClaims) {
		return func(c *jwt.UserClaims) { c.IssuerAccount = account.id }
	}
	responses := commonResponses()
	responses["by-signing-key"] = response{signer: calloutSigner}
	responses["by-signing-key-for-it"] = response{
		signer: calloutSigner, editEnvelope: func(c *jwt.AuthorizationResponseClaims) { c.IssuerAccount = calloutAccount.id },
	}
	responses["by-app"] = response{signer: appAccount}
	responses["user-in-A"] = response{userSigner: accountA}
	responses["user-in-AUTH"] = response{userSigner: calloutAccount}
	responses["user-in-SYS"] = response{userSigner: systemAccount}
	responses["user-with-audience"] = forUser(func(c *jwt.UserClaims) { c.Audience = accountA.id })
	responses["user-by-signing-key"] = response{userSigner: appSigner, editUser: issuedFor(appAccount)}
	responses["user-by-signing-key-alone"] = response{userSigner: appSigner}
	responses["user-by-auth-for-app"] = response{userSigner: calloutAccount, editUser: issuedFor(appAccount)}
	responses["user-by-app-for-a"] = response{editUser: issuedFor(accountA)}
	responses["user-scoped-with-limits"] = response{userSigner: appScope, editUser: issuedFor(appAccount)}
	responses["user-scoped"] = response{userSigner: appScope, editUser: func(c *jwt.UserClaims) {
		c.IssuerAccount = appAccount.id
		c.SetScoped(true)
	}}
	return responses
}

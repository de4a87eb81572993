package security_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// leaveDelayedWill connects and leaves a will on "will.ID", which waits until the session or the server ends.
func leaveDelayedWill(t *testing.T, srv harness.Server, id string, o harness.MQTTOptions) {
	t.Helper()
	o.ID = id
	o.Version = 5
	o.Properties = harness.SessionExpiry.EncodeInt(600)
	o.Will = &harness.MQTTPacket{Topic: "will/" + id, Payload: "gone", Properties: harness.WillDelay.EncodeInt(600)}
	d := harness.ConnectDevice(t, srv, o)
	d.MustSend(harness.MQTTPacket{Type: harness.MQTTDisconnect, Code: 0x04})
	d.AwaitClose()
}

// expectOnlyKeptWill ends the session "kept" with the login o, and expects its will. It then stops the server, which
// ends all delays, and checks that the wills of the given clients are refused.
func expectOnlyKeptWill(t *testing.T, srv harness.Server, o harness.MQTTOptions, wills *nats.Subscription, refused ...string) {
	t.Helper()
	harness.ConnectDevice(t, srv, harness.MQTTOptions{ID: "kept", User: o.User, Password: o.Password})
	harness.Expect(t, wills, "will.kept", "gone")
	srv.Stop(t)
	for line := range strings.Lines(srv.Log()) {
		for i, id := range refused {
			if strings.Contains(line, `"`+id+`"`) && (strings.Contains(line, "the will is not published") || strings.Contains(line, "Publish Violation")) {
				refused[i] = ""
			}
		}
	}
	if rest := strings.TrimSpace(strings.Join(refused, " ")); rest != "" {
		t.Errorf("not refused: %s", rest)
	}
}

// shortLifetime is the lifetime of a JWT that must be valid for one login, on a loaded machine too.
const shortLifetime = 4 * time.Second

//
func TestDelayedWillFollowsAccountJWT(t *testing.T) {
	t.Parallel()
	r, other := newRealm(t), newKey(t, nkeys.CreateAccount)
	signer, scoped := newKey(t, nkeys.CreateAccount), newKey(t, nkeys.CreateAccount)
	claims := func(c *jwt.AccountClaims) {
		c.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: -1, MemoryStorage: -1, Streams: -1, Consumer: -1}
	}
	scope := jwt.NewUserScope()
	scope.Key, scope.Template.BearerToken = scoped.public, true
	app := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		claims(c)
		c.SigningKeys.Add(signer.public)
		c.SigningKeys.AddScopedSigner(scope)
	})
	resolver := fmt.Sprintf("{ type: full, allow_delete: true, dir: %q }\njetstream { store_dir: %q }", t.TempDir(), t.TempDir())
	srv := harness.StartEmbedded(t, r.config(t, resolver, r.app.public, app, other.public, r.account(t, other, "OTHER", claims))+mqttListener)
	asSystem, _ := user(t, r.system, nil)
	asApp, _ := user(t, r.app, nil)
	sys, wills := harness.Connect(t, srv, asSystem), harness.Subscribe(t, harness.Connect(t, srv, asApp), "will.>")

	var revoked string
	leaveDelayedWill(t, srv, "kept", bearerDevice(t, r.app, nil))
	leaveDelayedWill(t, srv, "revoked", bearerDevice(t, r.app, func(c *jwt.UserClaims) { revoked = c.Subject }))
	leaveDelayedWill(t, srv, "unsigned", bearerDevice(t, signer, func(c *jwt.UserClaims) { c.IssuerAccount = r.app.public }))
	leaveDelayedWill(t, srv, "limited", bearerDevice(t, scoped, func(c *jwt.UserClaims) {
		c.IssuerAccount, c.UserPermissionLimits = r.app.public, jwt.UserPermissionLimits{}
	}))
	leaveDelayedWill(t, srv, "deleted", bearerDevice(t, other, nil))
	expires := time.Now().Add(shortLifetime).Unix()
	leaveDelayedWill(t, srv, "expired", bearerDevice(t, r.app, func(c *jwt.UserClaims) { c.Expires = expires }))

	push(t, sys, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		claims(c)
		c.Revoke(revoked)
		scope.Template.Pub.Deny.Add("will.>")
		c.SigningKeys.AddScopedSigner(scope)
	}))
	order := jwt.NewGenericClaims(r.operator.public)
	order.Data["accounts"] = []string{other.public}
	request(t, sys, "$SYS.REQ.CLAIMS.DELETE", encode(t, order, r.operator))
	harness.WaitUntil(t, "the JWT expires", func() bool { return time.Now().Unix() >= expires })
	expectOnlyKeptWill(t, srv, bearerDevice(t, r.app, nil), wills, "revoked", "unsigned", "limited", "deleted", "expired")
}

//
func TestDelayedWillOfCalloutUser(t *testing.T) {
	t.Parallel()
	expires := make(chan int64, 1)
	s := &service{issuer: newKey(t, nkeys.CreateAccount), judge: func(r *jwt.AuthorizationRequestClaims) (*jwt.UserClaims, string) {
		u, problem := byPassword(r)
		if r.ClientInformation.MQTT == "expired" {
			u.Expires = time.Now().Add(shortLifetime).Unix()
			expires <- u.Expires
		}
		return u, problem
	}}
	rest := fmt.Sprintf(`jetstream { store_dir: %q }
		authorization { timeout: 15, auth_callout { issuer: %s, auth_users: [auth], account: AUTH } }`, t.TempDir(), s.issuer.public) + mqttListener
	config := func(more string) string {
		return "accounts { AUTH { users: [{user: auth, password: auth}] }, APP { jetstream: true }, " + more + " }\n" + rest
	}
	srv := harness.StartEmbedded(t, config("OTHER { jetstream: true }"))
	s.run(t, harness.Connect(t, srv, nats.UserInfo("auth", "auth")))
	wills := harness.Subscribe(t, harness.Connect(t, srv, nats.UserInfo("u", "APP")), "will.>")
	for id, account := range map[string]string{"kept": "APP", "expired": "APP", "removed": "OTHER"} {
		leaveDelayedWill(t, srv, id, harness.MQTTOptions{User: "u", Password: account})
	}
	srv.Reload(t, config(""))
	end := <-expires
	harness.WaitUntil(t, "the JWT expires", func() bool { return time.Now().Unix() >= end })
	expectOnlyKeptWill(t, srv, harness.MQTTOptions{User: "u", Password: "APP"}, wills, "expired", "removed")
}

// The service gets a token in the user name or client ID, and nobody else does. [C-23]
func TestCalloutUserIsNotNamedAfterItsToken(t *testing.T) {
	t.Parallel()
	s := &service{issuer: newKey(t, nkeys.CreateAccount), judge: byPassword}
	srv := harness.StartEmbedded(t, fmt.Sprintf(`accounts { AUTH { users: [{user: auth, password: auth}] }, APP {} }
		authorization { timeout: 15, auth_callout { issuer: %s, auth_users: [auth], account: AUTH } }`, s.issuer.public)+mqttListener)
	s.run(t, harness.Connect(t, srv, nats.UserInfo("auth", "auth")))
	token := bearerDevice(t, s.issuer, nil).Password
	harness.ConnectDevice(t, srv, harness.MQTTOptions{ID: token, User: token, Password: "APP"}).Publish("no", "is logged", 1)
	if c := harness.Receive(t, "a request", s.requests).ClientInformation; c.MQTT != token || c.User != token {
		t.Errorf("the service got %+v", c)
	}
	if _, connz := harness.Get(t, srv, "/connz?auth=1"); strings.Contains(string(connz)+srv.Log(), token[:100]) {
		t.Errorf("the token is shown in %s or the log", connz)
	}
}

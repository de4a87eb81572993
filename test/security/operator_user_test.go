package security_test

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// A scoped signing key gives its users what its template says of them, and
// users who claim more are refused.
func TestScopedUsers(t *testing.T) {
	r := newRealm(t)
	signer, plain := newKey(t, nkeys.CreateAccount), newKey(t, nkeys.CreateAccount)
	app := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		scope := jwt.NewUserScope()
		scope.Key = signer.public
		scope.Template.Pub.Allow = jwt.StringList{"u.{{name()}}.>", "t.{{tag(dept)}}", "g.{{tag(none)}}"}
		scope.Template.Sub.Allow = jwt.StringList{"_INBOX.>", "a.{{account-name()}}", "s.{{subject()}}"}
		c.SigningKeys.AddScopedSigner(scope)
		c.SigningKeys.Add(plain.public)
	})
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, app))
	as, u := user(t, signer, func(c *jwt.UserClaims) {
		c.SetScoped(true)
		c.Name, c.IssuerAccount = "usr", r.app.public
		c.Tags.Add("dept:x", "dept:y")
	})
	options, errs := reportFirstError()
	nc := harness.Connect(t, srv, append(options, as)...)
	for subject, want := range map[string]string{
		"u.usr.1": "", "t.x": "", "t.y": "",
		"u.other.1": "permissions violation for publish to \"u.other.1\"", "t.z": "permissions violation for publish to \"t.z\"",
		"g.a": "permissions violation for publish to \"g.a\"",
	} {
		harness.Publish(t, nc, subject, "x")
		harness.Flush(t, nc)
		if want != "" {
			expectError(t, errs, want)
		} else if len(errs) > 0 {
			t.Errorf("%s: %v", subject, <-errs)
		}
	}
	for _, subject := range []string{"a.APP", "s." + u.public} {
		harness.Subscribe(t, nc, subject)
	}
	if len(errs) > 0 {
		t.Error(<-errs)
	}
	more, _ := user(t, signer, func(c *jwt.UserClaims) { c.IssuerAccount = r.app.public })
	expectRefused(t, srv, more)
	unscoped, _ := user(t, plain, func(c *jwt.UserClaims) { c.IssuerAccount = r.app.public })
	harness.Connect(t, srv, unscoped)
	nameless, _ := user(t, plain, nil)
	expectRefused(t, srv, nameless)
}

// New claims of an account also apply to connected clients: permissions, signing keys, limits.
func TestClaimsReachLiveConnections(t *testing.T) {
	r := newRealm(t)
	signer := newKey(t, nkeys.CreateAccount)
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.SigningKeys.Add(signer.public)
	})))
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	asOne, _ := user(t, r.app, nil)
	asSigned, _ := user(t, signer, func(c *jwt.UserClaims) { c.IssuerAccount = r.app.public })
	options, one := reportFirstError()
	nc := harness.Connect(t, srv, append(options, asOne)...)
	options, signed := reportFirstError()
	harness.Connect(t, srv, append(options, asSigned)...)

	push(t, sys, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.DefaultPermissions.Pub.Deny.Add("no")
		c.Mappings["from"] = []jwt.WeightedMapping{{Subject: "to"}}
		c.Limits.Payload = 10
	}))
	expectError(t, signed, "EOF")
	sub := harness.Subscribe(t, nc, "to")
	harness.Publish(t, nc, "from", "mapped")
	harness.Expect(t, sub, "to", "mapped")
	harness.Publish(t, nc, "no", "x")
	expectError(t, one, "permissions violation")
	if n := nc.MaxPayload(); n <= 10 {
		t.Errorf("the client knows a limit of %d already", n)
	}
	if err := nc.Publish("big", []byte("12345678901")); err != nil { // which ends the connection
		t.Fatal(err)
	}
	expectError(t, one, "maximum payload")
}

// A private export needs a token, which the exporter may take back; services
// and streams of claims come and go while clients are connected.
func TestImportsFollowClaims(t *testing.T) {
	r := newRealm(t)
	importer := newKey(t, nkeys.CreateAccount)
	exporter := func(revoked bool) string {
		return r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
			e := &jwt.Export{Name: "e", Subject: "ev.>", Type: jwt.Stream, TokenReq: true}
			if revoked {
				e.Revoke(importer.public)
			}
			c.Exports.Add(e)
		})
	}
	act := jwt.NewActivationClaims(importer.public)
	act.ImportSubject, act.ImportType = "ev.>", jwt.Stream
	token := encode(t, act, r.app)
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), importer.public, r.account(t, importer, "IMP", func(c *jwt.AccountClaims) {
		c.Imports.Add(&jwt.Import{Name: "e", Subject: "ev.>", Account: r.app.public, LocalSubject: "in.>", Type: jwt.Stream, Token: token})
	})))
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	asImporter, _ := user(t, importer, nil)
	in := harness.Subscribe(t, harness.Connect(t, srv, asImporter), "in.>") // the exporter is not known yet
	push(t, sys, exporter(false))
	asExporter, _ := user(t, r.app, nil)
	out := harness.Connect(t, srv, asExporter)
	harness.Publish(t, out, "ev.1", "x")
	harness.Expect(t, in, "in.1", "x")
	push(t, sys, exporter(true))
	harness.Publish(t, out, "ev.2", "x")
	harness.Flush(t, out)
	push(t, sys, exporter(false))
	harness.Publish(t, out, "ev.3", "x")
	harness.Expect(t, in, "in.3", "x")
}

// Clients without a token connect as the default sentinel.
func TestDefaultSentinel(t *testing.T) {
	r := newRealm(t)
	u := newKey(t, nkeys.CreateUser)
	c := jwt.NewUserClaims(u.public)
	c.BearerToken = true
	c.Pub.Deny.Add(">")
	config := r.config(t, fullResolverConfig(t.TempDir()), r.app.public, r.account(t, r.app, "APP", nil))
	srv := harness.StartEmbedded(t, config+"default_sentinel: "+encode(t, c, r.app)+"\n")
	options, errs := reportFirstError()
	nc := harness.Connect(t, srv, options...)
	harness.Publish(t, nc, "a", "x")
	expectError(t, errs, "permissions violation")
	without := harness.StartEmbedded(t, config)
	expectRefused(t, without)
}

// A default sentinel that no client could connect with keeps the server from starting.
func TestUselessSentinel(t *testing.T) {
	r, u := newRealm(t), newKey(t, nkeys.CreateUser)
	sentinel := func(change func(c *jwt.UserClaims)) string {
		c := jwt.NewUserClaims(u.public)
		c.BearerToken = true
		change(c)
		return encode(t, c, r.app)
	}
	for want, token := range map[string]string{
		"not valid":      "eyJx",
		"a bearer token": sentinel(func(c *jwt.UserClaims) { c.BearerToken = false }),
		"<nil>":          sentinel(func(c *jwt.UserClaims) { c.Expires = time.Now().Add(-time.Hour).Unix() }), // only its clients are refused
	} {
		_, err := server.NewServer(&server.Options{DontListen: true, TrustedKeys: []string{r.operator.public}, DefaultSentinel: token})
		if got := fmt.Sprint(err); !strings.Contains(got, want) {
			t.Errorf("%s; want %s", got, want)
		}
	}
	_, err := server.NewServer(&server.Options{DontListen: true, DefaultSentinel: sentinel(func(*jwt.UserClaims) {})})
	if err == nil || !strings.Contains(err.Error(), "requires operators") {
		t.Errorf("without operators: %v", err)
	}
}

// An expiry before 1970 has passed; it does not mean "never".
func TestNegativeExpiry(t *testing.T) {
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", nil)))
	for _, expires := range []int64{-1, math.MinInt64} {
		as, _ := user(t, r.app, func(c *jwt.UserClaims) { c.Expires = expires })
		expectRefused(t, srv, as)
	}
}

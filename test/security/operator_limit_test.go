package security_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// soon returns when the claims of these tests expire. Claims count whole seconds, and a test has to reach the server
// before then.
func soon() int64 { return time.Now().Add(3 * time.Second).Unix() }

// A user's connection ends with its token, and does not come back.
func TestUserExpires(t *testing.T) {
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, r.account(t, r.app, "APP", nil)))
	as, _ := user(t, r.app, func(c *jwt.UserClaims) { c.Expires = soon() })
	options, gone := reportFirstError()
	harness.Connect(t, srv, append(options, as, nats.Name("short"))...)
	expectError(t, gone, "authentication expired")
	if reason := harness.AwaitCloseReason(t, srv, "short", 0); reason != "Authentication Expired" {
		t.Errorf("reason %q", reason)
	}
	expectRefused(t, srv, as)
}

// All connections of an account end when its token expires.
func TestAccountExpires(t *testing.T) {
	r := newRealm(t)
	app := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Expires = soon() })
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, app))
	as, _ := user(t, r.app, nil)
	options, gone := reportFirstError()
	harness.Connect(t, srv, append(options, as)...)
	expectError(t, gone, "account authentication expired")
	expectRefused(t, srv, as)
	asSystem, _ := user(t, r.system, nil)
	push(t, harness.Connect(t, srv, asSystem), r.account(t, r.app, "APP", nil))
	harness.Connect(t, srv, as)
}

// A bearer token needs no signature, unless its account disallows bearers. Then those that are connected are closed.
//
func TestBearer(t *testing.T) {
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, r.account(t, r.app, "APP", nil)))
	u := newKey(t, nkeys.CreateUser)
	token := func(bearer bool) nats.Option {
		c := jwt.NewUserClaims(u.public)
		c.BearerToken = bearer
		return credentials(encode(t, c, r.app), key{newKey(t, nkeys.CreateUser), u.public}) // signs with the wrong key
	}
	expectRefused(t, srv, token(false))
	options, gone := reportFirstError()
	harness.Connect(t, srv, append(options, token(true))...)
	asSystem, _ := user(t, r.system, nil)
	push(t, harness.Connect(t, srv, asSystem), r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Limits.DisallowBearer = true }))
	expectError(t, gone, "authorization violation")
	expectRefused(t, srv, token(true))
}

// The account's claims limit connections, and each connection's subscriptions
// and payload; a user's own limits count where they are lower.
func TestLimitsOfClaims(t *testing.T) {
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Limits.Conn = 2
		c.Limits.Subs = 3
		c.Limits.Payload = 100
	})))
	wide, _ := user(t, r.app, func(c *jwt.UserClaims) { c.Subs, c.Limits.Payload = 50, 1000 })
	narrow, _ := user(t, r.app, func(c *jwt.UserClaims) { c.Subs, c.Limits.Payload = 1, 10 })
	for _, c := range []struct {
		as      nats.Option
		subs    int
		payload int64
	}{{wide, 3, 100}, {narrow, 1, 10}} {
		options, errs := reportFirstError()
		nc := harness.Connect(t, srv, append(options, c.as)...)
		for range c.subs {
			harness.Subscribe(t, nc, "a")
		}
		if n := nc.MaxPayload(); n != c.payload {
			t.Errorf("the client is told a limit of %d bytes, want %d", n, c.payload)
		}
		if len(errs) > 0 {
			t.Errorf("within the limits: %v", <-errs)
		}
		if _, err := nc.SubscribeSync("a"); err != nil {
			t.Fatal(err)
		}
		expectError(t, errs, "maximum subscriptions exceeded")
		harness.Flush(t, nc)
	}
	expectRefused(t, srv, wide) // the third
}

// A connection is closed if the subscription limit is lowered below its number of subscriptions.
func TestLoweredLimitOfSubscriptions(t *testing.T) {
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, r.account(t, r.app, "APP", nil)))
	as, _ := user(t, r.app, nil)
	options, errs := reportFirstError()
	nc := harness.Connect(t, srv, append(options, as)...)
	harness.Subscribe(t, nc, "a")
	harness.Subscribe(t, nc, "b")
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	limit := func(n int64) {
		push(t, sys, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Limits.Subs = n }))
	}
	limit(2)
	harness.Flush(t, nc)
	if len(errs) > 0 {
		t.Errorf("within the limit: %v", <-errs)
	}
	limit(1)
	expectError(t, errs, "maximum subscriptions exceeded")
	harness.WaitUntil(t, "the end of the connection", nc.IsClosed)
}

// Revoked users do not count: an update that also lowers the limit closes no other
// client that fits.
func TestRevokedDoNotCount(t *testing.T) {
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, r.account(t, r.app, "APP", nil)))
	asOld, old := user(t, r.app, nil)
	asNew, _ := user(t, r.app, nil)
	options, gone := reportFirstError()
	harness.Connect(t, srv, append(options, asOld)...)
	options, stays := reportFirstError()
	stayed := harness.Connect(t, srv, append(options, asNew)...)
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	push(t, sys, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Revoke(old.public); c.Limits.Conn = 1 }))
	expectError(t, gone, "authentication revoked")
	harness.Flush(t, stayed)
	if len(stays) > 0 {
		t.Errorf("who fits heard %v", <-stays)
	}
	push(t, sys, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Limits.Conn = 0 }))
	expectError(t, stays, "maximum account active connections exceeded")
}

// An account's claims say where its sampled messages are traced to, and that
// tracing may cross its service. [T-10] [T-44]
func TestTraceOfClaims(t *testing.T) {
	r := newRealm(t)
	importer := newKey(t, nkeys.CreateAccount)
	exporter := func(allow bool) string {
		return r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
			c.Exports.Add(&jwt.Export{Name: "s", Subject: "svc", Type: jwt.Service, AllowTrace: allow})
		})
	}
	srv := harness.StartEmbedded(t,
		r.config(t, fullResolverConfig(t.TempDir()), r.app.public, exporter(true), importer.public, r.account(t, importer, "IMP", func(c *jwt.AccountClaims) {
			c.Trace = &jwt.MsgTrace{Destination: "traces", Sampling: 100}
			c.Imports.Add(&jwt.Import{Name: "s", Subject: "svc", Account: r.app.public, Type: jwt.Service})
		})))
	asApp, _ := user(t, r.app, nil)
	app := harness.Connect(t, srv, asApp)
	served := harness.Subscribe(t, app, "svc")
	asImporter, _ := user(t, importer, nil)
	nc := harness.Connect(t, srv, asImporter)
	traces := harness.Subscribe(t, nc, "traces")
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	for _, allow := range []bool{true, false} {
		push(t, sys, exporter(allow))
		m := nats.NewMsg("svc")
		m.Header["traceparent"] = []string{"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"}
		harness.PublishMsg(t, nc, m)
		harness.Next(t, served)
		var trace struct{ Events []struct{ Type string } }
		if err := json.Unmarshal(harness.Next(t, traces).Data, &trace); err != nil {
			t.Fatal(err)
		}
		var kinds string
		for _, e := range trace.Events {
			kinds += e.Type + " "
		}
		if want := map[bool]string{true: "in si eg ", false: "in si "}[allow]; kinds != want {
			t.Errorf("allowed %v: events %q, want %q", allow, kinds, want)
		}
	}

	// Changing or removing the trace destination also applies to clients that are already connected.
	elsewhere := harness.Subscribe(t, nc, "other.traces")
	for _, dest := range []string{"other.traces", ""} {
		push(t, sys, r.account(t, importer, "IMP", func(c *jwt.AccountClaims) {
			if dest != "" {
				c.Trace = &jwt.MsgTrace{Destination: jwt.Subject(dest)}
			}
		}))
		m := nats.NewMsg("svc")
		m.Header["traceparent"] = []string{"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"}
		harness.PublishMsg(t, nc, m)
		if dest != "" {
			harness.Next(t, elsewhere)
		}
		harness.ExpectNothing(t, nc, elsewhere)
		harness.ExpectNothing(t, nc, traces)
	}
}

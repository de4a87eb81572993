package security_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// fullResolverConfig returns a resolver that keeps everything in a new directory.
func fullResolverConfig(dir string) string {
	return fmt.Sprintf(`{ type: full, dir: %q, allow_delete: true, interval: "100ms", timeout: "300ms" }`, dir)
}

// Pushed accounts are there after a restart, whatever the configuration preloads.
//
func TestPushSurvivesRestart(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	dir := filepath.Join(t.TempDir(), "jwt")
	other := newKey(t, nkeys.CreateAccount)
	old := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Description = "old" })
	config := r.config(t, fullResolverConfig(dir), r.app.public, old)
	srv := harness.Start(t, config)
	asSystem, _ := user(t, r.system, nil)
	asOther, _ := user(t, other, nil)
	expectRefused(t, srv, asOther)
	sys := harness.Connect(t, srv, asSystem)
	push(t, sys, r.account(t, other, "OTHER", nil))
	asApp, u := user(t, r.app, nil)
	push(t, sys, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Revoke(u.public); c.Description = "new" }))
	harness.Connect(t, srv, asOther)
	expectRefused(t, srv, asApp)
	srv.Stop(t)

	srv = harness.Start(t, config)
	harness.Connect(t, srv, asOther)
	expectRefused(t, srv, asApp)
}

// A refused push gets the reason, and nothing of it is stored.
func TestPushRefused(t *testing.T) {
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir())))
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	good := r.account(t, r.app, "APP", nil)
	foreign := encode(t, jwt.NewAccountClaims(r.app.public), newKey(t, nkeys.CreateOperator))
	self := encode(t, jwt.NewAccountClaims(r.app.public), r.app)
	asUser := encode(t, jwt.NewUserClaims(newKey(t, nkeys.CreateUser).public), r.app)
	invalid := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Exports.Add(&jwt.Export{Subject: "a..b", Type: jwt.Stream})
	})
	for _, c := range []struct{ name, subject, payload, want string }{
		{"garbage", "$SYS.REQ.CLAIMS.UPDATE", "garbage", "jwt update resulted in error - expected 3 chunks"},
		{"empty", "$SYS.REQ.CLAIMS.UPDATE", "", "jwt update resulted in error - expected 3 chunks"},
		{"a user", "$SYS.REQ.CLAIMS.UPDATE", asUser, "jwt update resulted in error - not account claim"},
		{
			"under another subject", "$SYS.REQ.ACCOUNT." + r.system.public + ".CLAIMS.UPDATE", good,
			"jwt update resulted in error - subject does not match jwt content",
		},
		{"of a foreign operator", "$SYS.REQ.CLAIMS.UPDATE", foreign, "jwt update resulted in error - account not signed by a trusted operator"},
		{"signed by itself", "$SYS.REQ.CLAIMS.UPDATE", self, "jwt update resulted in error - account not signed by a trusted operator"},
		{
			"invalid", "$SYS.ACCOUNT." + r.app.public + ".CLAIMS.UPDATE", invalid,
			"jwt validation failed - validation errors: [export of \"a..b\": subject \"a..b\" cannot contain consecutive `.`]",
		},
	} {
		if a := request(t, sys, c.subject, c.payload); a.Error.Code != 500 || a.Error.Description != c.want {
			t.Errorf("%s: %+v, want %q", c.name, a, c.want)
		}
	}
	m := harness.Request(t, sys, "$SYS.REQ.ACCOUNT."+r.app.public+".CLAIMS.LOOKUP", "")
	if len(m.Data) != 0 {
		t.Errorf("kept: %s", m.Data)
	}
}

// A memory resolver forgets a pushed JWT at a restart, so the push gets an error. Its revocations hold until then, also
// after a reload, but it adds no account.
func TestPushToMemoryResolver(t *testing.T) {
	r := newRealm(t)
	config := r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", nil))
	srv := harness.StartEmbedded(t, config)
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	for _, acc := range []key{r.app, newKey(t, nkeys.CreateAccount)} {
		revoked, u := user(t, acc, nil)
		a := request(t, sys, "$SYS.REQ.CLAIMS.UPDATE", r.account(t, acc, "NEW", func(c *jwt.AccountClaims) { c.Revoke(u.public) }))
		if a.Error.Code != 500 || !strings.Contains(a.Error.Description, "resolver_preload") {
			t.Errorf("the push gets the response %+v", a)
		}
		srv.Reload(t, config)
		expectRefused(t, srv, revoked)
		if acc.public != r.app.public {
			other, _ := user(t, acc, nil)
			expectRefused(t, srv, other)
		}
	}
}

// A push of expired claims is accepted like any other, and makes the account expire.
func TestPushOfExpiredAccount(t *testing.T) {
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, r.account(t, r.app, "APP", nil)))
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	asApp, _ := user(t, r.app, nil)
	options, gone := reportFirstError()
	harness.Connect(t, srv, append(options, asApp)...)
	push(t, sys, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Expires = time.Now().Unix() - 10 }))
	expectError(t, gone, "authentication expired")
	expectRefused(t, srv, asApp)
	push(t, sys, r.account(t, r.app, "APP", nil))
	harness.Connect(t, srv, asApp)
}

// An operator deletes accounts: their users go, and stay away.
func TestDelete(t *testing.T) {
	r := newRealm(t)
	dir := t.TempDir()
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(dir), r.app.public, r.account(t, r.app, "APP", nil)))
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	asApp, _ := user(t, r.app, nil)
	options, gone := reportFirstError()
	harness.Connect(t, srv, append(options, asApp)...)

	list := func(by key, accounts ...string) string {
		c := jwt.NewGenericClaims(by.public)
		c.Data["accounts"] = accounts
		return encode(t, c, by)
	}
	foreign := newKey(t, nkeys.CreateOperator)
	for _, c := range []struct{ payload, want string }{
		{"x", "delete accounts request by  failed - expected 3 chunks"},
		{list(foreign, r.app.public), "delete accounts request by " + foreign.public + " failed - not trusted"},
		{list(r.operator, r.system.public), "delete accounts request by " + r.operator.public + " failed - not allowed to delete system account"},
	} {
		if a := request(t, sys, "$SYS.REQ.CLAIMS.DELETE", c.payload); a.Error.Description != c.want {
			t.Errorf("%+v, want %q", a, c.want)
		}
	}
	if a := request(t, sys, "$SYS.REQ.CLAIMS.DELETE", list(r.operator, r.app.public)); a.Data.Message != "deleted 1 accounts" {
		t.Errorf("%+v", a)
	}
	expectError(t, gone, "authentication expired")
	expectRefused(t, srv, asApp)
	if _, err := os.Stat(filepath.Join(dir, r.app.public+".jwt.deleted")); err != nil {
		t.Error(err)
	}
}

// The servers of a cluster share pushed tokens, on demand and by periodic comparison.
func TestResolversShareTokens(t *testing.T) {
	r := newRealm(t)
	a := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()))+harness.Cluster{}.String())
	asSystem, _ := user(t, r.system, nil)
	push(t, harness.Connect(t, a, asSystem), r.account(t, r.app, "APP", nil))

	joinA := harness.Cluster{}.WithRoutesTo(a).String()
	dir := t.TempDir()
	b := harness.StartEmbedded(t, r.config(t, fullResolverConfig(dir))+joinA)
	c := harness.StartEmbedded(t, r.config(t, fmt.Sprintf(`{ type: cache, dir: %q, timeout: "5s" }`, t.TempDir()))+joinA)
	asApp, _ := user(t, r.app, nil)
	harness.WaitUntil(t, "replication", func() bool {
		_, err := os.Stat(filepath.Join(dir, r.app.public+".jwt"))
		return err == nil
	})
	harness.Connect(t, b, asApp)
	sys := harness.Connect(t, c, asSystem)
	harness.WaitUntil(t, "a route", func() bool {
		m, err := sys.Request("$SYS.REQ.ACCOUNT."+r.app.public+".CLAIMS.LOOKUP", nil, time.Second)
		if err == nil && len(m.Data) == 0 {
			t.Fatal("the account is said to be unknown")
		}
		return err == nil
	})
	harness.Connect(t, c, asApp)
}

// A server that has missed a push fetches the JWT when it starts, and does not wait for the interval.
func TestReturningServerFetchesMissedPushes(t *testing.T) {
	r := newRealm(t)
	hourly := func(dir string) string { return fmt.Sprintf(`{ type: full, dir: %q, interval: "1h" }`, dir) }
	old := r.account(t, r.app, "APP", nil)
	a := harness.StartEmbedded(t, r.config(t, hourly(t.TempDir()))+harness.Cluster{}.String())
	asSystem, _ := user(t, r.system, nil)
	asApp, u := user(t, r.app, nil)
	revoking := old
	harness.WaitUntil(t, "a JWT with a later time of issue, which counts seconds", func() bool {
		revoking = r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Revoke(u.public) })
		return issuedAt(t, revoking) > issuedAt(t, old)
	})
	push(t, harness.Connect(t, a, asSystem), revoking)

	b := harness.StartEmbedded(t, r.config(t, hourly(t.TempDir()), r.app.public, old)+harness.Cluster{}.WithRoutesTo(a).String())
	waitUntilRefused(t, b, asApp)
}

func issuedAt(t *testing.T, token string) int64 {
	t.Helper()
	claims, err := jwt.DecodeAccountClaims(token)
	if err != nil {
		t.Fatal(err)
	}
	return claims.IssuedAt
}

// An account that is pushed again after its deletion has no history, and the other accounts keep theirs. [I-35]
func TestHistoryEndsWithDeletedJWT(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	other := newKey(t, nkeys.CreateAccount)
	config := r.config(t, fullResolverConfig(t.TempDir())) + fmt.Sprintf("\njetstream { store_dir: %q }\ntrace { history { max_age: 1h } }\n", t.TempDir())
	srv := harness.StartEmbedded(t, config)
	connect := func(acc key) *nats.Conn {
		as, _ := user(t, acc, nil)
		return harness.Connect(t, srv, as, nats.NoReconnect())
	}
	sys := connect(r.system)
	addAndDrop := func(acc key, subject string, later time.Duration) {
		push(t, sys, resign(t, r.account(t, acc, subject, nil), r.operator, issuedIn(later)))
		nc := connect(acc)
		harness.PublishMsg(t, nc, &nats.Msg{Subject: subject, Header: nats.Header{nats.MsgIdHdr: {"x"}}})
		harness.Flush(t, nc)
		nc.Close()
	}
	expectOnly := func(acc key, subject string) {
		t.Helper()
		var a drops.Answer
		harness.RequestJSON(t, connect(acc), "$JS.API."+drops.FindRequest, `{"id":"x"}`, &a)
		if len(a.Drops) != 1 || a.Drops[0].Subject != subject {
			t.Errorf("want only the drop on %s, got %+v", subject, a)
		}
	}
	addAndDrop(r.app, "old", 0)
	addAndDrop(other, "other", 0)
	expectOnly(r.app, "old")

	order := jwt.NewGenericClaims(r.operator.public)
	order.Data["accounts"] = []string{r.app.public}
	request(t, sys, "$SYS.REQ.CLAIMS.DELETE", encode(t, order, r.operator))
	addAndDrop(r.app, "new", time.Minute)
	expectOnly(r.app, "new")
	expectOnly(other, "other")

	srv.Stop(t)
	srv = harness.StartEmbedded(t, config)
	expectOnly(r.app, "new")
	expectOnly(other, "other")
}

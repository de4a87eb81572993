package security_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Only the servers that have every JWT respond to lookups. Any other might have missed a push.
func TestOnlyFullResolversRespondToLookups(t *testing.T) {
	for _, resolver := range []string{"MEMORY", fmt.Sprintf(`{ type: cache, dir: %q }`, t.TempDir())} {
		r := newRealm(t)
		srv := harness.StartEmbedded(t, r.config(t, resolver))
		asSystem, _ := user(t, r.system, nil)
		_, err := harness.Connect(t, srv, asSystem).Request("$SYS.REQ.ACCOUNT."+r.system.public+".CLAIMS.LOOKUP", nil, time.Minute)
		if !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("%s: %v", resolver, err)
		}
	}
}

// A cache that has missed a revocation learns of it when it starts, long before its ttl has passed.
func TestReturningCacheFetchesMissedPushes(t *testing.T) {
	r := newRealm(t)
	old := r.account(t, r.app, "APP", nil)
	asApp, u := user(t, r.app, nil)
	revoking := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Revoke(u.public) })
	full := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, revoking)+harness.Cluster{}.String())
	resolver := fmt.Sprintf(`{ type: cache, dir: %q }`, t.TempDir())
	cache := harness.StartEmbedded(t, r.config(t, resolver, r.app.public, old)+harness.Cluster{}.WithRoutesTo(full).String())
	waitUntilRefused(t, cache, asApp)
}

// A cache looks up an account in use again after each ttl. It keeps its JWT while no full resolver responds, and when
// one responds with an older JWT.
func TestCacheRefreshesAccountsInUse(t *testing.T) {
	r := newRealm(t)
	asApp, u := user(t, r.app, nil)
	revoke := func(c *jwt.AccountClaims) { c.Revoke(u.public) }
	older := r.account(t, r.app, "APP", revoke)
	current := older
	harness.WaitUntil(t, "a JWT with a later time of issue", func() bool {
		current = r.account(t, r.app, "APP", nil)
		return issuedAt(t, current) > issuedAt(t, older)
	})
	full := harness.StartEmbedded(t, r.config(t, "MEMORY")+harness.Cluster{}.String())
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, full, asSystem)
	var response atomic.Value
	response.Store(current)
	var lookups atomic.Int64
	_, err := sys.Subscribe("$SYS.REQ.ACCOUNT."+r.app.public+".CLAIMS.LOOKUP", func(m *nats.Msg) {
		_ = m.Respond([]byte(response.Load().(string)))
		lookups.Add(1)
	})
	if err := errors.Join(err, sys.Flush()); err != nil {
		t.Fatal(err)
	}
	resolver := fmt.Sprintf(`{ type: cache, dir: %q, ttl: "20ms", timeout: "200ms" }`, t.TempDir())
	cache := harness.StartEmbedded(t, r.config(t, resolver)+harness.Cluster{}.WithRoutesTo(full).String())
	harness.WaitUntil(t, "the first login", func() bool {
		nc, err := nats.Connect(cache.URL(), asApp, nats.NoReconnect())
		nc.Close()
		return err == nil
	})
	options, gone := reportFirstError()
	nc := harness.Connect(t, cache, append(options, asApp)...)

	for _, useless := range []string{"", older, "garbage"} {
		response.Store(useless)
		before := lookups.Load()
		harness.WaitUntil(t, "more lookups", func() bool { return lookups.Load() >= before+3 })
		if err := nc.Flush(); err != nil {
			t.Fatalf("after the response %q: %v", useless, err)
		}
	}
	response.Store(r.account(t, r.app, "APP", revoke))
	expectError(t, gone, "authentication revoked")
	expectRefused(t, cache, asApp)
}

// A cache needs no option to give up an account that the operator deletes.
func TestCacheDeletesAccounts(t *testing.T) {
	r := newRealm(t)
	dir := t.TempDir()
	resolver := fmt.Sprintf(`{ type: cache, dir: %q, timeout: "100ms" }`, dir)
	srv := harness.StartEmbedded(t, r.config(t, resolver, r.app.public, r.account(t, r.app, "APP", nil)))
	asSystem, _ := user(t, r.system, nil)
	asApp, _ := user(t, r.app, nil)
	options, gone := reportFirstError()
	harness.Connect(t, srv, append(options, asApp)...)
	deleteAccount(t, harness.Connect(t, srv, asSystem), r, r.app)
	expectError(t, gone, "authentication expired")
	expectRefused(t, srv, asApp)
	if left, err := filepath.Glob(filepath.Join(dir, r.app.public+"*")); err != nil || len(left) != 1 || filepath.Ext(left[0]) != ".deleted" {
		t.Errorf("files left: %v, %v", left, err)
	}
}

// The push of an account that nobody has used does not evict another from a cache.
func TestCacheAtItsLimitSkipsPushesOfUnusedAccounts(t *testing.T) {
	r := newRealm(t)
	dir := t.TempDir()
	srv := harness.StartEmbedded(t, r.config(t, fmt.Sprintf(`{ type: cache, dir: %q, limit: 2 }`, dir)))
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	for _, c := range []struct {
		account key
		want    string
	}{
		{r.app, "jwt updated cache"},
		{newKey(t, nkeys.CreateAccount), "jwt update cache skipped"},
		{r.app, "jwt updated cache"},
	} {
		if a := request(t, sys, "$SYS.REQ.CLAIMS.UPDATE", r.account(t, c.account, "A", nil)); a.Data.Code != 200 || a.Data.Message != c.want {
			t.Errorf("%+v, want %q", a, c.want)
		}
	}
	for _, id := range []string{r.system.public, r.app.public} {
		if _, err := os.Stat(filepath.Join(dir, id+".jwt")); err != nil {
			t.Error(err)
		}
	}
}

// waitUntilRefused waits until a server refuses a user's login.
func waitUntilRefused(t *testing.T, srv harness.Server, as nats.Option) {
	t.Helper()
	harness.WaitUntil(t, "the revoked user is refused", func() bool {
		nc, err := nats.Connect(srv.URL(), as, nats.NoReconnect())
		nc.Close()
		return errors.Is(err, nats.ErrAuthorization)
	})
}

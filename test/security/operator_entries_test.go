package security_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

// badEntries has mistakes in the claims of an account that may import from the account with the given key.
func badEntries(from string) map[string]func(c *jwt.AccountClaims) {
	mapping := func(source jwt.Subject, dests ...jwt.WeightedMapping) func(*jwt.AccountClaims) {
		return func(c *jwt.AccountClaims) { c.AddMapping(source, dests...) }
	}
	export := func(e jwt.Export) func(*jwt.AccountClaims) {
		return func(c *jwt.AccountClaims) { c.Exports.Add(&e) }
	}
	imports := func(im jwt.Import) func(*jwt.AccountClaims) {
		im.Account = from
		return func(c *jwt.AccountClaims) { c.Imports.Add(&im) }
	}
	type to = jwt.WeightedMapping
	return map[string]func(*jwt.AccountClaims){
		"mapping with a missing wildcard":  mapping("bad.*", to{Subject: "x.{{wildcard(2)}}"}),
		"mapping for another cluster":      mapping("bad", to{Subject: "x.{{unknown()}}", Cluster: "WEST"}),
		"mapping with too much weight":     mapping("bad", to{Subject: "x", Weight: 70}, to{Subject: "y", Weight: 70}),
		"mapping with a duplicate":         mapping("bad", to{Subject: "x", Weight: 5}, to{Subject: "x", Weight: 5}),
		"mapping with an empty token":      mapping("bad..a", to{Subject: "x"}),
		"export with a misplaced wildcard": export(jwt.Export{Subject: "bad.>.a", Type: jwt.Stream}),
		"export with a function":           export(jwt.Export{Subject: "bad.{{account-hash-import()}}", Type: jwt.Stream}),
		"export with a bad token position": export(jwt.Export{Subject: "bad", Type: jwt.Stream, AccountTokenPosition: 3}),
		"export inside another":            export(jwt.Export{Subject: "out.bad", Type: jwt.Stream}),
		"import that loses a wildcard":     imports(jwt.Import{Subject: "bad.*.*", LocalSubject: "x.$1.$1", Type: jwt.Stream}),
		"import with a bad token":          imports(jwt.Import{Subject: "bad", Type: jwt.Service, Token: "garbage"}),
		"import that shares a stream":      imports(jwt.Import{Subject: "bad", Type: jwt.Stream, Share: true}),
	}
}

// A push with a bad entry is refused. In a stored or preloaded JWT, the entry costs only itself.
func TestBadEntryCostsOnlyItself(t *testing.T) {
	t.Parallel()
	r, other := newRealm(t), newKey(t, nkeys.CreateAccount)
	otherToken := r.account(t, other, "OTHER", func(c *jwt.AccountClaims) {
		c.Exports.Add(&jwt.Export{Subject: "in", Type: jwt.Stream})
		c.Imports.Add(&jwt.Import{Subject: "out.a", Account: r.app.public, Type: jwt.Stream})
	})
	asSystem, _ := user(t, r.system, nil)
	asApp, _ := user(t, r.app, nil)
	asOther, _ := user(t, other, nil)
	for name, addMistake := range badEntries(other.public) {
		appToken := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
			addMistake(c)
			c.AddMapping("old", jwt.WeightedMapping{Subject: "out.a"})
			c.Exports.Add(&jwt.Export{Subject: "out.*", Type: jwt.Stream})
			c.Imports.Add(&jwt.Import{Subject: "in", Account: other.public, Type: jwt.Stream})
		})
		for _, source := range []string{"stored", "preloaded", "reloaded"} {
			t.Run(name+"/"+source, func(t *testing.T) {
				dir, preload := t.TempDir(), []string{other.public, otherToken}
				if source == "stored" {
					if err := os.WriteFile(filepath.Join(dir, r.app.public+".jwt"), []byte(appToken), 0o600); err != nil {
						t.Fatal(err)
					}
				} else if source == "preloaded" {
					preload = append(preload, r.app.public, appToken)
				}
				srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(dir), preload...))
				if source == "reloaded" {
					srv.Reload(t, r.config(t, fullResolverConfig(dir), append(preload, r.app.public, appToken)...))
				}
				app, neighbour := harness.Connect(t, srv, asApp), harness.Connect(t, srv, asOther)
				in, out := harness.Subscribe(t, app, "in"), harness.Subscribe(t, neighbour, "out.a")
				harness.Publish(t, app, "old", "mapped and exported")
				harness.Expect(t, out, "out.a", "mapped and exported")
				harness.Publish(t, neighbour, "in", "imported")
				harness.Expect(t, in, "in", "imported")
				harness.AwaitLog(t, srv, "Account ["+r.app.public+"]: ", "bad")

				refusal := request(t, harness.Connect(t, srv, asSystem), "$SYS.REQ.CLAIMS.UPDATE", appToken).Error.Description
				if !strings.HasPrefix(refusal, "jwt validation failed") || !strings.Contains(refusal, "bad") {
					t.Errorf("the push gets %q", refusal)
				}
			})
		}
	}
}

// A private export that is left out does not fall to a public one that covers it.
func TestBadPrivateExportStaysPrivate(t *testing.T) {
	t.Parallel()
	r, other := newRealm(t), newKey(t, nkeys.CreateAccount)
	appToken := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Exports.Add(&jwt.Export{Subject: "a.*", Type: jwt.Stream}, &jwt.Export{Subject: "a.private", Type: jwt.Stream, TokenReq: true, AllowTrace: true})
	})
	otherToken := r.account(t, other, "OTHER", func(c *jwt.AccountClaims) {
		for _, s := range []jwt.Subject{"a.private", "a.public"} {
			c.Imports.Add(&jwt.Import{Subject: s, Account: r.app.public, Type: jwt.Stream})
		}
	})
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, appToken, other.public, otherToken))
	asApp, _ := user(t, r.app, nil)
	asOther, _ := user(t, other, nil)
	app, sub := harness.Connect(t, srv, asApp), harness.Subscribe(t, harness.Connect(t, srv, asOther), "a.*")
	harness.Publish(t, app, "a.private", "x")
	harness.Publish(t, app, "a.public", "x")
	harness.Expect(t, sub, "a.public", "x")
}

// The account-hash functions in a JWT stand for the hashes of public keys, as on nats-server.
func TestAccountHashInJWT(t *testing.T) {
	t.Parallel()
	r, other := newRealm(t), newKey(t, nkeys.CreateAccount)
	appToken := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.AddMapping("old.{{account-hash()}}", jwt.WeightedMapping{Subject: "new.{{account-hash()}}"})
		c.Exports.Add(&jwt.Export{Subject: "new.{{account-hash()}}", Type: jwt.Stream})
	})
	otherToken := r.account(t, other, "OTHER", func(c *jwt.AccountClaims) {
		c.Imports.Add(&jwt.Import{Subject: "new.{{account-hash-import()}}", LocalSubject: "in.{{account-hash()}}", Account: r.app.public, Type: jwt.Stream})
	})
	config := r.config(t, "MEMORY", r.app.public, appToken, other.public, otherToken)
	asApp, _ := user(t, r.app, nil)
	asOther, _ := user(t, other, nil)
	check := func(t *testing.T, srv harness.Server) {
		sub := harness.Subscribe(t, harness.Connect(t, srv, asOther), "in.*")
		harness.Publish(t, harness.Connect(t, srv, asApp), "old."+token.HashName(r.app.public, 8), "x")
		harness.Expect(t, sub, "in."+token.HashName(other.public, 8), "x")
	}
	t.Run("nats-server", func(t *testing.T) { check(t, harness.StartNATSServer(t, harness.CurrentNATS, config)) })
	srv := harness.StartEmbedded(t, config)
	check(t, srv)

	withLiteralDenial, _ := user(t, r.app, func(c *jwt.UserClaims) { c.Pub.Deny.Add("a.{{account-hash()}}") })
	expectRefused(t, srv, withLiteralDenial)
	harness.AwaitLog(t, srv, "works only in the template of a scoped signing key")
}

// An operator whose JWT has expired admits nobody, and fails the health check that asks, until a reload renews it.
// [A-21] [M-5]
func TestOperatorExpires(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		r := newRealm(t)
		configFor := func(lifetime time.Duration) string {
			c := jwt.NewOperatorClaims(r.operator.public)
			c.SystemAccount, c.Expires = r.system.public, time.Now().Add(lifetime).Unix()
			r.token = encode(t, c, r.operator)
			return r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", nil))
		}
		srv := harness.StartEmbedded(t, configFor(time.Minute))
		expectHealth := func(query string, want int) {
			t.Helper()
			if code, body := harness.Get(t, srv, "/healthz"+query); code != want {
				t.Errorf("%s: %d %s", query, code, body)
			}
		}
		asApp, _ := user(t, r.app, nil)
		nc := harness.Connect(t, srv, asApp)
		expectHealth("?operators-valid=true", http.StatusOK)

		<-time.After(time.Minute)
		expectHealth("", http.StatusOK)
		expectHealth("?operators-valid=true", http.StatusServiceUnavailable)
		expectRefused(t, srv, asApp)
		harness.AwaitLog(t, srv, "JWT expired at")
		harness.Flush(t, nc)

		srv.Reload(t, configFor(time.Hour))
		expectHealth("?operators-valid=true", http.StatusOK)
		harness.Connect(t, srv, asApp)
	})
}

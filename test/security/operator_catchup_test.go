package security_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// hourlyResolver returns a full resolver whose interval does not pass during a test.
func hourlyResolver(t *testing.T, more string) string {
	return fmt.Sprintf(`{ type: full, dir: %q, allow_delete: true, interval: "1h", timeout: "200ms", %s }`, t.TempDir(), more)
}

func cacheResolver(t *testing.T) string {
	return fmt.Sprintf(`{ type: cache, dir: %q, timeout: "200ms" }`, t.TempDir())
}

// revocation is an account's JWT of an hour ago, and the one that revokes a user.
type revocation struct {
	*realm
	old, revoking   string
	asUser, asAdmin nats.Option
}

func newRevocation(t *testing.T) *revocation {
	v := &revocation{realm: newRealm(t)}
	var u key
	v.asUser, u = user(t, v.app, nil)
	v.asAdmin, _ = user(t, v.system, nil)
	v.old = resign(t, v.account(t, v.app, "APP", nil), v.operator, issuedIn(-time.Hour))
	v.revoking = v.account(t, v.app, "APP", func(c *jwt.AccountClaims) { c.Revoke(u.public) })
	return v
}

// Neither a push, nor a reload, nor a restart brings back the state before a revocation or deletion.
func TestOlderJWTIsRefused(t *testing.T) {
	t.Parallel()
	for name, resolver := range map[string]string{
		"full": hourlyResolver(t, ""), "hard": hourlyResolver(t, "hard_delete: true"), "cache": cacheResolver(t), "memory": "MEMORY",
	} {
		t.Run(name, func(t *testing.T) {
			v := newRevocation(t)
			srv := harness.StartEmbedded(t, v.config(t, resolver, v.app.public, v.old))
			options, gone := reportFirstError()
			harness.Connect(t, srv, append(options, v.asUser)...)
			expectFailure := func(subject, token, want string) {
				t.Helper()
				if a := request(t, harness.Connect(t, srv, v.asAdmin, nats.NoReconnect()), subject, token); !strings.HasSuffix(a.Error.Description, want) {
					t.Errorf("%+v, want %q", a, want)
				}
				expectRefused(t, srv, v.asUser)
			}
			srv.Reload(t, v.config(t, resolver, v.app.public, v.revoking))
			harness.Receive(t, "the end of the revoked user", gone)
			srv.Reload(t, v.config(t, resolver, v.app.public, v.old))
			expectFailure("$SYS.REQ.CLAIMS.UPDATE", v.old, "jwt is older than the stored jwt, it must be re-issued")
			if name == "memory" {
				return
			}
			early := jwt.NewGenericClaims(v.operator.public)
			early.Data["accounts"] = []string{v.app.public}
			expectFailure("$SYS.REQ.CLAIMS.DELETE", resign(t, encode(t, early, v.operator), v.operator, issuedIn(-time.Minute)),
				"deleted 0 accounts, failed for 1 - jwt was re-issued after the delete")

			deleteAccount(t, harness.Connect(t, srv, v.asAdmin, nats.NoReconnect()), v.realm, v.app)
			srv.Stop(t)
			srv = harness.StartEmbedded(t, v.config(t, resolver, v.app.public, v.old))
			expectFailure("$SYS.REQ.CLAIMS.UPDATE", v.revoking, "jwt was deleted, it must be re-issued")
			request(t, harness.Connect(t, srv, v.asAdmin), "$SYS.REQ.CLAIMS.UPDATE", resign(t, v.old, v.operator, issuedIn(time.Minute)))
			harness.Connect(t, srv, v.asUser)
		})
	}
}

// linkConfigs returns the blocks of a server that listens for a kind of link, and of one that dials it.
func linkConfigs(t *testing.T, r *realm, kind string) (listens, dials string) {
	addr := harness.FreeAddr(t)
	switch kind {
	case "route":
		return fmt.Sprintf("cluster { name: C, listen: %q }", addr), fmt.Sprintf(`cluster { name: C, listen: "127.0.0.1:-1", routes: ["nats://%s"] }`, addr)
	case "gateway":
		return fmt.Sprintf("gateway { name: A, listen: %q }", addr),
			fmt.Sprintf(`gateway { name: B, listen: "127.0.0.1:-1", gateways: [{name: A, url: "nats://%s"}] }`, addr)
	}
	u := newKey(t, nkeys.CreateUser)
	seed, _ := u.Seed()
	creds, err := jwt.FormatUserConfig(encode(t, jwt.NewUserClaims(u.public), r.system), seed)
	file := filepath.Join(t.TempDir(), "system.creds")
	if err != nil || os.WriteFile(file, creds, 0o600) != nil {
		t.Fatal("no credentials file", err)
	}
	return fmt.Sprintf("leafnodes { listen: %q }", addr),
		fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s", account: %s, credentials: %q}] }`, addr, r.system.public, file)
}

// A server that has missed a revocation or deletion learns of it as soon as a full resolver comes into reach, and
// closes the user.
func TestCutOffServerCatchesUp(t *testing.T) {
	t.Parallel()
	for _, link := range []string{"route", "gateway", "leafnode"} {
		for _, name := range []string{"full revocation", "full deletion", "cache revocation", "cache deletion", "memory revocation"} {
			t.Run(link+" "+name, func(t *testing.T) {
				t.Parallel()
				v := newRevocation(t)
				kind, change, _ := strings.Cut(name, " ")
				resolver := map[string]string{"full": hourlyResolver(t, ""), "cache": cacheResolver(t), "memory": "MEMORY"}[kind]
				listens, dials := linkConfigs(t, v.realm, link)
				behind := harness.StartEmbedded(t, v.config(t, resolver, v.app.public, v.old)+listens)
				options, gone := reportFirstError()
				harness.Connect(t, behind, append(options, v.asUser)...)

				config := v.config(t, hourlyResolver(t, "hard_delete: true"), v.app.public, v.old)
				ahead := harness.StartEmbedded(t, config)
				sys := harness.Connect(t, ahead, v.asAdmin, nats.NoReconnect())
				want := "authentication revoked"
				if change == "deletion" {
					deleteAccount(t, sys, v.realm, v.app)
					want = "authentication expired"
				} else {
					push(t, sys, v.revoking)
				}
				ahead.Stop(t)
				ahead = harness.StartEmbedded(t, config+dials)
				expectError(t, gone, want)
				expectRefused(t, behind, v.asUser)
				expectRefused(t, ahead, v.asUser)
			})
		}
	}
}

// A URL resolver that may have missed a push asks its web server again.
func TestURLResolverCatchesUp(t *testing.T) {
	t.Parallel()
	v := newRevocation(t)
	system := v.account(t, v.system, "SYS", nil)
	var app atomic.Value
	app.Store(v.old)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, map[string]any{"/": "", "/" + v.system.public: system, "/" + v.app.public: app.Load()}[r.URL.Path])
	}))
	defer web.Close()
	config := fmt.Sprintf("operator: %s\nresolver: URL(%q)\n", v.operatorJWT(t), web.URL)
	listens, dials := linkConfigs(t, v.realm, "route")
	options, gone := reportFirstError()
	harness.Connect(t, harness.StartEmbedded(t, config+listens), append(options, v.asUser)...)
	app.Store(v.revoking)
	harness.StartEmbedded(t, config+dials)
	expectError(t, gone, "authentication revoked")
}

// A server that offers an outdated JWT gets the deletion or the push of the same second again, because it may not be
// able to tell from a pack.
func TestMissedChangeIsRepeated(t *testing.T) {
	t.Parallel()
	v := newRevocation(t)
	sameSecond := issuedIn(-time.Minute)
	// The first JWT has the greater text, so it would win a comparison.
	a, b := resign(t, v.old, v.operator, sameSecond), resign(t, v.revoking, v.operator, sameSecond)
	first, second := max(a, b), min(a, b)
	srv := harness.StartEmbedded(t, v.config(t, fullResolverConfig(t.TempDir()), v.app.public, first))
	sys, peer := harness.Connect(t, srv, v.asAdmin, nats.NoEcho()), harness.Connect(t, srv, v.asAdmin)
	updates, deletions := harness.Subscribe(t, sys, "$SYS.REQ.CLAIMS.UPDATE"), harness.Subscribe(t, sys, "$SYS.REQ.CLAIMS.DELETE")
	push(t, sys, second)
	if _, err := peer.Subscribe("$SYS.REQ.CLAIMS.PACK", func(m *nats.Msg) { _ = m.Respond([]byte(v.app.public + "|" + first)) }); err != nil {
		t.Fatal(err)
	}
	if m := harness.Next(t, updates); string(m.Data) != second {
		t.Errorf("the server repeats %s", m.Data)
	}
	deleteAccount(t, sys, v.realm, v.app)
	harness.Next(t, deletions)
	pack := harness.Request(t, sys, "$SYS.REQ.CLAIMS.PACK.CLUSTERS", "")
	if !strings.HasPrefix(string(pack.Data), "-"+v.app.public+"|eyJ") {
		t.Errorf("the pack begins with %s", pack.Data)
	}
}

// A cache that gets a deleted or outdated JWT first takes the other responses into account too.
func TestCacheHearsAllResolvers(t *testing.T) {
	t.Parallel()
	v := newRevocation(t)
	srv := harness.StartEmbedded(t, v.config(t, fmt.Sprintf(`{ type: cache, dir: %q }`, t.TempDir())))
	sys := harness.Connect(t, srv, v.asAdmin)
	if _, err := sys.Subscribe("$SYS.REQ.ACCOUNT.*.CLAIMS.LOOKUP", func(m *nats.Msg) {
		_ = m.Respond([]byte(v.old))
		_ = m.Respond([]byte(v.revoking))
	}); err != nil {
		t.Fatal(err)
	}
	harness.Flush(t, sys)
	waitUntilRefused(t, srv, v.asUser)
	deleteAccount(t, sys, v.realm, v.app)
	other, _ := user(t, v.app, nil)
	expectRefused(t, srv, other)
}

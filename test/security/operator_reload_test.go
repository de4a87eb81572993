package security_test

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A reload applies resolver_tls to the next request. [C-18]
func TestResolverTLSReload(t *testing.T) {
	r := newRealm(t)
	all := new(tokens)
	second := newKey(t, nkeys.CreateAccount)
	all.Store(r.system.public, r.account(t, r.system, "SYS", nil))
	all.Store(second.public, r.account(t, second, "SECOND", nil))
	web := httptest.NewUnstartedServer(all)
	web.Config.ErrorLog = log.New(io.Discard, "", 0)
	web.StartTLS()
	defer web.Close()
	right := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(right, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	config := func(ca string) string {
		return fmt.Sprintf("operator: %s\nresolver: URL(\"%s/jwt/v1/accounts/\")\nresolver_tls { ca_file: %q }", r.operatorJWT(t), web.URL, ca)
	}
	srv := harness.StartEmbedded(t, config(right))
	u, _ := user(t, second, nil)
	srv.Reload(t, config(harness.NewAuthority(t).File))
	expectRefused(t, srv, u)
	srv.Reload(t, config(right))
	harness.Connect(t, srv, u)
}

// A reload cannot replace the resolver, and says so. [C-19]
func TestResolverStaysAtReload(t *testing.T) {
	operator := newRealm(t).operatorJWT(t)
	options := func(resolver string) *conf.Options {
		o, _, err := conf.Parse(fmt.Sprintf("operator: %s\nresolver: %s", operator, resolver), "t.conf")
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	for _, c := range [][2]string{
		{"MEMORY", `URL("http://127.0.0.1/a")`},
		{`URL("http://127.0.0.1/a")`, `URL("http://127.0.0.1/b")`},
		{"{ type: full, dir: a }", "{ type: full, dir: b }"},
		{"{ type: full, dir: a, allow_delete: true }", "{ type: full, dir: a }"},
		{"{ type: full, dir: a, limit: 10 }", "{ type: full, dir: a, limit: 20 }"},
		{`{ type: cache, dir: a, ttl: "1m" }`, "{ type: cache, dir: a }"},
	} {
		if _, err := conf.Diff(options(c[0]), options(c[1])); err == nil || !strings.Contains(err.Error(), "not supported for Resolver") {
			t.Errorf("from %s to %s: %v", c[0], c[1], err)
		}
	}
}

// The default interval of a full resolver is not taken for a change. [C-18]
func TestReloadWithFullResolver(t *testing.T) {
	t.Parallel()
	config := newRealm(t).config(t, fmt.Sprintf("{ type: full, dir: %q }", t.TempDir()))
	srv := harness.StartEmbedded(t, config)
	srv.Reload(t, config+"\nping_max: 7")
	harness.WaitUntil(t, "the reload is applied", func() bool { return strings.Contains(srv.Log(), "Reloaded: ping_max = 7") })
}

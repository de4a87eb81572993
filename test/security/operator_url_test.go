package security_test

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// tokens is a web server that holds accounts' tokens by their public keys.
type tokens struct{ sync.Map }

func (s *tokens) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	id := strings.TrimPrefix(req.URL.Path, "/jwt/v1/accounts/")
	token, ok := s.Load(id)
	if !ok && id != "" { // an empty id is a server's probe of the resolver
		http.NotFound(w, req)
		return
	}
	fmt.Fprint(w, token)
}

// A web server may hold the tokens.
func TestURLResolver(t *testing.T) {
	r, all := newRealm(t), new(tokens)
	all.Store(r.system.public, r.account(t, r.system, "SYS", nil))
	all.Store(r.app.public, r.account(t, r.app, "APP", nil))
	web := httptest.NewServer(all)
	defer web.Close()
	srv := harness.StartEmbedded(t, fmt.Sprintf("operator: %s\nresolver: URL(\"%s/jwt/v1/accounts/\")\n", r.operatorJWT(t), web.URL))
	asApp, _ := user(t, r.app, nil)
	harness.Connect(t, srv, asApp)
	asNobody, _ := user(t, newKey(t, nkeys.CreateAccount), nil)
	expectRefused(t, srv, asNobody)
	asSystem, _ := user(t, r.system, nil)
	options, gone := reportFirstError()
	harness.Connect(t, srv, append(options, asApp)...)
	push(t, harness.Connect(t, srv, asSystem), r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Revoke("*") }))
	expectError(t, gone, "revoked")
}

// A server does not start if its resolver is unreachable.
func TestUnreachableResolver(t *testing.T) {
	r, web := newRealm(t), httptest.NewServer(http.NotFoundHandler())
	web.Close()
	srv, err := server.NewServer(&server.Options{
		DontListen: true, TrustedKeys: []string{r.operator.public}, SystemAccount: r.system.public, Resolver: &conf.Resolver{Type: "url", URL: web.URL + "/"},
	})
	if err != nil {
		t.Fatal(err)
	}
	srv.Start()
	defer srv.Shutdown()
	if err := srv.StartError(); err == nil || !strings.Contains(err.Error(), web.URL) {
		t.Errorf("start: %v", err)
	}
}

// An expired account is fetched again, since a renewal at the URL is not pushed. The web server is verified with a
// certificate from the configuration.
func TestRenewedAtURL(t *testing.T) {
	r, all := newRealm(t), new(tokens)
	all.Store(r.system.public, r.account(t, r.system, "SYS", nil))
	all.Store(r.app.public, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Expires = soon() }))
	web := httptest.NewTLSServer(all)
	defer web.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	srv := harness.StartEmbedded(t,
		fmt.Sprintf("operator: %s\nresolver: URL(\"%s/jwt/v1/accounts/\")\nresolver_tls { ca_file: %q }\n", r.operatorJWT(t), web.URL, ca))
	asApp, _ := user(t, r.app, nil)
	options, gone := reportFirstError()
	harness.Connect(t, srv, append(options, asApp)...)
	expectError(t, gone, "account authentication expired")
	expectRefused(t, srv, asApp)
	all.Store(r.app.public, r.account(t, r.app, "APP", nil))
	harness.Connect(t, srv, asApp)
}

// Without a configured resolver, accounts are fetched from the account_server_url of the operator's JWT. A reload does
// not take that resolver for a change.
func TestAccountServerURLOfOperator(t *testing.T) {
	r, all := newRealm(t), new(tokens)
	all.Store(r.system.public, r.account(t, r.system, "SYS", nil))
	all.Store(r.app.public, r.account(t, r.app, "APP", nil))
	web := httptest.NewServer(all)
	defer web.Close()
	c := jwt.NewOperatorClaims(r.operator.public)
	c.SystemAccount, c.AccountServerURL = r.system.public, web.URL+"/jwt/v1"
	config := "operator: " + encode(t, c, r.operator)
	srv := harness.StartEmbedded(t, config)
	srv.Reload(t, config)
	asApp, _ := user(t, r.app, nil)
	harness.Connect(t, srv, asApp)
}

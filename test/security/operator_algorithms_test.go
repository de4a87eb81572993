package security_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	jwtv1 "github.com/nats-io/jwt/v2/v1compat"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

const onlyVersion2 = "allowed_algorithms: [ed25519-nkey]\n"

// Without "ed25519", the JWT of a user, an account or an activation counts only if it is of version 2. A reload ends
// what depends on another, and nothing else.
func TestAllowedAlgorithms(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	exporter, old := newKey(t, nkeys.CreateAccount), newKey(t, nkeys.CreateAccount)
	oldKey := newKey(t, nkeys.CreateUser)
	activation := jwtv1.NewActivationClaims(r.app.public)
	activation.ImportSubject, activation.ImportType = "news", jwtv1.Stream
	config := r.config(t, "MEMORY",
		old.public, testutil.Must(jwtv1.NewAccountClaims(old.public).Encode(r.operator)),
		exporter.public, r.account(t, exporter, "EXPORTER", func(c *jwt.AccountClaims) {
			c.Exports.Add(&jwt.Export{Subject: "news", Type: jwt.Stream, TokenReq: true})
		}),
		r.app.public, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
			c.Imports.Add(&jwt.Import{Account: exporter.public, Subject: "news", Type: jwt.Stream, Token: testutil.Must(activation.Encode(exporter))})
		}))
	oldUser := credentials(testutil.Must(jwtv1.NewUserClaims(oldKey.public).Encode(r.app)), oldKey)
	inOldAccount, _ := user(t, old, nil)
	inApp, _ := user(t, r.app, nil)
	inExporter, _ := user(t, exporter, nil)

	srv := harness.StartEmbedded(t, config+"allowed_algorithms: ed25519")
	importing, exporting := harness.Connect(t, srv, inApp, nats.NoReconnect()), harness.Connect(t, srv, inExporter, nats.NoReconnect())
	news := testutil.Must(importing.SubscribeSync("news"))
	expectImported := func(total int) {
		t.Helper()
		harness.Flush(t, importing)
		harness.Publish(t, exporting, "news", "")
		harness.Flush(t, exporting)
		harness.Flush(t, importing)
		if n, _, _ := news.Pending(); n != total {
			t.Errorf("%d messages were imported, want %d", n, total)
		}
	}
	expectImported(1)
	open := []*nats.Conn{harness.Connect(t, srv, oldUser, nats.NoReconnect()), harness.Connect(t, srv, inOldAccount, nats.NoReconnect())}

	srv.Reload(t, config+onlyVersion2)
	for _, nc := range open {
		harness.WaitUntil(t, "the connection is closed", nc.IsClosed)
	}
	expectRefused(t, srv, oldUser)
	expectRefused(t, srv, inOldAccount)
	expectImported(1)

	srv.Reload(t, config)
	harness.Connect(t, srv, oldUser)
	harness.Connect(t, srv, inOldAccount)
	expectImported(2)
}

func TestAllowedAlgorithmsOfOperator(t *testing.T) {
	r := newRealm(t)
	r.token = testutil.Must(jwtv1.NewOperatorClaims(r.operator.public).Encode(r.operator))
	file := filepath.Join(t.TempDir(), "server.conf")
	testutil.Check(t, os.WriteFile(file, []byte(r.config(t, "MEMORY")+onlyVersion2), 0o600))
	_, err := server.NewServer(testutil.Must(server.ProcessConfigFile(file)))
	if !strings.Contains(fmt.Sprint(err), `uses disallowed JWT algorithm "ed25519"`) {
		t.Errorf("NewServer: %v", err)
	}
}

// The option also holds for the user in a callout's response, without an operator.
func TestAllowedAlgorithmsOfCallout(t *testing.T) {
	issuer := newKey(t, nkeys.CreateAccount)
	config := fmt.Sprintf(`
		accounts { AUTH { users: [ { user: auth, password: auth } ] }, APP {} }
		authorization { auth_callout { issuer: %s, auth_users: [ auth ], account: AUTH } }
		`, issuer.public)
	srv := harness.StartEmbedded(t, config)
	nc := harness.Connect(t, srv, nats.UserInfo("auth", "auth"))
	testutil.Must(nc.Subscribe("$SYS.REQ.USER.AUTH", func(m *nats.Msg) {
		request := testutil.Must(jwt.DecodeAuthorizationRequestClaims(string(m.Data)))
		u, response := jwtv1.NewUserClaims(request.UserNkey), jwt.NewAuthorizationResponseClaims(request.UserNkey)
		u.Audience, response.Audience = "APP", request.Server.ID
		response.Jwt = testutil.Must(u.Encode(issuer))
		m.Respond([]byte(testutil.Must(response.Encode(issuer))))
	}))
	harness.Flush(t, nc)
	harness.Connect(t, srv, nats.UserInfo("u", "p"))
	srv.Reload(t, config+onlyVersion2)
	expectRefused(t, srv, nats.UserInfo("u", "p"))
}

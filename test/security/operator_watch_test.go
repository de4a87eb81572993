package security_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A watch works with credentials and TLS, and may start before any user of its account has connected. [D-20]
func TestWatchInOperatorMode(t *testing.T) {
	r, ca := newRealm(t), harness.NewAuthority(t)
	cert, certKey := ca.Issue(t, "server", "")
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()))+fmt.Sprintf("tls { cert_file: %q, key_file: %q }", cert, certKey))
	creds, admin := writeCredentials(t, r.system, func(*jwt.UserClaims) {})
	watch := func(account string) *harness.Command {
		return harness.StartCommand(t, "trace", "watch", ">", "--account", account, "--client-user", "alice",
			"--server", srv.URL(), "--creds", creds, "--tlscacert", ca.File)
	}

	w := watch(r.app.public)
	w.AwaitOutput(t, "No server has loaded this account yet", "Watching ")
	push(t, harness.Connect(t, srv, nats.UserCredentials(creds), nats.Secure(ca.ClientTLSConfig())), r.account(t, r.app, "APP", nil))
	results := harness.Subscribe(t, harness.Connect(t, srv, nats.UserCredentials(creds), nats.Secure(ca.ClientTLSConfig())), "$SYS.TRACE.>")
	alice, _ := user(t, r.app, func(c *jwt.UserClaims) { c.Name = "alice" })
	harness.Publish(t, harness.Connect(t, srv, alice, nats.Secure(ca.ClientTLSConfig())), "orders.new", "")
	w.AwaitOutput(t, "orders.new", "(alice)", "no_interest")
	if m := harness.Next(t, results); !strings.Contains(string(m.Data), `"account_name":"APP"`) {
		t.Errorf("the result lacks the account's name: %s", m.Data)
	}
	if !strings.Contains(srv.Log(), fmt.Sprintf("started for user %q", admin)) {
		t.Error("the log does not name the user's public key")
	}
	watch("APP").AwaitOutput(t, "--account "+r.app.public)
}

// The advice for a watch without --account can be followed in operator mode. [D-20]
func TestWatchWithoutAccountInOperatorMode(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", nil)))
	admin, _ := writeCredentials(t, r.system, func(*jwt.UserClaims) {})
	alice, _ := writeCredentials(t, r.app, func(*jwt.UserClaims) {})
	harness.Subscribe(t, harness.Connect(t, srv, nats.UserCredentials(alice)), "orders")
	for creds, want := range map[string]string{admin: "add --account PUBLIC_KEY", alice: "Only a user of the system account"} {
		harness.StartCommand(t, "trace", "watch", "orders", "--failed", "--server", srv.URL(), "--creds", creds, "--timeout", "1m").AwaitOutput(t, want)
	}
}

// The permissions that the manual lists are enough to find the account, by a subscription or by its clients, and to
// watch it. [D-20]
func TestWatchWithDocumentedPermissions(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", nil)))
	admin, _ := writeCredentials(t, r.system, func(c *jwt.UserClaims) {
		c.Pub.Allow.Add("$SYS.REQ.SERVER.*.WATCH", "$SYS.REQ.SERVER.*.ACCOUNTZ", "$SYS.REQ.SERVER.PING.SUBSZ", "$SYS.REQ.ACCOUNT.PING.STATZ")
		c.Pub.Allow.Add("$SYS.REQ.SERVER.PING.DROPZ")
		c.Sub.Allow.Add("_INBOX.>", "$SYS.TRACE.WATCH.*")
	})
	alice, _ := user(t, r.app, func(*jwt.UserClaims) {})
	nc := harness.Connect(t, srv, alice)
	harness.Subscribe(t, nc, "orders.new")
	for prefix, has := range map[string]string{"orders": "a subscriber", "bills": "clients"} {
		w := harness.StartCommand(t, "trace", "watch", prefix+".*", "--failed", "--server", srv.URL(), "--creds", admin, "--timeout", "1m")
		w.AwaitOutput(t, "Only account APP has "+has, "Watching ")
		harness.Publish(t, nc, prefix+".lost", "")
		w.AwaitOutput(t, prefix+".lost", "no_interest")
	}
	if strings.Contains(srv.Log(), "Violation") {
		t.Error("the command has used a subject that the manual does not list")
	}
}

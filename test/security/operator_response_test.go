package security_test

import (
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// An ordinary user traces a response out of another account, and a watch of that account sees the imported request.
// [I-2] [I-40] [I-41]
func TestResponseInOperatorMode(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	shop := newKey(t, nkeys.CreateAccount)
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY",
		r.app.public, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
			c.Exports.Add(&jwt.Export{Subject: "prices.*", Type: jwt.Service, AllowTrace: true})
		}),
		shop.public, r.account(t, shop, "SHOP", func(c *jwt.AccountClaims) {
			c.Imports.Add(&jwt.Import{Account: r.app.public, Subject: "prices.*", Type: jwt.Service})
		})))
	allowed, _ := user(t, r.app, func(*jwt.UserClaims) {})
	denied, _ := user(t, r.app, func(c *jwt.UserClaims) { c.Pub.Allow.Add("nothing") })
	for name, login := range map[string]nats.Option{"allowed": allowed, "denied": denied} {
		harness.Respond(t, harness.Connect(t, srv, login, nats.Name(name)), "prices."+name, func(*nats.Msg) []byte { return nil })
	}
	admin, _ := writeCredentials(t, r.system, func(*jwt.UserClaims) {})
	w := harness.StartCommand(t, "trace", "watch", "prices.>", "--account", r.app.public, "--failed", "--server", srv.URL(), "--creds", admin)
	w.AwaitOutput(t, "Watching ") // before the importing account is loaded

	alice, _ := writeCredentials(t, shop, func(*jwt.UserClaims) {})
	for status, c := range [][2]string{{"allowed", "was delivered"}, {"denied", "was dropped (publish_denied)"}} {
		run := harness.StartCommand(t, "trace", "--request", "prices."+c[0], "--server", srv.URL(), "--creds", alice, "--response-timeout", "20s")
		run.AwaitOutput(t, `"`+c[0]+`" responded after`, c[1])
		if run.Wait(t) != status {
			t.Errorf("%s: the exit status is not %d", c[0], status)
		}
	}
	w.AwaitOutput(t, "prices.denied", " in SHOP ", "NO RESPONSE: dropped")
}

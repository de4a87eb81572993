package security_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A revocation or deletion takes effect although it arrives while the account's first login waits for the JWT of an
// exporter.
func TestChangeOvertakesLoadOfAccount(t *testing.T) {
	for _, change := range []string{"revocation", "deletion"} {
		t.Run(change, func(t *testing.T) {
			r := newRealm(t)
			exporter := newKey(t, nkeys.CreateAccount)
			importing := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
				c.Imports.Add(&jwt.Import{Account: exporter.public, Subject: "news", Type: jwt.Stream})
			})
			resolver := fmt.Sprintf(`{ type: full, dir: %q, allow_delete: true }`, t.TempDir())
			srv := harness.StartEmbedded(t, r.config(t, resolver, r.app.public, importing))
			asSystem, _ := user(t, r.system, nil)
			sys := harness.Connect(t, srv, asSystem)
			lookups, err := sys.SubscribeSync("$SYS.REQ.ACCOUNT." + exporter.public + ".CLAIMS.LOOKUP")
			if err := errors.Join(err, sys.Flush()); err != nil {
				t.Fatal(err)
			}
			asApp, u := user(t, r.app, nil)
			login := make(chan error, 1)
			go func() {
				nc, err := nats.Connect(srv.URL(), asApp, nats.NoReconnect(), nats.Timeout(time.Minute))
				nc.Close()
				login <- err
			}()
			lookup, err := lookups.NextMsg(time.Minute)
			if err != nil {
				t.Fatal(err)
			}
			if change == "revocation" {
				push(t, sys, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Revoke(u.public) }))
			} else {
				deleteAccount(t, sys, r, r.app)
			}
			if err := lookup.Respond([]byte(r.account(t, exporter, "EXPORTER", nil))); err != nil {
				t.Fatal(err)
			}
			<-login
			expectRefused(t, srv, asApp)
		})
	}
}

// deleteAccount deletes an account as the operator.
func deleteAccount(t *testing.T, sys *nats.Conn, r *realm, account key) {
	t.Helper()
	c := jwt.NewGenericClaims(r.operator.public)
	c.Data["accounts"] = []string{account.public}
	if a := request(t, sys, "$SYS.REQ.CLAIMS.DELETE", encode(t, c, r.operator)); a.Data.Message != "deleted 1 accounts" {
		t.Fatalf("%+v", a)
	}
}

package security_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Each remedy that an explanation gives for a subscriber's JWTs is applied, and the message then arrives. [I-1]
func TestRemediesForJWTsWork(t *testing.T) {
	t.Parallel()
	const longAgo = 1e9
	for name, c := range map[string]struct {
		remedy  string
		user    func(*jwt.UserClaims)                   // the subscriber's JWT before the remedy
		account func(c *jwt.AccountClaims, user string) // the account's
	}{
		"user's subs":     {remedy: "Raise subs in the user's JWT", user: func(c *jwt.UserClaims) { c.Subs = 1 }},
		"account's subs":  {remedy: "or subs in its JWT", account: func(c *jwt.AccountClaims, _ string) { c.Limits.Subs = 1 }},
		"expired user":    {remedy: "Issue new credentials for its user", user: func(c *jwt.UserClaims) { c.Expires = longAgo }},
		"expired account": {remedy: "Renew the account's JWT", account: func(c *jwt.AccountClaims, _ string) { c.Expires = longAgo }},
		"revoked": {
			remedy:  "lift the revocation",
			account: func(c *jwt.AccountClaims, user string) { c.RevokeAt(user, time.Now().Add(time.Hour)) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, subscriber := newRealm(t), newKey(t, nkeys.CreateUser)
			config := func(with func(*jwt.AccountClaims)) string {
				return r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", with))
			}
			srv := harness.StartEmbedded(t, config(nil))
			subscribe := func(with func(*jwt.UserClaims)) (*nats.Conn, *nats.Subscription) {
				claims := jwt.NewUserClaims(subscriber.public)
				if with != nil {
					with(claims)
				}
				nc, err := harness.Dial(srv, credentials(encode(t, claims, r.app), subscriber), nats.Name("svc"), nats.NoReconnect())
				if err != nil {
					return nil, nil
				}
				t.Cleanup(nc.Close)
				harness.Subscribe(t, nc, "first")
				return nc, harness.Subscribe(t, nc, "news")
			}
			asSystem, _ := user(t, r.system, nil)
			sys := harness.Connect(t, srv, asSystem)
			awaitRemedy := func(remedy string) {
				t.Helper()
				harness.WaitUntil(t, "the remedy has "+remedy, func() bool {
					var response struct{ Data struct{ Remedy string } }
					harness.RequestJSON(t, sys, "$SYS.REQ.SERVER."+sys.ConnectedServerId()+".EXPLAIN",
						fmt.Sprintf(`{"subject":"news","account":%q}`, r.app.public), &response)
					return strings.Contains(response.Data.Remedy, remedy)
				})
			}
			nc, _ := subscribe(nil)
			nc.Close()
			awaitRemedy("Start that client again")
			if c.account != nil {
				srv.Reload(t, config(func(claims *jwt.AccountClaims) { c.account(claims, subscriber.public) }))
			}
			subscribe(c.user)
			awaitRemedy(c.remedy)

			srv.Reload(t, config(nil))
			nc, sub := subscribe(nil)
			if nc == nil {
				t.Fatal("the subscriber is refused after the remedy")
			}
			asPublisher, _ := user(t, r.app, nil)
			harness.Publish(t, harness.Connect(t, srv, asPublisher), "news", "")
			harness.Next(t, sub)
		})
	}
}

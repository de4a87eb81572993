package security_test

import (
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The users that a callout has placed in another account are closed when the server would not accept their login any
// more, and stay otherwise.
func TestWithdrawnCalloutClosesItsUsers(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	auth, signer := newKey(t, nkeys.CreateAccount), newKey(t, nkeys.CreateAccount)
	asService, serviceUser := user(t, auth, nil)
	sentinel := jwt.NewUserClaims(newKey(t, nkeys.CreateUser).public)
	sentinel.BearerToken = true
	withSentinel := "default_sentinel: " + encode(t, sentinel, auth)
	app := r.account(t, r.app, "APP", nil)
	config := func(change func(c *jwt.AccountClaims)) string {
		return r.config(t, "MEMORY", r.app.public, app, auth.public, r.account(t, auth, "AUTH", func(c *jwt.AccountClaims) {
			c.EnableExternalAuthorization(serviceUser.public)
			c.Authorization.AllowedAccounts.Add(r.app.public)
			c.SigningKeys.Add(signer.public)
			change(c)
		}))
	}
	same := func(*jwt.AccountClaims) {}
	changed := func(change func(c *jwt.AccountClaims)) func() string {
		return func() string { return config(change) + withSentinel }
	}
	for name, next := range map[string]func() string{
		"callout dropped":     changed(func(c *jwt.AccountClaims) { c.Authorization = jwt.ExternalAuthorization{} }),
		"account not allowed": changed(func(c *jwt.AccountClaims) { c.Authorization.AllowedAccounts = nil }),
		"signer removed":      changed(func(c *jwt.AccountClaims) { c.SigningKeys.Remove(signer.public) }),
		"sentinel revoked":    changed(func(c *jwt.AccountClaims) { c.Revoke(sentinel.Subject) }),
		"account expires":     changed(func(c *jwt.AccountClaims) { c.Expires = time.Now().Unix() + 1 }),
		"account removed":     func() string { return r.config(t, "MEMORY", r.app.public, app) + withSentinel },
		"account not pinned":  func() string { return config(same) + withSentinel + "\nresolver_pinned_accounts: " + r.app.public },
		"sentinel removed":    func() string { return config(same) },
	} {
		t.Run(name, func(t *testing.T) {
			srv := harness.StartEmbedded(t, config(same)+withSentinel)
			s := &service{issuer: signer, signer: &r.app, judge: func(q *jwt.AuthorizationRequestClaims) (*jwt.UserClaims, string) {
				return jwt.NewUserClaims(q.UserNkey), ""
			}}
			s.run(t, harness.Connect(t, srv, asService, nats.NoReconnect()))
			options, gone := reportFirstError()
			placed := harness.Connect(t, srv, options...)
			asApp, _ := user(t, r.app, nil)
			bystander := harness.Connect(t, srv, asApp, nats.NoReconnect())

			srv.Reload(t, changed(func(c *jwt.AccountClaims) { c.Description = "harmless" })())
			harness.Flush(t, placed)
			srv.Reload(t, next())
			expectError(t, gone, "authorization violation")
			harness.Flush(t, bystander)
		})
	}
}

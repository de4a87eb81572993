package security_test

import (
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The account's current JWT decides who gets login requests, also among the clients that are connected already.
// Whoever is left out would have to ask the service, and is closed.
func TestAccountJWTDecidesWhoHearsLogins(t *testing.T) {
	r := newRealm(t)
	auth := newKey(t, nkeys.CreateAccount)
	srv := harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), auth.public, r.account(t, auth, "AUTH", nil)))
	asSystem, _ := user(t, r.system, nil)
	asService, serviceUser := user(t, auth, nil)
	asOther, otherUser := user(t, auth, nil)
	sentinel, _ := user(t, auth, func(c *jwt.UserClaims) { c.BearerToken = true })
	options, gone := reportFirstError()
	system, other := harness.Connect(t, srv, asSystem), harness.Connect(t, srv, append(options, asOther)...)
	s := &service{issuer: auth, judge: func(r *jwt.AuthorizationRequestClaims) (*jwt.UserClaims, string) {
		return jwt.NewUserClaims(r.UserNkey), ""
	}}
	s.run(t, harness.Connect(t, srv, asService))
	heard := harness.Subscribe(t, other, "$SYS.>")
	logIn := func(authUsers ...string) {
		push(t, system, r.account(t, auth, "AUTH", func(c *jwt.AccountClaims) { c.EnableExternalAuthorization(authUsers...) }))
		harness.Connect(t, srv, sentinel)
	}
	logIn(serviceUser.public, otherUser.public)
	harness.Next(t, heard) // the request
	harness.Next(t, heard) // the response

	logIn(serviceUser.public)
	expectError(t, gone, "authorization violation")
	if m, err := heard.NextMsg(0); err == nil {
		t.Errorf("the former auth user has got %q", m.Subject)
	}
}

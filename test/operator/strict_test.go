package operator_test

import (
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/test/harness"
)

// strictRealm returns a realm whose operator has strict_signing_key_usage.
func strictRealm(t *testing.T) *realm {
	r := newRealm(t)
	signer := newKey(t, nkeys.CreateOperator)
	c := jwt.NewOperatorClaims(r.operator.public)
	c.StrictSigningKeyUsage, c.SystemAccount = true, r.system.public
	c.SigningKeys.Add(signer.public)
	r.token, r.operator = encode(t, c, r.operator), signer
	return r
}

// Under a strict operator an account's identity key signs no users.
func TestStrictSigningKeys(t *testing.T) {
	r, signer := strictRealm(t), newKey(t, nkeys.CreateAccount)
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.SigningKeys.Add(signer.public)
	})))
	inApp := func(c *jwt.UserClaims) { c.IssuerAccount = r.app.public }
	signed, _ := user(t, signer, inApp)
	harness.Connect(t, srv, signed)
	for _, with := range []func(*jwt.UserClaims){nil, inApp} {
		byIdentity, _ := user(t, r.app, with)
		expectRefused(t, srv, byIdentity)
	}
}

// No server enforces the data limit of an account, and midge says so.
func TestDataLimitIsReported(t *testing.T) {
	r := newRealm(t)
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Limits.Data = 10 })))
	u, _ := user(t, r.app, nil)
	harness.Connect(t, srv, u)
	if n := strings.Count(srv.Log(), `the limit "data" is not enforced`); n != 1 {
		t.Errorf("%d warnings:\n%s", n, srv.Log())
	}
}

// A reload adds and removes default_sentinel, and closes the clients that it had let in. [C-18]
func TestSentinelReload(t *testing.T) {
	r := newRealm(t)
	config := r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", nil))
	c := jwt.NewUserClaims(newKey(t, nkeys.CreateUser).public)
	c.BearerToken = true
	srv := harness.StartEmbedded(t, config)
	u, _ := user(t, r.app, nil)
	known := harness.Connect(t, srv, u, nats.NoReconnect())
	srv.Reload(t, config+"\ndefault_sentinel: "+encode(t, c, r.app))
	options, errs := reportFirstError()
	harness.Connect(t, srv, options...)
	srv.Reload(t, config)
	expectError(t, errs, "authorization violation")
	expectRefused(t, srv)
	harness.Flush(t, known)
}

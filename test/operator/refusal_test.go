package operator_test

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/test/harness"
)

func TestCommandSaysWhyItsJWTIsRefused(t *testing.T) {
	t.Parallel()
	r, full, files := newRealm(t), newKey(t, nkeys.CreateAccount), make(map[string]string)
	for want, with := range map[string]func(*jwt.UserClaims){
		`the JWT of user "w" expired at 2001-09-09T01:46:40Z`: func(c *jwt.UserClaims) { c.Name, c.Expires = "w", 1e9 },
		"is not valid before":                       func(c *jwt.UserClaims) { c.NotBefore = time.Now().Add(time.Hour).Unix() },
		`allows only the connection types ["MQTT"]`: func(c *jwt.UserClaims) { c.AllowedConnectionTypes.Add(jwt.ConnectionTypeMqtt) },
		`only from ["192.0.2.0/24"]`:                func(c *jwt.UserClaims) { c.Src.Add("192.0.2.0/24") },
	} {
		files[want], _ = writeCredentials(t, r.app, with)
	}
	var revoked string
	files["the user is revoked"], revoked = writeCredentials(t, r.app, func(*jwt.UserClaims) {})
	second, _ := writeCredentials(t, full, func(*jwt.UserClaims) {})
	files["account has as many connections as it may have"] = second
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY",
		r.app.public, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.Revoke(revoked) }),
		full.public, r.account(t, full, "FULL", func(c *jwt.AccountClaims) { c.Limits.Conn = 1 })))
	harness.Connect(t, srv, nats.UserCredentials(second))
	for want, file := range files {
		c := harness.StartCommand(t, "explain", "--stream", "S", "-s", srv.URL(), "--creds", file, "--timeout", "1m")
		if status := c.Wait(t); status != 2 || !strings.Contains(c.Stderr(), want) {
			t.Errorf("status %d and %q, want 2 and %q", status, c.Stderr(), want)
		}
	}
}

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

func TestCommandSaysWhyItsJWTIsRefused(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	full := newKey(t, nkeys.CreateAccount)
	files := make(map[string]string)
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

// A consumer's explanation names a client that was closed for its credentials, and that cannot come back. [I-10]
func TestConsumerOfRefusedClient(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	account := func(revoked ...string) string {
		return r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
			c.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}
			for _, key := range revoked {
				c.Revoke(key)
			}
		})
	}
	resolver := fmt.Sprintf("{ type: full, dir: %q }", t.TempDir())
	srv := harness.StartEmbedded(t, r.config(t, resolver, r.app.public, account())+fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir()))
	admin, _ := writeCredentials(t, r.app, func(*jwt.UserClaims) {})
	js, err := harness.Connect(t, srv, nats.UserCredentials(admin)).JetStream(nats.MaxWait(time.Minute))
	check(t, err)
	_, err = js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s"}})
	check(t, err)
	_, err = js.AddConsumer("S", &nats.ConsumerConfig{Durable: "c", DeliverSubject: "to", AckPolicy: nats.AckNonePolicy})
	check(t, err)
	explain := func(want string) (out string) {
		t.Helper()
		harness.WaitUntil(t, "the explanation has "+want, func() bool {
			_, err := js.Publish("s", nil)
			check(t, err)
			c := harness.StartCommand(t, "explain", "--stream", "S", "--consumer", "c", "-s", srv.URL(), "--creds", admin)
			c.Wait(t)
			out = c.Stdout()
			return strings.Contains(out, want)
		})
		t.Log(out)
		return out
	}

	// Only who has the user's key can make the account hear of a refusal.
	expired := func(c *jwt.UserClaims) { c.Name, c.Expires = "old", 1e9 }
	old, _ := user(t, r.app, expired)
	expectRefused(t, srv, old, nats.Name("batch"))
	stolen := jwt.NewUserClaims(newKey(t, nkeys.CreateUser).public)
	expired(stolen)
	expectRefused(t, srv, credentials(encode(t, stolen, r.app), newKey(t, nkeys.CreateUser)), nats.Name("thief"))
	if out := explain(`The account's client "batch" (user old`); !strings.Contains(out, "its credentials have expired") {
		t.Error(out)
	}

	worker, workerKey := user(t, r.app, func(c *jwt.UserClaims) { c.Name = "w" })
	harness.Next(t, harness.Subscribe(t, harness.Connect(t, srv, worker, nats.Name("worker"), nats.NoReconnect()), "to"))
	sys, _ := user(t, r.system, nil)
	push(t, harness.Connect(t, srv, sys), account(workerKey.public))
	explain(`Its last client "worker" (user w`)
	expectRefused(t, srv, worker, nats.Name("worker"))
	if out := explain("It was refused when it tried to connect"); strings.Count(out, "its user is revoked") != 2 ||
		!strings.Contains(out, "Remedy: Issue new") {
		t.Error(out)
	}
}

package security_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// An operator's accounts reach JetStream by the server's domain, as configured accounts do. [J-122]
func TestDomainOfJWTAccounts(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	app := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}
	})
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, app)+fmt.Sprintf("jetstream { store_dir: %q, domain: hub }", t.TempDir()))
	asApp, _ := user(t, r.app, nil)
	js, err := jetstream.NewWithDomain(harness.Connect(t, srv, asApp), "hub")
	check(t, err)
	bucket, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "B", Storage: jetstream.MemoryStorage})
	check(t, err)
	_, err = bucket.PutString(t.Context(), "k", "v")
	check(t, err)
	if entry, err := bucket.Get(t.Context(), "k"); err != nil || string(entry.Value()) != "v" {
		t.Errorf("entry %v, %v", entry, err)
	}
}

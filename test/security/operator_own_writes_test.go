package security_test

import (
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A get sees the put before it in an account of an operator, on each server. [JC-83]
func TestOwnWritesInOperatorMode(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	app := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}
	})
	as, _ := user(t, r.app, nil)
	servers := r.startCluster(t, app, "sync_interval: 1m")
	for _, srv := range servers {
		js, err := harness.Connect(t, srv, as).JetStream()
		if err != nil {
			t.Fatal(err)
		}
		var kv nats.KeyValue
		harness.WaitUpTo(t, time.Minute, "three replicas serve direct gets", func() bool {
			kv, err = js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "B", Replicas: 3})
			if err != nil {
				return false
			}
			var subsz struct{ Total int }
			harness.GetJSON(t, srv, "/subsz?subs=1&acc="+r.app.public+"&test=$JS.API.DIRECT.GET.KV_B", &subsz)
			return subsz.Total >= 4 // with the account's own subscription to the whole API
		})
		for i := range 200 {
			revision, err := kv.Put("k", nil)
			if err != nil {
				t.Fatal(err)
			}
			if e, err := kv.Get("k"); err != nil || e.Revision() != revision {
				t.Fatalf("get %d after revision %d: %+v, %v", i, revision, e, err)
			}
		}
	}
}

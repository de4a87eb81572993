package security_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// An account has tiers for two and three replicas, and none for one. Each tier applies to its own streams: to their
// storage, in account info, and when a stream is scaled from the other tier. [JC-65]
func TestTiersOfReplicatedStreams(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	claims := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Limits.JetStreamLimits = jwt.JetStreamLimits{}
		c.Limits.JetStreamTieredLimits = jwt.JetStreamTieredLimits{
			"R2": {DiskStorage: 1 << 20, Streams: -1, Consumer: -1},
			"R3": {DiskStorage: 10_000, Streams: -1, Consumer: 1},
		}
	})
	srv := r.startCluster(t, claims, "")[2]
	asApp, _ := user(t, r.app, nil)
	nc := harness.Connect(t, srv, asApp)
	js, err := nc.JetStream(nats.MaxWait(timeout))
	if err != nil {
		t.Fatal(err)
	}
	expect := func(what string, err error, want string) {
		t.Helper()
		if got := fmt.Sprint(err); !strings.Contains(got, want) {
			t.Fatalf("%s: %s, want %s", what, got, want)
		}
	}
	two := &nats.StreamConfig{Name: "TWO", Replicas: 2, MaxBytes: 100_000}
	for _, c := range []*nats.StreamConfig{{Name: "THREE", Replicas: 3}, two} {
		harness.WaitUntil(t, "stream "+c.Name+" is made", func() bool {
			_, err := js.AddStream(c, nats.MaxWait(2*time.Second)) // the cluster may not respond yet
			return err == nil
		})
	}
	_, err = js.Publish("TWO", make([]byte, 50_000))
	expect("a large message with two replicas", err, "<nil>")
	_, err = js.Publish("THREE", make([]byte, 6000))
	expect("a small one with three", err, "<nil>")
	// The other servers have yet to report their replicas, and the record of a refusal counts them anyway. [I-1]
	_, err = js.Publish("THREE", make([]byte, 5000))
	expect("another right after it", err, "resource limits exceeded for account")
	if found := harness.Request(t, nc, "$JS.API.DROPS.FIND", `{"subject":"THREE"}`).Data; !strings.Contains(string(found),
		"tier R3 is 10000 bytes, of which 60") {
		t.Errorf("the record lacks the usage: %s", found)
	}
	_, err = js.AddConsumer("THREE", &nats.ConsumerConfig{Durable: "A"})
	expect("the first consumer", err, "<nil>")
	_, err = js.AddConsumer("THREE", &nats.ConsumerConfig{Durable: "B"})
	expect("the second consumer", err, "maximum consumers limit reached")

	harness.WaitUntil(t, "each tier has its own stream, with all replicas", func() bool {
		info, err := js.AccountInfo()
		if err != nil {
			return false
		}
		r2, r3 := info.Tiers["R2"], info.Tiers["R3"]
		return r2.Streams == 1 && r2.Store/50_000 == 2 && r2.ReservedStore == 100_000 && r3.Streams == 1 && r3.Store/6000 == 3 && r3.Consumers == 1
	})
	_, err = js.Publish("THREE", make([]byte, 9000))
	expect("more than the tier has left", err, "resource limits exceeded for account")
	two.Replicas = 3
	_, err = js.UpdateStream(two)
	expect("growing into the small tier", err, "insufficient storage resources available")
}

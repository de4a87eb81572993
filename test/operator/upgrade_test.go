package operator_test

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/test/harness"
)

// A cluster of the last release is upgraded one server at a time while a client publishes to a
// replicated stream. Streams can be created at each step, and nothing acknowledged is lost. [P-32]
func TestRollingUpgrade(t *testing.T) {
	t.Run("configured accounts", func(t *testing.T) {
		upgradeUnderLoad(t, nats.UserInfo("a", "a"), func(int) string {
			return "system_account: SYS\naccounts { A { jetstream: enabled, users: [{user: a, password: a}] }, SYS {} }\n"
		})
	})
	t.Run("operator mode", func(t *testing.T) {
		r := newRealm(t)
		app := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
			c.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}
		})
		as, _ := user(t, r.app, nil)
		tokens := [3]string{t.TempDir(), t.TempDir(), t.TempDir()}
		upgradeUnderLoad(t, as, func(i int) string { return r.config(t, fullResolverConfig(tokens[i]), r.app.public, app) })
	})
}

func upgradeUnderLoad(t *testing.T, as nats.Option, accounts func(server int) string) {
	var servers [3]harness.Server
	stores := [3]string{t.TempDir(), t.TempDir(), t.TempDir()}
	config := func(i int) string {
		return accounts(i) + fmt.Sprintf(`server_name: N%d
			jetstream { store_dir: %q, cluster_size: 3 }`, i, stores[i]) + harness.Cluster{}.WithRoutesTo(servers[:i]...).WithRoutesTo(servers[i+1:]...).String()
	}
	for i := range servers {
		servers[i] = harness.StartMidgeRelease(t, harness.LastRelease, config(i))
	}
	js, err := harness.Connect(t, servers[0], as, nats.DontRandomize(), nats.MaxReconnects(-1), nats.ReconnectWait(20*time.Millisecond)).
		JetStream(nats.MaxWait(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	settle := func(stream string) {
		for i, srv := range servers {
			harness.WaitUpTo(t, time.Minute, fmt.Sprintf("N%d is healthy", i), func() bool {
				code, _ := harness.Get(t, srv, "/healthz")
				return code == http.StatusOK
			})
		}
		for _, name := range []string{"LOAD", stream} {
			harness.WaitUpTo(t, time.Minute, name+" has three current replicas", func() bool {
				if _, err := js.AddStream(&nats.StreamConfig{Name: name, Replicas: 3}); err != nil {
					return false
				}
				info, err := js.StreamInfo(name)
				return err == nil && len(info.Cluster.Replicas) == 2 && info.Cluster.Replicas[0].Current && info.Cluster.Replicas[1].Current
			})
		}
	}
	settle("BEFORE")

	var acknowledged atomic.Int64
	var publisher sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer publisher.Wait()
	defer stop()
	publisher.Go(func() {
		for pace := time.Tick(2 * time.Millisecond); ctx.Err() == nil; <-pace {
			n := fmt.Sprint(acknowledged.Load() + 1)
			if _, err := js.Publish("LOAD", []byte(n), nats.MsgId(n)); err == nil {
				acknowledged.Add(1)
			}
		}
	})
	for i := range servers {
		servers[i].Stop(t)
		servers[i] = harness.StartBinary(t, config(i))
		settle(fmt.Sprint("STEP", i))
		from := acknowledged.Load()
		harness.WaitUpTo(t, time.Minute, "publishes continue", func() bool { return acknowledged.Load() > from+20 })
	}
	stop()
	publisher.Wait()

	sub, err := js.SubscribeSync("LOAD", nats.OrderedConsumer())
	if err != nil {
		t.Fatal(err)
	}
	for n := range acknowledged.Load() {
		harness.Expect(t, sub, "LOAD", fmt.Sprint(n+1))
	}
}

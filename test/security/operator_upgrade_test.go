package security_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A cluster of the last release, with TLS on its routes, is upgraded one server at a time while clients publish,
// consume, write to a bucket, and create and delete streams, and devices exchange messages. Nothing acknowledged is
// lost or repeated. [P-32] [JC-115]
func TestRollingUpgrade(t *testing.T) {
	t.Run("configured accounts", func(t *testing.T) {
		upgradeUnderLoad(t, nats.UserInfo("a", "a"), harness.MQTTOptions{Resume: true, User: "a", Password: "a"}, func(int) string {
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
		upgradeUnderLoad(t, as, bearerDevice(t, r.app, nil), func(i int) string { return r.config(t, fullResolverConfig(tokens[i]), r.app.public, app) })
	})
}

func upgradeUnderLoad(t *testing.T, as nats.Option, device harness.MQTTOptions, accounts func(server int) string) {
	var servers [3]harness.Server
	stores := [3]string{t.TempDir(), t.TempDir(), t.TempDir()}
	mqttAddrs := []string{harness.FreeAddr(t), harness.FreeAddr(t), harness.FreeAddr(t)}
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "server", "")
	cluster := harness.Cluster{Options: fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q }", cert, key, ca.File)}
	config := func(i int) string {
		return accounts(i) + cluster.WithRoutesTo(servers[:i]...).WithRoutesTo(servers[i+1:]...).String() + fmt.Sprintf(`
			server_name: N%d
			jetstream { store_dir: %q, cluster_size: 3 }
			mqtt { listen: %q, stream_replicas: 3, ack_wait: 1s }`, i, stores[i], mqttAddrs[i])
	}
	awaitHealth := func() {
		for i, srv := range servers {
			harness.WaitUpTo(t, time.Minute, fmt.Sprintf("N%d is healthy", i), func() bool {
				code, _ := harness.Get(t, srv, "/healthz")
				return code == http.StatusOK
			})
		}
	}
	for i := range servers {
		servers[i] = harness.StartLastRelease(t, config(i))
	}
	awaitHealth()
	nc := harness.Connect(t, servers[0], as, nats.MaxReconnects(-1), nats.ReconnectWait(20*time.Millisecond))
	load := harness.StartLoad(t, nc, "LOAD")
	devices := startDevices(t, mqttAddrs, device)
	awaitProgress := func() {
		load.AwaitProgress()
		devices.awaitProgress()
	}
	awaitProgress()
	for i := range servers {
		servers[i].Stop(t)
		awaitProgress()
		servers[i] = harness.StartBinary(t, config(i))
		awaitHealth()
		awaitProgress()
	}
	for range 3 { // enough for a stream to be created and deleted
		awaitProgress()
	}
	devices.check()
	load.Check()
}

// deviceLoad is three devices with persistent sessions. Two publish with QoS 1 and 2, and the third subscribes.
type deviceLoad struct {
	*harness.DeviceLedger
	t *testing.T
}

func startDevices(t *testing.T, addrs []string, o harness.MQTTOptions) deviceLoad {
	l := deviceLoad{harness.NewDeviceLedger(), t}
	l.StayConnected, o.ID = true, "subscriber"
	harness.WaitUpTo(t, time.Minute, "the device subscribes", func() bool {
		c, err := harness.DialMQTT(addrs[0], o)
		if err != nil {
			return false
		}
		defer func() { _ = c.Close() }() // the server may have closed it
		return c.Connack.Code == 0 && c.Exchange(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: "q/+", QoS: 2}, harness.MQTTSuback) == nil
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	for qos := range byte(3) {
		r := rand.New(rand.NewPCG(0, uint64(qos)))
		o, serve := o, l.Subscriber(r)
		if qos > 0 {
			o.ID, serve = fmt.Sprint("publisher", qos), l.Publisher(r, qos)
		}
		running.Go(func() { harness.RunDevice(ctx, t, r, addrs, o, serve) })
	}
	return l
}

func (l deviceLoad) await(what string, condition func() bool) {
	l.t.Helper()
	harness.WaitUpTo(l.t, time.Minute, what, func() (ok bool) {
		l.With(func() { ok = condition() })
		return ok
	})
}

func (l deviceLoad) awaitProgress() {
	l.t.Helper()
	var acked [3]int
	l.With(func() { acked = l.Acked })
	l.await("new messages reach the device", func() bool { return l.Received[1][acked[1]+1] > 0 && l.Received[2][acked[2]+1] > 0 })
}

// check stops the publishers. Each acknowledged message must arrive, and one of QoS 2 only once.
func (l deviceLoad) check() {
	l.t.Helper()
	l.With(func() { l.Finish = true })
	l.await("the publishers end", func() bool { return l.Finished == 2 })
	l.await("all messages reach the device", func() bool { return len(l.Received[1]) == l.Acked[1] && len(l.Received[2]) == l.Acked[2] })
	l.With(func() {
		l.t.Logf("devices: %d messages of QoS 1, %d of QoS 2", l.Acked[1], l.Acked[2])
		for n, times := range l.Received[2] {
			if times > 1 {
				l.t.Errorf("message %d of QoS 2 arrived %d times", n, times)
			}
		}
	})
}

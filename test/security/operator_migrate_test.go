package security_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// midge, started in the place of a nats-server in operator mode, has the accounts that were pushed to that server, and
// their streams, whose directories are named by the accounts' keys. Then nats-server takes its place again, and finds
// its files unchanged.
func TestMigrationFromNATSServer(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, start harness.Starter) {
		r, dir := newRealm(t), t.TempDir()
		config := r.config(t, fmt.Sprintf(`{ type: full, dir: %q, allow_delete: true }`, filepath.Join(dir, "jwt"))) +
			fmt.Sprintf("jetstream { store_dir: %q, key: secret }\n", filepath.Join(dir, "store"))
		admin, _ := user(t, r.system, nil)
		client, _ := user(t, r.app, nil)

		old := start(t, config)
		push(t, harness.Connect(t, old, admin), r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
			c.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: 1 << 20, MemoryStorage: 1 << 20, Streams: 3, Consumer: 5}
		}))
		js := streams(t, old, client)
		bucket, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "settings"})
		check(t, err)
		_, err = bucket.PutString(t.Context(), "colour", "green")
		check(t, err)
		_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}, Retention: jetstream.WorkQueuePolicy})
		check(t, err)
		_, err = js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "packer"})
		check(t, err)
		for n := range 3 {
			_, err := js.Publish(t.Context(), fmt.Sprintf("orders.%d", n), nil)
			check(t, err)
		}
		consumeNextOrder(t, js, "orders.0")
		js.Conn().Close()
		old.Stop(t)
		left := filesIn(t, dir)

		srv := harness.StartBinary(t, config)
		js = streams(t, srv, client)
		consumeNextOrder(t, js, "orders.1")
		info, err := js.AccountInfo(t.Context())
		check(t, err)
		if info.Streams != 2 || info.Limits.MaxStreams != 3 || info.Limits.MaxStore != 1<<20 {
			t.Errorf("the account has %+v", info)
		}
		bucket, err = js.KeyValue(t.Context(), "settings")
		check(t, err)
		if v, err := bucket.Get(t.Context(), "colour"); err != nil || string(v.Value()) != "green" {
			t.Errorf("the bucket has %v, %v", v, err)
		}
		js.Conn().Close()
		srv.Stop(t)
		for name, text := range left {
			if now, err := os.ReadFile(name); err != nil || string(now) != text {
				t.Errorf("%s is changed or gone: %v", name, err)
			}
		}

		consumeNextOrder(t, streams(t, start(t, config), client), "orders.1") // nats-server does not know that midge consumed this order
	})
}

// streams connects to an account's streams.
func streams(t *testing.T, srv harness.Server, as nats.Option) jetstream.JetStream {
	t.Helper()
	js, err := jetstream.New(harness.Connect(t, srv, as))
	check(t, err)
	return js
}

// consumeNextOrder consumes and acknowledges the next message of the stream ORDERS, and checks its subject.
func consumeNextOrder(t *testing.T, js jetstream.JetStream, subject string) {
	t.Helper()
	c, err := js.Consumer(t.Context(), "ORDERS", "packer")
	check(t, err)
	m, err := c.Next(jetstream.FetchMaxWait(10 * time.Second))
	check(t, err)
	check(t, m.DoubleAck(t.Context()))
	if m.Subject() != subject {
		t.Errorf("the next order is %s, want %s", m.Subject(), subject)
	}
}

// filesIn reads all files below a directory.
func filesIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	check(t, filepath.WalkDir(dir, func(name string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(name)
		files[name] = string(text)
		return err
	}))
	return files
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

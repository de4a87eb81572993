package sandbox_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/sandbox"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// timeout bounds the waits for events that must happen.
const timeout = 30 * time.Second

const accounts = `
accounts {
	A { jetstream: true, mappings { old: new }, users: [{user: a, password: a}, {user: mute, password: mute, permissions: {publish: {deny: ">"}}}] }
	B { users: [{user: b, password: b}] }
	SYS { users: [{user: sys, password: sys}] }
}
system_account: SYS
no_auth_user: a
`

// cluster is a sandbox with its servers, which are named n0, n1 and so on.
type cluster struct {
	*sandbox.Sandbox
	t       *testing.T
	configs []string // file names
	servers []*server.Server
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// startCluster makes the test parallel, and starts n servers with JetStream.
func startCluster(t *testing.T, n int) *cluster {
	t.Helper()
	t.Parallel()
	c := &cluster{Sandbox: sandbox.New(1), t: t}
	routes := make([]string, n)
	for i := range routes {
		routes[i] = harness.FreeAddr(t)
	}
	for _, listen := range routes {
		config := fmt.Sprintf("jetstream { store_dir: %q }\n", t.TempDir())
		if n > 1 {
			config += harness.Cluster{Listen: listen, Routes: routes}.String()
		}
		c.add(config)
	}
	harness.WaitUntil(t, "JetStream is ready", func() bool {
		return n == 1 || slices.ContainsFunc(c.servers, func(s *server.Server) bool { return len(s.JetStreamClusterPeers()) == n })
	})
	return c
}

// add starts another server.
func (c *cluster) add(config string) {
	i, name := len(c.servers), filepath.Join(c.t.TempDir(), "server.conf")
	check(c.t, os.WriteFile(name, fmt.Appendf(nil, "server_name: n%d\nlisten: 127.0.0.1:-1\n%s%s", i, accounts, config), 0o600))
	c.configs, c.servers = append(c.configs, name), append(c.servers, nil)
	c.start(i)
}

func (c *cluster) start(i int) {
	opts := testutil.Must(server.ProcessConfigFile(c.configs[i]))
	opts.NoSigs = true
	s := testutil.Must(server.NewSandboxServer(opts, c.Sandbox))
	c.servers[i] = s
	s.Start()
	c.t.Cleanup(s.Shutdown)
	check(c.t, s.StartError())
}

func (c *cluster) connect(i int, name string, opts ...nats.Option) *nats.Conn {
	opts = append(opts, nats.Name(name), nats.NoReconnect(), nats.Timeout(timeout), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	nc := testutil.Must(nats.Connect(c.servers[i].ClientURL(), opts...))
	c.t.Cleanup(nc.Close)
	return nc
}

// addStream creates the stream S for the subjects "s.>", with a replica on each server.
func (c *cluster) addStream(nc *nats.Conn, cfg nats.StreamConfig) nats.JetStreamContext {
	js := testutil.Must(nc.JetStream(nats.MaxWait(timeout)))
	cfg.Name = "S"
	cfg.Subjects = []string{"s.>"}
	cfg.Replicas = len(c.servers)
	harness.WaitUntil(c.t, "the stream is created", func() bool {
		_, err := js.AddStream(&cfg)
		return err == nil
	})
	return js
}

func (c *cluster) inject(f sandbox.Fault) sandbox.Fault { return testutil.Must(c.Faults.Add(f)) }

// recorded waits until the record has n messages with the subject, and knows their outcomes.
func (c *cluster) recorded(subject string, n int) (list []sandbox.Message) {
	c.t.Helper()
	harness.WaitUntil(c.t, "the outcomes are known", func() bool {
		list = testutil.Must(c.Record.Messages(c.t.Context(), sandbox.Query{Subject: subject, Count: n, Wait: timeout}))
		return !slices.ContainsFunc(list, func(m sandbox.Message) bool { return m.Outcome == sandbox.Pending || m.Outcome == sandbox.Unknown })
	})
	expect(c.t, "recorded messages", len(list), n)
	return list
}

func subscribe(t *testing.T, nc *nats.Conn, subject string) *nats.Subscription {
	t.Helper()
	sub := testutil.Must(nc.SubscribeSync(subject))
	check(t, nc.FlushTimeout(timeout))
	return sub
}

// publish publishes one message for each byte of payloads.
func publish(t *testing.T, nc *nats.Conn, subject, payloads string) {
	t.Helper()
	for _, b := range []byte(payloads) {
		check(t, nc.Publish(subject, []byte{b}))
	}
	check(t, nc.FlushTimeout(timeout))
}

// receive returns the joined payloads of the next n messages.
func receive(t *testing.T, sub *nats.Subscription, n int) string {
	t.Helper()
	var all []byte
	for range n {
		m, err := sub.NextMsg(timeout)
		check(t, err)
		all = append(all, m.Data...)
	}
	return string(all)
}

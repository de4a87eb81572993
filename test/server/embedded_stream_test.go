package server_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

// legacyJetStream returns the legacy JetStream API of nats.go, which most tests use.
func legacyJetStream(t *testing.T, nc *nats.Conn) nats.JetStreamContext {
	t.Helper()
	js, err := nc.JetStream(nats.MaxWait(20 * time.Second))
	if err != nil {
		t.Fatal(err)
	}
	return js
}

// storeMessage publishes a message to the stream ORDERS, and creates the stream if it does not exist.
func storeMessage(t *testing.T, s *server.Server) {
	t.Helper()
	js := legacyJetStream(t, connectTo(t, s))
	if _, err := js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish("orders.1", []byte("x")); err != nil {
		t.Fatal(err)
	}
}

// countStoredMessages returns how many messages the stream has, -1 without one.
func countStoredMessages(t *testing.T, s *server.Server) int {
	t.Helper()
	info, err := legacyJetStream(t, connectTo(t, s)).StreamInfo("ORDERS")
	if err != nil {
		return -1
	}
	return int(info.State.Msgs)
}

// A server that is restarted with the previous one's options has its port and its streams, however the test names
// their directory.
func TestRestartWithStreams(t *testing.T) {
	for name, again := range map[string]func(s *server.Server, opts server.Options) server.Options{
		"same options": func(_ *server.Server, opts server.Options) server.Options { return opts },
		"directory of the streams": func(s *server.Server, _ server.Options) server.Options {
			opts := test.DefaultTestOptions
			fmt.Sscanf(s.ClientURL(), "nats://127.0.0.1:%d", &opts.Port)
			opts.JetStream, opts.StoreDir = true, s.JetStreamConfig().StoreDir
			return opts
		},
	} {
		t.Run(name, func(t *testing.T) {
			opts := test.DefaultTestOptions
			opts.Port = freePort(t)
			opts.JetStream = true
			opts.StoreDir = t.TempDir()
			s := test.RunServer(&opts)
			storeMessage(t, s)
			url := s.ClientURL()
			opts = again(s, opts)
			s.Shutdown()
			s = test.RunServer(&opts)
			defer s.Shutdown()
			if s.ClientURL() != url || countStoredMessages(t, s) != 1 {
				t.Errorf("at %s, before at %s; %d messages", s.ClientURL(), url, countStoredMessages(t, s))
			}
		})
	}
}

// Without a store_dir the default directory is used, or a new one while another server holds it. Each is found again
// after a restart. A new one without streams is removed. [E-3]
func TestNoStoreDir(t *testing.T) {
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	start := func() (*server.Server, *server.Options) {
		opts := test.DefaultTestOptions
		opts.Port, opts.JetStream = -1, true
		s := test.RunServer(&opts)
		t.Cleanup(s.Shutdown)
		return s, &opts
	}
	first, _ := start()
	if dir := first.StoreDir(); dir != filepath.Join(temporary, "nats", "jetstream") {
		t.Errorf("the first server has %s", dir)
	}
	storeMessage(t, first)
	second, opts := start()
	if second.StoreDir() == first.StoreDir() || countStoredMessages(t, second) != -1 {
		t.Errorf("the second server has %s with %d messages", second.StoreDir(), countStoredMessages(t, second))
	}
	storeMessage(t, second)
	third, _ := start()
	third.Shutdown()

	second.Shutdown()
	second = test.RunServer(opts)
	defer second.Shutdown()
	if countStoredMessages(t, second) != 1 {
		t.Error("the second server does not find its streams again")
	}
	first.Shutdown()
	first, _ = start()
	if countStoredMessages(t, first) != 1 {
		t.Error("the first server does not find its streams again")
	}
	if dirs, err := os.ReadDir(temporary); err != nil || len(dirs) != 2 {
		t.Errorf("directories %v, %v", dirs, err)
	}
}

// Three servers of a cluster in one process; one of them has the streams.
func TestClusterInOneProcess(t *testing.T) {
	var all []*server.Server
	routes := ""
	for n := range 3 {
		opts := test.DefaultTestOptions
		opts.Port = -1
		opts.JetStream = true
		opts.StoreDir = t.TempDir()
		opts.ServerName = fmt.Sprintf("n%d", n)
		opts.Cluster = server.ClusterOpts{Name: "testing", Host: "127.0.0.1", Port: -1}
		opts.Routes = server.RoutesFromStr(routes)
		s := test.RunServer(&opts)
		defer s.Shutdown()
		routes = fmt.Sprintf("nats://%s", s.ClusterAddr())
		all = append(all, s)
	}
	leaders := func() (n int) {
		for _, s := range all {
			if s.JetStreamIsLeader() {
				n++
			}
		}
		return n
	}
	harness.WaitUntil(t, "the cluster is whole, and has a leader", func() bool {
		for _, s := range all {
			if s.NumRoutes() < len(all)-1 {
				return false
			}
		}
		return leaders() == 1
	})
	storeMessage(t, all[0])
	if n := countStoredMessages(t, all[2]); n != 1 {
		t.Errorf("%d messages by another server", n)
	}
}

// Streams are switched on and off while the server runs, and stay on the disk.
func TestEnableAndDisableJetStream(t *testing.T) {
	opts := test.DefaultTestOptions
	opts.Port = -1
	s := test.RunServer(&opts)
	defer s.Shutdown()
	config := &server.JetStreamConfig{StoreDir: t.TempDir(), MaxMemory: 1 << 20}
	for range 2 {
		if err := s.EnableJetStream(config); err != nil {
			t.Fatal(err)
		}
		if err := s.EnableJetStream(nil); err == nil {
			t.Error("streams were switched on twice")
		}
		if countStoredMessages(t, s) == -1 {
			storeMessage(t, s)
		}
		config = s.JetStreamConfig() // enabling JetStream with this configuration finds the same streams
		if config.MaxMemory != 1<<20 {
			t.Errorf("configuration %+v", config)
		}
		if err := s.DisableJetStream(); err != nil {
			t.Fatal(err)
		}
		if _, err := legacyJetStream(t, connectTo(t, s)).AccountInfo(); err == nil {
			t.Error("the API responds after it was switched off")
		}
	}
	if err := s.EnableJetStream(config); err != nil {
		t.Fatal(err)
	}
	if n := countStoredMessages(t, s); n != 1 {
		t.Errorf("%d messages", n)
	}
}

// Accounts created in Go get JetStream once it is enabled for them on the running server.
func TestAccountWithStreams(t *testing.T) {
	shop, other := server.NewAccount("SHOP"), server.NewAccount("OTHER")
	opts := test.DefaultTestOptions
	opts.Port = -1
	opts.JetStream = true
	opts.StoreDir = t.TempDir()
	opts.Accounts = []*server.Account{shop, other}
	opts.Users = []*server.User{
		{Username: "shop", Password: "p", Account: shop}, {Username: "other", Password: "p", Account: other}, {Username: "global", Password: "p"},
	}
	s := test.RunServer(&opts)
	defer s.Shutdown()
	has := func(user string) bool {
		_, err := legacyJetStream(t, connectTo(t, s, nats.UserInfo(user, "p"))).AccountInfo()
		return err == nil
	}
	if has("shop") || !has("global") {
		t.Errorf("streams before: shop %v, global %v", has("shop"), has("global"))
	}
	acc, err := s.LookupAccount("SHOP")
	if err != nil {
		t.Fatal(err)
	}
	if err := acc.EnableJetStream(nil, nil); err != nil {
		t.Fatal(err)
	}
	if !has("shop") || has("other") || !has("global") {
		t.Errorf("streams after: shop %v, other %v, global %v", has("shop"), has("other"), has("global"))
	}
	if _, err := s.LookupAccount("NONE"); err == nil || err.Error() != "account missing" {
		t.Errorf("an account that is not there: %v", err)
	}
	if err := shop.EnableJetStream(nil, nil); err == nil {
		t.Error("an account of no server has streams")
	}
}

// The limits that a program gives to Account.EnableJetStream are enforced, and survive a reload. The call fails while
// the server has JetStream disabled. [embedded.md 2]
func TestAccountLimitsFromProgram(t *testing.T) {
	shop := server.NewAccount("SHOP")
	opts := test.DefaultTestOptions
	opts.Port, opts.StoreDir = -1, t.TempDir()
	opts.Accounts, opts.Users = []*server.Account{shop}, []*server.User{{Username: "shop", Password: "p", Account: shop}}
	s := harness.StartWithOptions(t, &opts)
	acc, err := s.LookupAccount("SHOP")
	if err != nil {
		t.Fatal(err)
	}
	limits := map[string]server.JetStreamAccountLimits{"": {MaxMemory: 1 << 20, MaxStore: -1, MaxStreams: 1, MaxConsumers: -1}}
	if err := acc.EnableJetStream(limits, nil); err == nil || err.Error() != "jetstream not enabled" {
		t.Errorf("on a server without JetStream: %v", err)
	}
	opts.JetStream = true
	if err := s.ReloadOptions(&opts); err != nil {
		t.Fatal(err)
	}
	if err := acc.EnableJetStream(limits, nil); err != nil {
		t.Fatal(err)
	}
	js := legacyJetStream(t, connectTo(t, s, nats.UserInfo("shop", "p")))
	if _, err := js.AddStream(&nats.StreamConfig{Name: "FIRST", Storage: nats.MemoryStorage}); err != nil {
		t.Fatal(err)
	}
	for _, when := range []string{"before", "after"} {
		_, err := js.AddStream(&nats.StreamConfig{Name: "SECOND", Storage: nats.MemoryStorage})
		if err == nil || !strings.Contains(err.Error(), "maximum number of streams") {
			t.Errorf("a second stream %s a reload: %v", when, err)
		}
		if err := s.ReloadOptions(&opts); err != nil {
			t.Fatal(err)
		}
	}
}

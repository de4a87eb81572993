package server_test

import (
	"fmt"
	"net"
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

// RunServerWithOptions starts a server. Many users' tests define a helper of this name.
func RunServerWithOptions(opts *server.Options) *server.Server { return test.RunServer(opts) }

func connectTo(t *testing.T, s *server.Server, options ...nats.Option) *nats.Conn {
	t.Helper()
	nc, err := nats.Connect(s.ClientURL(), options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return nc
}

// expectEcho fails unless a message comes back.
func expectEcho(t *testing.T, nc *nats.Conn) {
	t.Helper()
	sub := harness.Subscribe(t, nc, "echo")
	harness.Publish(t, nc, "echo", "hello")
	harness.Expect(t, sub, "echo", "hello")
}

// freePort returns an unused port that a server can listen on again after a restart.
func freePort(t *testing.T) int { return harness.FreePort(t) }

// Each of the ways in which users' tests start a server works. [embedded.md 4]
func TestWaysToRun(t *testing.T) {
	config := filepath.Join(t.TempDir(), "server.conf")
	if err := os.WriteFile(config, []byte("listen: 127.0.0.1:-1\nserver_name: configured"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, start := range map[string]func(t *testing.T) *server.Server{
		"RunServer": func(*testing.T) *server.Server {
			opts := test.DefaultTestOptions
			opts.Port = -1
			return test.RunServer(&opts)
		},
		"RunServerWithOptions": func(t *testing.T) *server.Server {
			opts := test.DefaultTestOptions
			opts.Port = freePort(t)
			opts.Cluster.Name = "testing"
			return RunServerWithOptions(&opts)
		},
		"RunRandClientPortServer": func(*testing.T) *server.Server { return test.RunRandClientPortServer() },
		"RunServerWithConfig": func(t *testing.T) *server.Server {
			s, opts := test.RunServerWithConfig(config)
			if url := fmt.Sprintf("nats://127.0.0.1:%d", opts.Port); url != s.ClientURL() || s.Name() != "configured" {
				t.Errorf("%s at %s, the options say %s", s.Name(), s.ClientURL(), url)
			}
			return s
		},
		"RunServerWithConfigOverrides": func(t *testing.T) *server.Server {
			called := false
			s, _ := test.RunServerWithConfigOverrides(config,
				func(o *server.Options) { o.ServerName = "changed" },
				func(s *server.Server) { called = !s.Running() })
			if s.Name() != "changed" || !called {
				t.Errorf("name %s, called before the start: %v", s.Name(), called)
			}
			return s
		},
		"NewServer and go Start": func(t *testing.T) *server.Server {
			ns, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, JetStream: true, StoreDir: t.TempDir()})
			if err != nil {
				t.Fatal(err)
			}
			go ns.Start()
			if !ns.ReadyForConnections(10 * time.Second) {
				t.Fatal("no server")
			}
			return ns
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t)
			defer s.Shutdown()
			expectEcho(t, connectTo(t, s))
		})
	}
}

// The default server listens at the clients' default URL.
func TestRunDefaultServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:4222")
	if err != nil {
		t.Skipf("SKIPPED: somebody else has the port: %v", err)
	}
	l.Close()
	s := test.RunDefaultServer()
	defer s.Shutdown()
	nc, err := nats.Connect(nats.DefaultURL)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	expectEcho(t, nc)
	if nc.ConnectedClusterName() == "" {
		t.Error("the client is told no name of a cluster")
	}
}

// Options that cannot be used cause a panic with the reason.
func TestRunPanics(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for want, run := range map[string]func(){
		"max_payload":  func() { test.RunServer(&server.Options{Port: -1, MaxPayload: 1000, MaxPending: 10}) },
		"no such file": func() { test.RunServerWithConfig(filepath.Join(t.TempDir(), "none.conf")) },
		"address already in use": func() {
			opts := test.DefaultTestOptions
			opts.Port = l.Addr().(*net.TCPAddr).Port
			test.RunServer(&opts)
		},
	} {
		func() {
			defer func() {
				if why := fmt.Sprint(recover()); !strings.Contains(why, want) {
					t.Errorf("panic with %s, want %s", why, want)
				}
			}()
			run()
		}()
	}
}

// The server writes the random ports that it chose into the caller's options, except for the monitoring port. [E-2]
func TestChosenPorts(t *testing.T) {
	opts := server.Options{
		Host: "127.0.0.1", Port: -1, HTTPPort: -1, ServerName: "s", NoSigs: true,
		Cluster:   server.ClusterOpts{Name: "c", Host: "127.0.0.1", Port: -1},
		Gateway:   server.GatewayOpts{Name: "c", Host: "127.0.0.1", Port: -1},
		LeafNode:  server.LeafNodeOpts{Host: "127.0.0.1", Port: -1},
		Websocket: server.WebsocketOpts{Host: "127.0.0.1", Port: -1, NoTLS: true},
		Accounts:  []*server.Account{server.NewAccount("SYS")}, SystemAccount: "SYS",
	}
	s := test.RunServer(&opts)
	defer s.Shutdown()
	for what, port := range map[string]int{
		"client": opts.Port, "cluster": opts.Cluster.Port, "gateway": opts.Gateway.Port, "leafnode": opts.LeafNode.Port, "websocket": opts.Websocket.Port,
	} {
		nc, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			t.Errorf("%s port: %v", what, err)
			continue
		}
		nc.Close()
	}
	if opts.HTTPPort != -1 || s.MonitorAddr() == nil {
		t.Errorf("monitoring port %d at %v", opts.HTTPPort, s.MonitorAddr())
	}
	if want := fmt.Sprintf("ws://127.0.0.1:%d", opts.Websocket.Port); s.WebsocketURL() != want {
		t.Errorf("WebSocket at %q, want %q", s.WebsocketURL(), want)
	}
	if acc := s.SystemAccount(); acc == nil || acc.Name != "SYS" {
		t.Errorf("system account %+v", acc)
	}
	if got := s.Addr().(*net.TCPAddr).Port; got != opts.Port {
		t.Errorf("address %d, option %d", got, opts.Port)
	}
	spoke := server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, LeafNode: server.LeafNodeOpts{
		Remotes: []*server.RemoteLeafOpts{{URLs: server.RoutesFromStr(fmt.Sprintf("nats://127.0.0.1:%d", opts.LeafNode.Port))}},
	}}
	leaf := test.RunServer(&spoke)
	defer leaf.Shutdown()
	harness.WaitUntil(t, "the leafnode is connected", func() bool { return s.NumLeafNodes() == 1 && leaf.NumLeafNodes() == 1 })
}

// The methods of a server work after Shutdown, and before Start. [E-4]
func TestMethodsBeforeStartAndAfterShutdown(t *testing.T) {
	opts := test.DefaultTestOptions
	opts.Port = -1
	opts.JetStream = true
	opts.StoreDir = t.TempDir()
	s := server.New(&opts)
	look := func(when string, running bool) {
		t.Helper()
		if s.Running() != running || s.ReadyForConnections(time.Millisecond) != running || (s.Addr() != nil) != running {
			t.Errorf("%s: running %v, ready %v, address %v", when, s.Running(), s.ReadyForConnections(time.Millisecond), s.Addr())
		}
	}
	look("before", false)
	s.Start()
	look("running", true)
	if c := s.JetStreamConfig(); c == nil || c.StoreDir != filepath.Join(opts.StoreDir, "jetstream") || s.StoreDir() != c.StoreDir {
		t.Errorf("streams are in %+v, %s", c, s.StoreDir())
	}
	url := s.ClientURL()
	s.Shutdown()
	s.WaitForShutdown()
	s.Shutdown()
	look("after", false)
	if c := s.JetStreamConfig(); c != nil || s.StoreDir() != "" || s.JetStreamEnabled() {
		t.Errorf("streams after the end: %+v", c)
	}
	if s.ClientURL() != url { // clients try to reconnect there
		t.Errorf("it was at %s, and now at %q", url, s.ClientURL())
	}
}

// Routes without a cluster port are accepted, and do nothing. [E-6]
func TestRoutesWithoutCluster(t *testing.T) {
	s := test.RunServer(&server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, Routes: server.RoutesFromStr("nats://127.0.0.1:1")})
	defer s.Shutdown()
	expectEcho(t, connectTo(t, s))
}

package server_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
	"github.com/nats-io/nats.go"
)

// A program written for nats-server's server package compiles after only its import path is changed, and the users,
// permissions and accounts in its options take effect.
func TestNATSServerOptionNamesWork(t *testing.T) {
	shop := server.NewAccount("SHOP")
	s := harness.StartWithOptions(t, &server.Options{
		Host: server.DEFAULT_HOST, Port: server.RANDOM_PORT,
		Accounts: []*server.Account{shop},
		Users: []*server.User{{
			Username: "ann", Password: "sesame", Account: shop,
			Permissions: &server.Permissions{
				Publish:   &server.SubjectPermission{Allow: []string{"orders.>"}},
				Subscribe: &server.SubjectPermission{Deny: []string{"secret"}},
				Response:  &server.ResponsePermission{MaxMsgs: 1, Expires: time.Minute},
			},
		}},
		Cluster:  server.ClusterOpts{Name: "C", Host: "127.0.0.1", Port: server.RANDOM_PORT, MaxPingsOut: 3},
		LeafNode: server.LeafNodeOpts{Host: "127.0.0.1", Port: server.RANDOM_PORT, ReconnectInterval: time.Second},
		NoLog:    true, NoSigs: true, DisableJetStreamBanner: true, JsAccDefaultDomain: map[string]string{"SHOP": ""}, TLSRateLimit: 100,
		Routes: server.RoutesFromStr("nats://127.0.0.1:1, nats://127.0.0.1:2"),
	})
	refused := make(chan error, 1)
	nc, err := nats.Connect(s.ClientURL(), nats.UserInfo("ann", "sesame"),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { refused <- err }))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if err := nc.Publish("bills", nil); err != nil {
		t.Fatal(err)
	}
	if err := <-refused; !errors.Is(err, nats.ErrPermissionViolation) {
		t.Errorf("a publish that is not allowed: %v", err)
	}
	if p := s.PortsInfo(time.Minute); p == nil || len(p.Nats) == 0 || len(p.Cluster) != 1 {
		t.Errorf("ports %+v", p)
	}
	if s.JetStreamEnabled() {
		t.Error("streams, that nobody asked for")
	}
}

// An embedded server can also take its options from a configuration file.
func TestProcessConfigFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.conf")
	if err := os.WriteFile(file, []byte("port: -1\nserver_name: fromfile"), 0o600); err != nil {
		t.Fatal(err)
	}
	opts, err := server.ProcessConfigFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if opts.Port != server.RANDOM_PORT || opts.ServerName != "fromfile" {
		t.Errorf("port %d, name %q", opts.Port, opts.ServerName)
	}
	if _, err := server.ProcessConfigFile(file + "x"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a file that is not there: %v", err)
	}
}

// Options that a program sets are validated like those of a file. NewServer names the invalid one, and New returns nil.
// [embedded.md 2]
func TestNewServerRefusesInvalidOptions(t *testing.T) {
	invalid := &server.Permissions{Publish: &server.SubjectPermission{Allow: []string{"a..b"}}}
	for name, c := range map[string]struct {
		opts server.Options
		want string
	}{
		"user permissions":  {server.Options{Users: []*server.User{{Username: "ann", Permissions: invalid}}}, `user "ann"`},
		"route permissions": {server.Options{Cluster: server.ClusterOpts{Name: "C", Host: "127.0.0.1", Port: -1, Permissions: invalid}}, "a..b"},
		"cluster address":   {server.Options{Cluster: server.ClusterOpts{ListenStr: "nats://127.0.0.1:port"}}, "cluster: "},
	} {
		if _, err := server.NewServer(c.opts.Clone()); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
		if server.New(&c.opts) != nil {
			t.Errorf("%s: New returned a server", name)
		}
	}
}

// Methods report a listener or account that the server does not have as nil or empty. [embedded.md 2]
func TestMethodsOfAbsentFeatures(t *testing.T) {
	s := harness.StartWithOptions(t, &server.Options{DontListen: true, NoSystemAccount: true})
	for method, absent := range map[string]bool{
		"ClientURL":          s.ClientURL() == "",
		"WebsocketURL":       s.WebsocketURL() == "",
		"ClusterAddr":        s.ClusterAddr() == nil,
		"GatewayAddr":        s.GatewayAddr() == nil,
		"MonitorAddr":        s.MonitorAddr() == nil,
		"HTTPHandler":        s.HTTPHandler() == nil,
		"SystemAccount":      s.SystemAccount() == nil,
		"NumInboundGateways": s.NumInboundGateways() == 0,
	} {
		if !absent {
			t.Errorf("%s returned a value", method)
		}
	}
	if err := s.Reload(); err == nil || !strings.Contains(err.Error(), "only reload config when a file is provided") {
		t.Errorf("Reload without a file: %v", err)
	}
}

// Methods that need a running server refuse before Start and after Shutdown. [E-4]
func TestMethodsNeedRunningServer(t *testing.T) {
	s := newUnstartedServer(t, server.Options{})
	check := func(when string) {
		t.Helper()
		if _, err := s.InProcessConn(); !errors.Is(err, server.ErrServerNotRunning) {
			t.Errorf("InProcessConn %s: %v", when, err)
		}
		if err := s.EnableJetStream(&server.JetStreamConfig{StoreDir: t.TempDir()}); !errors.Is(err, server.ErrServerNotRunning) {
			t.Errorf("EnableJetStream %s: %v", when, err)
		}
		if p := s.PortsInfo(0); p != nil {
			t.Errorf("PortsInfo %s: %+v", when, p)
		}
		s.LameDuckShutdown() // has no effect
	}
	check("before Start")
	s.Start()
	if !s.Running() {
		t.Fatalf("start: %v", s.StartError())
	}
	s.Shutdown()
	check("after Shutdown")
}

// A program that leaves the limits of subscriptions and payloads out of an account's limits does not mean "none".
func TestOmittedAccountLimitsAreUnlimited(t *testing.T) {
	shop := server.NewAccount("SHOP")
	shop.Limits = &conf.AccountLimits{MaxConn: 5}
	s := harness.StartWithOptions(t, &server.Options{
		Host: server.DEFAULT_HOST, Port: server.RANDOM_PORT,
		Accounts: []*server.Account{shop}, Users: []*server.User{{Username: "ann", Password: "sesame", Account: shop}},
	})
	nc := harness.ConnectTo(t, s.ClientURL(), nats.UserInfo("ann", "sesame"))
	sub := harness.Subscribe(t, nc, "a")
	harness.Publish(t, nc, "a", "payload")
	harness.Expect(t, sub, "a", "payload")
}

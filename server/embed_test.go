package server_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test/harness"
	"github.com/nats-io/nats.go"
)

// A program written for nats-server's package builds with another import, and its users, permissions and
// accounts count.
func TestOptionsByTheNamesPeopleKnow(t *testing.T) {
	shop := server.NewAccount("SHOP")
	s := harness.Run(t, &server.Options{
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

// A configuration file gives the options of an embedded server too.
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

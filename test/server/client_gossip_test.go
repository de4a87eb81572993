package server_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Clients get the address that a server advertises, not the one that it listens on.
func TestClientAdvertise(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, `client_advertise: "nats.example.com:4333"`)
	info := harness.ReadInfo(t, srv)
	if info.Host != "nats.example.com" || info.Port != 4333 {
		t.Errorf("INFO says %s:%d", info.Host, info.Port)
	}
	if len(info.ConnectURLs) != 0 {
		t.Errorf("a server alone sends connect_urls %q", info.ConnectURLs)
	}
	// The client does not add the advertised address to its list of discovered servers.
	nc := harness.Connect(t, srv)
	if known := nc.DiscoveredServers(); len(known) != 0 {
		t.Errorf("discovered %q", known)
	}
}

// needsCluster skips a test, with a visible message, on a server that does not cluster.
func needsCluster(t *testing.T, srv harness.Server) {
	t.Helper()
	if srv.ClusterAddr() == "" {
		t.Skip("SKIPPED: the server has no listener for routes")
	}
}

// A clustered server without routes announces no other servers. [P-27]
func TestClusterOfOne(t *testing.T) {
	config := "server_name: lonely" + harness.Cluster{}.String()
	t.Parallel()
	srv := harness.Start(t, config)
	needsCluster(t, srv)
	nc := harness.Connect(t, srv)
	if nc.ConnectedClusterName() != "C" {
		t.Errorf("cluster name %q", nc.ConnectedClusterName())
	}
	if info := harness.ReadInfo(t, srv); len(info.ConnectURLs) != 0 {
		t.Errorf("connect_urls %q", info.ConnectURLs)
	}
}

// Clients learn of servers that join the cluster, and reconnect to one of them when their own server leaves. [P-27]
func TestDiscoveredServers(t *testing.T) {
	harness.ForEachStarter(t, func(t *testing.T, start harness.Starter) {
		const config = `
			server_name: %s
			lame_duck_grace_period: "100ms"
			lame_duck_duration: "30s"`
		one := start(t, fmt.Sprintf(config, "one")+harness.Cluster{}.String())
		needsCluster(t, one)
		discovered, back := make(chan struct{}, 10), make(chan struct{}, 1)
		nc := harness.Connect(t, one, reconnectForever(
			nats.DiscoveredServersHandler(func(*nats.Conn) { discovered <- struct{}{} }),
			nats.ReconnectHandler(func(*nats.Conn) { back <- struct{}{} }))...)
		sub := harness.Subscribe(t, nc, "a")
		two := start(t, fmt.Sprintf(config, "two")+harness.Cluster{}.WithRoutesTo(one).String())
		harness.Receive(t, "the client hears of the second server", discovered)
		if known := nc.DiscoveredServers(); len(known) != 1 || known[0] != two.URL() {
			t.Errorf("discovered %q, want %q", known, two.URL())
		}
		one.LameDuck(t)
		harness.Receive(t, "the client is back", back)
		if nc.ConnectedServerName() != "two" {
			t.Errorf("connected to %q", nc.ConnectedServerName())
		}
		harness.Flush(t, nc) // ensures that the new server has the client's subscription
		harness.Publish(t, harness.Connect(t, two), "a", "x")
		harness.Expect(t, sub, "a", "x")
	})
}

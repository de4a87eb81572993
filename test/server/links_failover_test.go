package server_test

import (
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// failoverConfigs holds a pair of configurations for each kind of link. The near server dials one server of the cluster
// FAR, and learns of the other server from it.
var failoverConfigs = map[string]struct{ far, near string }{
	"gateway": {
		`gateway { name: FAR, listen: "127.0.0.1:%d" }`,
		`gateway { name: NEAR, listen: "127.0.0.1:-1", gateways: [{name: FAR, urls: [%s]}] }`,
	},
	"leafnode": {
		`leafnodes { listen: "127.0.0.1:%d" }`,
		`leafnodes { remotes: [{urls: [%s]}] }`,
	},
}

// startFar starts two servers of a cluster that both respond to "echo". It returns where they are dialed.
func startFar(t *testing.T, config string) (servers [2]harness.Server, addresses [2]string) {
	for i := range servers {
		port := harness.FreePort(t)
		servers[i] = harness.StartBinary(t, fmt.Sprint("server_name: F", i, harness.Cluster{Name: "FAR"}.WithRoutesTo(servers[:]...))+fmt.Sprintf(config, port))
		addresses[i] = fmt.Sprint("127.0.0.1:", port)
	}
	clients := [2]*nats.Conn{harness.Connect(t, servers[0]), harness.Connect(t, servers[1])}
	for _, nc := range clients {
		if _, err := nc.Subscribe("echo", func(m *nats.Msg) { _ = m.Respond(nil) }); err != nil {
			t.Fatal(err)
		}
	}
	harness.AwaitDelivery(t, clients[0], clients[1], "there")
	harness.AwaitDelivery(t, clients[1], clients[0], "back")
	return servers, addresses
}

// echoes reports whether a request gets a response soon.
func echoes(nc *nats.Conn, size int) bool {
	_, err := nc.Request("echo", make([]byte, size), 200*time.Millisecond)
	return err == nil
}

// If the server at the other end of a link freezes, the link moves to another server of that cluster. It does not wait
// for the pings to time out, which takes at least 30 s. [G-42] [L-37]
func TestLinkFailsOverFromFrozenServer(t *testing.T) {
	t.Parallel()
	for kind, config := range failoverConfigs {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			far, addresses := startFar(t, config.far)
			near := harness.StartEmbedded(t, "server_name: N\n"+fmt.Sprintf(config.near, `"nats://`+addresses[0]+`"`))
			nc := harness.Connect(t, near)
			harness.WaitUntil(t, "a response", func() bool { return echoes(nc, 0) })
			defer harness.Pause(t, far[0])()
			harness.WaitUntil(t, "a response of the other server", func() bool { return echoes(nc, 1<<19) }) // large requests fill the socket buffer
			if want := `Server "F0" does not respond, connecting to ` + addresses[1]; !strings.Contains(near.Log(), want) {
				t.Errorf("the log lacks %q", want)
			}
		})
	}
}

// A connection that is only slow stays, with all that is queued for it. [G-42] [L-37]
func TestSlowLinkStays(t *testing.T) {
	t.Parallel()
	for kind, config := range failoverConfigs {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			far, addresses := startFar(t, config.far)
			cable := harness.NewFaultProxy(t, addresses[0])
			nobody, attempts := countConnections(t)
			near := harness.StartEmbedded(t, "server_name: N\n"+fmt.Sprintf(config.near, fmt.Sprintf(`"nats://%s", "nats://%s"`, cable.Addr(), nobody)))
			nc, sub := harness.Connect(t, near), harness.Subscribe(t, harness.Connect(t, far[1]), "queued")
			harness.WaitUntil(t, "interest", func() bool { return echoes(nc, 0) && harness.HasInterest(t, far[0], "queued") })
			harness.AwaitDelivery(t, nc, harness.Connect(t, far[0]), "sync")
			before := attempts.Load()
			cable.StallOnText("queued")
			harness.Publish(t, nc, "queued", "all the while")
			harness.WaitUntil(t, "two searches for another server", func() bool { return !echoes(nc, 0) && attempts.Load() >= before+2 })
			cable.EndStall()
			harness.Expect(t, sub, "queued", "all the while")
			if strings.Contains(near.Log(), "does not respond") {
				t.Error("the connection was replaced")
			}
		})
	}
}

// countConnections returns an address at which each connection is counted and closed.
func countConnections(t *testing.T) (address string, count *atomic.Int32) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	count = new(atomic.Int32)
	go func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			count.Add(1)
			_ = nc.Close()
		}
	}()
	return l.Addr().String(), count
}

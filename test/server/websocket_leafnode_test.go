package server_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const leafnodeListener = "leafnodes { listen: \"127.0.0.1:-1\" }\n"

// remote returns a spoke's configuration for a hub's address.
func remote(url, more string) string {
	return fmt.Sprintf("server_name: SPOKE\nleafnodes { reconnect: 1, remotes: [ { url: %q, %s } ] }\n", url, more)
}

func respondWith(text string) func(*nats.Msg) []byte {
	return func(*nats.Msg) []byte { return []byte(text) }
}

// checkRequestsBothWays has requests cross between two servers in both directions.
func checkRequestsBothWays(t *testing.T, one, two *nats.Conn) {
	t.Helper()
	harness.Respond(t, one, "at.one", respondWith("one"))
	harness.Respond(t, two, "at.two", respondWith("two"))
	awaitResponse(t, two, "at.one", "one")
	awaitResponse(t, one, "at.two", "two")
	large := strings.Repeat("large ", 100_000)
	sub := harness.Subscribe(t, one, "large")
	awaitResponse(t, two, "at.one", "one") // so that the interest has come
	harness.WaitUntil(t, "a large message crosses", func() bool {
		harness.Publish(t, two, "large", large)
		m, err := sub.NextMsg(300 * time.Millisecond)
		return err == nil && string(m.Data) == large
	})
}

// A spoke reaches its hub by WebSocket, whatever the two agree on. [L-29]
func TestLeafnodes(t *testing.T) {
	ca := harness.NewAuthority(t)
	withTLS := fmt.Sprintf("tls { ca_file: %q }", ca.File)
	for name, setup := range map[string]struct{ hub, remote string }{
		"ws":         {plain, ""},
		"compressed": {plain, "ws_compression: true"},
		"not masked": {plain, "ws_no_masking: true"},
		"both":       {plain, "ws_compression: true, ws_no_masking: true"},
		"wss":        {secure(t, ca), withTLS},
		"wss, both":  {secure(t, ca), withTLS + ", ws_compression: true, ws_no_masking: true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hub := harness.Start(t, "server_name: HUB\n"+leafnodeListener+setup.hub)
			spoke := harness.Start(t, remote(hub.WebSocketURL(), setup.remote))
			checkRequestsBothWays(t, harness.Connect(t, hub), harness.Connect(t, spoke))
			if !strings.Contains(hub.Log(), "lid_ws:") {
				t.Error("the hub's log does not say that the leafnode came by WebSocket")
			}
		})
	}
}

// A leafnode can connect to a WebSocket URL that has a path prefix, as it would behind a proxy.
func TestLeafnodeBehindAPath(t *testing.T) {
	t.Parallel()
	hub := harness.Start(t, "server_name: HUB\n"+leafnodeListener+plain)
	spoke := harness.Start(t, remote(hub.WebSocketURL()+"/some/path", ""))
	checkRequestsBothWays(t, harness.Connect(t, hub), harness.Connect(t, spoke))
}

// A leafnode that connects by WebSocket needs a user whose allowed connection types include LEAFNODE_WS.
func TestLeafnodeConnectionType(t *testing.T) {
	const config = `server_name: HUB
		authorization { users: [ {user: web, password: pw, allowed_connection_types: ["LEAFNODE_WS"]}
			{user: leaf, password: pw, allowed_connection_types: ["LEAFNODE"]}, {user: c, password: pw, allowed_connection_types: ["STANDARD"]} ] }
		`
	t.Parallel()
	hub := harness.Start(t, config+leafnodeListener+plain)
	at := strings.TrimPrefix(hub.WebSocketURL(), "ws://")
	bad := harness.Start(t, remote("ws://leaf:pw@"+at, ""))
	harness.WaitUntil(t, "the wrong user is refused", func() bool { return strings.Contains(bad.Log(), "Authorization Violation") })
	good := harness.Start(t, remote("ws://web:pw@"+at, ""))
	checkRequestsBothWays(t, harness.Connect(t, hub, nats.UserInfo("c", "pw")), harness.Connect(t, good))
}

// A leafnode without credentials is logged in as the no_auth_user that applies to its port. [leafnode.md 5]
func TestLeafnodeWithoutCredentials(t *testing.T) {
	const config = `server_name: HUB
		accounts { INNER: { users: [{user: in, password: pw}] }, OUTER: { users: [{user: out, password: pw}] } }
		no_auth_user: in
		`
	t.Parallel()
	hub := harness.Start(t, config+leafnodeListener+strings.Replace(plain, "{", "{ no_auth_user: out, ", 1))
	web, other := harness.Start(t, remote(hub.WebSocketURL(), "")), harness.Start(t, remote("nats://"+hub.LeafAddr(), ""))
	harness.AwaitDelivery(t, harness.Connect(t, web), harness.Connect(t, hub, nats.UserInfo("out", "pw")), "to.outer")
	harness.AwaitDelivery(t, harness.Connect(t, other), harness.Connect(t, hub, nats.UserInfo("in", "pw")), "to.inner")
}

// Without a leafnode port there are no leafnodes by WebSocket either.
// [leafnode.md 4]
func TestNoLeafnodes(t *testing.T) {
	t.Parallel()
	hub := harness.Start(t, plain)
	harness.Start(t, remote(hub.WebSocketURL(), ""))
	harness.WaitUntil(t, "the log tells", func() bool {
		return strings.Contains(hub.Log(), "Not configured to accept leaf node connections")
	})
}

// A nats-server is a spoke of midge over WebSocket, and a hub, with every combination of compression. [L-17]
// [leafnode.md 4]
func TestOtherServers(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, peer harness.Starter) {
		for _, more := range []string{"", "ws_compression: true", "ws_no_masking: true", "ws_compression: true, ws_no_masking: true"} {
			t.Run(more, func(t *testing.T) {
				hub := harness.StartEmbedded(t, "server_name: HUB\n"+leafnodeListener+plain)
				below := peer(t, remote(hub.WebSocketURL(), more))
				above := peer(t, "server_name: ABOVE\n"+leafnodeListener+plain)
				spoke := harness.StartEmbedded(t, remote(above.WebSocketURL(), more))
				checkRequestsBothWays(t, harness.Connect(t, hub), harness.Connect(t, below))
				checkRequestsBothWays(t, harness.Connect(t, above), harness.Connect(t, spoke))
			})
		}
	})
}

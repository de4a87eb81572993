package server_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

// besideNATSServer runs a scenario on midge, and on the current nats-server.
func besideNATSServer(t *testing.T, scenario func(t *testing.T, start harness.Starter)) {
	t.Run("midge", func(t *testing.T) { scenario(t, harness.StartEmbedded) })
	t.Run("nats-server", func(t *testing.T) {
		scenario(t, func(t testing.TB, config string) harness.Server {
			return harness.StartNATSServer(t, harness.CurrentNATS, config)
		})
	})
}

// A remote's denied subjects may have the hash of its account.
func TestLeafnodeDeniesAccountHash(t *testing.T) {
	t.Parallel()
	besideNATSServer(t, func(t *testing.T, start harness.Starter) {
		hub := harness.StartEmbedded(t, hubConfig("HUB", "", ""))
		const remote = `account: SHOP, deny_exports: "up.{{account-hash()}}", deny_imports: "down.{{account-hash()}}"`
		spoke := start(t, spokeConfig("SPOKE", leafURL(hub, ""), remote, "accounts { SHOP { users: [{user: u}] } }\nno_auth_user: u"))
		ch, cs := harness.Connect(t, hub), harness.Connect(t, spoke)
		hash := token.HashName("SHOP", 8)
		expectNotDelivered(t, cs, ch, "up."+hash, "up.other")
		expectNotDelivered(t, ch, cs, "down."+hash, "down.other")
	})
}

// On request, the health check fails while any enabled remote has no connection. [M-5]
func TestHealthOfLeafnodeRemotes(t *testing.T) {
	t.Parallel()
	besideNATSServer(t, func(t *testing.T, start harness.Starter) {
		hub := harness.StartEmbedded(t, hubConfig("HUB", "authorization { user: u, password: right }", ""))
		config := func(more string) string {
			return fmt.Sprintf("accounts { A {} }\nleafnodes { remotes: [{url: %q}, {url: %q, account: A, %s}] }",
				leafURL(hub, "u:right"), leafURL(hub, "u:wrong"), more)
		}
		spoke := start(t, config("disabled: true"))
		await := func(query string, wantCode int, wantText string) {
			t.Helper()
			harness.WaitUntil(t, query+" says "+wantText, func() bool {
				code, body := harness.Get(t, spoke, "/healthz?"+query)
				return code == wantCode && strings.Contains(string(body), wantText) && !strings.Contains(string(body), "wrong")
			})
		}
		const check = "leaf-remotes-connected=true"
		await(check, http.StatusOK, "ok")
		spoke.Reload(t, config(""))
		harness.AwaitLog(t, hub, "authentication error")
		await(check, http.StatusServiceUnavailable, `{"status":"unavailable","error":"leafnode remote for account \"A\"`)
		hub.Stop(t)
		await(check+"&details=true", http.StatusServiceUnavailable, `"type":"CONNECTION","error":"leafnode remote for account \"$G\"`)
		await(check+"&js-enabled-only=true", http.StatusServiceUnavailable, "is not connected")
		await("", http.StatusOK, "ok")
	})
}

// Leafnodes and gateways ping at the interval of their own block.
func TestLinksHaveTheirOwnPings(t *testing.T) {
	const own = `ping_interval: "10ms", ping_max: 10000`
	for name, start := range map[string]func(t *testing.T) harness.Server{
		"leafnode": func(t *testing.T) harness.Server {
			hub := harness.StartBinary(t, hubConfig("HUB", own, "trace: true"))
			harness.StartEmbedded(t, spokeConfig("SPOKE", leafURL(hub, ""), "", ""))
			return hub
		},
		"gateway": func(t *testing.T) harness.Server {
			address := harness.FreeAddr(t)
			harness.StartEmbedded(t, fmt.Sprintf("gateway { name: A, listen: %q }", address))
			return harness.StartBinary(t, fmt.Sprintf(`trace: true
				gateway { name: B, listen: "127.0.0.1:-1", gateways: [{name: A, url: "nats://%s"}], %s }`, address, own))
		},
	} {
		t.Run(name, func(t *testing.T) {
			srv := start(t)
			harness.WaitUntil(t, "20 pings are sent", func() bool { return strings.Count(srv.Log(), "->> [PING]") >= 20 })
		})
	}
}

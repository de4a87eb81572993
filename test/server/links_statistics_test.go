package server_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// traffic is messages and bytes in one direction.
type traffic struct{ Msgs, Bytes int64 }

// A server's statistics tell what has passed over each of its links.
// [monitoring.md 3]
func TestStatisticsOfLinks(t *testing.T) {
	const system = `accounts { SYS { users: [ {user: sys, password: p} ] }, A { users: [ {user: a, password: p} ] } }
		system_account: SYS, no_auth_user: a
		%[2]v
		gateway { name: %[1]s, listen: "127.0.0.1:%[3]d", gateways: [ {name: C1, url: "nats://127.0.0.1:%[4]d"} ] }`
	port := harness.FreePort(t)
	one := harness.StartEmbedded(t, "server_name: ONE\n"+fmt.Sprintf(system, "C1", harness.Cluster{Name: "C1"}, port, port))
	two := harness.StartEmbedded(t, "server_name: TWO\n"+fmt.Sprintf(system, "C1", harness.Cluster{Name: "C1"}.WithRoutesTo(one), -1, port))
	far := harness.StartEmbedded(t, "server_name: FAR\n"+fmt.Sprintf(system, "C2", harness.Cluster{Name: "C2"}, -1, port))
	awaitDeliveryBetween(t, one, two, "near")
	awaitDeliveryBetween(t, one, far, "far")
	awaitDeliveryBetween(t, far, one, "back")
	sys := harness.Connect(t, one, nats.UserInfo("sys", "p"))
	harness.WaitUntil(t, "the statistics name both links", func() bool {
		var m struct {
			Statsz struct {
				Routes []struct {
					Name           string
					Sent, Received traffic
				}
				Gateways []struct {
					Name           string
					Sent, Received traffic
					Inbound        int `json:"inbound_connections"`
				}
			}
		}
		harness.RequestJSON(t, sys, "$SYS.REQ.SERVER."+harness.ReadInfo(t, one).ID+".STATSZ", "", &m)
		var route traffic
		for _, r := range m.Statsz.Routes {
			if r.Name != "TWO" {
				t.Fatalf("a route to %q", r.Name)
			}
			route.Msgs += r.Sent.Msgs
		}
		g := m.Statsz.Gateways
		return route.Msgs > 0 && len(g) == 1 && g[0].Name == "C2" && g[0].Sent.Bytes > 0 && g[0].Received.Bytes > 0 && g[0].Inbound > 0
	})
}

// Messages of the server itself have no header, not an empty one. [route.md 11]
func TestStatisticsOnTheWire(t *testing.T) {
	srv := harness.StartEmbedded(t, "server_name: M\nsystem_account: SYS\naccounts { SYS {} }"+harness.Cluster{Options: "pool_size: -1"}.String())
	s := greet(t, srv.ClusterAddr(), greetings["r"].says)
	if _, err := fmt.Fprint(s, "RS+ SYS $SYS.SERVER.*.STATSZ\r\n"); err != nil {
		t.Fatal(err)
	}
	for {
		line, err := s.r.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(line, ".STATSZ ") {
			if !strings.HasPrefix(line, "RMSG SYS ") {
				t.Errorf("%q, want RMSG", line)
			}
			return
		}
	}
}

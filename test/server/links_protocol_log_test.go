package server_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The protocol log shows interest and messages on each kind of link, in both directions. It shows no credentials, and
// the system account's messages only with trace_verbose. [C-14]
func TestProtocolLogShowsLinks(t *testing.T) {
	const accounts = `accounts { SYS { users: [{user: sys, password: p}] }, A { users: [{user: a, password: link-secret}] } }
		system_account: SYS, no_auth_user: a
		trace: true
		`
	const gateway = `gateway { name: %s, listen: "127.0.0.1:%d", gateways: [{name: C1, url: "nats://127.0.0.1:%d"}] }`
	for _, c := range []struct {
		name, interest, msg string
		start               func(t *testing.T) (near, far harness.Server)
	}{
		{"route", "RS+ A orders", "RMSG A orders", func(t *testing.T) (near, far harness.Server) {
			near = harness.StartBinary(t, accounts+harness.Cluster{}.String())
			return near, harness.StartBinary(t, accounts+harness.Cluster{}.WithRoutesTo(near).String())
		}},
		{"gateway", "RS+ A orders", "RMSG A orders", func(t *testing.T) (near, far harness.Server) {
			port := harness.FreePort(t)
			near = harness.StartBinary(t, accounts+fmt.Sprintf(gateway, "C1", port, port))
			return near, harness.StartBinary(t, accounts+fmt.Sprintf(gateway, "C2", -1, port))
		}},
		{"leafnode", "LS+ orders", "LMSG orders", func(t *testing.T) (near, far harness.Server) {
			near = harness.StartBinary(t, accounts+`leafnodes { listen: "127.0.0.1:-1" }`)
			remote := fmt.Sprintf(`leafnodes { remotes: [{url: "nats://a:link-secret@%s", account: A}] }`, near.LeafAddr())
			return near, harness.StartBinary(t, accounts+remote)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			near, far := c.start(t)
			awaitDeliveryBetween(t, near, far, "orders")
			if c.name != "leafnode" {
				system := harness.Connect(t, near, nats.UserInfo("sys", "p"))
				harness.WaitUntil(t, "a request crosses the link", func() bool {
					_, err := system.Request("$SYS.REQ.SERVER."+harness.ReadInfo(t, far).ID+".IDZ", nil, time.Second)
					return err == nil
				})
			}
			for srv, lines := range map[harness.Server][]string{
				near: {"<<- [" + c.interest, "->> [" + c.msg},
				far:  {"->> [" + c.interest, "<<- [" + c.msg},
			} {
				for _, line := range lines {
					harness.WaitUntil(t, "the log has "+line, func() bool { return strings.Contains(srv.Log(), line) })
				}
				for _, hidden := range []string{"link-secret", "RMSG SYS", "RMSG $SYS"} {
					if strings.Contains(srv.Log(), hidden) {
						t.Errorf("the log has %s", hidden)
					}
				}
			}
		})
	}
}

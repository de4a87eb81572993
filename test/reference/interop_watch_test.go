package reference_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A watched message reaches a nats-server unchanged, and its trace ends there. [D-22]
func TestWatchWithPeers(t *testing.T) { harness.ForEachNATSRelease(t, testWatchBeside) }

func testWatchBeside(t *testing.T, startPeer harness.Starter) {
	const accounts = `
		system_account: SYS
		accounts { SYS { users: [ {user: admin, password: x} ] }, APP { users: [ {user: app, password: x} ] } }
	`
	for name, links := range map[string][2]string{
		"cluster":  {`cluster { name: C, listen: "ADDR" }`, `cluster { name: C, listen: "127.0.0.1:-1", routes: ["nats://ADDR"] }`},
		"gateways": {`gateway { name: A, listen: "ADDR" }`, `gateway { name: B, listen: "127.0.0.1:-1", gateways: [ {name: A, url: "nats://ADDR"} ] }`},
		"leafnode": {
			`leafnodes { listen: "ADDR" }`, `leafnodes { remotes: [ {url: "nats://app:x@ADDR", account: APP}, {url: "nats://admin:x@ADDR", account: SYS} ] }`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			addr := harness.FreeAddr(t)
			midge := harness.StartBinary(t, "server_name: NEW"+accounts+strings.ReplaceAll(links[0], "ADDR", addr))
			peer := startPeer(t, "server_name: OLD"+accounts+strings.ReplaceAll(links[1], "ADDR", addr))
			pub, receiver := harness.Connect(t, midge, nats.UserInfo("app", "x")), harness.Connect(t, peer, nats.UserInfo("app", "x"))
			sub := harness.QueueSubscribe(t, receiver, "orders.*", "work")
			harness.AwaitDelivery(t, pub, receiver, "probe")
			admin := harness.Connect(t, midge, nats.UserInfo("admin", "x"))
			harness.WaitUntil(t, "the servers know each other", func() bool {
				m := harness.Request(t, admin, "$SYS.REQ.SERVER."+admin.ConnectedServerId()+".STATSZ", "")
				return strings.Contains(string(m.Data), `"active_servers":2`)
			})
			watchAt := func(srv harness.Server) *harness.Command {
				return harness.StartCommand(t, "trace", "watch", "orders.>", "--account", "APP", "--server", srv.URL(), "--user", "admin", "--password", "x")
			}
			w := watchAt(midge)
			w.AwaitOutput(t, `Server "OLD" cannot watch`, "on 1 server,")
			for i, header := range []nats.Header{nil, {"Key": {"value"}}} {
				subject := fmt.Sprint("orders.", i)
				harness.PublishMsg(t, pub, &nats.Msg{Subject: subject, Header: header, Data: []byte("order")})
				if m := harness.Expect(t, sub, subject, "order"); !reflect.DeepEqual(m.Header, header) {
					t.Errorf("headers %v, want %v", m.Header, header)
				}
				w.AwaitOutput(t, subject, "[trace ends: it cannot watch]\n")
			}
			w.Interrupt(t)
			w.AwaitOutput(t, "2 messages shown, 0 failed")

			// Within a cluster, the command finds a server that can watch.
			if name == "cluster" {
				watchAt(peer).AwaitOutput(t, `Connected to server "NEW"`, "Watching ")
			} else {
				watchAt(peer).AwaitOutput(t, `server "OLD" cannot watch`, "--server")
			}
		})
	}
}

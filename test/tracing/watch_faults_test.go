package tracing_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// A header that the hub redacts is hidden in the leafnode's part of a result too, wherever the message enters. [D-12]
func TestWatchRedactsAcrossServers(t *testing.T) {
	t.Parallel()
	hub := startWatchServer(t, "HUB", `leafnodes { listen: "127.0.0.1:-1" }, trace { redact: [Authorization] }`)
	leaf := startWatchServer(t, "LEAF", fmt.Sprintf(
		`leafnodes { remotes: [ {url: "nats://app:x@%[1]s", account: APP}, {url: "nats://admin:x@%[1]s", account: SYS} ] }`, hub.LeafAddr()))
	awaitWatchSystem(t, hub, leaf)
	clients := []*nats.Conn{watchClient(t, hub, "app", ""), watchClient(t, leaf, "app", "")}
	w := startWatch(t, hub, "--json")
	harness.AwaitLog(t, leaf, "Watch ")
	for i, pub := range clients {
		subject := fmt.Sprint("orders.", i)
		harness.Subscribe(t, clients[1-i], subject)
		harness.AwaitDelivery(t, pub, clients[1-i], fmt.Sprint("probe.", i))
		harness.PublishMsg(t, pub, &nats.Msg{Subject: subject, Header: nats.Header{"Authorization": {"CANARY"}}})
		w.AwaitOutput(t, subject)
	}
	w.Interrupt(t)
	if strings.Contains(w.Stdout(), "CANARY") || strings.Count(w.Stdout(), "[redacted]") != 4 {
		t.Error("the header is not redacted in all four trace messages")
	}
}

// A watch waits at its end for the messages that a frozen server has not reported. After that server has crashed and
// restarted, a new watch does not mention its old id. [D-23] [D-24]
func TestWatchWithFrozenAndRestartedServer(t *testing.T) {
	t.Parallel()
	a := startWatchServer(t, "A", harness.Cluster{}.String())
	config := "server_name: B" + watchAccounts + harness.Cluster{Listen: harness.FreeAddr(t)}.WithRoutesTo(a).String()
	b := harness.StartBinary(t, config)
	awaitWatchSystem(t, a, b)
	pub, receiver := watchClient(t, a, "app", ""), watchClient(t, b, "app", "")
	harness.Subscribe(t, receiver, "orders.new")
	harness.AwaitDelivery(t, pub, receiver, "probe")
	resume := harness.Pause(t, b)
	w := startWatch(t, a)
	harness.Publish(t, pub, "orders.new", "")
	harness.Flush(t, pub)
	w.Interrupt(t)
	w.AwaitOutput(t, "UNCONFIRMED: no report", "1 message shown", `to the end: server "B" is connected, but does not respond`)
	harness.AwaitLog(t, a, "stopped; 1 reported, 0 left out, 0 discarded by its filter, 0 pending")

	resume()
	w = startWatch(t, a)
	harness.Kill(t, b)
	harness.Start(t, config)
	w.AwaitOutput(t, `Server "B" has joined the watch`)
	admin := watchClient(t, a, "admin", "")
	harness.WaitUntil(t, "only the restarted server is listed", func() bool {
		var r struct{ Data watch.Status }
		harness.RequestJSON(t, admin, watch.RequestSubject(admin.ConnectedServerId()), watchRequestJSON("w", `,"list_peers":true`), &r)
		return len(r.Data.Peers) == 1 && r.Data.Peers[0].CanWatch
	})
}

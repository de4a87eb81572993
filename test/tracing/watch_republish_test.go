package tracing_test

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A watch shows what a stream republishes, with its way to other servers, and changes no byte of it. [D-20] [D-21]
func TestWatchShowsRepublishedMessages(t *testing.T) {
	t.Parallel()
	hub := startWatchServer(t, "A", responseAccounts+watchStore(t)+acceptsLeafnodes)
	app, far := watchClient(t, hub, "app", "shop"), watchClient(t, startForeignLeaf(t, hub, "app", ""), "app", "edge")
	addWatchStream(t, app, &nats.StreamConfig{Name: "IN", Subjects: []string{"in.>"}, RePublish: &nats.RePublish{Source: "in.>", Destination: "orders.>"}})
	near, remote := harness.Subscribe(t, watchClient(t, hub, "app", "billing"), "orders.new"), harness.Subscribe(t, far, "orders.new")
	harness.AwaitDelivery(t, app, far, "ready")
	harness.Request(t, app, "in.new", "hat")
	unwatched := harness.Next(t, near)
	harness.Next(t, remote)

	all := startWatch(t, hub, "--tree")
	failed := startWatch(t, hub, "--json", "--failed")
	ofClient := startWatch(t, hub, "--client", "shop")
	harness.Request(t, app, "in.new", "hat")
	harness.Request(t, app, "in.old", "hat")
	for _, sub := range []*nats.Subscription{near, remote} {
		if m := harness.Expect(t, sub, "orders.new", "hat"); len(m.Header) != len(unwatched.Header) {
			t.Errorf("the watch has changed the headers to %v", m.Header)
		}
	}
	all.AwaitOutput(t, "stream IN", "A → (F [trace ends: another system], billing)\n", `Stream "IN" server:"A"`, "NOT DELIVERED")
	if r := awaitResult(t, failed, "orders.old", 0); r.Stream != "IN" || len(watchResults(t, failed)) != 1 {
		t.Errorf("the failures are %s", failed.Stdout())
	}
	harness.Publish(t, app, "orders.own", "")
	ofClient.AwaitOutput(t, "orders.own")
	if strings.Contains(ofClient.Stdout(), "stream IN") {
		t.Errorf("the watch of a client shows\n%s", ofClient.Stdout())
	}
}

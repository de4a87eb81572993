package server_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const restricted = `authorization { users: [{user: c, password: pw}, {user: leaf, password: pw, permissions: {%s}}] }`

// A service behind a leafnode may reply to requests if its user has allow_responses. Excess replies are dropped
// without an error, since the leafnode cannot know the limit. [L-14]
func TestRepliesOfRestrictedLeafnodes(t *testing.T) {
	t.Parallel()
	hub := harness.Start(t, hubConfig("HUB", "", fmt.Sprintf(restricted, `publish: "up.>", subscribe: "svc.>", allow_responses: {max: 2}`)))
	spoke := harness.Start(t, spokeConfig("SPOKE", leafURL(hub, "leaf:pw"), "", ""))
	asker, service := harness.Connect(t, hub, nats.UserInfo("c", "pw")), harness.Connect(t, spoke)
	harness.AwaitDelivery(t, asker, service, "svc.first")
	requests := harness.Subscribe(t, service, "svc.a")
	responses := harness.Subscribe(t, asker, "responses")
	harness.WaitUntil(t, "the interest has come", func() bool { return harness.HasInterest(t, hub, "svc.a") })
	if err := asker.PublishRequest("svc.a", "responses", nil); err != nil {
		t.Fatal(err)
	}
	request := harness.Next(t, requests)
	for i := range 3 {
		harness.Publish(t, service, request.Reply, fmt.Sprint(i))
	}
	harness.Expect(t, responses, "responses", "0")
	harness.Expect(t, responses, "responses", "1")
	harness.AwaitDelivery(t, service, asker, "up.last")
	harness.ExpectNothing(t, asker, responses)
	if strings.Contains(hub.Log(), "Leafnode connection closed") {
		t.Error("the leafnode's connection was closed")
	}
}

// A leafnode that claims the role of the hub may still send only what its user's permissions allow. [L-31]
func TestRestrictedHubBelow(t *testing.T) {
	srv := harness.StartEmbedded(t, hubConfig("HUB", "", fmt.Sprintf(restricted, `subscribe: "svc.>", allow_responses: true`)))
	heard := harness.Subscribe(t, harness.Connect(t, srv, nats.UserInfo("c", "pw")), ">")
	w := harness.OpenLeaf(t, srv)
	w.Send(t, `CONNECT {"user":"leaf","pass":"pw","name":"x","is_hub":true}|`)
	w.ExpectAlive(t)
	w.Send(t, "LMSG secret 1|x|")
	w.ExpectAlive(t)
	if n, _, err := heard.Pending(); n != 0 || err != nil {
		t.Errorf("%d messages came; %v", n, err)
	}
}

// Of simultaneous connections from one server for the same accounts, one stays. [L-20]
func TestConnectionsAtOnce(t *testing.T) {
	srv := harness.StartEmbedded(t, hubConfig("HUB", "", ""))
	wires := make([]*harness.Wire, 8)
	for i := range wires {
		wires[i] = harness.OpenLeaf(t, srv)
	}
	var all sync.WaitGroup
	for _, w := range wires {
		all.Go(func() { w.Send(t, `CONNECT {"name":"x","cluster":"x","remote_account":"$G"}|`) })
	}
	all.Wait()
	hasEnded := func(w *harness.Wire) bool {
		w.Send(t, "PING|")
		for {
			if line, ok := w.ReadLine(t); !ok || line == "PONG" {
				return !ok
			}
		}
	}
	wires = slices.DeleteFunc(wires, hasEnded) // after which the server has read every CONNECT
	harness.WaitUntil(t, "one is left", func() bool { return leafs(t, srv) == 1 })
	if left := len(slices.DeleteFunc(wires, hasEnded)); left != 1 {
		t.Errorf("%d connections are left", left)
	}
}

// A nats-server as spoke enforces the permissions that it is sent, so it is told only that replies are allowed. [L-14]
//
func TestRepliesOfOtherServers(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, peer harness.Starter) {
		hub := harness.StartEmbedded(t, hubConfig("HUB", "", fmt.Sprintf(restricted, `publish: "up.>", subscribe: "svc.>", allow_responses: true`)))
		spoke := peer(t, spokeConfig("SPOKE", leafURL(hub, "leaf:pw"), "", ""))
		asker := harness.Connect(t, hub, nats.UserInfo("c", "pw"))
		harness.Respond(t, harness.Connect(t, spoke), "svc.a", func(*nats.Msg) []byte { return []byte("response") })
		harness.WaitUntil(t, "a response", func() bool {
			m, err := asker.Request("svc.a", nil, waitTimeout/20)
			return err == nil && string(m.Data) == "response"
		})
	})
}

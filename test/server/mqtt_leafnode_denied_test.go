package server_test

// This file tests devices that use the hub's streams through a leafnode connection with permissions.

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A nats-server does not acknowledge an emptied delivery, so the server that empties it does.
func TestDeniedMessagesDoNotStallDeviceOnNATSServer(t *testing.T) {
	hub, addr := startHubWithDomain(t), harness.FreeAddr(t)
	leaf := harness.StartNATSServer(t, harness.CurrentNATS, fmt.Sprintf(
		`server_name: n, leafnodes { remotes: [{url: "nats://edge:pw@%s"}] }, mqtt { listen: %q, js_domain: hub, max_ack_pending: 4 }`, hub.LeafAddr(), addr))
	awaitInterest(t, leaf, hub)
	d := harness.NewDevice(t, must(net.Dial("tcp", addr)), persistent3("d")).Subscribe("+/a", 1)
	awaitInterest(t, hub, leaf)
	pub := connect(t, hub, clean5("pub"))
	for range 10 {
		pub.Publish("secret/a", "x", 1)
	}
	pub.Publish("open/a", "x", 1)
	d.ExpectMessages("open/a x q1")
	awaitStreamState(t, harness.Connect(t, hub), "$MQTT_msgs", "messages", 0)
}

// A delivery that is denied to a leafnode stays unacknowledged if its device is elsewhere.
func TestListeningLeafnodeCostsDeviceNoMessage(t *testing.T) {
	srv := startHubWithDomain(t)
	nc, d := harness.Connect(t, srv), connect(t, srv, persistent5("d")).Subscribe("secret/a", 1)
	p := connectPeerWith(t, srv, `,"user":"edge","pass":"pw"`, "$MQTT.sub.>", deliverSubjectOf(t, nc))
	connect(t, srv, clean5("pub")).Publish("secret/a", "x", 1)
	check(t, "the device's message", d.Await(harness.MQTTPublish).Payload, "x")
	check(t, "the leafnode's message", p.next(), "")
	checkJSON(t, callAPI(t, nc, "CONSUMER.LIST.$MQTT_msgs", ""), "consumers.0.num_ack_pending=1")
}

// The permissions that the manual names are enough. If they lack the acknowledgements, both servers say so.
func TestLeafnodeThatMayNotAcknowledgeIsLogged(t *testing.T) {
	t.Parallel()
	const warning = `may not publish to "$JS.ACK.>"`
	startPair := func(t *testing.T, more string) (hub, leaf harness.Server) {
		const allowed = `"open.>", "$MQTT.>", "$JS.hub.API.>"`
		hub = harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener("")+fmt.Sprintf(`
			no_auth_user: app, accounts { APP { jetstream: true, users: [{user: app},
				{user: edge, password: pw, permissions: {publish: [%s%s], subscribe: [%[1]s]}}] } }`, allowed, more))
		return hub, startLeaf(t, "edge:pw@"+hub.LeafAddr(), listener("js_domain: hub, max_ack_pending: 2"))
	}
	t.Run("denied", func(t *testing.T) {
		hub, leaf := startPair(t, "")
		harness.WaitUntil(t, "both servers warn", func() bool { return strings.Contains(hub.Log(), warning) && strings.Contains(leaf.Log(), warning) })
	})
	t.Run("allowed", func(t *testing.T) {
		hub, leaf := startPair(t, `, "$JS.ACK.>"`)
		d, pub := connect(t, leaf, persistent5("d")).Subscribe("open/a", 1), connect(t, hub, clean5("pub"))
		for range 5 {
			pub.Publish("open/a", "x", 1)
			d.ExpectMessages("open/a x q1")
		}
		check(t, "a warning", strings.Contains(hub.Log()+leaf.Log(), warning), false)
	})
}

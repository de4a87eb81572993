package server_test

// This file tests that the acknowledgements and flow control of the consumers of MQTT's streams are the servers' own.
// [P-32]

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// startHubWithDomain starts a hub that shares MQTT's state with a leafnode of the user edge, but not with one of
// limited.
func startHubWithDomain(t *testing.T) harness.Server {
	t.Helper()
	t.Parallel()
	return harness.StartEmbedded(t, hubListener+usersOfApp+jetStreamBlock(t, "domain: hub")+listener(""))
}

// leaveUnacknowledged makes a device receive a message that it does not acknowledge, and returns its consumer's name.
func leaveUnacknowledged(t *testing.T, srv harness.Server, nc *nats.Conn) string {
	t.Helper()
	d := connect(t, srv, persistent5("lock")).Subscribe("secret/door", 1)
	connect(t, srv, clean5("pub")).Publish("secret/door", "open", 1)
	check(t, "payload", d.Await(harness.MQTTPublish).Payload, "open")
	return fmt.Sprint(member(callAPI(t, nc, "CONSUMER.LIST.$MQTT_msgs", ""), "consumers.0.name"))
}

func TestOnlyUnrestrictedUsersAcknowledgeForDevices(t *testing.T) {
	srv := startHubWithDomain(t)
	nc, edge := harness.Connect(t, srv), connectNATS(t, srv, "edge")
	consumer := leaveUnacknowledged(t, srv, nc)
	ack := "$JS.ACK.$MQTT_msgs." + consumer + ".1.1.1.1.0"

	refusals := make(chan error, 1)
	edge.SetErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { refusals <- err })
	for _, form := range []string{"ACK.%s.%s.1.1.1.1.0", "ACK._.hash.%s.%s.1.1.1.1.0", "ACK.hub.hash.%s.%s.1.1.1.1.0.x", "FC.%s.%s.x", "FC.hub.hash.%s.%s.x"} {
		for _, stream := range []string{"$MQTT_msgs", "$MQTT_out", "$MQTT_rmsgs"} {
			subject := "$JS." + fmt.Sprintf(form, stream, consumer)
			harness.Publish(t, edge, subject, "+ACK")
			if err := harness.Receive(t, "the refusal of "+subject, refusals); !strings.Contains(err.Error(), "Permissions Violation") {
				t.Errorf("%s: %v", subject, err)
			}
		}
	}
	limited := connectPeerWith(t, srv, `,"user":"limited","pass":"pw"`)
	limited.send(ack, "+ACK")
	limited.received()
	checkJSON(t, callAPI(t, nc, "CONSUMER.INFO.$MQTT_msgs."+consumer, ""), "num_ack_pending=1")

	heard := harness.Subscribe(t, edge, "$JS.ACK.>")
	harness.Request(t, nc, ack, "+ACK")
	awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
	harness.ExpectNothing(t, edge, heard)
}

func TestImporterAcknowledgesForNoDevice(t *testing.T) {
	srv := startMQTT(t, `no_auth_user: app, accounts {
		APP { jetstream: true, users: [{user: app}], exports: [{service: "$JS.ACK.>"}] }
		OTHER { users: [{user: other, password: pw}], imports: [{service: {account: APP, subject: "$JS.ACK.>"}, to: "ack.>"}] }
	}`, "")
	nc, other := harness.Connect(t, srv), connectNATS(t, srv, "other")
	consumer := leaveUnacknowledged(t, srv, nc)
	harness.Publish(t, other, "ack.$MQTT_msgs."+consumer+".1.1.1.1.0", "+ACK")
	harness.Flush(t, other)
	checkJSON(t, callAPI(t, nc, "CONSUMER.INFO.$MQTT_msgs."+consumer, ""), "num_ack_pending=1")
}

// A server without envelopes does not say that an acknowledgement is its own. It counts, and no client receives it.
func TestAcknowledgementOfOlderServerIsPrivate(t *testing.T) {
	srv := startHubWithDomain(t)
	nc := harness.Connect(t, srv)
	consumer := leaveUnacknowledged(t, srv, nc)
	heard := harness.Subscribe(t, nc, "$JS.ACK.>")
	connectPeerWith(t, srv, `,"user":"edge","pass":"pw"`).send("$JS.ACK.$MQTT_msgs."+consumer+".1.1.1.1.0", "+ACK")
	awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
	harness.ExpectNothing(t, nc, heard)
}

// A mirror of one of MQTT's streams answers flow control requests, without which it would stop after a few megabytes.
func TestMirrorOfMQTTStreamKeepsFlowing(t *testing.T) {
	const count = 40
	srv := startMQTT(t, usersOfApp, "")
	nc, d := harness.Connect(t, srv), connect(t, srv, clean5("pub"))
	for i := range count {
		d.PublishRetained(fmt.Sprint("large/", i), strings.Repeat("x", 256<<10), 1)
	}
	callAPI(t, nc, "STREAM.CREATE.M", `{"name":"M","mirror":{"name":"$MQTT_rmsgs"}}`)
	awaitStreamState(t, nc, "M", "messages", count)
}

// The streams of messages exist once a device has connected, so that a mirror or source gets its first message too.
//
func TestCopiesOfMQTTStreamsGetFirstMessage(t *testing.T) {
	srv := startMQTT(t, "", "")
	nc, d := harness.Connect(t, srv), connect(t, srv, clean3("d"))
	awaitStreamState(t, nc, "$MQTT_rmsgs", "messages", 0)
	callAPI(t, nc, "STREAM.CREATE.M", `{"name":"M","mirror":{"name":"$MQTT_msgs"}}`)
	callAPI(t, nc, "STREAM.CREATE.S", `{"name":"S","sources":[{"name":"$MQTT_msgs"}]}`)
	awaitStreamState(t, nc, "$MQTT_msgs", "consumer_count", 2)
	d.Publish("a", "x", 1)
	d.Publish("a", "x", 2)
	awaitStreamState(t, nc, "M", "messages", 2)
	awaitStreamState(t, nc, "S", "messages", 2)
	awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
}

// Advisories show that the MQTT service uses its streams, but no filter, client or message.
func TestAdvisoriesShowNoSession(t *testing.T) {
	srv := startMQTT(t, usersOfApp, "")
	nc := harness.Connect(t, srv)
	callAPI(t, nc, "STREAM.CREATE.EVENTS", `{"name":"EVENTS","subjects":["$JS.EVENT.ADVISORY.CONSUMER.>"]}`)
	advisories := harness.Subscribe(t, nc, "$JS.EVENT.>")
	useEveryStream(t, srv, srv, "secret")
	connect(t, srv, persistent3("dev-1")).Subscribe("secret/#", 2)
	connect(t, srv, clean3("dev-1")).Subscribe("secret", 1).Unsubscribe("secret")
	var all strings.Builder
	for range countReceived(nc, advisories) {
		m := harness.Next(t, advisories)
		all.WriteString(m.Subject + string(m.Data))
	}
	check(t, "the requests are shown", strings.Contains(all.String(), `"$JS.API.CONSUMER.DURABLE.CREATE.$MQTT_msgs"`), true)
	for _, secret := range []string{"secret", "dev-1", "3C3akiUI", base64.StdEncoding.EncodeToString([]byte("canary"))} {
		check(t, secret+" is shown", strings.Contains(all.String(), secret), false)
	}
	checkJSON(t, callAPI(t, nc, "STREAM.INFO.EVENTS", ""), "state.messages=0")
}

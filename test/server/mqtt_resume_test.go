package server_test

// This file tests sessions that leave a server which is still subscribed to their consumers.

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/protocol"
)

// checkResumeElsewhere moves a session from the server old to next while old is out of reach. interrupt returns the
// function that ends the interruption.
func checkResumeElsewhere(t *testing.T, old, next harness.Server, o options, qos byte, interrupt func() (end func())) {
	t.Helper()
	d, pub := connect(t, old, o).Subscribe("a", qos).Subscribe("idle", qos), connect(t, next, clean5("pub"))
	pub.Publish("a", "first", qos)
	check(t, "payload", d.Next().Payload, "first")
	awaitStreamState(t, harness.Connect(t, next), "$MQTT_msgs", "messages", 0)
	end := interrupt()
	for i := range 6 {
		if i == 3 {
			d = connect(t, next, o)
		}
		pub.Publish("a", fmt.Sprint(i), qos)
	}
	for i := range 6 {
		check(t, "payload", d.Next().Payload, i)
	}
	end()
	old.Stop(t)
	for _, topic := range []string{"a", "idle"} {
		pub.Publish(topic, "last", qos)
		check(t, "payload", d.Next().Payload, "last")
	}
}

func TestOrderAfterLeavingAFrozenServer(t *testing.T) {
	t.Parallel()
	servers := startProcesses(t, "", harness.StartBinary, harness.Start, harness.Start)
	checkResumeElsewhere(t, servers[0], servers[1], persistent3("d"), 1, func() func() {
		moveLeaders(t, servers[1], "s1", "$MQTT_msgs", "$MQTT_sess")
		return harness.Pause(t, servers[0])
	})
}

func TestOrderAfterLeavingAStalledServer(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
	leaf, cable := startLeafBehindCable(t, hub.LeafAddr())
	checkResumeElsewhere(t, leaf, hub, persistent5("d"), 2, func() func() {
		cable.StallOnText("")
		return cable.EndStall
	})
}

// An update that was meant for an earlier deliver subject does not take a consumer from its connection.
func TestLateUpdateDoesNotMoveAConsumer(t *testing.T) {
	srv := startMQTT(t, "", "")
	d, nc := connect(t, srv, persistent5("d")).Subscribe("a", 1), harness.Connect(t, srv)
	name := member(callAPI(t, nc, "CONSUMER.NAMES.$MQTT_msgs", ""), "consumers").([]any)[0]
	update := fmt.Sprintf(`{"stream_name":"$MQTT_msgs","config":{"durable_name":%q,"deliver_policy":"new","ack_policy":"explicit",
		"filter_subject":"$MQTT.msgs.a","deliver_subject":%q}}`, name, protocol.NextMQTTDeliverSubject("$MQTT.sub.earlier"))
	checkJSON(t, harness.Request(t, nc, fmt.Sprint("$JS.API.CONSUMER.DURABLE.CREATE.$MQTT_msgs.", name), update).Data, "error.err_code=10013")
	d.Publish("a", "x", 1)
	d.ExpectMessages("a x q1")
}

package server_test

// This file tests the writes that reach a stream after their device has moved to another server.

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// moveWithLateWrite has a device send p through a link that stalls, and move to the hub. It calls resume with the new
// connection, and then lets the link deliver. It returns a persistent subscriber of p's topic, once the old server has
// got the streams' responses.
func moveWithLateWrite(t *testing.T, o options, p packet, resume func(*harness.Device)) (hub harness.Server, moved, subscriber *harness.Device) {
	t.Helper()
	hub = harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
	leaf, cable := startLeafBehindCable(t, hub.LeafAddr())
	connect(t, hub, persistent5("away")).Subscribe(p.Topic, 2).Disconnect()
	other := connect(t, leaf, persistent5("other"))
	other.PublishRetained("finds the streams", "x", 2)
	old := connect(t, leaf, o)
	cable.StallOnText(p.Payload)
	old.MustSend(p)
	old.Ping()
	moved = connect(t, hub, o)
	resume(moved)
	cable.EndStall()
	old.AwaitClose()
	other.PublishRetained("follows the late write", "x", 2)
	return hub, moved, connect(t, hub, persistent5("away"))
}

// completeQoS2 publishes p with its own packet identifier.
func completeQoS2(d *harness.Device, p packet) {
	d.MustSend(p)
	d.Await(harness.MQTTPubrec)
	d.MustSend(packet{Type: harness.MQTTPubrel, ID: p.ID})
	d.Await(harness.MQTTPubcomp)
}

func TestLateQoS2PublishIsNotHeld(t *testing.T) {
	t.Parallel()
	for _, o := range []options{persistent3("d"), persistent5("d")} {
		t.Run(fmt.Sprint("version ", o.Version), func(t *testing.T) {
			t.Parallel()
			p := packet{Type: harness.MQTTPublish, Topic: "a", Payload: "in-flight", QoS: 2, ID: 100}
			resend := func(d *harness.Device) {
				p.Dup = true // keeps the message from replacing one that is held
				completeQoS2(d, p)
			}
			hub, moved, subscriber := moveWithLateWrite(t, o, p, resend)
			awaitStreamState(t, harness.Connect(t, hub), "$MQTT_qos2in", "messages", 0)
			p.Payload = "next"
			resend(moved)
			subscriber.ExpectMessages("a in-flight q2", "a next q2")
		})
	}
}

func TestLateRetainedPublishIsNotStored(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]options{"clean": clean3("d"), "persistent": persistent5("d")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := packet{Type: harness.MQTTPublish, Topic: "lamp", Payload: "outdated", QoS: 1, ID: 100, Retain: true}
			hub, moved, subscriber := moveWithLateWrite(t, o, p, func(d *harness.Device) {
				d.PublishRetained("lamp", "outdated", 1)
				d.PublishRetained("lamp", "new", 1)
			})
			connect(t, hub, clean5("display")).Subscribe("lamp", 0).ExpectMessages("lamp new q0 retained")
			moved.Publish("lamp", "end", 1)
			subscriber.ExpectMessages("lamp outdated q1", "lamp new q1", "lamp end q1")
		})
	}
}

// A leader that knows no epochs may have let a late write in. The next message with its packet identifier replaces it.
func TestNewQoS2PublishReplacesALateOne(t *testing.T) {
	srv := startMQTT(t, hubListener, "")
	subscriber, d := connect(t, srv, persistent5("sub")).Subscribe("a", 2), connect(t, srv, persistent3("d"))
	d.Publish("creates the stream", "x", 2)
	checkJSON(t, connectPeer(t, srv, "unused").store("$MQTT.qos2.in.d.100", "late", "Nmqtt-Subject:a"), "seq=2")
	completeQoS2(d, packet{Type: harness.MQTTPublish, Topic: "a", Payload: "new", QoS: 2, ID: 100})
	subscriber.ExpectMessages("a new q2")
}

// The stream has an epoch from a server whose clock is far ahead, and whose announcement was missed. The next
// connection still has its messages stored, in order.
func TestCurrentConnectionWritesDespiteClockSkew(t *testing.T) {
	srv := startMQTT(t, hubListener, "")
	connect(t, srv, persistent5("away")).Subscribe("a", 1).Disconnect()
	peer, d := connectPeer(t, srv, "$MQTT.msgs.seen"), connect(t, srv, clean5("d"))
	d.Publish("seen", "x", 1)
	sent := peer.next()
	client := strings.Fields(sent[strings.LastIndexByte(sent, ':')+1:])[3]
	d.Disconnect()
	order := "Midge-Write-Order:1 0 _ " + client + " " + strconv.FormatUint(1<<60, 36)
	checkJSON(t, peer.store("$MQTT.msgs.unwanted", "x", order), "stream=$MQTT_msgs")

	d = connect(t, srv, clean5("d"))
	const count = 20
	for n := range uint16(count) {
		d.MustSend(packet{Type: harness.MQTTPublish, Topic: "a", Payload: fmt.Sprint(n), QoS: 1, ID: n + 1})
	}
	for range count {
		check(t, "PUBACK", d.Await(harness.MQTTPuback).Code, 0)
	}
	d.Publish("a", "end", 1)
	counts := map[string]int64{}
	check(t, "stored messages", []any{receiveNumbers(connect(t, srv, persistent5("away")).MQTTClient, counts), counts}, "[<nil> map[a:20]]")
}

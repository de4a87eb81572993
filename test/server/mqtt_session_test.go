package server_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

//
func TestSessionSurvivesRestart(t *testing.T) {
	t.Parallel()
	config := jetStreamBlock(t) + listener("")
	srv := harness.StartEmbedded(t, config)
	check(t, "Session Present", connect(t, srv, persistent3("empty")).Connack.Present, false)
	d, pub := connect(t, srv, persistent5("d")).Subscribe("a", 2).Subscribe("zero", 0), connect(t, srv, clean3("pub"))
	var open []packet
	for i, qos := range []byte{2, 1, 2} {
		pub.Publish("a", fmt.Sprint(i), qos)
		open = append(open, d.Await(harness.MQTTPublish))
	}
	d.MustSend(packet{Type: harness.MQTTPubrec, ID: open[0].ID})
	d.Await(harness.MQTTPubrel)
	d.Disconnect()
	pub.Publish("a", "not kept", 0)
	pub.Publish("zero", "not kept", 1)
	pub.PublishRetained("a", "3", 1)
	srv.Stop(t)

	srv = harness.StartEmbedded(t, config)
	connect(t, srv, clean3("late")).Subscribe("+", 0).ExpectMessages("a 3 q0 retained")
	check(t, "Session Present", connect(t, srv, persistent3("empty")).Connack.Present, true)
	d = connect(t, srv, persistent5("d"))
	check(t, "PUBREL comes first", must(d.Expect(harness.MQTTPubrel)).ID, open[0].ID)
	d.MustSend(packet{Type: harness.MQTTPubcomp, ID: open[0].ID})
	check(t, "identifier", d.ExpectMessages("a 1 q1 dup").ID, open[1].ID)
	check(t, "identifier", d.ExpectMessages("a 2 q2 dup").ID, open[2].ID)
	d.ExpectMessages("a 3 q1")
	d.Publish("zero", "x", 1)
	d.ExpectMessages("zero x q0")
	nc := harness.Connect(t, srv)
	awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
	awaitStreamState(t, nc, "$MQTT_out", "messages", 0)
}

// A leader change can make a consumer forget that it has delivered a message whose PUBREL is stored. The consumer then
// accepts the acknowledgement of that message only after earlier ones have made room in max_ack_pending.
func TestStoredPubrelOfAnUndeliveredMessage(t *testing.T) {
	srv := startMQTT(t, hubListener, "max_ack_pending: 1")
	nc, pub := harness.Connect(t, srv), connect(t, srv, clean3("pub"))
	connect(t, srv, persistent5("dev-1")).Subscribe("a", 2).Disconnect()
	consumer := member(loadStored(nc, "$MQTT_sess", "$MQTT.sess.3C3akiUI").Data, "cons.a.durable_name")
	harness.WaitUntil(t, "the consumer has no subscriber", func() bool {
		return member(callAPI(t, nc, fmt.Sprint("CONSUMER.INFO.$MQTT_msgs.", consumer), ""), "push_bound") == nil
	})
	pub.Publish("a", "earlier", 1)
	pub.Publish("a", "received", 2)
	pub.Publish("a", "later", 1)
	connectPeer(t, srv).store("$MQTT.out.pubrel.3C3akiUI", "", "Nmqtt-PubRel:7", fmt.Sprint("Nmqtt-PubRel-For:", consumer, " 2"))

	// The PUBREL stays stored after PUBCOMP, or the second connection would get its message again.
	var d *harness.Device
	for range 2 {
		d = connect(t, srv, persistent5("dev-1"))
		check(t, "PUBREL comes first", must(d.Expect(harness.MQTTPubrel)).ID, 7)
		d.MustSend(packet{Type: harness.MQTTPubcomp, ID: 7})
		earlier := d.Await(harness.MQTTPublish)
		check(t, "payload", earlier.Payload, "earlier")
		if earlier.Dup {
			d.Acknowledge(earlier)
		}
	}
	d.ExpectMessages("a later q1")
	awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
	awaitStreamState(t, nc, "$MQTT_out", "messages", 0)
	d.ExpectNothing()
}

// A stream removes a stored PUBREL some time after PUBCOMP, so a quick reconnect may find it. Its repetition does not
// disturb the deliveries that follow.
func TestRepeatedPubrelOfACompletedDelivery(t *testing.T) {
	srv := startMQTT(t, hubListener, "")
	nc, pub := harness.Connect(t, srv), connect(t, srv, clean3("pub"))
	connect(t, srv, persistent5("dev-1")).Subscribe("+", 2).Disconnect()
	harness.WaitUntil(t, "the consumer has no subscriber", func() bool {
		return member(callAPI(t, nc, "CONSUMER.INFO.$MQTT_out.$MQTT_PUBREL_3C3akiUI", ""), "push_bound") == nil
	})
	connectPeer(t, srv).store("$MQTT.out.pubrel.3C3akiUI", "", "Nmqtt-PubRel:40000")

	d := connect(t, srv, persistent5("dev-1"))
	for _, qos := range []byte{1, 2} {
		pub.PublishRetained(fmt.Sprint(qos), "x", qos)
		d.ExpectMessages(fmt.Sprint(qos, " x q", qos))
	}
	d.Subscribe("+", 2).ExpectMessages("1 x q1 retained", "2 x q2 retained")
	d.Ping()
	awaitStreamState(t, nc, "$MQTT_out", "messages", 0)
	d = connect(t, srv, persistent5("dev-1"))
	d.MustSend(packet{Type: harness.MQTTPingreq})
	if p := must(d.Receive()); p.Type != harness.MQTTPingresp {
		t.Errorf("the completed session got %+v", p)
	}
}

// A resumed session's subscriptions are in place when the client receives CONNACK.
func TestResumedSessionMissesNothingAfterConnack(t *testing.T) {
	srv := startMQTT(t, "", "")
	nc, d := harness.Connect(t, srv), connect(t, srv, persistent3("d"))
	for i := range 60 {
		d.Subscribe(fmt.Sprint("a/", i), 0)
	}
	for range 5 {
		d = connect(t, srv, persistent3("d"))
		harness.Publish(t, nc, "a.50", "x")
		d.ExpectMessages("a/50 x q0")
	}
}

//
func TestEndedSessionLeavesNothing(t *testing.T) {
	srv := startMQTT(t, "", "")
	nc := harness.Connect(t, srv)
	for _, end := range []func(*harness.Device){
		func(*harness.Device) { connect(t, srv, clean3("d")) },
		func(d *harness.Device) { d.Disconnect(harness.SessionExpiry.EncodeInt(0)) },
		func(*harness.Device) { connect(t, srv, options{ID: "d", Version: 5, Resume: true}).CloseAbruptly() },
	} {
		d := connect(t, srv, persistent5("d")).Subscribe("a/#", 2)
		check(t, "Session Present", d.Connack.Present, false)
		d.Publish("a", "unacknowledged", 1)
		d.Request(packet{Type: harness.MQTTPublish, Topic: "unreleased", QoS: 2}, harness.MQTTPubrec)
		end(d)
		for _, stream := range []string{"$MQTT_sess", "$MQTT_msgs", "$MQTT_qos2in", "$MQTT_out"} {
			awaitStreamState(t, nc, stream, "messages", 0)
			awaitStreamState(t, nc, stream, "consumer_count", 0)
		}
	}
}

//
func TestStoredFormat(t *testing.T) {
	srv := startMQTT(t, "server_name: dev-1, mappings { from: to }", "")
	nc, d := harness.Connect(t, srv), connect(t, srv, persistent3("dev-1")).Subscribe("a/#", 2).Subscribe("z", 0)
	checkJSON(t, loadStored(nc, "$MQTT_sess", "$MQTT.sess.3C3akiUI").Data, "origin=3C3akiUI", "id=dev-1", "clean=<nil>", "subs=map[a.>:2 z:0]", "cons.z=<nil>",
		"cons.a fwc.filter_subject=$MQTT.msgs.a", "cons.a fwc.ack_wait=30000000000", "cons.a fwc.max_ack_pending=1024", "cons.a fwc.deliver_policy=new",
		"pubrel.durable_name=$MQTT_PUBREL_3C3akiUI", "pubrel.deliver_subject=$MQTT.deliver.pubrel.3C3akiUI")
	d.MustSend(packet{Type: harness.MQTTPublish, Topic: "from", QoS: 2, ID: 77, Retain: true})
	d.Await(harness.MQTTPubrec)
	check(t, "held", loadStored(nc, "$MQTT_qos2in", "$MQTT.qos2.in.dev-1.77").Header, "map[Nmqtt-Mapped:[from] Nmqtt-Pub:[25] Nmqtt-Subject:[to]]")
	d.PublishRetained("a/b.c", "x", 2)
	check(t, "retained", loadStored(nc, "$MQTT_rmsgs", "$MQTT.rmsgs.a.b//c").Header, "map[Nmqtt-RFlags:[5] Nmqtt-ROrigin:[3C3akiUI] Nmqtt-RTopic:[a/b.c]]")
	waiting := loadStored(nc, "$MQTT_msgs", "$MQTT.msgs.a.b//c").Header
	check(t, "waiting", []string{waiting.Get("Nmqtt-Pub"), waiting.Get("Nmqtt-Retain")}, "[2 1]")
	d.MustSend(packet{Type: harness.MQTTPubrec, ID: d.Await(harness.MQTTPublish).ID})
	id := d.Await(harness.MQTTPubrel).ID
	check(t, "PUBREL", loadStored(nc, "$MQTT_out", "$MQTT.out.pubrel.3C3akiUI").Header.Get("Nmqtt-PubRel"), id)
	checkJSON(t, callAPI(t, nc, "STREAM.INFO.$MQTT_rmsgs", ""), "config.allow_direct=true", "config.max_msgs_per_subject=1",
		"config.storage=file", "config.num_replicas=1")
}

//
func TestHashCollision(t *testing.T) {
	srv := startMQTT(t, hubListener, "")
	connect(t, srv, persistent3("first"))
	nc := harness.Connect(t, srv)
	connectPeer(t, srv).store("$MQTT.sess.3C3akiUI", `{"id":"other"}`)
	expectConnack(t, srv, persistent3("dev-1"), 2, 0x85)
	checkJSON(t, loadStored(nc, "$MQTT_sess", "$MQTT.sess.3C3akiUI").Data, "id=other")
}

//
func TestMissingConsumersAreRecreated(t *testing.T) {
	srv := startMQTT(t, "", "")
	nc := harness.Connect(t, srv)
	connect(t, srv, persistent3("d")).Subscribe("a", 2).Disconnect()
	callAPI(t, nc, "STREAM.DELETE.$MQTT_msgs", "")
	callAPI(t, nc, "STREAM.DELETE.$MQTT_out", "")
	d := connect(t, srv, persistent3("d"))
	d.Publish("a", "x", 2)
	d.ExpectMessages("a x q2")
}

//
func TestConsumerDeletedUnderClient(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, jetStreamBlock(t)+listener(""))
	nc := connectNATS(t, srv, "")
	d := connect(t, srv, persistent5("d")).Subscribe("a", 1)
	name := member(callAPI(t, nc, "CONSUMER.NAMES.$MQTT_msgs", ""), "consumers").([]any)[0].(string)
	for _, endpoint := range []string{"CONSUMER.DELETE.$MQTT_msgs." + name, "STREAM.DELETE.$MQTT_msgs"} {
		callAPI(t, nc, endpoint, "")
		check(t, "DISCONNECT after "+endpoint, d.AwaitClose(), 0x80)
		d = connect(t, srv, persistent5("d"))
		d.Publish("a", endpoint, 1)
		d.ExpectMessages("a " + endpoint + " q1")
		d.Ping()
	}
}

// The backlog is many times max_pending, and messages are published before and after the change.
func TestLoweringTheQoSLosesNothing(t *testing.T) {
	const count = 200
	for _, filter := range []string{"jobs/#", sharedJobs} {
		for name, o := range map[string]options{"clean": clean5("d"), "persistent": persistent5("d")} {
			t.Run(filter+" "+name, func(t *testing.T) {
				srv, padding := startMQTT(t, "max_payload: 64KB, max_pending: 256KB", ""), strings.Repeat("x", 50_000)
				pub, d := connect(t, srv, clean3("pub")), connect(t, srv, with(o, harness.ReceiveMaximum.EncodeInt(1))).Subscribe(filter, 1)
				first := receiveJobs(pub, d, count, 1, padding)[0]
				d.Subscribe(filter, 0)
				pub.Publish("jobs", "later", 1)
				d.Acknowledge(first)
				for i := 1; i < count; i++ {
					check(t, "job", strings.TrimSuffix(d.Next().Payload, padding), i)
				}
				d.ExpectMessages("jobs later q0")
				d.ExpectNothing()
				nc := harness.Connect(t, srv)
				awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
				d.Disconnect()
				awaitStreamState(t, nc, "$MQTT_msgs", "consumer_count", 0)
				d = connect(t, srv, o).Subscribe(filter, 1)
				pub.Publish("jobs", "raised", 1)
				d.ExpectMessages("jobs raised q1")
			})
		}
	}
}

//
func TestBacklogOfALoweredSubscriptionOutlastsTheConnection(t *testing.T) {
	for _, filter := range []string{"jobs", sharedJobs} {
		t.Run(filter, func(t *testing.T) {
			srv := startMQTT(t, "", "")
			d := connect(t, srv, with(persistent5("d"), harness.ReceiveMaximum.EncodeInt(1))).Subscribe(filter, 1)
			receiveJobs(connect(t, srv, clean3("pub")), d, 3, 1, "")
			d.Subscribe(filter, 0).Disconnect()
			d = connect(t, srv, persistent5("d"))
			var got []string
			for range 3 {
				p := d.Next()
				check(t, "DUP with QoS 0", p.Dup && p.QoS == 0, false)
				got = append(got, p.Payload)
			}
			check(t, "jobs", slices.Sorted(slices.Values(got)), []int{0, 1, 2})
		})
	}
}

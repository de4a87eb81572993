package server_test

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// [Q-16]
func TestTopicsAreSubjects(t *testing.T) {
	srv := startMQTT(t, "", "")
	nc, d := harness.Connect(t, srv), connect(t, srv, persistent3("d"))
	for topic, subject := range map[string]string{
		"a/b": "a.b", "/a": "/.a", "a/": "a./", "/": "/./", "a//b": "a./.b", "a.b": "a//b", "a/./b": "a.//.b", "a%20b": "a%20b",
		"living room/lamp": "living/20room.lamp", "\t\n\f\r\x7f": "/09/0A/0C/0D/7F", "*/>": "/2A./3E", "a*/>b": "a*.>b", ".20": "//20", "\v\u00a0": "\v\u00a0",
	} {
		sub := harness.Subscribe(t, nc, subject)
		d.Subscribe(topic, 2).Publish(topic, "up", 2)
		check(t, "headers", harness.Expect(t, sub, subject, "up").Header, "map[Nmqtt-Pub:[2]]")
		d.ExpectMessages(topic + " up q2")
		harness.PublishMsg(t, nc, natsMsg(subject, "down", "Name", "value"))
		d.ExpectMessages(topic + " down q0")
		d.PublishRetained(topic, "kept", 0)
		d.Subscribe(topic, 2).ExpectMessages(topic+" kept q0", topic+" kept q0 retained")
	}
}

// [Q-12]
func TestFilters(t *testing.T) {
	srv := startMQTT(t, "", "")
	for _, o := range []options{clean5("d"), persistent5("d")} {
		d := connect(t, srv, o)
		for _, invalid := range []string{"a/#/b", "a+", "a#", "$share/g", "$share//a", "$share/+/a", strings.Repeat("x", 5000)} {
			check(t, "SUBACK for "+invalid, d.TrySubscribe(invalid, 1), 0x8F)
		}
		d.PublishRetained("$app/x", "x", 1)
		d.Subscribe("#", 0).Subscribe("+/x", 1).Subscribe("a/#", 2).Subscribe("a", 2).Subscribe("a", 1)
		d.Publish("$app/x", "x", 1)
		d.Publish("a", "x", 2)
		expectInAnyOrder(t, d, "a x q0", "a x q1", "a x q2")
		check(t, "UNSUBACK", d.Unsubscribe("a/#"), 0)
		check(t, "second UNSUBACK", d.Unsubscribe("a/#"), 0x11)
		d.Subscribe("a", 0).Publish("a", "y", 2)
		d.ExpectMessages("a y q0", "a y q0")
		d.Subscribe("$app/#", 1).ExpectMessages("$app/x x q1 retained")
	}
}

//
func TestOrder(t *testing.T) {
	srv := startMQTT(t, "", "max_ack_pending: 10")
	const count = 100
	subscribers := []*harness.Device{connect(t, srv, clean3("c")).Subscribe("a", 1), connect(t, srv, persistent5("p")).Subscribe("a", 1)}
	pub := connect(t, srv, clean3("pub"))
	for i := range uint16(count) {
		pub.MustSend(packet{Type: harness.MQTTPublish, Topic: "a", Payload: fmt.Sprint(i), QoS: 1, ID: i + 1, Retain: i%7 == 0})
	}
	for i := range count {
		check(t, "PUBACK", pub.Await(harness.MQTTPuback).ID, i+1)
		for _, d := range subscribers {
			d.ExpectMessages(fmt.Sprint("a ", i, " q1"))
		}
	}
}

// A message of QoS 0 that had to wait for a retained message is not overtaken by the next one.
func TestOrderBehindRetainedMessages(t *testing.T) {
	srv := startMQTT(t, "", "max_ack_pending: 1")
	pub, d := connect(t, srv, clean3("pub")), connect(t, srv, clean3("d"))
	pub.PublishRetained("old/1", "x", 1)
	pub.PublishRetained("old/2", "x", 1)
	first := d.Subscribe("#", 1).Await(harness.MQTTPublish)
	pub.Publish("blocked", "x", 1)
	pub.Publish("a", "1", 0)
	d.Acknowledge(first)
	d.Ping()
	pub.Publish("a", "2", 0)
	var order string
	for range 4 {
		if p := d.Next(); p.Topic == "a" {
			order += p.Payload
		}
	}
	check(t, "order", order, "12")
}

//
func TestUnwantedMessagesAreNotStored(t *testing.T) {
	srv := startMQTT(t, hubListener, "")
	nc, d := harness.Connect(t, srv), connect(t, srv, clean3("d")).Subscribe("a", 0)
	peer := connectPeer(t, srv, "$MQTT.msgs.>")
	d.Publish("a", "x", 2)
	d.ExpectMessages("a x q0")
	sent := peer.next()
	order := strings.Fields(sent[strings.LastIndexByte(sent, ':')+1:])
	check(t, "copy", strings.NewReplacer(order[0], "N", order[3], "CLIENT", order[4], "EPOCH").Replace(sent),
		"NATS/1.0\r\nNmqtt-Pub:2\r\nMidge-If-Wanted:true\r\nNats-Msg-Id:$MQTT.N\r\nMidge-Write-Order:N 0 _ CLIENT EPOCH\r\n\r\nx")
	checkJSON(t, peer.store("$MQTT.msgs.a", "x", "Midge-If-Wanted:true"), "seq=0")
	awaitStreamState(t, nc, "$MQTT_msgs", "last_seq", 0)
	awaitStreamState(t, nc, "$MQTT_sess", "last_seq", 0)
	awaitDrops(t, srv, "")
}

//
func TestRepeatedQoS2PacketsDeliverOnce(t *testing.T) {
	srv := startMQTT(t, "", "")
	sub := connect(t, srv, clean3("sub")).Subscribe("a", 0)
	for _, o := range []options{clean3("c"), persistent3("p")} {
		d := connect(t, srv, o)
		for _, dup := range []bool{false, true} {
			d.MustSend(packet{Type: harness.MQTTPublish, Topic: "a", Payload: "x", QoS: 2, ID: 7, Dup: dup})
			d.Await(harness.MQTTPubrec)
			if o.Resume {
				d = connect(t, srv, o)
			}
		}
		if !o.Resume {
			sub.ExpectMessages("a x q0")
		}
		sub.ExpectNothing()
		for range 2 {
			d.MustSend(packet{Type: harness.MQTTPubrel, ID: 7})
			d.Await(harness.MQTTPubcomp)
		}
		if o.Resume {
			sub.ExpectMessages("a x q0")
		}
		sub.ExpectNothing()
	}
}

// The limit applies to the client, not to each of its subscriptions.
func TestUnacknowledgedMessagesAreLimited(t *testing.T) {
	srv := startMQTT(t, "", "max_ack_pending: 3")
	for limit, o := range map[int]options{
		1: with(clean5("c"), harness.ReceiveMaximum.EncodeInt(1)), 2: with(persistent5("p"), harness.ReceiveMaximum.EncodeInt(2)), 3: persistent3("q"),
	} {
		d := connect(t, srv, o)
		for i := range 5 {
			topic := fmt.Sprint(o.ID, i)
			d.Subscribe(topic, 1).Publish(topic, "x", 1)
		}
		var last packet
		for range limit {
			last = d.Await(harness.MQTTPublish)
		}
		d.ExpectNothing()
		d.Acknowledge(last)
		d.Await(harness.MQTTPublish)
		d.ExpectNothing()
	}
}

//
func TestRetainedMessages(t *testing.T) {
	srv := startMQTT(t, "", "")
	pub, d := connect(t, srv, clean3("pub")), connect(t, srv, persistent5("d")).Subscribe("a/#", 1)
	pub.PublishRetained("a", "old", 1)
	pub.PublishRetained("a", "new", 2)
	d.ExpectMessages("a old q1", "a new q1")
	d.MustSend(packet{Type: harness.MQTTSubscribe, Topic: "a/#", QoS: 1, ID: 9})
	must(d.Expect(harness.MQTTSuback))
	d.ExpectMessages("a new q1 retained")
	d.Disconnect()
	d = connect(t, srv, persistent5("d"))
	d.Subscribe("a/#", 1|retainedIfNew).Subscribe("+", 1|noRetained).ExpectNothing()
	d.Subscribe("a", 1|retainedIfNew).ExpectMessages("a new q1 retained")
	pub.PublishRetained("a", "", 1)
	d.ExpectMessages("a  q1", "a  q1", "a  q1")
	d.Subscribe("a", 1).ExpectNothing()
	awaitStreamState(t, harness.Connect(t, srv), "$MQTT_rmsgs", "messages", 0)
}

// The retained messages are several times max_pending, and one is replaced while they are being sent.
func TestManyRetainedMessages(t *testing.T) {
	srv := startMQTT(t, "max_payload: 2KB, max_pending: 256KB", "max_ack_pending: 50")
	const count = 1500
	pub := connect(t, srv, clean3("pub"))
	for i := range count {
		pub.MustSend(packet{Type: harness.MQTTPublish, Topic: fmt.Sprint("a/", i), Payload: strings.Repeat("x", 1000), QoS: 1, ID: uint16(i + 1), Retain: true})
	}
	for range count {
		pub.Await(harness.MQTTPuback)
	}
	d, last := connect(t, srv, clean3("d")).Subscribe("a/+", 1), make(map[string]string)
	pub.PublishRetained("a/400", "new", 1)
	for len(last) < count {
		p := d.Next()
		last[p.Topic] = p.Payload
	}
	check(t, "the replaced message", last["a/400"], "new")
}

// retainInTurn retains count messages, alternately under even/ and odd/.
func retainInTurn(t *testing.T, srv harness.Server, count int, payload string) {
	t.Helper()
	pub := connect(t, srv, clean3("pub"))
	for i := range count {
		topic := fmt.Sprint([]string{"even/", "odd/"}[i%2], i)
		pub.MustSend(packet{Type: harness.MQTTPublish, Topic: topic, Payload: payload, QoS: 1, ID: uint16(i + 1), Retain: true})
	}
	for range count {
		pub.Await(harness.MQTTPuback)
	}
}

// Retained messages are read in batches, and few requests make the stream find all matches.
func TestRetainedMessagesNeedFewRequests(t *testing.T) {
	srv := startMQTT(t, hubListener+sharedAPI, "")
	const count = 18_000
	retainInTurn(t, srv, count, "x")
	peer := connectPeer(t, srv, "$JS.API.STREAM.MSG.GET.$MQTT_rmsgs")
	d := connect(t, srv, clean3("d")).Subscribe("even/+", 0)
	for i := 0; i < count; i += 2 {
		d.ExpectMessages(fmt.Sprint("even/", i, " x q0 retained"))
	}
	d.ExpectNothing()
	requests := peer.received()
	total, filtered := len(requests), 0
	for _, request := range requests {
		if member([]byte(request), "next_by_subj") != ">" {
			filtered++
		}
	}
	if total == 0 || total > count/100 || filtered > 5 {
		t.Errorf("%d requests, of which %d have a filter", total, filtered)
	}
}

// [Q-32] [J-151]
func TestWildcardWithOneRetainedMessageNeedsOneRequest(t *testing.T) {
	srv := startMQTT(t, hubListener+sharedAPI, "")
	retainInTurn(t, srv, 3, "x")
	peer := connectPeer(t, srv, "$JS.API.STREAM.MSG.GET.$MQTT_rmsgs")
	d := connect(t, srv, clean3("d")).Subscribe("odd/+", 0)
	d.ExpectMessages("odd/1 x q0 retained")
	if requests := peer.received(); len(requests) != 1 {
		t.Errorf("got the requests %q, want one", requests)
	}
	d.Subscribe("even/+", 0).ExpectMessages("even/0 x q0 retained", "even/2 x q0 retained")
}

//
func TestRetainedBatchesResumeAfterFailure(t *testing.T) {
	srv := startMQTT(t, hubListener+sharedAPI+"max_payload: 2KB, max_pending: 256KB", "max_ack_pending: 10")
	const count = 2000
	retainInTurn(t, srv, count, strings.Repeat("x", 1000))
	nc := harness.Connect(t, srv)
	const config = `{"name":"$MQTT_rmsgs","subjects":["$MQTT.rmsgs.>"],"max_msgs_per_subject":1,"allow_direct":%v}`
	callAPI(t, nc, "STREAM.UPDATE.$MQTT_rmsgs", fmt.Sprintf(config, false))
	peer := connectPeer(t, srv, "$JS.API.STREAM.MSG.GET.$MQTT_rmsgs")
	d := connect(t, srv, clean3("d")).Subscribe("#", 1) // the replay pauses until the device acknowledges messages
	callAPI(t, nc, "STREAM.UPDATE.$MQTT_rmsgs", fmt.Sprintf(config, true))
	for range count {
		d.Next()
	}
	if n := len(peer.received()); n == 0 || n >= count*3/4 {
		t.Errorf("%d of %d messages were read one by one", n, count)
	}
}

//
func TestSparkplug(t *testing.T) {
	srv := startMQTT(t, "mappings { birth: \"spBv1//0.g.NBIRTH.mapped\" }", "")
	const certificates = "$sparkplug/certificates/"
	pub, d := connect(t, srv, clean3("pub")), connect(t, srv, persistent3("d")).Subscribe(certificates+"#", 1).Subscribe("spBv1.0/g/NDEATH/n", 1)
	for _, topic := range []string{"spBv1.0/g/NBIRTH/n", "spBv1.0/g/DBIRTH/n/d"} {
		pub.Publish(topic, "x", 1)
		d.ExpectMessages(certificates + topic + " x q0 retained")
		connect(t, srv, clean3("late")).Subscribe(certificates+topic, 0).ExpectMessages(certificates + topic + " x q0 retained")
	}
	pub.Publish("birth", "x", 0)
	d.ExpectMessages(certificates + "spBv1.0/g/NBIRTH/mapped x q0 retained")
	originals, before := harness.Subscribe(t, harness.Connect(t, srv), "*.g.NDEATH.n"), time.Now().UnixMilli()
	for _, payload := range []string{"\x18\x05\x08\x01", "\x18\x05"} {
		pub.Publish("spBv1.0/g/NDEATH/n", payload, 1)
		harness.Expect(t, originals, "spBv1//0.g.NDEATH.n", payload)
		got := d.Next().Payload
		if stamp, _ := binary.Uvarint([]byte(strings.TrimPrefix(got, "\x18\x05\x08"))); int64(stamp) < before || int64(stamp) > time.Now().UnixMilli() {
			t.Errorf("%q arrived as %q", payload, got)
		}
	}
	pub.Publish("spBv1.0/g/NDEATH/n", "offline", 1)
	d.ExpectMessages("spBv1.0/g/NDEATH/n offline q1")
}

//
func TestSharedSubscriptions(t *testing.T) {
	srv := startMQTT(t, "", "")
	const filter = "$share/g.1/jobs/#"
	pub, d := connect(t, srv, clean3("pub")), connect(t, srv, persistent3("d"))
	pub.PublishRetained("jobs/old", "x", 1)
	check(t, "granted QoS", d.TrySubscribe(filter, 2), 1)
	d.ExpectNothing()
	d.Disconnect()
	harness.AwaitCloseReason(t, srv, "d", 0)
	pub.Publish("jobs/missed", "x", 0)
	pub.Publish("jobs/kept", "x", 1)
	d = connect(t, srv, persistent3("d"))
	d.ExpectMessages("jobs/kept x q1")
	d.ExpectNothing()
	pub.Publish("jobs", "unfinished", 2)
	check(t, "message", d.Await(harness.MQTTPublish).Summary(), "jobs unfinished q1")
	other := harness.QueueSubscribe(t, harness.Connect(t, srv), "jobs", "g//1")
	d.CloseAbruptly()
	harness.Expect(t, other, "jobs", "unfinished")
}

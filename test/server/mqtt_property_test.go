package server_test

import (
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

//
func TestPropertiesArriveUnchanged(t *testing.T) {
	srv := startMQTT(t, "", "")
	sent := packet{Topic: "a", Payload: "x", QoS: 2, Retain: true, Properties: slices.Concat(
		harness.PayloadFormat.EncodeInt(1), harness.ContentType.EncodeStrings(" 100%\n"),
		harness.ResponseTopic.EncodeStrings("r/a b.c "), harness.CorrelationData.EncodeStrings("\x00\xff"),
		userProperty("b", "1"), userProperty("", ""), userProperty("a b", "é"), userProperty("b", " 2"),
		userProperty("Nmqtt-Pub", "0"), userProperty("c", "\r\nd: e"),
		userProperty("Nats-Msg-Id", "same"), userProperty("Nats-Rollup", "all"), userProperty("Nats-TTL", "1"), userProperty("Nats-Expected-Stream", "OTHER"),
		userProperty("nats-rollup", "all"), userProperty("Midge-If-Wanted", "no"), userProperty("Nats-Stream", "S"), userProperty("traceparent", traceparent),
	)}
	compare := func(path string, got packet) {
		t.Helper()
		for _, id := range []harness.MQTTProperty{
			harness.PayloadFormat, harness.ContentType, harness.ResponseTopic, harness.CorrelationData, harness.UserProperty,
		} {
			check(t, path, got.PropertyValues(id), sent.PropertyValues(id))
		}
	}
	live, stored := connect(t, srv, clean5("live")).Subscribe("a", 2), connect(t, srv, persistent5("stored")).Subscribe("a", 2)
	for name, publish := range map[string]func(){
		"clean":      func() { connect(t, srv, clean5("")).TryPublish(sent) },
		"persistent": func() { connect(t, srv, persistent5("")).TryPublish(sent) },
		"will":       func() { connect(t, srv, withWill(clean5(""), sent)).CloseAbruptly() },
	} {
		publish()
		compare(name+", live", live.ExpectMessages("a x q2"))
		compare(name+", stored", stored.ExpectMessages("a x q2"))
		compare(name+", retained", live.Subscribe("a", 2).ExpectMessages("a x q2 retained"))
	}
	// All but the first retained message of a filter are read in batches.
	sent.Topic = "b"
	live.TryPublish(sent)
	compare("retained, in a batch", live.Subscribe("+", 0).ExpectMessages("a x q0 retained", "b x q0 retained"))
}

//
func TestPropertiesAreHeaders(t *testing.T) {
	srv := startMQTT(t, "", "")
	nc, d := harness.Connect(t, srv), connect(t, srv, clean5("d")).Subscribe("down", 0)
	callAPI(t, nc, "STREAM.CREATE.S", `{"name":"S","subjects":["up"]}`)
	sub := harness.Subscribe(t, nc, "up")
	d.Publish("up", "x", 0, harness.PayloadFormat.EncodeInt(1), harness.ContentType.EncodeStrings("a% "),
		harness.CorrelationData.EncodeStrings("\xff"), userProperty("a:", "b"), userProperty("Nats-Msg-Id", "1"))
	m := harness.Next(t, sub)
	check(t, "headers", m.Header, "map[Nats-Msg-Id:[1] Nmqtt-Content-Type:[a%25%20] Nmqtt-Correlation:[_w] Nmqtt-Format:[1] Nmqtt-Prop:[YTo.Yg] Nmqtt-Pub:[0]]")
	d.Subscribe("ack", 0).Publish("up", "x", 0, userProperty("Nats-Msg-Id", "1"), harness.ResponseTopic.EncodeStrings("ack"))
	checkJSON(t, []byte(d.Next().Payload), "duplicate=true")

	harness.PublishMsg(t, nc, natsMsg("down", "expired", "Nmqtt-Expires", "1000"))
	m.Subject = "down"
	m.Header["Binary"] = []string{"\xff"}
	m.Header["Nmqtt-Response"] = []string{"r/%25"}
	harness.PublishMsg(t, nc, m)
	p := d.ExpectMessages("down x q0")
	check(t, "User Properties", slices.Sorted(slices.Values(p.PropertyValues(harness.UserProperty))), "[Nats-Msg-Id=1 a:=b]")
	check(t, "others", []string{p.PropertyValue(harness.ContentType), p.PropertyValue(harness.CorrelationData), p.PropertyValue(harness.ResponseTopic)},
		"[a%  \xff r/%]")
}

//
func TestTopicAliases(t *testing.T) {
	srv := startMQTT(t, "", "")
	d, alias := connect(t, srv, with(persistent5("d"), harness.TopicAliasMaximum.EncodeInt(5))).Subscribe("+", 0), harness.TopicAlias.EncodeInt(32)
	check(t, "Topic Alias Maximum", d.Connack.PropertyValue(harness.TopicAliasMaximum), 32)
	for _, topic := range []string{"a", "", "b", ""} {
		d.Publish(topic, "x", 0, alias)
	}
	check(t, "properties", d.ExpectMessages("a x q0", "a x q0", "b x q0", "b x q0").Properties, "[]")
	d = connect(t, srv, persistent5("d"))
	d.MustSend(packet{Type: harness.MQTTPublish, Properties: alias})
	check(t, "DISCONNECT", d.AwaitClose(), 0x82)
}

//
func TestSubscriptionOptionsOfResumedSession(t *testing.T) {
	srv := startMQTT(t, "", "")
	sub := harness.Subscribe(t, harness.Connect(t, srv), "a")
	connect(t, srv, persistent5("dev-1")).Subscribe("a", 1|noLocal|retainAsPublished,
		harness.SubscriptionID.EncodeInt(7)).Subscribe("+", 1, harness.SubscriptionID.EncodeInt(8)).Disconnect()
	connect(t, srv, clean3("pub")).PublishRetained("a", "other", 1)
	check(t, "headers", harness.Next(t, sub).Header, "map[Nmqtt-Pub:[1] Nmqtt-Retain:[1]]")
	d, byID := connect(t, srv, persistent5("dev-1")), make(map[string]string)
	for range 2 {
		p := d.Next()
		byID[p.PropertyValue(harness.SubscriptionID)] = p.Summary()
	}
	check(t, "copies", byID, "map[7:a other q1 retained 8:a other q1]")
	for qos := range byte(3) {
		d.Publish("a", "own", qos)
		check(t, "Nmqtt-From", harness.Next(t, sub).Header.Get("Nmqtt-From"), "3C3akiUI")
		check(t, "Subscription Identifier", d.Next().PropertyValue(harness.SubscriptionID), 8)
	}
	d.Unsubscribe("a")
	d.Publish("a", "x", 0)
	check(t, "headers without a No Local subscription", harness.Next(t, sub).Header, "map[Nmqtt-Pub:[0]]")
}

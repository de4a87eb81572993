package server_test

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Properties are limited by max_payload alone, although other streams store at most 64 KiB of headers.
func TestLargeProperties(t *testing.T) {
	srv := startMQTT(t, "", "")
	value := strings.Repeat("v", 35_000)
	properties := [][]byte{userProperty("a", value), userProperty("Nats-B", value)}
	expect := func(d *harness.Device, summary string) {
		t.Helper()
		check(t, summary, d.ExpectMessages(summary).PropertyValues(harness.UserProperty), []string{"a=" + value, "Nats-B=" + value})
	}
	pub, live := connect(t, srv, persistent5("pub")), connect(t, srv, clean5("live")).Subscribe("unwanted", 1)
	pub.Publish("unwanted", "x", 1, properties...)
	expect(live, "unwanted x q1")
	connect(t, srv, persistent5("away")).Subscribe("a", 2).Disconnect()
	pub.PublishRetained("a", "x", 2, properties...)
	expect(connect(t, srv, persistent5("away")), "a x q2")
	expect(live.Subscribe("+", 1), "a x q1 retained")
}

//
func TestMaxMsgSizeDoesNotApplyToUnwantedMessages(t *testing.T) {
	srv := startMQTT(t, "", "")
	callAPI(t, harness.Connect(t, srv), "STREAM.CREATE.$MQTT_msgs",
		`{"name":"$MQTT_msgs","subjects":["$MQTT.msgs.>"],"retention":"interest","max_msg_size":200}`)
	connect(t, srv, persistent5("away")).Subscribe("wanted", 1).Disconnect()
	pub, payload := connect(t, srv, clean5("pub")), strings.Repeat("x", 300)
	check(t, "unwanted", pub.TryPublish(packet{Topic: "unwanted", Payload: payload, QoS: 1}).Code, 0)
	check(t, "wanted", pub.TryPublish(packet{Topic: "wanted", Payload: payload, QoS: 1}).Code, 0x97)
}

// Sessions share a large payload, and each keeps it until its client has acknowledged it.
func TestLargePayloadsToSeveralSessions(t *testing.T) {
	srv := startMQTT(t, "", "")
	connect(t, srv, persistent5("away")).Subscribe("a", 1).Disconnect()
	devices := []*harness.Device{
		connect(t, srv, clean5("a")).Subscribe("a", 0), connect(t, srv, clean5("b")).Subscribe("a", 0),
		connect(t, srv, clean5("c")).Subscribe("a", 1), connect(t, srv, persistent5("d")).Subscribe("a", 1),
	}
	payloads := []string{strings.Repeat("ab", 2500), strings.Repeat("cde", 10_000), strings.Repeat("fgh", 10_000), strings.Repeat("ijklm", 100_000)}
	pub := connect(t, srv, clean5("pub"))
	for _, payload := range payloads {
		pub.Publish("a", payload, 1)
	}
	for i, d := range append(devices, connect(t, srv, persistent5("away"))) {
		for _, want := range payloads {
			if got := d.Next().Payload; got != want {
				t.Fatalf("client %d gets %d bytes %.10q, want %d bytes %.10q", i, len(got), got, len(want), want)
			}
		}
	}
}

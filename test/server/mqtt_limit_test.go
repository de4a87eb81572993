package server_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// accountWithLimits returns a configuration whose clients are all in an account with the given JetStream limits.
func accountWithLimits(limits string) string {
	return "no_auth_user: a\naccounts { A { users: [{user: a}], jetstream { " + limits + " } } }"
}

//
func TestSubscriptionLimit(t *testing.T) {
	srv := startMQTT(t, "max_subscriptions: 2", "")
	d := connect(t, srv, persistent5("d")).Subscribe("a", 2)
	check(t, "a filter that needs two subscriptions", d.TrySubscribe("c/#", 1), 0x97)
	check(t, "a third filter", d.Subscribe("b", 2).TrySubscribe("c", 1), 0x97)
	d.Subscribe("b", 1).Publish("b", "x", 2)
	d.ExpectMessages("b x q1")
}

//
func TestConsumerLimit(t *testing.T) {
	srv := startMQTT(t, accountWithLimits("max_consumers: 2, max_ack_pending: 10"), "")
	d := connect(t, srv, persistent5("d")).Subscribe("a", 1)
	check(t, "a filter that needs two consumers", d.TrySubscribe("c/#", 1), 0x97)
	check(t, "a third filter", d.Subscribe("b", 1).TrySubscribe("c", 1), 0x97)
	d = connect(t, srv, persistent5("d"))
	d.Publish("c", "x", 0)
	d.Publish("b", "x", 1)
	d.ExpectMessages("b x q1")
}

//
func TestDefaultConsumerLimitDoesNotApply(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, jetStreamBlock(t, "limits { default_max_consumers: 1 }")+listener("max_ack_pending: 65535"))
	for _, id := range []string{"a", "b"} {
		connect(t, srv, persistent3(id)).Subscribe("a/#", 2)
	}
	awaitStreamState(t, harness.Connect(t, srv), "$MQTT_msgs", "consumer_count", 4)
}

//
func TestFullStreamRefusesMessages(t *testing.T) {
	srv := startMQTT(t, "", "")
	nc := harness.Connect(t, srv)
	callAPI(t, nc, "STREAM.CREATE.$MQTT_msgs", `{"name":"$MQTT_msgs","subjects":["$MQTT.msgs.>"],"retention":"interest","max_msgs":1,"discard":"new"}`)
	connect(t, srv, persistent3("away")).Subscribe("a", 1).Disconnect()
	d := connect(t, srv, clean5("d"))
	d.Publish("a", "x", 1)
	check(t, "PUBACK", d.TryPublish(packet{Topic: "a", QoS: 1}).Code, 0x97)
	check(t, "PUBREC", d.TryPublish(packet{Topic: "a", QoS: 2}).Code, 0x97)
	d.Publish("unwanted", "x", 1)
	checkJSON(t, harness.Request(t, nc, "$MQTT.pub.a", "x").Data, "error.code=503")
	check(t, "MQTT 3.1.1", connect(t, srv, clean3("d")).Exchange(packet{Type: harness.MQTTPublish, Topic: "a", QoS: 1, ID: 1}, harness.MQTTPuback), io.EOF)
}

// Devices can free the storage of a full account: by receiving their messages, by ending their session, and by removing
// retained messages.
func TestFullAccountRecovers(t *testing.T) {
	srv := startMQTT(t, accountWithLimits("max_file: 16KB"), "")
	nc, pub := harness.Connect(t, srv), connect(t, srv, clean5("pub"))
	pub.PublishRetained("kept", "x", 1)
	fill := func() (count int) {
		connect(t, srv, persistent5("d")).Subscribe("a", 2).Disconnect()
		for _, size := range []int{2000, 200, 1} {
			for pub.TryPublish(packet{Topic: "a", Payload: strings.Repeat("x", size), QoS: 2}).Code == 0 {
				count++
			}
		}
		return count
	}
	count := fill()
	pub.Publish("unwanted", "x", 1)
	d := connect(t, srv, persistent5("d"))
	for range count {
		d.Next()
	}
	awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
	fill()
	pub.PublishRetained("kept", "", 1)
	awaitStreamState(t, nc, "$MQTT_rmsgs", "messages", 0)
	connect(t, srv, clean3("d"))
	awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
	awaitStreamState(t, nc, "$MQTT_sess", "messages", 0)
}

// A backlog beyond max_pending waits in the stream, whatever the session.
func TestBacklogWaitsInTheStream(t *testing.T) {
	srv := startMQTT(t, "max_payload: 8KB, max_pending: 64KB", "")
	const count = 40
	clean := connect(t, srv, with(clean5("clean"), harness.ReceiveMaximum.EncodeInt(1))).Subscribe("a", 1)
	stored, pub := connect(t, srv, persistent5("stored")).Subscribe("a", 1), connect(t, srv, clean3("pub"))
	for i := range count {
		pub.Publish("a", fmt.Sprintf("%4000d", i), 1)
	}
	for _, d := range []*harness.Device{clean, stored} {
		for i := range count {
			d.ExpectMessages(fmt.Sprintf("a %4000d q1", i))
		}
	}
}

// If an account's limits allow no stream for messages, only the features that need that stream fail.
func TestStreamsCannotBeCreated(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"max_bytes_required: true", "max_streams: 1"} {
		srv := harness.StartEmbedded(t, "no_auth_user: a, accounts { A { users: [{user: a, password: pw}], jetstream { "+
			limit+" } } }"+jetStreamBlock(t)+listener(""))
		if limit == "max_streams: 1" {
			for range 2 {
				d := connect(t, srv, persistent5("d"))
				check(t, "SUBACK", d.TrySubscribe("a", 2), 0x97)
				d.Disconnect()
			}
		}
		for _, o := range []options{clean3("d"), clean5("d")} {
			d := connect(t, srv, o).Subscribe("a", 2)
			d.Publish("a", "x", 1)
			d.Publish("a", "y", 2)
			d.ExpectMessages("a x q1", "a y q2")
			d.Disconnect()
		}
	}
}

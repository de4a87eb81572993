package jetstream_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// midge replaces a nats-server, and its devices miss nothing: sessions, waiting and unacknowledged messages, open
// exchanges of QoS 2, and retained messages. What nats-server kept only for itself is removed.
func TestMigrationOfDevices(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, start harness.Starter) {
		type packet = harness.MQTTPacket
		config := fmt.Sprintf("server_name: A\njetstream { store_dir: %q }\nmqtt { listen: %q }", t.TempDir(), harness.FreeAddr(t))
		srv := start(t, config)
		hasQoS2 := !strings.Contains(srv.Log(), "Version:  2.9.")
		resume := func(id string) *harness.MQTTClient {
			return harness.ConnectMQTT(t, srv, harness.MQTTOptions{ID: id, Resume: true})
		}
		exchange := func(c *harness.MQTTClient, p packet, response byte) {
			t.Helper()
			if p.ID == 0 {
				p.ID = 1
			}
			if err := c.Exchange(p, response); err != nil {
				t.Fatalf("%+v: %v", p, err)
			}
		}
		expect := func(c *harness.MQTTClient, want ...string) {
			t.Helper()
			var got []string
			for range want {
				m := must[packet](t)(c.Expect(harness.MQTTPublish))
				got = append(got, fmt.Sprint(m.Topic, " ", m.Payload, " q", m.QoS))
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
			exchange(c, packet{Type: harness.MQTTPingreq}, harness.MQTTPingresp)
		}

		// A crash leaves a clean session and its consumer in the store. No clean session may be connected during the
		// shutdown below: nats-server 2.15 may or may not remove it then, and when it does, it sometimes empties
		// $MQTT_msgs too.
		clean := harness.ConnectMQTT(t, srv, harness.MQTTOptions{ID: "clean"})
		exchange(clean, packet{Type: harness.MQTTSubscribe, Topic: "c", QoS: 1}, harness.MQTTSuback)
		harness.Kill(t, srv)
		srv = start(t, config)

		device, pub := resume("device"), resume("publisher")
		publish := func(topic, payload string, retain bool) {
			exchange(pub, packet{Type: harness.MQTTPublish, Topic: topic, Payload: payload, QoS: 1, Retain: retain}, harness.MQTTPuback)
		}
		exchange(device, packet{Type: harness.MQTTSubscribe, Topic: "a/#", QoS: 1}, harness.MQTTSuback)
		publish("a/1", "unacknowledged", false)
		expect(device, "a/1 unacknowledged q1")
		_ = device.Close()
		publish("a/2", "waiting", false)
		for _, m := range [][2]string{{"r/1", "old"}, {"r/1", "new"}, {"r/2", "gone"}, {"r/2", ""}} {
			publish(m[0], m[1], true)
		}
		sessions := uint64(2) // without the clean session
		consumers := 2
		releasedID := uint16(0)
		if hasQoS2 {
			exact := resume("exact")
			exchange(exact, packet{Type: harness.MQTTSubscribe, Topic: "e", QoS: 2}, harness.MQTTSuback)
			exchange(pub, packet{Type: harness.MQTTPublish, Topic: "e", Payload: "received", QoS: 2}, harness.MQTTPubrec)
			exchange(pub, packet{Type: harness.MQTTPubrel}, harness.MQTTPubcomp)
			sessions = 3
			consumers = 3
			releasedID = must[packet](t)(exact.Expect(harness.MQTTPublish)).ID
			exchange(exact, packet{Type: harness.MQTTPubrec, ID: releasedID}, harness.MQTTPubrel)
			exchange(pub, packet{Type: harness.MQTTPublish, ID: 77, Topic: "e", Payload: "held", QoS: 2}, harness.MQTTPubrec)
		}
		ctx, js := open(t, srv)
		harness.WaitUntil(t, "nats-server has caught up", func() bool {
			return countMessages(ctx, t, js, "$MQTT_msgs") == 2 && countMessages(ctx, t, js, "$MQTT_rmsgs") == 1
		})
		if n := countMessages(ctx, t, js, "$MQTT_sess"); n != sessions+1 {
			t.Fatalf("nats-server has %d sessions, want %d and the clean one", n, sessions)
		}
		srv.Stop(t)

		srv = harness.StartBinary(t, config)
		device, pub = resume("device"), resume("publisher")
		if !device.Connack.Present {
			t.Error("the session is gone")
		}
		expect(device, "a/1 unacknowledged q1", "a/2 waiting q1")
		publish("a", "parent", false)
		expect(device, "a parent q1")
		late := harness.ConnectMQTT(t, srv, harness.MQTTOptions{})
		exchange(late, packet{Type: harness.MQTTSubscribe, Topic: "r/#", QoS: 1}, harness.MQTTSuback)
		expect(late, "r/1 new q1")
		_ = late.Close() // its consumers go with it
		if hasQoS2 {
			exact := resume("exact")
			if id := must[packet](t)(exact.Expect(harness.MQTTPubrel)).ID; id != releasedID {
				t.Errorf("PUBREL for %d, want %d", id, releasedID)
			}
			exchange(pub, packet{Type: harness.MQTTPubrel, ID: 77}, harness.MQTTPubcomp)
			expect(exact, "e held q2")
		}
		nc := harness.Connect(t, srv)
		for stream, want := range map[string]int{"$MQTT_msgs": consumers, "$MQTT_rmsgs": 0} {
			harness.WaitUntil(t, stream+" has only the consumers of sessions", func() bool {
				var list struct{ Consumers []string }
				harness.RequestJSON(t, nc, "$JS.API.CONSUMER.NAMES."+stream, "", &list)
				return len(list.Consumers) == want
			})
		}
		ctx, js = open(t, srv)
		harness.WaitUntil(t, "the clean session is removed", func() bool { return countMessages(ctx, t, js, "$MQTT_sess") == sessions })
	})
}

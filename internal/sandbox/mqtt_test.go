package sandbox_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/sandbox"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// startMQTT makes the test parallel, and starts a server with JetStream and MQTT.
func startMQTT(t *testing.T) *cluster {
	t.Helper()
	t.Parallel()
	c := &cluster{Sandbox: sandbox.New(1), t: t}
	c.add(fmt.Sprintf("jetstream { store_dir: %q, sync_interval: 1h }, mqtt { listen: 127.0.0.1:-1, js_api_timeout: 30s }", t.TempDir()))
	return c
}

// device is an MQTT client whose methods fail the test on error.
type device struct {
	*harness.MQTTClient
	t *testing.T
}

func (c *cluster) connectDevice(t *testing.T, o harness.MQTTOptions) device {
	if o.Resume && o.Version == 5 {
		o.Properties = []byte{0x11, 0, 1, 0, 0} // Session Expiry Interval
	}
	d := device{testutil.Must(harness.DialMQTT(strings.TrimPrefix(c.servers[0].MQTTURL(), "mqtt://"), o)), t}
	t.Cleanup(func() { d.Close() })
	expect(t, "CONNACK", d.Connack.Code, 0)
	return d
}

func (d device) subscribe(filter string) {
	check(d.t, d.Exchange(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: filter, QoS: 1}, harness.MQTTSuback))
}

// send publishes a message whose packet identifier and payload are id.
func (d device) send(topic string, qos byte, id uint16) {
	check(d.t, d.Send(harness.MQTTPacket{Type: harness.MQTTPublish, Topic: topic, QoS: qos, ID: id, Payload: fmt.Sprint(id)}))
}

// awaitAck expects the acknowledgement of a publish as the next packet, and completes the exchange.
func (d device) awaitAck(qos byte, id uint16, code byte) {
	d.t.Helper()
	if qos == 0 {
		return
	}
	p, err := d.Expect(harness.MQTTPuback + qos - 1)
	check(d.t, err)
	expect(d.t, "acknowledged identifier", p.ID, id)
	expect(d.t, "reason code", p.Code, code)
	if qos == 2 && code == 0 {
		check(d.t, d.Exchange(harness.MQTTPacket{Type: harness.MQTTPubrel, ID: id}, harness.MQTTPubcomp))
	}
}

// expectMessages compares the next messages with the bytes of payloads.
func (d device) expectMessages(payloads string) {
	d.t.Helper()
	for _, want := range payloads {
		p, err := d.Expect(harness.MQTTPublish)
		check(d.t, err)
		expect(d.t, "payload", p.Payload, string(want))
	}
}

// A fault hits message 1, and message 2 follows it. The subscriber has a persistent session, so for QoS 1 and 2 it
// receives the stored copies.
func TestFaultsOnDevices(t *testing.T) {
	c := startMQTT(t)
	for _, action := range sandbox.Actions() {
		if action == sandbox.DropDelivery || action == sandbox.DelayDelivery {
			continue // these leave the publisher alone
		}
		for _, v := range []struct {
			qos        byte
			persistent bool
		}{{0, false}, {1, false}, {2, false}, {2, true}} {
			name := fmt.Sprintf("%s-%d-%v", action, v.qos, v.persistent)
			t.Run(name, func(t *testing.T) {
				options := harness.MQTTOptions{Version: 5, ID: name, Resume: v.persistent}
				c := &cluster{Sandbox: c.Sandbox, t: t, servers: c.servers}
				c.testDeviceFault(action, v.qos, options)
			})
		}
	}
}

func (c *cluster) testDeviceFault(action sandbox.Action, qos byte, o harness.MQTTOptions) {
	t, topic := c.t, o.ID
	from, to := c.connectDevice(t, o), c.connectDevice(t, harness.MQTTOptions{ID: "to-" + o.ID, Resume: true})
	to.subscribe(topic)
	c.inject(sandbox.Fault{
		Subject: topic, Client: o.ID, Action: action, Count: 1,
		Delay: map[sandbox.Action]time.Duration{sandbox.Delay: time.Millisecond}[action], ErrCode: map[sandbox.Action]int{sandbox.Reject: 10077}[action],
	})
	from.send(topic, qos, 1)
	switch action {
	case sandbox.Duplicate, sandbox.Delay, sandbox.NoResponders:
		from.awaitAck(qos, 1, 0)
	case sandbox.Reject:
		from.awaitAck(qos, 1, 0x97)
	case sandbox.Disconnect:
		expect(t, "DISCONNECT", testutil.Must(from.Expect(harness.MQTTDisconnect)).Code, 0x98)
		from = c.connectDevice(t, o)
	case sandbox.DropReply:
		if qos == 2 { // the retransmission is acknowledged, and is no duplicate
			from.send(topic, qos, 1)
			from.awaitAck(qos, 1, 0)
		}
	}
	arrives := map[sandbox.Action]string{sandbox.Duplicate: "11", sandbox.Delay: "1", sandbox.DropReply: "1"}[action]
	to.expectMessages(arrives)
	from.send(topic, qos, 2)
	from.awaitAck(qos, 2, 0)
	to.expectMessages("2")

	first := c.recorded(topic, 2)[0]
	expect(t, "the record names the fault", first.Fault == action, action != sandbox.DropReply || qos > 0)
	expect(t, "the record says dropped", first.Outcome == sandbox.Dropped, arrives == "")
	expect(t, "the record says stored", first.Outcome == sandbox.Stored, arrives != "" && qos > 0)
	if action == sandbox.Drop {
		from.send(topic, qos, 1)
		from.awaitAck(qos, 1, 0)
		to.expectMessages("1")
	}
}

// A delayed message holds up neither later acknowledgements nor the will, which no fault hits.
func TestDelayAndWillOfDevice(t *testing.T) {
	c := startMQTT(t)
	to := c.connectDevice(t, harness.MQTTOptions{ID: "to", Resume: true})
	from := c.connectDevice(t, harness.MQTTOptions{ID: "from", Will: &harness.MQTTPacket{Topic: "new", Payload: "w"}})
	to.subscribe("new")
	c.inject(sandbox.Fault{Subject: "old", Action: sandbox.Delay, Delay: time.Hour, Count: 1})
	from.send("old", 1, 1)
	from.send("old", 1, 2)
	from.awaitAck(1, 2, 0)
	to.expectMessages("2")
	c.inject(sandbox.Fault{Subject: ">", Action: sandbox.Reject, ErrCode: 10077}) // MQTT 3.1.1 can only close the connection
	from.send("old", 1, 3)
	to.expectMessages("w")
}

//
func TestRecordOfDevices(t *testing.T) {
	c := startMQTT(t)
	d := c.connectDevice(t, harness.MQTTOptions{ID: "lamp"})
	check(t, d.Send(harness.MQTTPacket{Type: harness.MQTTPublish, Topic: "state/lamp", Payload: "on", Retain: true}))
	d.send("unwanted", 1, 1)
	retained, unwanted := c.recorded("state.lamp", 1)[0], c.recorded("unwanted", 1)[0]
	expect(t, "retained message", fmt.Sprintln(retained.Client, retained.MQTT.Topic, retained.Outcome, retained.Drops), "lamp state/lamp stored []\n")
	expect(t, "unwanted message", fmt.Sprintln(unwanted.Outcome, unwanted.Drops), "dropped [no_interest]\n")
	expect(t, "undelivered messages", len(c.Record.Undelivered()), 1)
}

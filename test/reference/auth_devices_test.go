package reference_test

import (
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

const mqttWithStreams = jetStream + "mqtt { listen: <mqtt> }\n"

// deviceScenarios compare what MQTT devices may do.
func deviceScenarios() []scenario {
	const other = "{user: a, password: pw}"
	return []scenario{
		{name: "device/parent-topic", play: func(r *run) {
			r.start("s", mqttWithStreams+authorization(`users: [{user: device, password: pw, permissions: {subscribe: "a.>"}}]`))
			err := r.connectDevice(nil).Exchange(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: "a/#"}, harness.MQTTSuback)
			r.note("device", "a/#", choose(err == nil, "permitted", "denied"))
		}},
		{name: "device/user-removed", play: func(r *run) {
			n := r.start("s", mqttWithStreams+authorization("users: ["+other+", {user: device, password: pw}]"))
			client := n.connect(as("a"))
			wills := harness.Subscribe(r.t, client, "will")
			device := r.connectDevice(&harness.MQTTPacket{Topic: "will", Payload: "gone"})
			r.note("reload", "accepted", n.reload(mqttWithStreams+authorization("users: ["+other+"]")))
			err := device.Exchange(harness.MQTTPacket{Type: harness.MQTTPingreq}, harness.MQTTPingresp)
			r.note("removed", "device", choose(err == nil, stays, closed))
			_, err = wills.NextMsg(shortLife)
			r.note("removed", "will", choose(err == nil, "published", "dropped"))
		}},
	}
}

// connectDevice connects an MQTT device of the user "device", which is closed when the run ends.
func (r *run) connectDevice(will *harness.MQTTPacket) *harness.MQTTClient {
	options := harness.MQTTOptions{ID: newID(), User: "device", Password: "pw", Will: will}
	device := testutil.MustIn[*harness.MQTTClient](r.t)(harness.DialMQTT(r.addr("mqtt"), options))
	r.t.Cleanup(func() { device.Close() })
	return device
}

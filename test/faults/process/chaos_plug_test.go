package process_test

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// plug is a device that stays connected. It retains "online" on its status topic after each CONNACK, and has a retained
// "offline" as its will. When its server goes away or freezes, it connects to another.
type plug struct {
	options harness.MQTTOptions

	conn    *harness.MQTTClient // nil while the plug is lost
	server  *server             // of the latest connection
	process harness.Server      // the run of that server which had the connection
}

// newPlugs returns a plug for each version of MQTT and each kind of session. The last has a delayed will.
func newPlugs() (plugs []*plug) {
	expiry := harness.SessionExpiry.EncodeInt(3600)
	for i, o := range []harness.MQTTOptions{
		{}, {Resume: true}, {Version: 5}, {Version: 5, Resume: true, Properties: expiry}, {Version: 5, Resume: true, Properties: expiry},
	} {
		o.ID = fmt.Sprint("plug", i+1)
		o.Will = &harness.MQTTPacket{Topic: "status/" + o.ID, Payload: "offline", QoS: 1, Retain: true}
		plugs = append(plugs, &plug{options: o})
	}
	plugs[len(plugs)-1].options.Will.Properties = harness.WillDelay.EncodeInt(1)
	return plugs
}

// drawPlugStep returns what the plugs do after an operation.
func (w *world) drawPlugStep() step {
	rng := w.devices.plugRNG
	p, qos := pick(rng, w.devices.plugs...), byte(1+rng.IntN(2))
	s := pick(rng,
		step{"is lost", p.lose},
		step{"reconnects", func() { p.lose(); w.connectPlug(p, w.hub.servers) }},
		step{"connects again before its connection has ended", func() { w.connectPlug(p, w.hub.servers) }},
		step{fmt.Sprint("publishes with QoS ", qos), func() { w.publishFromPlug(p, qos, w.hub.servers) }},
	)
	return step{p.options.ID + " " + s.text, func() {
		w.reconnectPlugs()
		s.run()
	}}
}

// lose ends the connection without a DISCONNECT.
func (p *plug) lose() {
	if p.conn != nil {
		p.conn.Close()
		p.conn = nil
	}
}

// connectPlug gives a plug a new connection. It closes the old one only afterwards.
func (w *world) connectPlug(p *plug, servers []*server) {
	w.await(time.Now().Add(retryTimeout), p.options.ID+" connects", func() error {
		c, srv, err := w.dialDevice(servers, p.options)
		if err == nil {
			p.lose()
			p.conn = c
			p.server = srv
			p.process = srv.process
			online := *p.options.Will
			online.Type = harness.MQTTPublish
			online.ID = 1
			online.Payload = "online"
			online.Properties = nil
			err = c.Exchange(online, harness.MQTTPuback)
		}
		w.note("    %s connects to %s: %v", p.options.ID, srv.slot, err)
		return err
	})
}

// reconnectPlugs connects those plugs again that have lost their server.
func (w *world) reconnectPlugs() {
	for _, p := range filter(w.devices.plugs, func(p *plug) bool { return p.conn != nil }) {
		if p.server.url == "" || p.server.process != p.process {
			p.lose()
			w.connectPlug(p, w.hub.servers)
		} else if err := p.conn.Exchange(harness.MQTTPacket{Type: harness.MQTTPingreq}, harness.MQTTPingresp); err != nil {
			w.fail("%s was disconnected from %s, which is running: %v", p.options.ID, p.server.slot, err)
		}
	}
}

// publishFromPlug publishes a reading for the collector, and repeats it on a new connection until it is acknowledged.
func (w *world) publishFromPlug(p *plug, qos byte, servers []*server) {
	d := &w.devices
	m := harness.MQTTPacket{
		Type: harness.MQTTPublish, ID: uint16(2 + len(d.retained)), Topic: fmt.Sprint("readings/", len(d.retained)), Payload: "x", QoS: qos, Retain: true,
	}
	w.await(time.Now().Add(retryTimeout), p.options.ID+" publishes", func() error {
		if p.conn == nil {
			w.connectPlug(p, servers)
		}
		err := p.conn.Exchange(m, harness.MQTTPublish+qos)
		if err == nil && qos == 2 {
			err = p.conn.Exchange(harness.MQTTPacket{Type: harness.MQTTPubrel, ID: m.ID}, harness.MQTTPubcomp)
		}
		if err != nil {
			w.note("    %s publishes on %s: %v", p.options.ID, p.server.slot, err)
			p.lose()
			m.Dup = true
		}
		return err
	})
	d.waiting[m.Topic], d.retained = true, append(d.retained, m.Topic)
}

// judgePlugs expects each connected plug to be retained as online, and each that was lost on a server that still runs
// as offline. A server that has stopped may have taken the will with it.
func (w *world) judgePlugs() {
	w.reconnectPlugs()
	want := map[string]string{}
	for _, p := range w.devices.plugs {
		if p.conn != nil {
			want[p.options.Will.Topic] = "online"
		} else if p.server.process == p.process {
			want[p.options.Will.Topic] = "offline"
		}
	}
	w.withDevice(w.hub.servers, "display", false, func(c *harness.MQTTClient) error {
		if err := c.Exchange(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: "status/+"}, harness.MQTTSuback); err != nil {
			return err
		}
		for range w.devices.plugs {
			m, err := c.Expect(harness.MQTTPublish)
			if err != nil {
				return err
			}
			if status, isKnown := want[m.Topic]; !m.Retain || (isKnown && m.Payload != status) {
				return fmt.Errorf("it gets %s, want %v", m.Summary(), want)
			}
		}
		return nil
	})
}

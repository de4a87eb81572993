package process_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// devices is the model of the MQTT clients. They have an account of their own in the hub, whose streams the servers
// create. A sensor publishes retained messages, and a collector with a persistent session fetches them at each
// judgment. The plugs stay connected, and retain whether they are.
type devices struct {
	account  *account
	rng      *rand.Rand // only for drawing their steps, so that the other steps of a seed do not depend on them
	password string
	waiting  map[string]bool // the topics of the acknowledged messages that the collector has not received
	retained []string        // the topics of all acknowledged messages

	plugs   []*plug
	plugRNG *rand.Rand // like rng, for the steps of the plugs
}

// accountsToConfigure returns the accounts of a domain, including that of the devices.
func (w *world) accountsToConfigure(d *domain) []*account {
	if d == w.hub {
		return append(w.accountsOf(d), w.devices.account)
	}
	return w.accountsOf(d)
}

// signDevices gives the devices an account and a bearer token.
func (w *world) signDevices() {
	w.sign(w.devices.account)
	_, public := w.newKey(nkeys.CreateUser)
	claims := jwt.NewUserClaims(public)
	claims.BearerToken = true
	w.devices.password = testutil.MustIn[string](w.t)(claims.Encode(w.devices.account.key))
}

// dialDevice connects a device to one of the servers that are up. It returns that server even on error.
func (w *world) dialDevice(servers []*server, o harness.MQTTOptions) (*harness.MQTTClient, *server, error) {
	up := filter(servers, func(srv *server) bool { return srv.url != "" })
	srv := up[w.choose(len(up))]
	nc, err := net.DialTimeout("tcp", srv.mqttAddr, requestTimeout)
	if err != nil {
		return nil, srv, err
	}
	if w.authority != nil {
		config := w.authority.ClientTLSConfig()
		config.ServerName = "127.0.0.1"
		nc = tls.Client(nc, config)
	}
	o.User, o.Password = w.devices.account.name, w.devices.password
	c, err := harness.HandshakeMQTT(nc, o)
	if err == nil && c.Connack.Code != 0 {
		err = fmt.Errorf("CONNACK %d", c.Connack.Code)
	}
	if err != nil {
		nc.Close()
		return nil, srv, err
	}
	c.Timeout = requestTimeout
	return c, srv, nil
}

// withDevice connects a device to one of the servers that are up, and calls f, until f succeeds.
func (w *world) withDevice(servers []*server, id string, resume bool, f func(c *harness.MQTTClient) error) {
	w.await(time.Now().Add(retryTimeout), "device "+id, func() error {
		c, srv, err := w.dialDevice(servers, harness.MQTTOptions{ID: id, Resume: resume})
		if err == nil {
			defer c.Close()
			err = f(c)
		}
		if err != nil {
			w.note("    device %s on %s: %v", id, srv.slot, err)
		}
		return err
	})
}

// startDevices subscribes the collector through the first cluster, which so gets the streams.
func (w *world) startDevices() {
	w.withDevice(w.hub.servers[:w.setup.first], "collector", true, func(c *harness.MQTTClient) error {
		return c.Exchange(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: "readings/+", QoS: 1}, harness.MQTTSuback)
	})
	w.publishReading(w.hub.servers[:w.setup.first])
	for _, p := range w.devices.plugs {
		w.publishFromPlug(p, 2, w.hub.servers[:w.setup.first])
	}
}

func (w *world) publishReading(servers []*server) {
	d := &w.devices
	topic := fmt.Sprint("readings/", len(d.retained))
	w.withDevice(servers, "sensor", false, func(c *harness.MQTTClient) error {
		return c.Exchange(harness.MQTTPacket{Type: harness.MQTTPublish, ID: 1, Topic: topic, Payload: "x", QoS: 1, Retain: true}, harness.MQTTPuback)
	})
	d.waiting[topic], d.retained = true, append(d.retained, topic)
}

// checkDeviceStreams expects three current replicas of each stream of the devices.
func (w *world) checkDeviceStreams() error {
	c, err := w.connect(w.devices.account)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), requestTimeout)
	defer cancel()
	for _, name := range []string{"$MQTT_sess", "$MQTT_msgs", "$MQTT_rmsgs", "$MQTT_qos2in"} {
		var info streamInfo
		if err := c.request(ctx, "STREAM.INFO."+name, nil, &info); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if r := info.Cluster.Replicas; info.Cluster.Desired != nil || len(r) != 2 || !r[0].Current || !r[1].Current {
			return errors.New(name + " does not have three current replicas")
		}
	}
	return nil
}

// judgeDevices expects every acknowledged message in the collector's session, and as a retained message.
func (w *world) judgeDevices() {
	w.judgePlugs()
	receive := func(c *harness.MQTTClient, topics map[string]bool) error {
		for len(topics) > 0 {
			m, err := c.Expect(harness.MQTTPublish)
			delete(topics, m.Topic)
			if err == nil && m.QoS > 0 {
				err = c.Send(harness.MQTTPacket{Type: harness.MQTTPuback, ID: m.ID})
			}
			if err != nil {
				return fmt.Errorf("it lacks %v: %w", topics, err)
			}
		}
		return nil
	}
	w.withDevice(w.hub.servers, "collector", true, func(c *harness.MQTTClient) error {
		if !c.Connack.Present {
			w.fail("the collector has lost its session")
		}
		return receive(c, w.devices.waiting)
	})
	w.withDevice(w.hub.servers, "display", false, func(c *harness.MQTTClient) error {
		if err := c.Exchange(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: "readings/#"}, harness.MQTTSuback); err != nil {
			return err
		}
		topics := map[string]bool{}
		for _, topic := range w.devices.retained {
			topics[topic] = true
		}
		return receive(c, topics)
	})
}

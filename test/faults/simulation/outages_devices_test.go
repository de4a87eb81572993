package simulation

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/harness/simserver"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/test/faults/outages"
)

const (
	mqttPort = ":1883"
	// redialPause is the time between two attempts of a device to connect.
	redialPause = 100 * time.Millisecond
)

// deviceActivities returns publishers and subscribers with persistent sessions. Each subscriber listens to the
// publisher that begins on the next server.
func (m *maintenance) deviceActivities(interval time.Duration) (list []outages.Activity) {
	for _, qos := range []byte{1, 2} {
		start := func(run func(*device) error) func(*outages.Client) error {
			return func(c *outages.Client) error {
				return run(&device{Client: c, maintenance: m, qos: qos, server: c.First, delay: m.drawClientDelay(), interval: interval})
			}
		}
		list = append(list,
			outages.Activity{Name: fmt.Sprint("mqtt-subscribe-qos", qos, "-"), Start: start((*device).subscribe)},
			outages.Activity{Name: fmt.Sprint("mqtt-publish-qos", qos, "-"), Start: start((*device).publish)})
	}
	return list
}

// listDeviceStreams returns the streams that hold the devices' sessions and messages.
func (m *maintenance) listDeviceStreams() []string {
	if !m.setting.hasDevices {
		return nil
	}
	return []string{"$MQTT_sess", "$MQTT_msgs", "$MQTT_qos2in", "$MQTT_out"}
}

// device is an MQTT client that goes on to the next server when it loses its connection.
type device struct {
	*outages.Client
	maintenance *maintenance
	qos         byte
	server      int
	delay       time.Duration // of its link
	interval    time.Duration // between two publishes
}

func (d *device) topic(publisher int) string {
	return fmt.Sprint("devices/", d.qos, "/", publisher%outages.Servers)
}

func (d *device) connect() (*harness.MQTTClient, error) {
	nc, err := d.maintenance.net.Host(clientIP).Dial(simserver.IP(d.server%outages.Servers)+mqttPort, time.Second)
	d.server++
	if err != nil {
		return nil, err
	}
	nc.(*simnet.Conn).AddDelay(d.delay)
	context.AfterFunc(d.Context(), func() { nc.Close() })
	c, err := harness.HandshakeMQTT(nc, harness.MQTTOptions{ID: d.Name, Resume: true, User: "app", Password: "x"})
	if err == nil && c.Connack.Code != 0 {
		c.Close()
		err = fmt.Errorf("refused with code %d", c.Connack.Code)
	}
	return c, err
}

// keepConnected calls step again and again, on c and then on the connections that replace it.
func (d *device) keepConnected(c *harness.MQTTClient, step func(*harness.MQTTClient) error) {
	go func() {
		for d.Context().Err() == nil {
			err := step(c)
			if err == nil {
				continue
			}
			c.Close()
			for ; err != nil && d.Context().Err() == nil; time.Sleep(redialPause) {
				d.Report(err)
				c, err = d.connect()
			}
			if err == nil && !c.Connack.Present {
				d.Report(fmt.Errorf("%w: the session is gone", outages.ErrWrong))
			}
		}
	}()
}

// publish sends rising numbers, each until it is acknowledged.
func (d *device) publish() error {
	c, err := d.connect()
	if err != nil {
		return err
	}
	n := 1
	isSent := false
	isReceived := false
	d.keepConnected(c, func(c *harness.MQTTClient) error {
		p := harness.MQTTPacket{Type: harness.MQTTPublish, ID: uint16(n), Topic: d.topic(d.First), Payload: strconv.Itoa(n), QoS: d.qos, Dup: isSent}
		isSent = true
		var err error
		switch {
		case d.qos == 1:
			err = c.Exchange(p, harness.MQTTPuback)
		case isReceived:
			err = c.Exchange(harness.MQTTPacket{Type: harness.MQTTPubrel, ID: p.ID}, harness.MQTTPubcomp)
		default:
			err = c.Exchange(p, harness.MQTTPubrec)
			isReceived = err == nil
			return err
		}
		if err == nil {
			d.Report(nil)
			n = n + 1
			isSent = false
			isReceived = false
			time.Sleep(d.interval)
		}
		return err
	})
	return nil
}

// subscribe checks that no number is skipped. At QoS 2, none may come twice unless a server is killed
// (docs/reference/mqtt.md).
func (d *device) subscribe() error {
	c, err := d.connect()
	if err == nil {
		err = c.Exchange(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: d.topic(d.First + 1), QoS: d.qos}, harness.MQTTSuback)
	}
	if err != nil {
		return err
	}
	highest, unreleased := 0, map[uint16]bool{}
	isExactlyOnce := d.qos == 2 && d.maintenance.operation.kind == outages.Planned
	d.keepConnected(c, func(c *harness.MQTTClient) error {
		p, err := c.Receive()
		switch {
		case err != nil:
			return err
		case p.Type == harness.MQTTPubrel:
			delete(unreleased, p.ID)
			return c.Send(harness.MQTTPacket{Type: harness.MQTTPubcomp, ID: p.ID})
		case p.Type != harness.MQTTPublish:
			return errors.New("got " + p.Summary())
		}
		n := must(strconv.Atoi(p.Payload))
		if n > highest+1 || (n <= highest && isExactlyOnce && !unreleased[p.ID]) {
			d.Report(fmt.Errorf("%w: message %d follows %d", outages.ErrWrong, n, highest))
		}
		if n > highest {
			highest = n
			d.Report(nil)
		}
		if d.qos == 1 {
			return c.Send(harness.MQTTPacket{Type: harness.MQTTPuback, ID: p.ID})
		}
		unreleased[p.ID] = true
		return c.Send(harness.MQTTPacket{Type: harness.MQTTPubrec, ID: p.ID})
	})
	return nil
}

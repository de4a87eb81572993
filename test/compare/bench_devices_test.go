package main_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// fleet is a set of MQTT devices on a cluster of three. Each device has one subscription of QoS 1.
type fleet struct {
	addrs      []string
	devices    []*harness.MQTTClient
	persistent bool
}

// each calls f for every device, at most parallel at once, and fails the benchmark if any call fails.
func (x *fleet) each(b *testing.B, parallel int, f func(i int) error) {
	var wg sync.WaitGroup
	var failed atomic.Int64
	for first := range parallel {
		wg.Go(func() {
			for i := first; i < len(x.devices); i += parallel {
				if err := f(i); err != nil && failed.Add(1) == 1 {
					b.Errorf("device %d: %v", i, err)
				}
			}
		})
	}
	wg.Wait()
	if failed.Load() > 0 {
		b.Fatalf("%d devices failed", failed.Load())
	}
}

// connect connects a device, in each round to another server, and subscribes.
func (x *fleet) connect(i, round int) error {
	c, err := harness.DialMQTT(x.addrs[(i+round)%len(x.addrs)], harness.MQTTOptions{ID: fmt.Sprint("device-", i), Resume: x.persistent})
	if err != nil {
		return err
	}
	x.devices[i] = c
	if c.Connack.Code != 0 || c.Connack.Present != (x.persistent && round > 0) {
		return fmt.Errorf("CONNACK %+v", c.Connack)
	}
	if err := c.Send(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: fmt.Sprint("command/", i), QoS: 1}); err != nil {
		return err
	}
	ack, err := c.Expect(harness.MQTTSuback)
	if err == nil && ack.Code != 1 {
		return fmt.Errorf("SUBACK %#x", ack.Code)
	}
	return err
}

// echo makes a device publish to its own subscription, and waits for both the PUBACK and the message.
func (x *fleet) echo(i int) error {
	c := x.devices[i]
	err := c.Send(harness.MQTTPacket{Type: harness.MQTTPublish, ID: 1, Topic: fmt.Sprint("command/", i), QoS: 1})
	for n := 0; n < 2 && err == nil; n++ {
		var p harness.MQTTPacket
		p, err = c.Receive()
		if err == nil && p.Type == harness.MQTTPublish {
			err = c.Send(harness.MQTTPacket{Type: harness.MQTTPuback, ID: p.ID})
		}
	}
	return err
}

// BenchmarkDevicesReconnect measures how long 10,000 MQTT devices take to reconnect and subscribe at once, after all
// have lost their connections. It also reports the time to create their sessions, and to send one message to each:
//
//	go test -run - -bench DevicesReconnect -benchtime 3x ./test/compare
func BenchmarkDevicesReconnect(b *testing.B) {
	for _, persistent := range []bool{false, true} {
		b.Run(fmt.Sprint("persistent=", persistent), func(b *testing.B) {
			x := &fleet{devices: make([]*harness.MQTTClient, 10_000), persistent: persistent}
			cluster := harness.StartJetStreamCluster(b, harness.JetStreamOptions{Starter: harness.StartBinary, Config: `mqtt { listen: "127.0.0.1:-1" }`})
			for _, srv := range cluster.Servers {
				x.addrs = append(x.addrs, harness.MQTTAddr(b, srv))
			}
			measure := func(f func(i int) error) float64 {
				start := time.Now()
				x.each(b, 100, f)
				return time.Since(start).Seconds()
			}
			disconnect := func(i int) error { return x.devices[i].Close() }
			created := measure(func(i int) error { return x.connect(i, 0) })
			for round := 1; b.Loop(); round++ {
				x.each(b, 1, disconnect)
				x.each(b, len(x.devices), func(i int) error { return x.connect(i, round) })
			}
			b.ReportMetric(created, "create-s")
			b.ReportMetric(measure(x.echo), "messages-s")
			x.each(b, 1, disconnect)
		})
	}
}

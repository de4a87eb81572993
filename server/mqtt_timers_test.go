package server_test

// This file tests the timers of MQTT on a fake clock. The other tests of MQTT are in test/server.

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// mqttFixture is a server in a synctest bubble.
type mqttFixture struct {
	*server.Server
	t *testing.T
}

func runMQTTWithFakeClock(t *testing.T, o server.MQTTOpts, test func(f mqttFixture)) {
	synctest.Test(t, func(t *testing.T) {
		o.Host, o.Port = "127.0.0.1", -1
		test(mqttFixture{harness.StartWithOptions(t, &server.Options{DontListen: true, JetStream: true, StoreDir: t.TempDir(), MQTT: o}), t})
	})
}

func (f mqttFixture) connect(o harness.MQTTOptions) *harness.Device {
	d := harness.NewDevice(f.t, f.DialMQTTInMemory(), o)
	d.Timeout = time.Hour
	return d
}

// expectAfter checks that wait returns after exactly the given time.
func (f mqttFixture) expectAfter(want time.Duration, wait func()) {
	f.t.Helper()
	start := time.Now()
	wait()
	if time.Since(start) != want {
		f.t.Errorf("waited %v, want %v", time.Since(start), want)
	}
}

// expectStored checks the totals of all streams.
func (f mqttFixture) expectStored(messages, consumers int) {
	f.t.Helper()
	synctest.Wait()
	if info, err := f.Jsz(nil); err != nil || int(info.Messages) != messages || info.Consumers != consumers {
		f.t.Errorf("want %d messages and %d consumers, got %+v, %v", messages, consumers, info, err)
	}
}

func expiringSession(id string, seconds uint32) harness.MQTTOptions {
	return harness.MQTTOptions{ID: id, Version: 5, Resume: true, Properties: harness.SessionExpiry.EncodeInt(seconds)}
}

//
func TestMQTTWaitsForConnect(t *testing.T) {
	for name, c := range map[string]struct {
		password        string
		general, ofMQTT float64 // the configured timeouts
		want            time.Duration
	}{
		"no authentication": {want: 30 * time.Second},
		"authentication":    {password: "pw", want: 30 * time.Second},
		"general timeout":   {general: 5, want: 5 * time.Second},
		"timeout of MQTT":   {general: 2, ofMQTT: 50, want: 50 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := mqttFixture{harness.StartWithOptions(t, &server.Options{
					DontListen: true, Authorization: c.password, AuthTimeout: c.general,
					MQTT: server.MQTTOpts{Host: "127.0.0.1", Port: -1, AuthTimeout: c.ofMQTT},
				}), t}
				slow := f.DialMQTTInMemory()
				time.Sleep(c.want - time.Second)
				if code := harness.NewDevice(t, slow, harness.MQTTOptions{User: "u", Password: c.password}).Connack.Code; code != 0 {
					t.Errorf("CONNACK %d", code)
				}
				f.expectAfter(c.want, func() {
					if got, err := io.ReadAll(f.DialMQTTInMemory()); len(got) > 0 || err != nil {
						t.Errorf("read %q, %v", got, err)
					}
				})
			})
		})
	}
}

//
func TestMQTTKeepAlive(t *testing.T) {
	runMQTTWithFakeClock(t, server.MQTTOpts{}, func(f mqttFixture) {
		unlimited := f.connect(harness.MQTTOptions{}).Subscribe("will", 0)
		d := f.connect(harness.MQTTOptions{Version: 5, KeepAlive: 3, Will: &harness.MQTTPacket{Topic: "will", Payload: "x"}})
		time.Sleep(4 * time.Second)
		d.Ping()
		f.expectAfter(4500*time.Millisecond, func() {
			if code := d.Await(harness.MQTTDisconnect).Code; code != 0x8D {
				f.t.Errorf("DISCONNECT %#x", code)
			}
		})
		time.Sleep(10 * time.Minute)
		unlimited.ExpectMessages("will x q0")
		unlimited.ExpectNothing()
		if closed, err := f.Connz(&server.ConnzOptions{State: server.ConnClosed}); err != nil || closed.Conns[0].Reason != "Stale Connection" {
			f.t.Errorf("closed connections: %+v, %v", closed, err)
		}
	})
}

//
func TestMQTT3ResendsAfterAckWait(t *testing.T) {
	runMQTTWithFakeClock(t, server.MQTTOpts{}, func(f mqttFixture) {
		for _, resume := range []bool{false, true} {
			d := f.connect(harness.MQTTOptions{ID: "d", Resume: resume}).Subscribe("a", 2)
			d.Publish("a", "x", 2)
			id := d.Await(harness.MQTTPublish).ID
			f.expectAfter(30*time.Second, func() {
				if p := d.Await(harness.MQTTPublish); p.ID != id || !p.Dup {
					f.t.Errorf("got %+v, want DUP and the identifier %d", p, id)
				}
			})
			d.MustSend(harness.MQTTPacket{Type: harness.MQTTPubrec, ID: id})
			d.Await(harness.MQTTPubrel)
			f.expectAfter(30*time.Second, func() { d.Await(harness.MQTTPubrel) })
			d.MustSend(harness.MQTTPacket{Type: harness.MQTTPubcomp, ID: id})
			time.Sleep(time.Minute)
			d.ExpectNothing()
		}
	})
}

//
func TestMQTT5NeverResends(t *testing.T) {
	runMQTTWithFakeClock(t, server.MQTTOpts{}, func(f mqttFixture) {
		d := f.connect(expiringSession("d", 60)).Subscribe("a", 1)
		d.Publish("a", "x", 1)
		time.Sleep(100 * time.Second)
		d.ExpectMessages("a x q1")
		d.ExpectNothing()
		f.expectStored(1, 1)
	})
}

// The ack waits of a busy device's messages end at different times. That does not change the order in which its next
// connection gets them.
func TestMQTTResumesInOrderAfterAckWaits(t *testing.T) {
	runMQTTWithFakeClock(t, server.MQTTOpts{}, func(f mqttFixture) {
		busy := expiringSession("d", 600)
		busy.Properties = append(busy.Properties, harness.ReceiveMaximum.EncodeInt(1)...)
		d := f.connect(busy).Subscribe("a", 1)
		publisher := f.connect(harness.MQTTOptions{})
		for _, payload := range []string{"1", "2", "3", "4"} {
			publisher.Publish("a", payload, 1)
			time.Sleep(12 * time.Second)
		}
		d.Await(harness.MQTTPublish)
		d.CloseAbruptly()
		time.Sleep(time.Minute)
		d = f.connect(expiringSession("d", 600))
		for _, want := range []string{"1", "2", "3", "4"} {
			if got := d.Next().Payload; got != want {
				f.t.Errorf("got message %s, want %s", got, want)
			}
		}
	})
}

//
func TestMQTTSessionExpiry(t *testing.T) {
	runMQTTWithFakeClock(t, server.MQTTOpts{MaxSessionExpiry: 100 * time.Second}, func(f mqttFixture) {
		for _, c := range []struct {
			connect    harness.MQTTOptions
			disconnect []byte
			lifetime   time.Duration
		}{
			{expiringSession("d", 10), nil, 10 * time.Second},
			{expiringSession("d", 10), harness.SessionExpiry.EncodeInt(50), 50 * time.Second},
			{expiringSession("d", 10), harness.SessionExpiry.EncodeInt(500), 100 * time.Second},
			{harness.MQTTOptions{ID: "d", Resume: true}, nil, 100 * time.Second},
		} {
			d := f.connect(c.connect)
			time.Sleep(2 * c.lifetime) // does not count while the client is connected
			for _, away := range []time.Duration{c.lifetime - time.Second, c.lifetime + time.Second} {
				d.Disconnect(c.disconnect)
				time.Sleep(away)
				d = f.connect(c.connect)
				if d.Connack.Present != (away < c.lifetime) {
					f.t.Errorf("Session Present is %v after %v of %v", d.Connack.Present, away, c.lifetime)
				}
			}
			d.Subscribe("a/#", 2).Publish("a", "x", 1)
			d.Disconnect(c.disconnect)
			time.Sleep(c.lifetime + time.Minute)
			f.expectStored(0, 0)
		}
	})
}

//
func TestMQTTMessageExpiry(t *testing.T) {
	runMQTTWithFakeClock(t, server.MQTTOpts{}, func(f mqttFixture) {
		f.connect(expiringSession("away", 600)).Subscribe("+", 1).Disconnect()
		d := f.connect(harness.MQTTOptions{Version: 5})
		d.PublishRetained("short", "x", 1, harness.MessageExpiry.EncodeInt(10))
		d.PublishRetained("long", "x", 1, harness.MessageExpiry.EncodeInt(60))
		time.Sleep(20 * time.Second)
		for _, p := range []harness.MQTTPacket{f.connect(expiringSession("away", 600)).Next(), d.Subscribe("+", 1).Next()} {
			if p.Topic != "long" || p.PropertyValue(harness.MessageExpiry) != "40" {
				f.t.Errorf("got %+v, want the topic long with 40 seconds left", p)
			}
		}
		f.expectStored(2, 2) // the persistent session and one retained message
	})
}

//
func TestMQTTWillDelay(t *testing.T) {
	runMQTTWithFakeClock(t, server.MQTTOpts{}, func(f mqttFixture) {
		watcher := f.connect(harness.MQTTOptions{}).Subscribe("will", 0)
		device := func(id string, sessionExpiry uint32) *harness.Device {
			o := expiringSession(id, sessionExpiry)
			o.Will = &harness.MQTTPacket{Topic: "will", Payload: id, Properties: harness.WillDelay.EncodeInt(30)}
			return f.connect(o)
		}
		device("resumed", 60).CloseAbruptly()
		time.Sleep(29 * time.Second)
		device("resumed", 60)
		device("resumed", 60) // a takeover resumes the session too
		for expiry, want := range map[uint32]time.Duration{0: 0, 10: 10 * time.Second, 60: 30 * time.Second} {
			device("gone", expiry).CloseAbruptly()
			f.expectAfter(want, func() { watcher.ExpectMessages("will gone q0") })
		}
		device("replaced", 60).CloseAbruptly()
		time.Sleep(time.Second)
		f.connect(harness.MQTTOptions{ID: "replaced"})
		f.expectAfter(0, func() { watcher.ExpectMessages("will replaced q0") })
	})
}

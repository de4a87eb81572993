package server_test

// This file tests that a will never overtakes the messages of a later connection.

import (
	"fmt"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// announcer is a device that says "online" on its own topic after each CONNACK, and has "offline" as its will.
type announcer struct {
	options
	will packet
}

// announcers returns a device for each combination of session, delay and RETAIN.
func announcers(prefix string) (list []announcer) {
	resumable := func(id string) options { return with(clean5(id), harness.SessionExpiry.EncodeInt(3600)) }
	for i, session := range []func(string) options{clean3, persistent3, clean5, persistent5, resumable} {
		for _, delay := range []uint32{0, 1} {
			for _, retain := range []bool{true, false} {
				o := session(fmt.Sprint(prefix, i, "-", delay, "-", retain))
				will := packet{Topic: "status/" + o.ID, Payload: "offline", QoS: 1, Retain: retain}
				if delay > 0 && o.Version != 5 {
					continue
				} else if delay > 0 {
					will.Properties = harness.WillDelay.EncodeInt(delay)
				}
				list = append(list, announcer{o, will})
			}
		}
	}
	return list
}

func (a announcer) connect(t *testing.T, srv harness.Server) *harness.Device {
	t.Helper()
	d := connect(t, srv, withWill(a.options, a.will))
	check(t, "PUBACK", d.TryPublish(packet{Topic: a.will.Topic, Payload: "online", QoS: 1, Retain: a.will.Retain}).Code, 0)
	return d
}

// statusLog collects what a subscriber of status/+ receives, by topic.
type statusLog struct {
	device   *harness.Device
	payloads map[string][]string
}

func newStatusLog(t *testing.T, srv harness.Server, o options) *statusLog {
	t.Helper()
	return &statusLog{connect(t, srv, o).Subscribe("status/+", 1), map[string][]string{}}
}

// newLiveStatusLog is like newStatusLog with QoS 0, which needs no consumer.
func newLiveStatusLog(t *testing.T, srv harness.Server, o options) *statusLog {
	t.Helper()
	return &statusLog{connect(t, srv, o).Subscribe("status/+", 0), map[string][]string{}}
}

// await returns the payloads on a topic, once there are at least n.
func (l *statusLog) await(topic string, n int) []string {
	for len(l.payloads[topic]) < n {
		m := l.device.Next()
		l.payloads[m.Topic] = append(l.payloads[m.Topic], m.Payload)
	}
	return l.payloads[topic]
}

// expectStatus checks the retained status of those devices that have one.
func expectStatus(t *testing.T, srv harness.Server, devices []announcer, want string) {
	t.Helper()
	display := newLiveStatusLog(t, srv, clean5(""))
	for _, a := range devices {
		if a.will.Retain {
			check(t, "retained on "+a.will.Topic, display.await(a.will.Topic, 1), []string{want})
		}
	}
}

// A device reaches another server, or the same, while its old connection is still open. Subscribers see the same as on
// a single server.
func TestWillPrecedesTheNextConnection(t *testing.T) {
	t.Parallel()
	servers := startThree(t)
	logs := []*statusLog{newStatusLog(t, servers[0], persistent5("stored"))}
	devices := announcers("d")
	connect(t, servers[0], clean5("")).PublishRetained("creates the stream", "x", 1)
	for _, srv := range servers {
		connect(t, srv, clean5("")).Publish("finds the stream", "x", 1)
	}
	logs = append(logs, newStatusLog(t, servers[1], clean5("live")))
	awaitInterest(t, servers[0], servers[1])
	for _, a := range devices {
		want := []string{"online"}
		a.connect(t, servers[0])
		for _, srv := range []harness.Server{servers[1], servers[1], servers[0]} {
			a.connect(t, srv)
			if isResumedInTime := a.Resume && a.will.Properties != nil; a.Version == 5 && !isResumedInTime {
				want = append(want, "offline")
			}
			want = append(want, "online")
		}
		for _, log := range logs {
			check(t, a.will.Topic, log.await(a.will.Topic, len(want)), want)
		}
	}
	expectStatus(t, servers[2], devices, "online")
}

// A clean start ends the delay of a will, which then precedes the new connection's messages.
func TestDelayedWillPrecedesACleanStart(t *testing.T) {
	t.Parallel()
	servers := startThree(t)
	log := newStatusLog(t, servers[2], persistent5("stored"))
	for i, next := range servers[:2] {
		a := announcer{with(clean5(fmt.Sprint("d", i)), harness.SessionExpiry.EncodeInt(3600)), packet{
			Topic: fmt.Sprint("status/", i), Payload: "offline", QoS: 1, Retain: true, Properties: harness.WillDelay.EncodeInt(600),
		}}
		d := a.connect(t, servers[0])
		d.MustSend(packet{Type: harness.MQTTDisconnect, Code: 0x04})
		d.AwaitClose()
		a.connect(t, next)
		check(t, "messages", log.await(a.will.Topic, 3), "[online offline online]")
		expectStatus(t, servers[2], []announcer{a}, "online")
	}
}

// checkLateWills moves devices from the server old to next while old is out of reach, and loses others. interrupt
// returns the function that ends the interruption.
func checkLateWills(t *testing.T, old, next harness.Server, interrupt func() (end func())) {
	t.Helper()
	logs := []*statusLog{newStatusLog(t, next, persistent5("stored")), newStatusLog(t, next, clean5("live"))}
	awaitInterest(t, old, next)
	moved, lost := announcers("moved"), announcers("lost")
	moved = slices.DeleteFunc(moved, func(a announcer) bool { // each would wait a second for its session
		return (a.Resume || a.Properties != nil) && !a.will.Retain
	})
	var conns []*harness.Device
	for _, a := range slices.Concat(moved, lost) {
		conns = append(conns, a.connect(t, old))
	}
	end := interrupt()
	for _, d := range conns {
		d.CloseAbruptly()
	}
	for _, a := range moved {
		a.connect(t, next)
	}
	end()
	for _, log := range logs {
		for _, a := range lost {
			check(t, a.will.Topic, log.await(a.will.Topic, 2), "[online offline]")
		}
	}
	old.Stop(t) // publishes whatever it still means to
	last := connect(t, next, clean5(""))
	last.Publish("status/end", "x", 1)
	for _, log := range logs {
		log.await("status/end", 1)
		for _, a := range moved {
			check(t, a.will.Topic, log.await(a.will.Topic, 2), "[online online]")
		}
	}
	expectStatus(t, next, moved, "online")
	expectStatus(t, next, lost, "offline")
}

func TestWillsOfAThawedServer(t *testing.T) {
	t.Parallel()
	servers := startProcesses(t, "", harness.StartBinary, harness.Start, harness.Start)
	checkLateWills(t, servers[0], servers[1], func() func() { return harness.Pause(t, servers[0]) })
}

// The old server notices that its clients are gone while it hears nothing from the others.
func TestWillBehindAStalledLink(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
	leaf, cable := startLeafBehindCable(t, hub.LeafAddr())
	log := newStatusLog(t, hub, persistent5("stored"))
	devices := []announcer{announcers("moved")[0], announcers("moved")[1], announcers("lost")[0]}
	var conns []*harness.Device
	for _, a := range devices {
		conns = append(conns, a.connect(t, leaf))
	}
	cable.StallOnText("")
	for _, a := range devices[:2] {
		a.connect(t, hub)
	}
	// A will waits only so long for an answer, so its wait must not include those of the new connections.
	for _, d := range conns {
		d.CloseAbruptly()
	}
	for _, a := range devices {
		harness.WaitUntil(t, a.ID+" is closed", func() bool { return len(harness.Connz(t, leaf, "mqtt_client="+a.ID)) == 0 })
	}
	cable.EndStall()
	check(t, "the lost device", log.await(devices[2].will.Topic, 2), "[online offline]")
	leaf.Stop(t)
	connect(t, hub, clean5("")).Publish("status/end", "x", 1)
	log.await("status/end", 1)
	for _, a := range devices[:2] {
		check(t, a.will.Topic, log.await(a.will.Topic, 2), "[online online]")
	}
	expectStatus(t, hub, devices[:2], "online")
}

// The link is down for so long that the old server gives up on the others, and never gets their announcements. Its
// retained wills wait for the stream, and replace only the messages of their own connections.
func TestRetainedWillsAfterAnOutage(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
	leaf, cable := startLeafBehindCable(t, hub.LeafAddr())
	moved := announcers("moved")[0]
	left := announcers("left")[0]
	lost := announcers("lost")[0]
	nc, stored := harness.Connect(t, hub), newStatusLog(t, leaf, clean5("stored"))
	local := newLiveStatusLog(t, leaf, clean5("local"))
	conns := []*harness.Device{moved.connect(t, leaf), left.connect(t, leaf), lost.connect(t, leaf)}
	cable.DropTraffic()
	for _, d := range conns {
		d.CloseAbruptly()
	}
	moved.connect(t, hub)
	left.connect(t, hub).Disconnect()
	cable.StallOnText("") // keeps the link from coming back
	cable.CloseConns()
	check(t, "on the server that is cut off", local.await(lost.will.Topic, 2), "[online offline]")
	cable.EndStall()
	harness.WaitUntil(t, "the will is retained", func() bool {
		return string(loadStored(nc, "$MQTT_rmsgs", "$MQTT.rmsgs.status."+lost.ID).Data) == "offline"
	})
	check(t, "with QoS 1", stored.await(lost.will.Topic, 2), "[online offline]")
	leaf.Stop(t)
	expectStatus(t, hub, []announcer{moved, left}, "online")
}

package server_test

// This file tests the devices of the servers that remain when a stream's leader or a link fails.

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// startProcesses starts a cluster of three servers, named s0 to s2. The starters take turns. Only a server that
// runs as a process can be killed or frozen.
func startProcesses(t *testing.T, mqttSettings string, starters ...harness.Starter) (servers []harness.Server) {
	t.Helper()
	routes := []string{harness.FreeAddr(t), harness.FreeAddr(t), harness.FreeAddr(t)}
	for i, addr := range routes {
		config := fmt.Sprint("server_name: s", i, jetStreamBlock(t), listener(mqttSettings), harness.Cluster{Listen: addr, Routes: routes})
		servers = append(servers, starters[i%len(starters)](t, config))
	}
	awaitHealthy(t, servers...)
	return servers
}

// moveLeaders makes the named server the leader of the streams.
func moveLeaders(t *testing.T, srv harness.Server, name string, streams ...string) {
	t.Helper()
	nc := harness.Connect(t, srv)
	for _, stream := range streams {
		harness.WaitUntil(t, name+" leads "+stream, func() bool {
			info, err := nc.Request("$JS.API.STREAM.INFO."+stream, nil, time.Second)
			if err == nil && member(info.Data, "cluster.leader") == name {
				return true
			}
			_, _ = nc.Request("$JS.API.STREAM.LEADER.STEPDOWN."+stream, fmt.Appendf(nil, `{"placement":{"preferred":%q}}`, name), time.Second)
			return false
		})
	}
}

// publishNumbers publishes 0, 1, 2 and so on, with several unacknowledged at a time, until stop is set. It counts the
// completed publishes in done.
func publishNumbers(c *harness.MQTTClient, p packet, stop *atomic.Bool, done *atomic.Int64) error {
	const window = 8
	for sent := 0; !stop.Load() || int64(sent) > done.Load(); {
		if int64(sent) < done.Load()+window && !stop.Load() {
			p.Type = harness.MQTTPublish
			p.ID = uint16(sent%60000 + 1)
			p.Payload = fmt.Sprint(sent)
			if err := c.Send(p); err != nil {
				return err
			}
			sent++
			continue
		}
		switch ack, err := c.Receive(); {
		case err != nil || ack.Code != 0:
			return fmt.Errorf("%s after %d messages: code %#x, error %v", p.Topic, done.Load(), ack.Code, err)
		case ack.Type == harness.MQTTPubrec:
			_ = c.Send(packet{Type: harness.MQTTPubrel, ID: ack.ID}) // the next read fails too
		default:
			done.Add(1)
		}
	}
	return nil
}

// receiveNumbers expects the numbers from publishNumbers on each topic, once each and in order, until the message
// "end".
func receiveNumbers(c *harness.MQTTClient, counts map[string]int64) error {
	for {
		m, err := c.Receive()
		switch {
		case err != nil:
			return fmt.Errorf("after %v: %w", counts, err)
		case m.Type == harness.MQTTPubrel:
			_ = c.Send(packet{Type: harness.MQTTPubcomp, ID: m.ID})
			continue
		case m.Payload == "end":
			return nil
		case m.Payload != fmt.Sprint(counts[m.Topic]):
			return fmt.Errorf("got %s, want %d", m.Summary(), counts[m.Topic])
		}
		counts[m.Topic]++
		_ = c.Send(packet{Type: harness.MQTTPublish + m.QoS, ID: m.ID})
	}
}

// Publishers and subscribers on the other servers stay connected, and each message is stored and delivered once and in
// order.
func TestDevicesOutliveTheLeader(t *testing.T) {
	for _, fault := range []string{"killed", "frozen"} {
		t.Run(fault, func(t *testing.T) {
			servers := startProcesses(t, `ack_wait: "1h"`, harness.Start, harness.Start, harness.StartBinary)
			connect(t, servers[0], persistent3("archive")).Subscribe("n/+", 1).Disconnect()
			subscribers := []*harness.Device{
				connect(t, servers[0], persistent3("qos1")).Subscribe("n/+", 1), connect(t, servers[1], persistent5("qos2")).Subscribe("n/+", 2),
			}
			last := connect(t, servers[0], persistent5("last"))
			last.PublishRetained("creates the streams", "x", 2)
			moveLeaders(t, servers[0], "s2", "$MQTT_msgs", "$MQTT_rmsgs", "$MQTT_qos2in", "$MQTT_out")

			var stop atomic.Bool
			var publishing, receiving sync.WaitGroup
			defer receiving.Wait()
			defer publishing.Wait()
			defer stop.Store(true)
			done := map[string]*atomic.Int64{}
			for i, c := range []struct {
				connect options
				message packet
			}{
				{clean3("a"), packet{QoS: 1}}, {clean5("b"), packet{QoS: 2}}, {persistent3("c"), packet{QoS: 2}},
				{persistent5("d"), packet{QoS: 1, Retain: true}},
			} {
				d, count := connect(t, servers[i%2], c.connect), new(atomic.Int64)
				c.message.Topic = "n/" + c.connect.ID
				done[c.message.Topic] = count
				publishing.Go(func() { check(t, "publisher", publishNumbers(d.MQTTClient, c.message, &stop, count), nil) })
			}
			received := []map[string]int64{{}, {}, {}}
			for i, d := range subscribers {
				receiving.Go(func() { check(t, "subscriber", receiveNumbers(d.MQTTClient, received[i]), nil) })
			}
			awaitProgress := func() {
				for topic, count := range done {
					before := count.Load()
					harness.WaitUntil(t, "messages on "+topic+" are acknowledged", func() bool { return count.Load() > before+20 || t.Failed() })
				}
			}
			awaitProgress()
			if fault == "killed" {
				harness.Kill(t, servers[2])
			} else {
				thaw := harness.Pause(t, servers[2])
				awaitProgress()
				thaw()
			}
			awaitProgress()
			stop.Store(true)
			publishing.Wait()

			last.Publish("n/end", "end", 1)
			check(t, "archive", receiveNumbers(connect(t, servers[1], persistent3("archive")).MQTTClient, received[2]), nil)
			receiving.Wait()
			for topic, count := range done {
				check(t, "messages on "+topic, []int64{received[0][topic], received[1][topic], received[2][topic]}, slices.Repeat([]int64{count.Load()}, 3))
			}
			connect(t, servers[0], clean5("display")).Subscribe("n/d", 0).ExpectMessages(fmt.Sprint("n/d ", done["n/d"].Load()-1, " q0 retained"))
		})
	}
}

// startLeafBehindCable starts a leafnode that uses the streams of a hub, through a link that the test controls.
func startLeafBehindCable(t *testing.T, hubAddr string) (harness.Server, *harness.FaultProxy) {
	t.Helper()
	cable := harness.NewFaultProxy(t, hubAddr)
	remote := fmt.Sprintf(`leafnodes { reconnect: 1, remotes: [{url: "nats://%s", compression: off, ignore_discovered_servers: true}] }`, cable.Addr())
	return harness.StartEmbedded(t, remote+listener("js_domain: hub")), cable
}

// Writes and their responses are lost with a link. The streams may be on a server that does not check the order.
func TestWritesAreRepeatedAfterALostLink(t *testing.T) {
	for name, startHub := range map[string]harness.Starter{
		"midge": harness.StartEmbedded,
		"nats-server": func(t testing.TB, config string) harness.Server {
			return harness.StartNATSServer(t, harness.CurrentNATS, config)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr := harness.FreeAddr(t)
			hub := startHub(t, fmt.Sprintf("leafnodes { listen: %q }", addr)+jetStreamBlock(t, "domain: hub"))
			leaf, cable := startLeafBehindCable(t, addr)
			connect(t, leaf, persistent3("away")).Subscribe("a", 1).Disconnect()
			nc, pub := harness.Connect(t, hub), connect(t, leaf, clean3("pub"))
			pub.PublishRetained("a", "0", 1)
			send := func(n uint16) {
				pub.MustSend(packet{Type: harness.MQTTPublish, Topic: "a", Payload: fmt.Sprint(n), QoS: 1, ID: n, Retain: true})
				pub.Ping()
			}
			cable.StallOnText(`{"stream"`)
			send(1) // stored, but the response is lost
			awaitStreamState(t, nc, "$MQTT_msgs", "messages", 2)
			cable.DropTraffic()
			send(2) // lost
			cable.CloseConns()
			cable.EndStall()
			send(3)
			for n := range 3 {
				check(t, "PUBACK", pub.Await(harness.MQTTPuback).ID, n+1)
			}
			pub.Publish("a", "end", 1)
			counts := map[string]int64{}
			check(t, "stored messages", []any{receiveNumbers(connect(t, leaf, persistent3("away")).MQTTClient, counts), counts}, "[<nil> map[a:4]]")
			check(t, "retained message", string(loadStored(nc, "$MQTT_rmsgs", "$MQTT.rmsgs.a").Data), 3)
			awaitStreamState(t, nc, "$MQTT_rmsgs", "last_seq", 4)
		})
	}
}

// With the default timeout, publishes outlast a silence that is longer than the replacement of a leader takes.
func TestPublishesOutlastASilentStream(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub"))
		cable := harness.NewFaultProxy(t, hub.LeafAddr())
		leaf := harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s", compression: off}] }`, cable.Addr())+
			listener(`js_domain: hub, js_api_timeout: "5s"`))
		d, pub := connect(t, leaf, persistent5("d")).Subscribe("a", 1), connect(t, leaf, clean5("pub"))
		pub.Publish("a", "0", 1)
		d.ExpectMessages("a 0 q1")
		cable.StallOnText("")
		for n := range uint16(2) { // the second is not sent before the stream responds again
			pub.MustSend(packet{Type: harness.MQTTPublish, Topic: "a", Payload: fmt.Sprint(n + 1), QoS: 1, ID: 100 + n})
			<-time.After(time.Second)
		}
		<-time.After(6 * time.Second)
		cable.EndStall()
		check(t, "codes", []byte{pub.Await(harness.MQTTPuback).Code, pub.Await(harness.MQTTPuback).Code}, []byte{0, 0})
		d.ExpectMessages("a 1 q1", "a 2 q1")
	})
}

// A stream refuses a write that would overtake a lost one, so the link need not break for both to be stored in order.
//
func TestWriteDoesNotOvertakeALostOne(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub"))
	leaf, cable := startLeafBehindCable(t, hub.LeafAddr())
	d, pub := connect(t, leaf, persistent5("d")).Subscribe("+", 1), connect(t, leaf, clean5("pub"))
	pub.Publish("a", "x", 1)
	d.ExpectMessages("a x q1")
	awaitStreamState(t, harness.Connect(t, hub), "$MQTT_msgs", "messages", 0)
	dropped := cable.DropNextWithText("the first")
	pub.MustSend(packet{Type: harness.MQTTPublish, Topic: "a", Payload: "the first", QoS: 1, ID: 100})
	harness.Receive(t, "the write is lost", dropped)
	pub.MustSend(packet{Type: harness.MQTTPublish, Topic: "b", Payload: "the second", QoS: 1, ID: 101})
	d.ExpectMessages("a the first q1", "b the second q1")
	check(t, "codes", []byte{pub.Await(harness.MQTTPuback).Code, pub.Await(harness.MQTTPuback).Code}, []byte{0, 0})
	awaitDrops(t, hub, "")
}

// Only the leader of the stream knows whether a persistent session wants a message. It needs no other part of JetStream
// to say so.
func TestAcknowledgementWithoutAMajority(t *testing.T) {
	for replicas, want := range map[int]byte{1: 0, 3: 0x80} {
		t.Run(fmt.Sprint("R", replicas), func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				servers := startProcesses(t, fmt.Sprint(`js_api_timeout: "5s", stream_replicas: `, replicas), harness.StartEmbedded)
				config := fmt.Sprintf(`{"name":"$MQTT_msgs","subjects":["$MQTT.msgs.>"],"retention":"interest","num_replicas":%d}`, replicas)
				info := callAPI(t, harness.Connect(t, servers[0]), "STREAM.CREATE.$MQTT_msgs", config)
				i := slices.Index([]any{"s0", "s1", "s2"}, member(info, "cluster.leader"))
				connect(t, servers[(i+1)%3], persistent3("away")).Subscribe("wanted", 1).Disconnect()
				d := connect(t, servers[i], clean5("d")).Subscribe("a", 0)
				d.Timeout = 2 * time.Minute // the publish fails after one
				servers[(i+1)%3].Stop(t)
				servers[(i+2)%3].Stop(t)
				harness.WaitUntil(t, "the meta group has no leader", func() bool {
					leader, _ := member(getPage(t, servers[i], "/jsz"), "meta_cluster.leader").(string)
					return leader == ""
				})
				check(t, "PUBACK", d.TryPublish(packet{Topic: "a", Payload: "x", QoS: 1}).Code, want)
				d.Publish("a", "y", 0)
				d.ExpectMessages("a x q0", "a y q0")
			})
		})
	}
}

package server_test

// This file tests that an acknowledged message reaches the connected subscribers that have clean sessions.

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Even the first deliveries of a subscription are repeated, in order and once.
func TestCleanSessionOutlastsALostLink(t *testing.T) {
	for name, c := range map[string]struct {
		connect options
		qos     byte
	}{"QoS 1": {clean3("d"), 1}, "QoS 2": {clean5("d"), 2}, "persistent": {persistent3("d"), 1}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
			cable := harness.NewFaultProxy(t, hub.LeafAddr())
			leaf := startLeaf(t, cable.Addr(), listener(`js_domain: hub, ack_wait: "1h"`))
			nc, pub := harness.Connect(t, hub), connect(t, hub, clean5("pub"))
			d := connect(t, leaf, c.connect).Subscribe("a", c.qos)
			awaitConsumer := func(name string, want any) {
				harness.WaitUntil(t, fmt.Sprint("the consumer has ", name, " ", want), func() bool {
					return fmt.Sprint(member(callAPI(t, nc, "CONSUMER.LIST.$MQTT_msgs", ""), "consumers.0."+name)) == fmt.Sprint(want)
				})
			}
			awaitConsumer("push_bound", true)
			cable.DropTraffic()
			pub.Publish("a", "0", c.qos)
			awaitConsumer("num_ack_pending", 1)
			cable.CloseConns()
			pub.Publish("a", "1", c.qos)
			awaitInterest(t, hub, leaf)
			awaitInterest(t, leaf, hub)
			pub.Publish("a", "2", c.qos)
			for i := range 3 {
				check(t, "payload", d.Next().Payload, i)
			}
			awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
			d.ExpectNothing()
		})
	}
}

//
func TestCleanSessionLeavesNothing(t *testing.T) {
	t.Parallel()
	config := jetStreamBlock(t) + listener("")
	srv := harness.StartBinary(t, config)
	for _, end := range []func(*harness.Device){
		func(d *harness.Device) { d.Disconnect() },
		func(d *harness.Device) { d.CloseAbruptly() },
		func(*harness.Device) {
			check(t, "Session Present", connect(t, srv, options{ID: "d", Version: 5, Resume: true}).Connack.Present, false)
		},
		func(*harness.Device) {
			harness.Kill(t, srv)
			srv = harness.StartBinary(t, config)
		},
	} {
		d := connect(t, srv, clean3("d")).Subscribe("a/#", 2)
		d.Publish("a", "unacknowledged", 1)
		end(d)
		nc := harness.Connect(t, srv)
		awaitStreamState(t, nc, "$MQTT_sess", "messages", 0)
		awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
		awaitStreamState(t, nc, "$MQTT_msgs", "consumer_count", 0)
	}
}

// listFiles returns the name, size and time of each file of the streams below a store directory.
func listFiles(dir string) (files []string) {
	must(0, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && strings.Contains(path, "MQTT_") {
			files = append(files, fmt.Sprint(path, " ", info.Size(), " ", info.ModTime()))
		}
		return err
	}))
	return files
}

// Fake time keeps the periodic maintenance of the streams out of it.
func TestCleanSessionWritesNothing(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		srv := harness.StartEmbedded(t, fmt.Sprintf("jetstream { store_dir: %q }", dir)+hubListener+listener(""))
		nc, first := harness.Connect(t, srv), connect(t, srv, clean3("first")).Subscribe("a", 1)
		first.PublishRetained("b", "all streams exist", 1)
		before := listFiles(dir)
		check(t, "the streams have files", len(before) > 0, true)
		for i := range 20 {
			d := connect(t, srv, clean5(fmt.Sprint("d", i))).Subscribe("c/#", 2).Subscribe("d", 1)
			d.Unsubscribe("d")
			awaitStreamState(t, nc, "$MQTT_msgs", "consumer_count", 3)
			d.CloseAbruptly()
			awaitStreamState(t, nc, "$MQTT_msgs", "consumer_count", 1)
		}
		check(t, "files", listFiles(dir), before)
	})
}

// The session needs a record only once it joins a group.
func TestCleanSessionJoinsAGroupLater(t *testing.T) {
	srv := startMQTT(t, "", "")
	nc, d := harness.Connect(t, srv), connect(t, srv, clean3("d")).Subscribe("a", 1)
	awaitStreamState(t, nc, "$MQTT_sess", "messages", 0)
	d.Subscribe("$share/g/b", 1).Subscribe("c", 1)
	for _, topic := range []string{"a", "b", "c"} {
		d.Publish(topic, "x", 1)
		d.ExpectMessages(topic + " x q1")
	}
	d.Disconnect()
	awaitStreamState(t, nc, "$MQTT_msgs", "consumer_count", 0)
	awaitStreamState(t, nc, "$MQTT_sess", "messages", 0)
}

// The consumer ends with its stream, so the device would miss all further messages.
func TestCleanSessionIsClosedIfItsStreamIsReopened(t *testing.T) {
	t.Parallel()
	rest := jetStreamBlock(t) + listener("no_auth_user: a")
	config := func(enabled bool) string {
		return fmt.Sprintf("accounts { A { jetstream: %v, users: [{user: a}] }, B { jetstream: true } }", enabled) + rest
	}
	srv := harness.StartEmbedded(t, config(true))
	d := connect(t, srv, clean5("d")).Subscribe("a", 1)
	srv.Reload(t, config(false))
	srv.Reload(t, config(true))
	check(t, "DISCONNECT", d.AwaitClose(), 0x80)
}

// The timeout is so short that the streams always seem to be late.
func TestBusyStreamsRefuseNoDevice(t *testing.T) {
	srv := startMQTT(t, "", `js_api_timeout: "1ns"`)
	addr := harness.MQTTAddr(t, srv)
	var fleet sync.WaitGroup
	defer fleet.Wait()
	for i := range 300 {
		fleet.Go(func() {
			d, err := harness.DialMQTT(addr, options{ID: fmt.Sprint("d", i), Version: 4, Resume: i%2 == 0})
			if err != nil {
				t.Error(err)
				return
			}
			defer d.Close()
			check(t, "CONNACK", d.Connack.Code, 0)
			check(t, "SUBSCRIBE", d.Exchange(packet{Type: harness.MQTTSubscribe, ID: 1, Topic: fmt.Sprint("to/", i), QoS: 1}, harness.MQTTSuback), nil)
			check(t, "PUBLISH", d.Exchange(packet{Type: harness.MQTTPublish, ID: 2, Topic: "from", QoS: 1}, harness.MQTTPuback), nil)
		})
	}
}

// A limit on consumers refuses no subscription of a server without links.
func TestCleanSessionBeyondTheConsumerLimit(t *testing.T) {
	srv := startMQTT(t, accountWithLimits("max_consumers: 1"), "")
	d := connect(t, srv, clean3("d")).Subscribe("a", 1).Subscribe("b/#", 2)
	d.Publish("a", "x", 1)
	d.ExpectMessages("a x q1")
	d.Publish("b", "x", 2)
	d.ExpectMessages("b x q2")
	d.ExpectNothing()
}

// A subscription does not wait for the stored copy of a message whose server sends none.
func TestMessagesOfALeafnodeWithoutCopies(t *testing.T) {
	const accounts = `no_auth_user: app, accounts { APP { jetstream: true, users: [{user: app}, {user: open, password: pw},
		{user: limited, password: pw, permissions: {publish: ["a", "$_INBOX.>"], subscribe: ["a", "$_INBOX.>"]}},
		{user: denied, password: pw, permissions: {publish: {deny: "$MQTT.>"}}}] } }`
	for name, c := range map[string]struct{ user, remote, config, mqtt string }{
		"persistence is off":         {"open", "", "", "persistence: false"},
		"no stream is allowed":       {"open", "account: A", jetStreamBlock(t, "domain: leaf") + accountWithLimits("max_bytes_required: true"), ""},
		"link allows one topic":      {"limited", "", jetStreamBlock(t, "domain: leaf"), ""},
		"link denies copies":         {"denied", "", jetStreamBlock(t, "domain: leaf"), ""},
		"leafnode exports no copies": {"open", `deny_exports: ["$MQTT.>"]`, jetStreamBlock(t, "domain: leaf"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener("")+accounts)
			remote := fmt.Sprintf(`server_name: leaf, leafnodes { remotes: [{url: "nats://%s:pw@%s", %s}] }`, c.user, hub.LeafAddr(), c.remote)
			leaf := harness.StartEmbedded(t, remote+c.config+listener(c.mqtt))
			devices := []*harness.Device{connect(t, hub, clean3("c")).Subscribe("a", 1), connect(t, hub, persistent5("p")).Subscribe("a", 1)}
			pub := connect(t, leaf, clean3("pub")).Subscribe("b", 1)
			awaitInterest(t, leaf, hub)
			pub.Publish("a", "device", 1)
			for _, d := range devices {
				d.ExpectMessages("a device q1")
			}
			must(0, harness.Connect(t, leaf).PublishMsg(natsMsg("a", "relay", "Nmqtt-Pub", "1")))
			for _, d := range devices {
				d.ExpectMessages("a relay q1")
				d.ExpectNothing()
			}
		})
	}
}

// A publisher sends many times max_pending, and does not wait for its acknowledgements.
func TestBusySubscriberHoldsPublisherBack(t *testing.T) {
	const limits = "max_payload: 8KB, max_pending: 256KB\n"
	for name, c := range map[string]struct{ filter, config string }{"without JetStream": {"a", ""}, "shared": {"$share/g/+", ""}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const count = 300
			srv := harness.StartEmbedded(t, limits+c.config+listener(""))
			slow := connect(t, srv, with(clean5("slow"), harness.ReceiveMaximum.EncodeInt(1))).Subscribe(c.filter, 1)
			pub, other := connect(t, srv, clean3("pub")), connect(t, srv, clean3("other"))
			var publishing sync.WaitGroup
			defer publishing.Wait()
			publishing.Go(func() {
				for i := range uint16(count) {
					check(t, "send", pub.Send(packet{Type: harness.MQTTPublish, Topic: "a", Payload: fmt.Sprintf("%4000d", i), QoS: 1, ID: i + 1}), nil)
				}
			})
			for range 15 {
				pub.Await(harness.MQTTPuback)
			}
			other.Publish("another/topic", "x", 1)
			for i := range count {
				slow.ExpectMessages(fmt.Sprintf("a %4000d q1", i))
			}
		})
	}
}

// A subscriber that acknowledges nothing holds the publishers of all servers back until it is closed.
func TestStuckSubscriberIsClosed(t *testing.T) {
	t.Parallel()
	servers := harness.Cluster{}.Start(t, harness.StartEmbedded, 2, func(i int) string {
		return fmt.Sprint("max_payload: 8KB, max_pending: 16MB, server_name: s", i, listener(`persistence: false, ack_wait: "500ms"`))
	})
	pub := connect(t, servers[0], clean3("pub"))
	stuck := connect(t, servers[1], with(clean5("stuck"), harness.ReceiveMaximum.EncodeInt(1))).Subscribe("a", 1)
	awaitInterest(t, servers[0], servers[1])
	awaitInterest(t, servers[1], servers[0])
	for range 4200 {
		pub.Publish("a", fmt.Sprintf("%4000d", 0), 1)
	}
	check(t, "DISCONNECT", stuck.AwaitClose(), 0x97)
	var waiting int
	harness.WaitUntil(t, "the waiting messages are counted", func() bool {
		_, err := fmt.Sscan(fmt.Sprint(member(getPage(t, servers[1], "/dropz?acc=$G"), "accounts.0.dropped.slow_consumer")), &waiting)
		return err == nil
	})
	if waiting > 3500 {
		t.Errorf("%d messages were waiting, which is nearly max_pending", waiting)
	}
}

// The hub's sweep finds that the leafnode is gone, but its devices are still connected.
func TestSessionsOutlastASweepDuringAnOutage(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
		leaf, cable := startLeafBehindCable(t, hub.LeafAddr())
		pub := connect(t, hub, clean5("pub"))
		devices := []*harness.Device{connect(t, leaf, clean3("c")).Subscribe("a", 1), connect(t, leaf, persistent5("p")).Subscribe("a", 1)}
		cable.StallOnText("") // keeps the link from coming back
		cable.CloseConns()
		<-time.After(4 * time.Minute)
		pub.Publish("a", "x", 1)
		cable.EndStall()
		<-time.After(time.Minute / 2) // the leafnode sweeps too
		for _, d := range devices {
			check(t, "payload", d.Next().Payload, "x")
			d.Publish("b", "still connected", 1)
		}
	})
}

// Devices subscribe in a cluster without JetStream, whose servers cannot know that none will ever have it.
func TestCleanSessionWithoutAnyJetStream(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		servers := harness.Cluster{ListsAll: true}.Start(t, harness.StartEmbedded, 2, func(i int) string {
			return fmt.Sprint("server_name: s", i, listener(""))
		})
		first := connect(t, servers[0], clean3("first")).Subscribe("a", 1)
		began := time.Now()
		second := connect(t, servers[0], clean3("second")).Subscribe("a", 1)
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the second subscription has waited for JetStream too: %v", took)
		}
		harness.Publish(t, harness.Connect(t, servers[0]), "a", "x")
		first.ExpectMessages("a x q0")
		second.ExpectMessages("a x q0")
	})
}

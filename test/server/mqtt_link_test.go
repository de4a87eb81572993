package server_test

// This file tests MQTT across routes, gateways and leafnodes.

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// awaitInterest waits until the subscriptions that exist on the server to have reached the server from.
func awaitInterest(t *testing.T, from, to harness.Server) {
	t.Helper()
	harness.AwaitDelivery(t, harness.Connect(t, from), harness.Connect(t, to), newProbeSubject())
}

// newProbeSubject returns a subject for the messages that probe for interest, some of which may arrive late. It begins
// with "$", so that no device receives them through a wildcard.
func newProbeSubject() string { return "$" + nats.NewInbox() }

func TestProbesReachNoDevice(t *testing.T) {
	srv := startMQTT(t, "", "")
	d := connect(t, srv, clean5("d")).Subscribe("#", 0).Subscribe("+/+", 0)
	awaitInterest(t, srv, srv)
	d.Publish("end", "x", 0)
	d.ExpectMessages("end x q0")
}

// roamingAckWait bounds the wait for an open message if a loaded machine makes the takeover of a session time out.
const roamingAckWait = `ack_wait: "10s"`

// checkRoaming checks two servers that share their streams: a session moves from one to the other and back.
// [Q-32] [Q-33]
func checkRoaming(t *testing.T, a, b harness.Server) {
	t.Helper()
	device := withWill(persistent5("roamer"), packet{Topic: "r/will", Payload: "x", QoS: 1, Properties: harness.WillDelay.EncodeInt(600)})
	d := connect(t, a, device).Subscribe("r/+", 2)
	for range 2 {
		nc, pub := harness.Connect(t, b), connect(t, b, persistent5(""))
		harness.Respond(t, nc, "help", func(*nats.Msg) []byte { return []byte("!") })
		awaitInterest(t, a, b)
		awaitInterest(t, b, a)
		d.Publish("help", "?", 0, harness.ResponseTopic.EncodeStrings("r/response"), harness.CorrelationData.EncodeStrings("17"))
		check(t, "Correlation Data", d.ExpectMessages("r/response ! q0").PropertyValue(harness.CorrelationData), 17)
		check(t, "response", string(harness.Request(t, nc, "$MQTT.pub.r.nats", "x").Data), "{}")
		d.ExpectMessages("r/nats x q1")
		nc.Close()
		for qos := range byte(3) {
			pub.PublishRetained(fmt.Sprint("r/", qos), "x", qos, userProperty("Nats-Stream", "S"))
			d.ExpectMessages(fmt.Sprint("r/", qos, " x q", qos))
		}
		d.Subscribe("r/+", 2).ExpectMessages("r/0 x q0 retained", "r/1 x q1 retained", "r/2 x q2 retained")
		d.Ping()
		pub.Publish("r/open", "x", 1)
		d.Await(harness.MQTTPublish)
		next := connect(t, b, device)
		check(t, "DISCONNECT", d.AwaitClose(), 0x8E)
		check(t, "Session Present", next.Connack.Present, true)
		next.ExpectMessages("r/open x q1 dup")
		a, b = b, a
		d = next
	}
	d.ExpectNothing()
}

func awaitHealthy(t *testing.T, servers ...harness.Server) {
	t.Helper()
	for _, srv := range servers {
		harness.WaitUpTo(t, time.Minute, "the server is healthy", func() bool {
			status, _ := harness.Get(t, srv, "/healthz")
			return status == 200
		})
	}
}

func startThree(t *testing.T) []harness.Server {
	t.Helper()
	servers := harness.Cluster{ListsAll: true}.Start(t, harness.StartEmbedded, 3, func(i int) string {
		return fmt.Sprint("server_name: s", i, jetStreamBlock(t), listener(roamingAckWait))
	})
	awaitHealthy(t, servers...)
	return servers
}

// The first connection has fetched messages that it never sent. They are redelivered, and newer ones must not overtake
// them.
func TestOrderAfterResumeInCluster(t *testing.T) {
	t.Parallel()
	srv := startThree(t)[0]
	d := connect(t, srv, with(persistent5("d"), harness.ReceiveMaximum.EncodeInt(1))).Subscribe("a", 1)
	pub := connect(t, srv, clean5("pub"))
	for i := range 20 {
		pub.Publish("a", fmt.Sprint(i), 1)
		if i == 10 {
			d.Await(harness.MQTTPublish)
			d.CloseAbruptly()
		}
	}
	d = connect(t, srv, persistent5("d"))
	for i := range 20 {
		check(t, "payload", d.Next().Payload, i)
	}
}

//
func TestCluster(t *testing.T) {
	t.Parallel()
	servers := startThree(t)
	checkRoaming(t, servers[0], servers[1])
	info := callAPI(t, harness.Connect(t, servers[0]), "STREAM.INFO.$MQTT_msgs", "")
	checkJSON(t, info, "config.num_replicas=3")

	i := slices.Index([]any{"s0", "s1", "s2"}, member(info, "cluster.leader"))
	leader, survivor := servers[i], servers[(i+1)%3]
	connect(t, leader, withWill(persistent3("d"), packet{Topic: "a", Payload: "will", QoS: 1})).Subscribe("a", 1)
	leader.Stop(t)
	d := connect(t, survivor, persistent3("d"))
	check(t, "message", d.Next().Payload, "will")
	d.Publish("a", "x", 2)
	d.ExpectMessages("a x q1")
}

// Streams that were created with two replicas would be unavailable whenever one of those two servers is down.
func TestStreamsWaitForTheThirdServer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		routes := []string{harness.FreeAddr(t), harness.FreeAddr(t), harness.FreeAddr(t)}
		startServer := func(i int) harness.Server {
			return harness.StartEmbedded(t,
				fmt.Sprint("server_name: s", i, jetStreamBlock(t), listener(`js_api_timeout: "1s"`), harness.Cluster{Listen: routes[i], Routes: routes}))
		}
		srv := startServer(0)
		awaitHealthy(t, srv, startServer(1))
		isAccepted := func() bool {
			c, err := harness.DialMQTT(harness.MQTTAddr(t, srv), persistent3("d"))
			if err != nil {
				return false
			}
			defer c.Close()
			return c.Connack.Code == 0
		}
		harness.WaitUntil(t, "the log names the remedy", func() bool {
			if isAccepted() {
				t.Fatal("two of three servers have created the streams")
			}
			return strings.Contains(srv.Log(), "set stream_replicas")
		})
		clean := connect(t, srv, clean5("clean"))
		harness.WaitUntil(t, "a clean session subscribes", func() bool { return clean.TrySubscribe("a", 1) == 1 })
		harness.WaitUntil(t, "a clean session publishes", func() bool { return clean.TryPublish(packet{Topic: "a", QoS: 1}).Code == 0 })
		startServer(2)
		harness.WaitUntil(t, "the device is accepted", isAccepted)
		check(t, "DISCONNECT of the session that has no consumer", clean.AwaitClose(), 0x80)
		checkJSON(t, callAPI(t, harness.Connect(t, srv), "STREAM.INFO.$MQTT_sess", ""), "config.num_replicas=3")
	})
}

//
func TestOneOfSimultaneousConnectionsStays(t *testing.T) {
	t.Parallel()
	servers := harness.Cluster{}.Start(t, harness.StartEmbedded, 3, func(i int) string {
		return fmt.Sprint("server_name: s", i, listener("persistence: false"))
	})
	var addrs []string
	for _, to := range servers {
		addrs = append(addrs, harness.MQTTAddr(t, to))
		connect(t, to, clean3(""))
		for _, from := range servers {
			awaitInterest(t, from, to)
		}
	}
	const ids = 30
	closed := make(chan int, 3*ids)
	harness.Parallel(t, 3*ids, 6, func(i int) error {
		c, err := harness.DialMQTT(addrs[i%3], clean3(fmt.Sprint("d", i/3)))
		go func() {
			if err == nil { // a connection may be taken over before its CONNACK
				_, _ = c.Receive()
				_ = c.Close()
			}
			closed <- i
		}()
		return nil
	})
	losers := make([]int, ids)
	for range 2 * ids {
		losers[harness.Receive(t, "a connection is closed", closed)/3]++
	}
	awaitInterest(t, servers[0], servers[1])
	check(t, "closed connections of each ID", losers, slices.Repeat([]int{2}, ids))
	check(t, "further closed connections", len(closed), 0)
}

//
func TestGateways(t *testing.T) {
	t.Parallel()
	addrs := []string{harness.FreeAddr(t), harness.FreeAddr(t)}
	var servers []harness.Server
	for i := range addrs {
		routes := []string{harness.FreeAddr(t), harness.FreeAddr(t)}
		for j, listen := range []string{addrs[i], "127.0.0.1:-1"} {
			servers = append(servers, harness.StartEmbedded(t, fmt.Sprintf(`server_name: s%d%d, no_auth_user: a
				gateway { name: C%[1]d, listen: %[3]q, gateways: [{name: C0, url: "nats://%s"}, {name: C1, url: "nats://%s"}] }
				`, i, j, listen, addrs[0], addrs[1])+importingAccounts+jetStreamBlock(t)+listener(roamingAckWait)+harness.Cluster{Name: fmt.Sprint("C", i), Listen: routes[j], Routes: routes}.String()))
		}
	}
	awaitHealthy(t, servers...)
	near, far := servers[0], servers[2]
	checkRoaming(t, near, far)
	service, requester := connect(t, near, persistent5("d")).Subscribe("help", 1), connect(t, far,
		as("b", persistent5("d"))).Subscribe("response", 1).Subscribe("a/news/+", 1)
	awaitInterest(t, far, near)
	awaitInterest(t, near, far)
	checkRequestBetweenDevices(t, requester, service)
	service.Publish("news/1", "x", 1)
	requester.ExpectMessages("a/news/1 x q1")
}

const hubListener = "\nserver_name: hub\nleafnodes { listen: \"127.0.0.1:-1\" }\n"

func startLeaf(t *testing.T, hubAddr, config string) harness.Server {
	t.Helper()
	return harness.StartEmbedded(t, fmt.Sprintf("server_name: leaf\nleafnodes { remotes: [{url: \"nats://%s\"}] }\n%s", hubAddr, config))
}

//
func TestStreamsOnHub(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
	leaf := startLeaf(t, hub.LeafAddr(), listener("js_domain: hub, "+roamingAckWait))
	checkRoaming(t, leaf, hub)
	nc, d := harness.Connect(t, hub), connect(t, leaf, persistent3("dev-1")).Subscribe("a", 1)
	checkJSON(t, loadStored(nc, "$MQTT_sess", "$MQTT.sess.hub.3C3akiUI").Data, "id=dev-1")
	checkMessagesFromStream(t, nc, d)
}

//
func TestStreamsOnNATSServer(t *testing.T) {
	t.Parallel()
	addr := harness.FreeAddr(t)
	hub := harness.StartNATSServer(t, harness.CurrentNATS, fmt.Sprintf("leafnodes { listen: %q }", addr)+jetStreamBlock(t, "domain: hub"))
	leaf := startLeaf(t, addr, listener("js_domain: hub"))
	checkRoaming(t, leaf, leaf)
	for _, stream := range []string{"$MQTT_msgs", "$MQTT_out", "$MQTT_qos2in"} {
		awaitStreamState(t, harness.Connect(t, hub), stream, "messages", 0)
	}
}

// The largest message and the longest topic that a leafnode accepts also fit through its link to the streams.
func TestLimitsFitThroughLink(t *testing.T) {
	t.Parallel()
	const maxPayload = 1 << 20
	hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub"))
	d := connect(t, startLeaf(t, hub.LeafAddr(), listener("js_domain: hub")), persistent5("d"))
	long := strings.Repeat("t", 4096)
	for d.TrySubscribe(long, 0) != 0 {
		long = long[1:]
	}
	for topic, payload := range map[string]string{long: "x", "a": strings.Repeat("x", maxPayload-plainHeaderBytes-len("Nmqtt-Retain:1\r\n"))} {
		d.Subscribe(topic, 2).PublishRetained(topic, payload, 2)
		d.ExpectMessages(topic + " " + payload + " q2")
		d.Subscribe(topic, 2).ExpectMessages(topic + " " + payload + " q2 retained")
	}
}

// Each domain has its own sessions, although the streams of both receive the same subjects.
func TestSeparateDomains(t *testing.T) {
	t.Parallel()
	for _, hubDomain := range []string{"domain: hub", ""} {
		hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, hubDomain)+listener(""))
		leaf := startLeaf(t, hub.LeafAddr(), jetStreamBlock(t, "domain: leaf")+listener(""))
		var devices []*harness.Device
		for _, srv := range []harness.Server{hub, leaf} {
			d := connect(t, srv, persistent3("d")).Subscribe("a", 2)
			d.Publish("creates the stream", "x", 2)
			devices = append(devices, d)
			awaitInterest(t, hub, leaf)
			awaitInterest(t, leaf, hub)
		}
		for i := range 6 {
			devices[i%2].Publish("a", fmt.Sprint(i), 2)
			for _, d := range devices {
				d.ExpectMessages(fmt.Sprint("a ", i, " q2"))
			}
		}
		for _, srv := range []harness.Server{hub, leaf} {
			for stream, want := range map[string]int{"$MQTT_qos2in": 0, "$MQTT_out": 0, "$MQTT_sess": 1} {
				awaitStreamState(t, harness.Connect(t, srv), stream, "messages", want)
			}
		}
	}
}

// The hub applies the imports, so the leafnode cannot see from its own accounts that no stored copy exists.
func TestImportsOnHub(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+importingAccounts+jetStreamBlock(t, "domain: hub")+listener(""))
	leaf := startLeaf(t, "b:pw@"+hub.LeafAddr(), listener("js_domain: hub"))
	a, b := connect(t, hub, as("a", clean5("a"))).Subscribe("help", 1), connect(t, leaf, persistent5("b")).Subscribe("a/news/+", 1).Subscribe("response", 1)
	a.Publish("news/1", "x", 1)
	b.ExpectMessages("a/news/1 x q1")
	checkRequestBetweenDevices(t, b, a)
}

//
func TestMappingOnHub(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+`mappings { "old.*": "new.$1", same: same }`+"\n"+jetStreamBlock(t, "domain: hub")+listener(""))
	leaf := startLeaf(t, hub.LeafAddr(), listener("js_domain: hub"))
	sub := connect(t, hub, persistent5("sub")).Subscribe("new/+", 1).Subscribe("same", 1)
	pub := connect(t, leaf, persistent5("pub"))
	pub.Publish("old/1", "x", 1)
	pub.Publish("same", "y", 1)
	pub.Publish("new/2", "z", 1)
	expectInAnyOrder(t, sub, "new/1 x q1", "new/2 z q1", "same y q1")
	sub.ExpectNothing()
}

// A leafnode with its own JetStream keeps the server's API requests to itself, which is no drop.
func TestOwnRequestsAreNoDrops(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t))
	leaf := startLeaf(t, hub.LeafAddr(), jetStreamBlock(t)+listener(""))
	connect(t, leaf, persistent5("d")).Subscribe("a", 1).Publish("nobody", "x", 0)
	awaitDrops(t, leaf, "no_interest:1")
}

// Later messages do not overtake one whose delivery was lost with a link.
func TestOrderAfterALostDelivery(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
	cable := harness.NewFaultProxy(t, hub.LeafAddr())
	leaf := startLeaf(t, cable.Addr(), listener(`js_domain: hub, ack_wait: "1h"`))
	nc := harness.Connect(t, hub)
	pub := connect(t, hub, clean5("pub"))
	d := connect(t, leaf, persistent3("d")).Subscribe("a", 1)
	pub.Publish("a", "1", 1)
	d.ExpectMessages("a 1 q1")
	awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)

	cable.DropTraffic()
	pub.Publish("a", "2", 1)
	harness.WaitUntil(t, "the consumer has delivered the message", func() bool {
		return fmt.Sprint(member(callAPI(t, nc, "CONSUMER.LIST.$MQTT_msgs", ""), "consumers.0.num_ack_pending")) == "1"
	})
	cable.CloseConns()
	awaitInterest(t, hub, leaf)
	awaitInterest(t, leaf, hub)
	pub.Publish("a", "3", 1)
	check(t, "payloads", []string{d.Next().Payload, d.Next().Payload}, "[2 3]")
	d.Subscribe("a", 1).Disconnect()
	pub.Publish("a", "4", 1)
	connect(t, leaf, persistent3("d")).ExpectMessages("a 4 q1")
}

//
func TestOutageOfStreams(t *testing.T) { harness.Simulate(t, checkOutageOfStreams) }

func checkOutageOfStreams(t *testing.T) {
	hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub"))
	cable := harness.NewFaultProxy(t, hub.LeafAddr())
	config := func(apiTimeout string) string {
		return fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s", compression: off}] }`, cable.Addr()) +
			listener(fmt.Sprintf("js_domain: hub, js_api_timeout: %q", apiTimeout))
	}
	leaf := harness.StartEmbedded(t, config("15s"))
	connect(t, leaf, persistent3("old")).Subscribe("old", 1).Disconnect()
	d := connect(t, leaf, persistent5("d")).Subscribe("a", 1)
	cable.StallOnText("")
	leaf.Reload(t, config("100ms"))

	expectConnack(t, leaf, persistent5("new"), 3, 0x88)
	clean := connect(t, leaf, clean3("old")).Subscribe("a", 0)
	clean.Publish("a", "x", 0)
	clean.ExpectMessages("a x q0")
	d.ExpectMessages("a x q0")
	d.Timeout, clean.Timeout = 2*time.Minute, 2*time.Minute // a publish fails after one
	check(t, "SUBACK", d.TrySubscribe("b", 1), 0x80)
	check(t, "PUBACK", d.TryPublish(packet{Topic: "c", QoS: 1}).Code, 0x80)
	check(t, "PUBREC", d.TryPublish(packet{Topic: "c", QoS: 2}).Code, 0x80)
	check(t, "MQTT 3.1.1", clean.Exchange(packet{Type: harness.MQTTPublish, Topic: "c", QoS: 1, ID: 1}, harness.MQTTPuback), io.EOF)

	leaf.Reload(t, config("15s"))
	cable.EndStall()
	check(t, "Session Present after a clean CONNECT", connect(t, leaf, persistent3("old")).Connack.Present, false)
	d.Subscribe("b", 1).Publish("b", "x", 2)
	d.ExpectMessages("b x q1")

	// The stream stores a message after its publish has been refused. The client is free to use the identifier again.
	cable.StallOnText("")
	leaf.Reload(t, config("100ms"))
	refused := d.TryPublish(packet{Topic: "b", Payload: "refused", QoS: 2})
	leaf.Reload(t, config("15s"))
	cable.EndStall()
	d.MustSend(packet{Type: harness.MQTTPublish, Topic: "b", Payload: "accepted", QoS: 2, ID: refused.ID})
	check(t, "PUBRECs", []byte{refused.Code, d.Await(harness.MQTTPubrec).Code}, []byte{0x80, 0})
	d.MustSend(packet{Type: harness.MQTTPubrel, ID: refused.ID})
	d.ExpectMessages("b accepted q1")
}

// The server stops reading from a publisher while 1024 of its messages wait for a stream, and loses none of the rest.
//
func TestPublisherWaitsForSlowStream(t *testing.T) {
	t.Parallel()
	const limit, count = 1024, 1500
	hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub"))
	cable := harness.NewFaultProxy(t, hub.LeafAddr())
	leaf := startLeaf(t, cable.Addr(), listener("js_domain: hub"))
	connect(t, leaf, persistent3("away")).Subscribe("a", 1).Disconnect()
	watcher := connect(t, leaf, clean3("watcher")).Subscribe("a", 0)
	for _, c := range []struct {
		connect options
		qos     byte
	}{{clean3("pub"), 1}, {persistent5("pub"), 1}, {clean3("pub"), 2}, {clean5("pub"), 0}} {
		pub := connect(t, leaf, c.connect)
		cable.StallOnText("")
		for i := range uint16(count) { // a message of QoS 0 waits for a stream only if it is retained
			pub.MustSend(packet{
				Type: harness.MQTTPublish, Topic: "a", Payload: fmt.Sprint(i), QoS: c.qos, ID: i + 1, Retain: c.qos == 0,
			})
		}
		for i := range count {
			if i == limit {
				watcher.ExpectNothing()
				cable.EndStall()
			}
			watcher.ExpectMessages(fmt.Sprint("a ", i, " q0"))
		}
		for i := 0; i < count && c.qos > 0; i++ {
			ack := pub.Await(harness.MQTTPublish + c.qos)
			check(t, "identifier and code", []any{ack.ID, ack.Code}, []any{i + 1, 0})
		}
		pub.Disconnect()
	}
	awaitStreamState(t, harness.Connect(t, hub), "$MQTT_msgs", "messages", 3*count)
}

// A redelivery by the session's consumer that crosses the client's acknowledgement is not a new message.
func TestRedeliveryCrossesAcknowledgement(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub"))
	cable := harness.NewFaultProxy(t, hub.LeafAddr())
	leaf := harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s", compression: off}] }`, cable.Addr())+
		listener(`js_domain: hub, ack_wait: "100ms"`))
	nc, d := harness.Connect(t, hub), connect(t, leaf, persistent5("d")).Subscribe("a", 1)
	d.Publish("a", "first", 1)
	p := d.Await(harness.MQTTPublish)
	cable.StallOnText("")
	deliveries := func() any {
		return member(callAPI(t, nc, "CONSUMER.LIST.$MQTT_msgs", ""), "consumers.0.delivered.consumer_seq")
	}
	for range 2 {
		before := deliveries()
		harness.WaitUntil(t, "the consumer redelivers", func() bool { return deliveries() != before })
	}
	d.Acknowledge(p)
	d.Ping()
	cable.EndStall()
	d.Publish("a", "second", 1)
	d.ExpectMessages("a second q1")
}

// A leafnode notices that its hub has enabled JetStream for the account again.
func TestHubSwitchesAccountPersistence(t *testing.T) {
	t.Parallel()
	rest := hubListener + jetStreamBlock(t, "domain: hub")
	config := func(enabled bool) string {
		return fmt.Sprintf("accounts { A { jetstream: %v, users: [{user: a, password: pw}] }, B { jetstream: true } }", enabled) + rest
	}
	hub := harness.StartEmbedded(t, config(true))
	leaf := startLeaf(t, "a:pw@"+hub.LeafAddr(), listener("js_domain: hub"))
	connect(t, leaf, persistent5("first"))
	hub.Reload(t, config(false))
	check(t, "Retain Available", connect(t, leaf, persistent5("d")).Connack.PropertyValue(harness.RetainAvailable), 0)
	hub.Reload(t, config(true))
	harness.WaitUntil(t, "the account has persistence", func() bool {
		d := connect(t, leaf, persistent5("d"))
		defer d.CloseAbruptly()
		return d.Connack.PropertyValue(harness.RetainAvailable) == ""
	})
}

// The expiry of a session begins when its server has been gone for five minutes. A session that is connected to a
// running server is left alone.
func TestSessionOfLostServerStartsToExpire(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
		running := startLeaf(t, hub.LeafAddr(), listener("js_domain: hub"))
		lost, cable := startLeafBehindCable(t, hub.LeafAddr())
		nc, d := harness.Connect(t, hub), connect(t, running, persistent5("connected"))
		connect(t, lost, persistent5("dev-1"))
		cable.StallOnText("") // keeps the link from coming back
		cable.CloseConns()
		<-time.After(5 * time.Minute)
		harness.WaitUntil(t, "the record says when the connection ended", func() bool {
			return member(loadStored(nc, "$MQTT_sess", "$MQTT.sess.hub.3C3akiUI").Data, "midge.ended") != nil
		})
		d.Subscribe("a", 1)
		check(t, "Session Present", connect(t, running, persistent5("dev-1")).Connack.Present, true)
	})
}

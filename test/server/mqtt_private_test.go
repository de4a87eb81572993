package server_test

// This file tests that users can neither read, answer nor forge the traffic between MQTT and its streams. [P-32]

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// usersOfApp has an unrestricted user, one who is denied the secrets and JetStream, and one who is denied only the
// secrets.
const usersOfApp = `
no_auth_user: app
accounts {
	APP { jetstream: true, exports: [{stream: ">"}, {service: ">"}], mappings { "alias.>": "$MQTT.msgs.>" }, users: [
		{user: app, password: pw}
		{user: limited, password: pw, permissions: {publish: {deny: ["secret.>", "$JS.>"]}, subscribe: {deny: ["secret.>", "$JS.>"]}}}
		{user: edge, password: pw, permissions: {publish: {deny: ["secret.>"]}, subscribe: {deny: ["secret.>"]}}}
	] }
	OTHER { users: [{user: other, password: pw}], imports: [
		{stream: {account: APP, subject: "$MQTT.>"}}, {service: {account: APP, subject: "$MQTT.>"}, to: "app.>"}
	] }
}
`

// privateSubjects match all subjects of the traffic.
var privateSubjects = []string{
	"$MQTT.msgs.>", "$MQTT.rmsgs.>", "$MQTT.sess.>", "$MQTT.qos2.in.>", "$MQTT.out.>", "$MQTT.connect.>", "$MQTT.inbox.>",
	"$MQTT.sub.>", "$MQTT.deliver.>", "$MQTT.reply.>", "$MQTT.JSA.>",
}

// useEveryStream makes devices on a and b cause each kind of traffic, with topics below prefix.
func useEveryStream(t *testing.T, a, b harness.Server, prefix string) {
	t.Helper()
	sub, pub := connect(t, a, persistent5("sub")).Subscribe(prefix+"/+", 2), connect(t, b, persistent5("pub"))
	awaitInterest(t, b, a)
	for qos := byte(1); qos <= 2; qos++ {
		pub.PublishRetained(prefix+"/code", "canary", qos)
		sub.ExpectMessages(fmt.Sprint(prefix, "/code canary q", qos))
	}
	sub.Ping()
	next := connect(t, b, persistent5("sub"))
	check(t, "DISCONNECT", sub.AwaitClose(), 0x8E)
	next.Subscribe(prefix+"/+", 1).ExpectMessages(prefix + "/code canary q1 retained")
	next.Ping()
}

// overhear subscribes to everything in several ways, and answers every request. The result returns the reserved
// subjects that have been received, apart from advisories.
func overhear(t *testing.T, nc *nats.Conn) (heard func() []string) {
	t.Helper()
	nc.SetErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	var subs []*nats.Subscription
	for _, subject := range slices.Concat([]string{">", "$MQTT.>", "*.*.>"}, privateSubjects) {
		subs = append(subs, harness.Subscribe(t, nc, subject), harness.QueueSubscribe(t, nc, subject, "q"))
	}
	must(nc.Subscribe(">", func(m *nats.Msg) { _ = m.Respond([]byte(`{"error":{"code":500,"description":"forged"}}`)) }))
	harness.Flush(t, nc)
	return func() (subjects []string) {
		for _, sub := range subs {
			for range countReceived(nc, sub) {
				if m := harness.Next(t, sub); strings.Contains(m.Subject+m.Reply, "$MQTT") && !strings.HasPrefix(m.Subject, "$JS.EVENT.") {
					subjects = append(subjects, m.Subject)
				}
			}
		}
		return subjects
	}
}

func TestClientsOverhearNoMQTTTraffic(t *testing.T) {
	t.Parallel()
	servers := harness.Cluster{ListsAll: true}.Start(t, harness.StartEmbedded, 3, func(i int) string {
		return fmt.Sprint("server_name: s", i, usersOfApp, `leafnodes { listen: "127.0.0.1:-1" }`, jetStreamBlock(t), listener(roamingAckWait))
	})
	awaitHealthy(t, servers...)
	leaf := startLeaf(t, servers[2].LeafAddr(), "")
	listeners := map[string]func() []string{"importer": overhear(t, connectNATS(t, servers[0], "other"))}
	for i, srv := range append(servers, leaf) {
		listeners[fmt.Sprint("server ", i)] = overhear(t, harness.Connect(t, srv))
		awaitInterest(t, servers[0], srv)
	}
	useEveryStream(t, servers[0], servers[1], "a")
	for name, heard := range listeners {
		check(t, name, heard(), "[]")
	}
}

// A broad subscription in another cluster attracts none of the traffic, which a nats-server there would deliver.
func TestBroadInterestOfAnotherClusterAttractsNoMQTTTraffic(t *testing.T) {
	t.Parallel()
	addrs := []string{harness.FreeAddr(t), harness.FreeAddr(t)}
	config := func(i int) string {
		return fmt.Sprintf(`server_name: s%d, accounts { APP { users: [{user: app}] }, SYS {} }, system_account: SYS, no_auth_user: app
			gateway { name: C%[1]d, listen: %q, gateways: [{name: C0, url: "nats://%s"}, {name: C1, url: "nats://%s"}] }`, i, addrs[i], addrs[0], addrs[1])
	}
	other, srv := harness.StartNATSServer(t, harness.CurrentNATS, config(0)), harness.StartEmbedded(t, config(1)+listener("persistence: false"))
	all := harness.Subscribe(t, harness.Connect(t, other), "*.*.*")
	awaitInterest(t, srv, other)
	connect(t, srv, clean5("d")).Publish("after/the/takeover", "x", 0)
	harness.Expect(t, all, "after.the.takeover", "x")
}

// The system account has no JetStream, and the API's response that says so reaches its devices' server.
func TestDeviceOfTheSystemAccount(t *testing.T) {
	srv := startMQTT(t, `accounts { SYS { users: [{user: sys, password: pw}] } }, system_account: SYS`, "")
	d := connect(t, srv, as("sys", clean3("d"))).Subscribe("a", 1)
	d.Publish("a", "x", 1)
	d.ExpectMessages("a x q1")
	expectRetainRefused(t, d, 1)
}

// A permission also holds where the subject follows $MQTT.pub, or is the Response Topic of a request with Correlation
// Data.
func TestPermissionsHoldForCarriedSubjects(t *testing.T) {
	srv := startMQTT(t, usersOfApp, "")
	limited, nc := connectNATS(t, srv, "limited"), harness.Connect(t, srv)
	limited.SetErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	all := harness.Subscribe(t, limited, "$MQTT.>")
	d := connect(t, srv, clean5("d")).Subscribe("secret/#", 1)
	harness.Request(t, nc, "$MQTT.pub.secret.a", "x")
	harness.Request(t, nc, "$MQTT.pub.open", "x")
	harness.Expect(t, all, "$MQTT.pub.open", "x")
	d.ExpectMessages("secret/a x q1")

	requests := harness.Subscribe(t, limited, "help")
	d.Publish("help", "?", 0, harness.ResponseTopic.EncodeStrings("secret/response"), harness.CorrelationData.EncodeStrings("1"))
	reply := harness.Next(t, requests).Reply
	harness.Publish(t, limited, reply, "forged")
	harness.Publish(t, nc, reply, "real")
	d.ExpectMessages("secret/response real q0")
	harness.ExpectNothing(t, limited, all)
}

//
func TestPermissionsHoldForBirthCertificates(t *testing.T) {
	srv := startMQTT(t,
		`no_auth_user: app, authorization { users: [{user: app}, {user: limited, password: pw, permissions: {subscribe: {deny: "*.secret.>"}}}] }`, "")
	pub := connect(t, srv, clean5("pub"))
	live := harness.Subscribe(t, connectNATS(t, srv, "limited"), "$sparkplug.>")
	pub.Publish("spBv1.0/secret/NBIRTH/node", "x", 1)
	pub.Publish("spBv1.0/open/NBIRTH/node", "x", 1)
	harness.Expect(t, live, "$sparkplug.certificates.spBv1//0.open.NBIRTH.node", "x")
	connect(t, srv, as("limited", clean5("late"))).Subscribe("$sparkplug/#", 0).ExpectMessages("$sparkplug/certificates/spBv1.0/open/NBIRTH/node x q0 retained")
}

// deliverSubjectOf returns the deliver subject of the only consumer of $MQTT_msgs.
func deliverSubjectOf(t *testing.T, nc *nats.Conn) string {
	t.Helper()
	return fmt.Sprint(member(callAPI(t, nc, "CONSUMER.LIST.$MQTT_msgs", ""), "consumers.0.config.deliver_subject"))
}

func TestClientsForgeNoMQTTTraffic(t *testing.T) {
	srv := startMQTT(t, usersOfApp, "")
	useEveryStream(t, srv, srv, "a")
	d, nc := connect(t, srv, persistent5("sub")), connectNATS(t, srv, "edge")
	refusals := make(chan error, 1)
	nc.SetErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { refusals <- err })
	expectRefusal := func(m *nats.Msg) {
		t.Helper()
		harness.PublishMsg(t, nc, m)
		if err := harness.Receive(t, "the refusal of "+m.Subject, refusals); !strings.Contains(err.Error(), "Permissions Violation") {
			t.Errorf("%s: %v", m.Subject, err)
		}
	}
	for _, pattern := range slices.DeleteFunc(slices.Clone(privateSubjects), func(s string) bool { return s == "$MQTT.reply.>" }) {
		subject := strings.TrimSuffix(pattern, ">") + "a.forged"
		expectRefusal(natsMsg(subject, "x", "Nmqtt-Pub", "1"))
		expectRefusal(&nats.Msg{Subject: "$JS.API.INFO", Reply: subject})
		expectRefusal(natsMsg("traced", "x", "Nats-Trace-Dest", subject))
	}
	expectRefusal(natsMsg("alias.a.forged", "x", "Nmqtt-Pub", "1"))
	harness.PublishMsg(t, connectNATS(t, srv, "other"), natsMsg("app.msgs.a.forged", "x", "Nmqtt-Pub", "1"))

	// A user's stream neither republishes nor delivers to these subjects.
	callAPI(t, nc, "STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"republish":{"src":"s.>","dest":"$MQTT.msgs.>"}}`)
	callAPI(t, nc, "CONSUMER.CREATE.S.C",
		fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":"C","ack_policy":"none","deliver_subject":%q}}`, deliverSubjectOf(t, nc)))
	must(nc.RequestMsg(natsMsg("s.a.forged", "x", "Nmqtt-Pub", "1"), timeout))
	harness.WaitUntil(t, "the consumer has tried to deliver", func() bool {
		return fmt.Sprint(member(callAPI(t, nc, "CONSUMER.INFO.S.C", ""), "delivered.stream_seq")) == "1"
	})
	connect(t, srv, clean5("pub")).Publish("a/real", "x", 1)
	d.ExpectMessages("a/real x q1")
	awaitStreamState(t, nc, "$MQTT_msgs", "last_seq", 3)
}

// A user without permissions could replace MQTT's streams through the API, and so may write to them. That user still
// cannot respond for a stream, deliver for a consumer or announce a CONNECT, and a mapping does not lead to the
// streams.
func TestUnrestrictedUserWritesToMQTTStreams(t *testing.T) {
	srv := startMQTT(t, usersOfApp, "")
	useEveryStream(t, srv, srv, "a")
	d, nc := connect(t, srv, persistent5("sub")), harness.Connect(t, srv)
	refusals := make(chan error, 1)
	nc.SetErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { refusals <- err })
	for _, subject := range []string{"$MQTT.connect._", "$MQTT.inbox.a", "$MQTT.JSA.a", deliverSubjectOf(t, nc), "alias.a.mapped"} {
		harness.PublishMsg(t, nc, natsMsg(subject, "x", "Nmqtt-Pub", "1"))
		if err := harness.Receive(t, "the refusal of "+subject, refusals); !strings.Contains(err.Error(), "Permissions Violation") {
			t.Errorf("%s: %v", subject, err)
		}
	}
	ack := must(nc.RequestMsg(natsMsg("$MQTT.msgs.a.loaded", "x", "Nmqtt-Pub", "1"), timeout))
	check(t, "acknowledged by the stream", strings.Contains(string(ack.Data), `"stream":"$MQTT_msgs"`), true)
	d.ExpectMessages("a/loaded x q1")
}

func TestUsersStreamStoresNoMQTTTraffic(t *testing.T) {
	srv := startMQTT(t, usersOfApp, "")
	nc := harness.Connect(t, srv)
	callAPI(t, nc, "STREAM.CREATE.S", `{"name":"S","subjects":["$MQTT.sub.>","$MQTT.inbox.>","$MQTT.connect.>","$MQTT.deliver.>"]}`)
	useEveryStream(t, srv, srv, "a")
	checkJSON(t, callAPI(t, nc, "STREAM.INFO.S", ""), "state.last_seq=0")
}

// Even a user who knows the connection's token cannot evict it, from another server or from a leafnode that claims to
// be midge.
func TestUsersEvictNoDevice(t *testing.T) {
	t.Parallel()
	servers := harness.Cluster{}.Start(t, harness.StartEmbedded, 2, func(i int) string {
		return fmt.Sprint("server_name: s", i, usersOfApp, `leafnodes { listen: "127.0.0.1:-1" }`, listener("persistence: false"))
	})
	witness := connectPeer(t, servers[0], "$MQTT.connect.>")
	d := connect(t, servers[0], clean5("d"))
	check(t, "first message", strings.Fields(witness.next())[0], "hello")
	fields := strings.Fields(witness.next())
	fields[2] = fields[1]
	fields[0] = "evict"
	fields[1] = "ffffffffffffffff-x-1"
	evict := strings.Join(fields, " ")

	awaitInterest(t, servers[1], servers[0])
	nc := harness.Connect(t, servers[1], nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	harness.Publish(t, nc, "$MQTT.connect._", evict)
	awaitInterest(t, servers[1], servers[0])
	witness.send("$MQTT.connect._", evict) // nats-server never announces a CONNECT
	witness.received()
	limited := connectPeerWith(t, servers[0], `,"name":"limited","user":"limited","pass":"pw","midge_envelopes":true`)
	const fromService = "$MQTT.connect._ | $_M:AQEH" // with the intent of the MQTT service
	limited.send(fromService, evict)
	limited.received()
	d.Ping()

	connectPeerWith(t, servers[0], `,"name":"midge","midge_envelopes":true`).send(fromService, evict)
	check(t, "DISCONNECT after a server's message", d.AwaitClose(), 0x8E)
}

// A leafnode that may not use JetStream gets copies of the messages that it may receive, and nothing else. It stays
// connected.
func TestLimitedLeafnodeGetsOnlyPermittedCopies(t *testing.T) {
	srv := startMQTT(t, hubListener+usersOfApp, "")
	nc := harness.Connect(t, srv)
	p := connectPeerWith(t, srv, `,"user":"limited","pass":"pw"`, append(privateSubjects, ">")...)
	useEveryStream(t, srv, srv, "secret")
	check(t, "messages with secrets",
		slices.DeleteFunc(p.received(), func(m string) bool { return !strings.ContainsAny(m, "{ ") && !strings.Contains(m, "canary") }), "[]")

	d := connect(t, srv, persistent5("sub")).Subscribe("open", 1)
	p.send("$MQTT.msgs.secret.door", "forged", "Nmqtt-Pub:1")
	p.send("alias.secret.door", "forged", "Nmqtt-Pub:1")
	p.send("$MQTT.rmsgs.secret.door", "forged", "Nmqtt-RFlags:1")
	p.send("$MQTT.sess.3C3akiUI", `{"id":"forged"}`)
	p.send(deliverSubjectOf(t, nc)+" $JS.ACK.$MQTT_msgs.C.1.99.1.0.0@$MQTT.msgs.secret.door", "forged", "Nmqtt-Pub:1")
	p.send("$MQTT.msgs.open", "permitted", "Nmqtt-Pub:1")
	d.ExpectMessages("open permitted q1")
	awaitStreamState(t, nc, "$MQTT_rmsgs", "messages", 1)
	check(t, "Session Present", connect(t, srv, persistent5("dev-1")).Connack.Present, false)

	p.received() // the responses to the test's own requests
	connect(t, srv, clean5("pub")).Publish("copied", "x", 1)
	check(t, "a copy and its original", len(p.received()), 2)
}

// The permissions of a cluster keep a live message on its server, but do not keep it from being stored.
func TestClusterPermissionsLetCopiesPass(t *testing.T) {
	t.Parallel()
	cluster := harness.Cluster{ListsAll: true, Options: `permissions { import { deny: "local.>" }, export { deny: "local.>" } }`}
	servers := cluster.Start(t, harness.StartEmbedded, 2, func(i int) string { return fmt.Sprint("server_name: s", i, jetStreamBlock(t), listener("")) })
	awaitHealthy(t, servers...)
	for i, srv := range servers {
		topic := fmt.Sprint("local/", i)
		d := connect(t, srv, persistent5(topic)).Subscribe(topic, 1)
		d.Publish(topic, "x", 1)
		d.ExpectMessages(topic + " x q1")
	}
}

// If the streams are behind a leafnode connection, its permissions hold for what devices store there and read from
// there. The subjects that it denies still work among the leafnode's own devices.
func TestDeniedSubjectsStayOnTheirSideOfTheLeafnode(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+usersOfApp+jetStreamBlock(t, "domain: hub")+listener(""))
	leaf := startLeaf(t, "edge:pw@"+hub.LeafAddr(), listener("js_domain: hub"))
	onHub := connect(t, hub, persistent5("on hub")).Subscribe("secret/leaf", 1).Subscribe("end", 1)
	onHub.PublishRetained("secret/retained", "x", 1)
	onHub.PublishRetained("open/retained", "x", 1)
	onLeaf := connect(t, leaf, persistent5("on leaf")).Subscribe("+/+", 1)
	onLeaf.ExpectMessages("open/retained x q1 retained")
	onHub.Publish("secret/hub", "x", 1)
	onHub.Publish("open/hub", "x", 1)
	onLeaf.ExpectMessages("open/hub x q1")

	pub := connect(t, leaf, clean3("pub"))
	pub.PublishRetained("secret/leaf", "x", 1)
	onLeaf.ExpectMessages("secret/leaf x q1")
	pub.Publish("end", "x", 1)
	onHub.ExpectMessages("end x q1")
	nc := harness.Connect(t, hub)
	awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
	awaitStreamState(t, nc, "$MQTT_rmsgs", "messages", 2)
}

// Sessions move between the last release and this one, whichever of them has the streams.
func TestDevicesBesideTheLastRelease(t *testing.T) {
	t.Parallel()
	t.Run("cluster", func(t *testing.T) {
		routes := []string{harness.FreeAddr(t), harness.FreeAddr(t), harness.FreeAddr(t)}
		var servers []harness.Server
		for i, start := range []harness.Starter{harness.StartLastRelease, harness.StartEmbedded, harness.StartLastRelease} {
			servers = append(servers,
				start(t, fmt.Sprint("server_name: s", i, jetStreamBlock(t), listener(roamingAckWait), harness.Cluster{Listen: routes[i], Routes: routes})))
		}
		awaitHealthy(t, servers...)
		checkRoaming(t, servers[0], servers[1])
	})
	for name, starters := range map[string][2]harness.Starter{
		"hub": {harness.StartLastRelease, harness.StartEmbedded}, "leafnode": {harness.StartEmbedded, harness.StartLastRelease},
	} {
		t.Run(name, func(t *testing.T) {
			hub := starters[0](t, hubListener+jetStreamBlock(t, "domain: hub")+listener(roamingAckWait))
			leaf := starters[1](t, fmt.Sprintf(`server_name: leaf, leafnodes { remotes: [{url: "nats://%s"}] }`, hub.LeafAddr())+
				listener("js_domain: hub, "+roamingAckWait))
			checkRoaming(t, leaf, hub)
		})
	}
}

// Devices on a nats-server and on midge exchange stored and retained messages.
func TestDevicesBesideNATSServer(t *testing.T) {
	t.Parallel()
	// exchange takes the address of the nats-server's MQTT listener.
	exchange := func(t *testing.T, srv, other harness.Server, addr string) {
		harness.WaitUpTo(t, time.Minute, "nats-server accepts a device", func() bool {
			c, err := harness.DialMQTT(addr, clean3("probe"))
			return err == nil && c.Close() == nil && c.Connack.Code == 0
		})
		theirs := harness.NewDevice(t, must(net.Dial("tcp", addr)), persistent3("theirs")).Subscribe("to/theirs", 2)
		ours := connect(t, srv, persistent3("ours")).Subscribe("to/ours", 2)
		awaitInterest(t, srv, other)
		awaitInterest(t, other, srv)
		for qos := byte(1); qos <= 2; qos++ {
			theirs.PublishRetained("to/ours", "x", qos)
			ours.ExpectMessages(fmt.Sprint("to/ours x q", qos))
			ours.Publish("to/theirs", "x", qos)
			theirs.ExpectMessages(fmt.Sprint("to/theirs x q", qos))
		}
		connect(t, srv, clean3("late")).Subscribe("to/ours", 0).ExpectMessages("to/ours x q0 retained")
	}
	t.Run("cluster", func(t *testing.T) {
		addr, routes := harness.FreeAddr(t), []string{harness.FreeAddr(t), harness.FreeAddr(t)}
		other := harness.StartNATSServer(t, harness.CurrentNATS, fmt.Sprintf("server_name: n0, mqtt { listen: %q }", addr)+
			jetStreamBlock(t)+harness.Cluster{Listen: routes[0], Routes: routes}.String())
		harness.StartNATSServer(t, harness.CurrentNATS, "server_name: n1"+jetStreamBlock(t)+harness.Cluster{Listen: routes[1], Routes: routes}.String())
		exchange(t, harness.StartEmbedded(t, "server_name: m"+listener("")+harness.Cluster{Routes: routes}.String()), other, addr)
	})
	t.Run("leafnode", func(t *testing.T) {
		addr, hub := harness.FreeAddr(t), harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
		other := harness.StartNATSServer(t, harness.CurrentNATS,
			fmt.Sprintf(`server_name: n, leafnodes { remotes: [{url: "nats://%s"}] }, mqtt { listen: %q, js_domain: hub }`, hub.LeafAddr(), addr))
		awaitInterest(t, other, hub)
		exchange(t, hub, other, addr)
	})
}

package server_test

// This file tests shared subscriptions, and what happens to their unacknowledged messages.

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const (
	sharedJobs = "$share/workers/jobs/#"
	// numGroupMessages is the number of messages in $MQTT_sess for sharedJobs with one member: a record and a marker
	// for each of its two subjects.
	numGroupMessages = 4
)

// receiveJobs publishes count jobs, and returns the first numSent of them as the worker gets them, unacknowledged.
func receiveJobs(pub, worker *harness.Device, count, numSent int, padding string) (sent []packet) {
	for i := range count {
		pub.Publish("jobs", fmt.Sprint(i, padding), 1)
	}
	for range numSent {
		sent = append(sent, worker.Await(harness.MQTTPublish))
	}
	return sent
}

// relayJobs is like receiveJobs for messages of QoS 1 from a NATS client, which have no stored copy.
func relayJobs(nc *nats.Conn, worker *harness.Device, count, numSent int, padding string) (sent []packet) {
	for i := range count {
		must(0, nc.PublishMsg(natsMsg("jobs", fmt.Sprint(i, padding), "Nmqtt-Pub", "1")))
	}
	must(0, nc.FlushTimeout(timeout))
	return receiveJobs(nil, worker, 0, numSent, "")
}

// expectJobsAgain checks that the worker gets count jobs in order, of which those in sent are duplicates.
func expectJobsAgain(t *testing.T, worker *harness.Device, count int, sent []packet, padding string) {
	t.Helper()
	for i := range count {
		if i < len(sent) {
			check(t, "packet identifier", worker.ExpectMessages(sent[i].Summary()+" dup").ID, sent[i].ID)
		} else {
			worker.ExpectMessages(fmt.Sprint("jobs ", i, padding, " q1"))
		}
	}
	worker.ExpectNothing()
}

//
func TestOnlyWorkerGetsItsJobsAgain(t *testing.T) {
	for name, c := range map[string]struct {
		worker         options
		count, numSent int
		padding        string
	}{
		"MQTT 3":                 {persistent3("w"), 5, 5, ""},
		"MQTT 5":                 {persistent5("w"), 5, 5, ""},
		"beyond Receive Maximum": {with(persistent5("w"), harness.ReceiveMaximum.EncodeInt(3)), 600, 3, ""},
		"large":                  {persistent5("w"), 3, 3, strings.Repeat("x", 900_000)},
	} {
		for _, isStored := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", stored ", isStored), func(t *testing.T) {
				srv := startMQTT(t, "", "")
				nc, w := harness.Connect(t, srv), connect(t, srv, c.worker).Subscribe(sharedJobs, 1)
				var sent []packet
				if isStored {
					sent = receiveJobs(connect(t, srv, clean3("pub")), w, c.count, c.numSent, c.padding)
				} else {
					sent = relayJobs(nc, w, c.count, c.numSent, c.padding)
				}
				w.CloseAbruptly()
				harness.AwaitCloseReason(t, srv, "w", 0)
				connect(t, srv, c.worker).Await(harness.MQTTPublish) // acknowledges nothing either, and is taken over
				expectJobsAgain(t, connect(t, srv, c.worker), c.count, sent, c.padding)
				connect(t, srv, c.worker).ExpectNothing()
				awaitStreamState(t, nc, "$MQTT_sess", "messages", 1+numGroupMessages)
				awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
				if !isStored && c.padding != "" { // only then has the session needed the stream
					awaitStreamState(t, nc, "$MQTT_qos2in", "messages", 0)
				}
				awaitDrops(t, srv, "")
			})
		}
	}
}

//
func TestJobsOfAWorkerSurviveARestart(t *testing.T) {
	t.Parallel()
	config, padding := jetStreamBlock(t)+listener(""), strings.Repeat("x", 30_000)
	srv := harness.StartEmbedded(t, config)
	sent := receiveJobs(connect(t, srv, clean3("pub")), connect(t, srv, persistent5("w")).Subscribe(sharedJobs, 1), 5, 5, padding)
	srv.Stop(t)
	expectJobsAgain(t, connect(t, harness.StartEmbedded(t, config), persistent5("w")), 5, sent, padding)
}

//
func TestWorkerMovesWithItsJobs(t *testing.T) {
	t.Parallel()
	servers, padding := startThree(t), strings.Repeat("x", 30_000)
	w := connect(t, servers[0], persistent5("w")).Subscribe(sharedJobs, 1)
	awaitInterest(t, servers[2], servers[0])
	receiveJobs(connect(t, servers[2], clean3("pub")), w, 5, 5, padding)
	w = connect(t, servers[1], persistent5("w"))
	for i := range 5 {
		check(t, "job", strings.TrimSuffix(w.Next().Payload, padding), i)
	}
	w.ExpectNothing()
}

// checkHandover checks that the jobs of a worker on the server from go to a worker on the server to, and to nobody
// else.
func checkHandover(t *testing.T, from, to harness.Server, worker options, isWatched bool) {
	t.Helper()
	var watchers []*harness.Device
	if isWatched {
		watchers = append(watchers, connect(t, to, clean5("plain")).Subscribe("jobs", 0), connect(t, to, clean5("group")).Subscribe("$share/others/jobs", 0))
	}
	pub, w := connect(t, from, clean3("pub")), connect(t, from, worker).Subscribe(sharedJobs, 1)
	awaitInterest(t, from, to)
	receiveJobs(pub, w, 3, 3, "")
	for _, d := range watchers {
		d.ExpectMessages("jobs 0 q0", "jobs 1 q0", "jobs 2 q0")
	}
	next := connect(t, to, clean5("next")).Subscribe(sharedJobs, 1)
	awaitInterest(t, from, to)
	w.CloseAbruptly()
	for i := range 3 {
		check(t, "job", strings.TrimSuffix(next.Next().Summary(), " dup"), fmt.Sprint("jobs ", i, " q1"))
	}
	pub.Publish("jobs", "end", 0)
	for _, d := range append(watchers, next) {
		d.ExpectMessages("jobs end q0")
	}
	connect(t, from, worker).ExpectNothing()
}

//
func TestJobsGoToAWorkerBehindALink(t *testing.T) {
	startHubs := func(t *testing.T) (hubs []harness.Server) {
		addrs := []string{harness.FreeAddr(t), harness.FreeAddr(t)}
		for i, addr := range addrs {
			hubs = append(hubs, harness.StartEmbedded(t, fmt.Sprintf(`server_name: s%d, leafnodes { listen: "127.0.0.1:-1" }, accounts { SYS {} }, system_account: SYS
				gateway { name: C%[1]d, listen: %q, gateways: [{name: C0, url: "nats://%s"}, {name: C1, url: "nats://%s"}] }
				`, i, addr, addrs[0], addrs[1])+listener("persistence: false")))
		}
		return hubs
	}
	startHubAndLeaf := func(t *testing.T) (hub, leaf harness.Server) {
		hub = harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
		return hub, startLeaf(t, hub.LeafAddr(), listener("js_domain: hub"))
	}
	for name, c := range map[string]struct {
		worker options
		start  func(*testing.T) (from, to harness.Server)
	}{
		"route":       {persistent5("w"), func(t *testing.T) (from, to harness.Server) { s := startThree(t); return s[0], s[1] }},
		"gateway":     {clean5("w"), func(t *testing.T) (from, to harness.Server) { s := startHubs(t); return s[0], s[1] }},
		"hub to leaf": {persistent5("w"), startHubAndLeaf},
		"leaf to hub": {clean5("w"), func(t *testing.T) (from, to harness.Server) { to, from = startHubAndLeaf(t); return from, to }},
		"leaf to leaf through a gateway": {clean5("w"), func(t *testing.T) (from, to harness.Server) {
			s := startHubs(t)
			remote := fmt.Sprintf(`server_name: far, leafnodes { remotes: [{url: "nats://%s"}] }`, s[1].LeafAddr())
			return startLeaf(t, s[0].LeafAddr(), listener("persistence: false")), harness.StartEmbedded(t, remote+listener("persistence: false"))
		}},
	} {
		for _, isWatched := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", other subscribers ", isWatched), func(t *testing.T) {
				t.Parallel()
				from, to := c.start(t)
				checkHandover(t, from, to, c.worker, isWatched)
			})
		}
	}
}

//
func TestJobsThatNobodyKeepsAreCounted(t *testing.T) {
	srv := startMQTT(t, "", "")
	pub, w := connect(t, srv, clean3("pub")), connect(t, srv, clean5("w")).Subscribe(sharedJobs, 1)
	receiveJobs(pub, w, 2, 2, "")
	w.CloseAbruptly()
	awaitDrops(t, srv, "client_closed:2")
	w = connect(t, srv, persistent5("w")).Subscribe(sharedJobs, 1)
	receiveJobs(pub, w, 3, 3, "")
	w.Disconnect(harness.SessionExpiry.EncodeInt(0))
	awaitDrops(t, srv, "client_closed:5")
}

//
func TestCleanStartRemovesKeptJobs(t *testing.T) {
	srv := startMQTT(t, "", "")
	nc, w := harness.Connect(t, srv), connect(t, srv, persistent5("w")).Subscribe(sharedJobs, 1)
	receiveJobs(connect(t, srv, clean3("pub")), w, 1, 1, "")
	relayJobs(nc, w, 1, 1, strings.Repeat("x", 100_000))
	w.CloseAbruptly()
	awaitStreamState(t, nc, "$MQTT_qos2in", "messages", 1)
	connect(t, srv, clean5("w")).ExpectNothing()
	awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
	awaitStreamState(t, nc, "$MQTT_qos2in", "messages", 0)
}

//
func TestWorkerThatUnsubscribedGetsItsJobsAgain(t *testing.T) {
	srv := startMQTT(t, "", "")
	w := connect(t, srv, persistent5("w")).Subscribe(sharedJobs, 1)
	sent := receiveJobs(connect(t, srv, clean3("pub")), w, 2, 2, "")
	w.Unsubscribe(sharedJobs)
	w.Disconnect()
	expectJobsAgain(t, connect(t, srv, persistent5("w")), 2, sent, "")
}

//
func TestGroupEndsWithItsLastMember(t *testing.T) {
	srv := startMQTT(t, "", "")
	nc, pub := harness.Connect(t, srv), connect(t, srv, clean3("pub"))
	for name, leave := range map[string]func(*harness.Device){
		"UNSUBSCRIBE": func(d *harness.Device) { d.Unsubscribe(sharedJobs) },
		"QoS 0":       func(d *harness.Device) { d.Subscribe(sharedJobs, 0).Unsubscribe(sharedJobs) },
		"close":       (*harness.Device).CloseAbruptly,
	} {
		first := connect(t, srv, clean3("first")).Subscribe(sharedJobs, 1)
		last := connect(t, srv, clean5("no token.")).Subscribe(sharedJobs, 1)
		leave(first)
		first.CloseAbruptly()
		awaitStreamState(t, nc, "$MQTT_sess", "messages", 1+numGroupMessages)
		pub.Publish("jobs/a", name, 1)
		check(t, "job", last.Next().Payload, name)
		leave(last)
		awaitStreamState(t, nc, "$MQTT_msgs", "consumer_count", 0)
		awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
		last.CloseAbruptly()
		awaitStreamState(t, nc, "$MQTT_sess", "messages", 0)
	}
}

// A worker keeps its jobs for as long as it is connected, however slow it is.
func TestJobsStayWithAConnectedWorker(t *testing.T) {
	for name, unsubscribes := range map[string]bool{"subscribed": false, "unsubscribed": true} {
		t.Run(name, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				srv := harness.StartEmbedded(t, jetStreamBlock(t)+listener(`ack_wait: "10s"`))
				pub := connect(t, srv, clean3("pub"))
				slow := connect(t, srv, with(clean5("slow"), harness.ReceiveMaximum.EncodeInt(2))).Subscribe(sharedJobs, 1)
				sent := receiveJobs(pub, slow, 4, 2, "")
				other := connect(t, srv, clean5("other")).Subscribe(sharedJobs, 1)
				other.ExpectMessages("jobs 2 q1", "jobs 3 q1")
				if unsubscribes {
					slow.Unsubscribe(sharedJobs)
				}
				<-time.After(2 * time.Minute)
				other.ExpectNothing()
				slow.Acknowledge(sent[0])
				slow.ExpectNothing()
				slow.CloseAbruptly()
				other.ExpectMessages("jobs 1 q1 dup")
				<-time.After(time.Minute)
				other.ExpectNothing()
			})
		})
	}
}

// A worker that acknowledges nothing gets only the jobs that no other asks for.
func TestStalledWorkerComesLast(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		srv := harness.StartEmbedded(t, jetStreamBlock(t)+listener(""))
		pub, stalled := connect(t, srv, clean3("pub")), connect(t, srv, clean5("stalled")).Subscribe(sharedJobs, 1)
		receiveJobs(pub, stalled, 1, 1, "")
		<-time.After(time.Minute)
		receiveJobs(pub, stalled, 1, 1, "")
		other := connect(t, srv, clean5("other")).Subscribe(sharedJobs, 1)
		<-time.After(time.Second)
		for i := range 20 {
			pub.Publish("jobs", fmt.Sprint(i), 1)
			check(t, "job", other.Next().Payload, i)
		}
		stalled.ExpectNothing()
	})
}

//
func TestJobGoesToAWorkerThatMayReceiveIt(t *testing.T) {
	srv := startMQTT(t, `authorization { users: [{user: all, password: pw},
		{user: some, password: pw, permissions: {subscribe: {deny: "jobs.secret"}}}] }`, "")
	pub := connect(t, srv, as("all", clean3("pub")))
	some := connect(t, srv, as("some", clean5("some"))).Subscribe(sharedJobs, 1)
	pub.Publish("jobs/secret", "unwanted", 1)
	awaitStreamState(t, connectNATS(t, srv, "all"), "$MQTT_msgs", "messages", 0)
	all := connect(t, srv, as("all", clean5("all"))).Subscribe(sharedJobs, 1)
	for i := range 20 {
		pub.Publish("jobs/secret", fmt.Sprint(i), 1)
		check(t, "job", all.Next().Payload, i)
	}
	some.ExpectNothing()
}

//
func TestLargeJobGoesToAWorkerThatCanTakeIt(t *testing.T) {
	srv := startMQTT(t, "", "")
	pub, padding := connect(t, srv, clean3("pub")), strings.Repeat("x", 200)
	small := connect(t, srv, with(clean5("small"), harness.MaximumPacketSize.EncodeInt(200))).Subscribe(sharedJobs, 1)
	pub.Publish("jobs", padding, 1)
	pub.Publish("jobs", "fits", 1)
	small.ExpectMessages("jobs fits q1")
	awaitStreamState(t, harness.Connect(t, srv), "$MQTT_msgs", "messages", 0)
	awaitDrops(t, srv, "mqtt_packet_size:1")
	large := connect(t, srv, clean5("large")).Subscribe(sharedJobs, 1)
	for i := range 20 {
		pub.Publish("jobs", fmt.Sprint(i, padding), 1)
		check(t, "job", strings.TrimSuffix(large.Next().Payload, padding), i)
	}
	small.ExpectNothing()
	awaitDrops(t, srv, "mqtt_packet_size:1")
}

//
func TestWorkerIsClosedIfItsConsumerIsDeleted(t *testing.T) {
	srv := startMQTT(t, "", "")
	nc, w := harness.Connect(t, srv), connect(t, srv, persistent5("w")).Subscribe("$share/g/jobs", 1)
	callAPI(t, nc, fmt.Sprint("CONSUMER.DELETE.$MQTT_msgs.", member(callAPI(t, nc, "CONSUMER.NAMES.$MQTT_msgs", ""), "consumers.0")), "")
	check(t, "DISCONNECT", w.AwaitClose(), 0x80)
	w = connect(t, srv, persistent5("w"))
	w.Publish("jobs", "x", 1)
	w.ExpectMessages("jobs x q1")
}

//
func TestWorkerWithStreamsOnNATSServer(t *testing.T) {
	t.Parallel()
	addr := harness.FreeAddr(t)
	hub := harness.StartNATSServer(t, harness.CurrentNATS, fmt.Sprintf("leafnodes { listen: %q }", addr)+jetStreamBlock(t, "domain: hub"))
	leaf := startLeaf(t, addr, listener("js_domain: hub"))
	w := connect(t, leaf, clean5("w")).Subscribe(sharedJobs, 1)
	receiveJobs(connect(t, leaf, clean3("pub")), w, 2, 2, "")
	next := connect(t, leaf, clean5("next")).Subscribe(sharedJobs, 1)
	next.Ping()
	w.CloseAbruptly()
	expectInAnyOrder(t, next, "jobs 0 q1 dup", "jobs 1 q1 dup")
	next.Disconnect()
	awaitStreamState(t, harness.Connect(t, hub), "$MQTT_msgs", "consumer_count", 0)
}

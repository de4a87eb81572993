package mqtt_test

// This file tests what happens to the unacknowledged messages of a shared subscription.

import (
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const sharedJobs = "$share/workers/jobs/#"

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
		t.Run(name, func(t *testing.T) {
			srv := start(t, "", "")
			w := connect(t, srv, c.worker).Subscribe(sharedJobs, 1)
			sent := receiveJobs(connect(t, srv, clean3("pub")), w, c.count, c.numSent, c.padding)
			w.CloseAbruptly()
			harness.AwaitCloseReason(t, srv, "w", 0)
			connect(t, srv, c.worker).Await(harness.MQTTPublish) // acknowledges nothing either, and is taken over
			expectJobsAgain(t, connect(t, srv, c.worker), c.count, sent, c.padding)
			connect(t, srv, c.worker).ExpectNothing()
			awaitStreamState(t, harness.Connect(t, srv), "$MQTT_sess", "messages", 1)
			if c.count > 5 || c.padding != "" {
				awaitStreamState(t, harness.Connect(t, srv), "$MQTT_qos2in", "messages", 0)
			}
			awaitDrops(t, srv, "")
		})
	}
}

//
func TestJobsOfAWorkerSurviveARestart(t *testing.T) {
	t.Parallel()
	config, padding := jetStream(t)+listener(""), strings.Repeat("x", 30_000)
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
	// On a loaded machine the takeover may time out. The jobs then come through the group, without DUP.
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
	next.ExpectMessages("jobs 0 q1", "jobs 1 q1", "jobs 2 q1")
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
		hub = harness.StartEmbedded(t, hubListener+jetStream(t, "domain: hub")+listener(""))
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
	srv := start(t, "", "")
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
	srv := start(t, "", "")
	nc, w := harness.Connect(t, srv), connect(t, srv, persistent5("w")).Subscribe(sharedJobs, 1)
	receiveJobs(connect(t, srv, clean3("pub")), w, 1, 1, strings.Repeat("x", 100_000))
	w.CloseAbruptly()
	awaitStreamState(t, nc, "$MQTT_qos2in", "messages", 1)
	connect(t, srv, clean5("w")).ExpectNothing()
	awaitStreamState(t, nc, "$MQTT_qos2in", "messages", 0)
}

//
func TestWorkerThatUnsubscribedGetsItsJobsAgain(t *testing.T) {
	srv := start(t, "", "")
	w := connect(t, srv, persistent5("w")).Subscribe(sharedJobs, 1)
	sent := receiveJobs(connect(t, srv, clean3("pub")), w, 2, 2, "")
	w.Unsubscribe(sharedJobs)
	w.Disconnect()
	expectJobsAgain(t, connect(t, srv, persistent5("w")), 2, sent, "")
}

package server_test

// This file tests who belongs to a shared subscription, and that each message goes to one of them.

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// receipt is a message that a member has got.
type receipt struct{ member, payload string }

// workforce collects the messages of members, which are named "SHARE MEMBER".
type workforce struct {
	t        *testing.T
	receipts chan receipt
}

func newWorkforce(t *testing.T) *workforce { return &workforce{t, make(chan receipt, 1000)} }

func (w *workforce) addDevice(name string, srv harness.Server, filter string, qos byte) {
	d := connect(w.t, srv, clean5(name)).Subscribe(filter, qos)
	d.Ping()
	go func() {
		for p, err := d.Receive(); err == nil; p, err = d.Receive() {
			w.receipts <- receipt{name, p.Payload}
			if p.QoS > 0 {
				_ = d.Send(packet{Type: harness.MQTTPuback, ID: p.ID}) // the next read fails too
			}
		}
	}()
}

func (w *workforce) addNATSClient(name string, srv harness.Server, subject, queue string) {
	nc := harness.Connect(w.t, srv)
	must(nc.QueueSubscribe(subject, queue, func(m *nats.Msg) { w.receipts <- receipt{name, string(m.Data)} }))
	must(0, nc.FlushTimeout(timeout))
}

// checkOncePerShare publishes messages one at a time, and checks that each share gets each once. It returns the names
// of the members that have got any.
func (w *workforce) checkOncePerShare(count int, publish func(payload string), shares ...string) []string {
	w.t.Helper()
	members := make(map[string]bool)
	for i := range count {
		publish(fmt.Sprint(i))
		var got []string
		for range shares {
			r := harness.Receive(w.t, "each share gets the message", w.receipts)
			check(w.t, "the message of "+r.member, r.payload, i)
			members[r.member] = true
			got = append(got, strings.Fields(r.member)[0])
		}
		slices.Sort(got)
		if !slices.Equal(got, shares) {
			w.t.Fatalf("message %d has gone to %v, want %v", i, got, shares)
		}
	}
	return slices.Sorted(maps.Keys(members))
}

// waysToPublish returns functions that publish on a topic. The names of those whose messages are stored begin with
// "stored".
func waysToPublish(t *testing.T, srv harness.Server, topic string) map[string]func(payload string) {
	nc := harness.Connect(t, srv)
	clean, persistent := connect(t, srv, clean3("pub")), connect(t, srv, persistent3("persistent pub"))
	subject := strings.ReplaceAll(topic, "/", ".")
	return map[string]func(string){
		"NATS":             func(payload string) { harness.Publish(t, nc, subject, payload) },
		"QoS 0":            func(payload string) { clean.Publish(topic, payload, 0) },
		"stored QoS 1":     func(payload string) { clean.Publish(topic, payload, 1) },
		"stored QoS 2":     func(payload string) { persistent.Publish(topic, payload, 2) },
		"stored $MQTT.pub": func(payload string) { harness.Request(t, nc, "$MQTT.pub."+subject, payload) },
	}
}

// inEachTopology calls test with three servers, of which the first is for publishers. Some may be the same.
func inEachTopology(t *testing.T, test func(t *testing.T, servers []harness.Server, awaitMembers func())) {
	for name, start := range map[string]func(t *testing.T) []harness.Server{
		"one server": func(t *testing.T) []harness.Server {
			return slices.Repeat([]harness.Server{harness.StartEmbedded(t, jetStreamBlock(t)+listener(""))}, 3)
		},
		"cluster": startThree,
		"leafnodes": func(t *testing.T) []harness.Server {
			hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
			return []harness.Server{startLeaf(t, hub.LeafAddr(), listener("js_domain: hub")), hub, hub}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := start(t)
			test(t, servers, func() {
				awaitInterest(t, servers[0], servers[1])
				awaitInterest(t, servers[0], servers[2])
			})
		})
	}
}

// A shared subscription is a name together with a filter.
func TestSharesWithOneNameAreSeparate(t *testing.T) {
	inEachTopology(t, func(t *testing.T, servers []harness.Server, awaitMembers func()) {
		w := newWorkforce(t)
		for i, srv := range servers {
			w.addDevice(fmt.Sprint("all ", i), srv, "$share/prod/orders/#", 0)
		}
		w.addDevice("level 1", servers[1], "$share/prod/orders/+/new", 1)
		w.addDevice("level 2", servers[2], "$share/prod/orders/+/new", 0)
		w.addNATSClient("level NATS", servers[1], "orders.*.new", "prod")
		w.addDevice("literal 1", servers[1], "$share/prod/orders/eu/new", 1)
		w.addDevice("literal 2", servers[2], "$share/prod/orders/eu/new", 1)
		w.addDevice("parent 1", servers[1], "$share/prod/orders/eu/new/#", 0)
		w.addDevice("parent 2", servers[2], "$share/prod/orders/eu/new/#", 1)
		w.addNATSClient("rest 1", servers[1], "*.eu.new", "prod")
		w.addNATSClient("rest 2", servers[2], "*.*.new", "prod")
		awaitMembers()
		for _, publish := range waysToPublish(t, servers[0], "orders/eu/new") {
			w.checkOncePerShare(20, publish, "all", "level", "literal", "parent", "rest")
		}
	})
}

// Members with and without the consumer divide the messages among them.
func TestMixedGroupGetsEachJobOnce(t *testing.T) {
	t.Parallel()
	servers, w := startThree(t), newWorkforce(t)
	w.addDevice("jobs a", servers[0], sharedJobs, 0)
	w.addDevice("jobs b", servers[1], sharedJobs, 1)
	w.addNATSClient("jobs c", servers[1], "jobs", "workers")
	w.addDevice("jobs d", servers[2], sharedJobs, 1)
	w.addDevice("jobs e", servers[2], sharedJobs, 0)
	awaitInterest(t, servers[0], servers[1])
	awaitInterest(t, servers[0], servers[2])
	for name, publish := range waysToPublish(t, servers[0], "jobs") {
		check(t, "members with jobs from "+name, w.checkOncePerShare(100, publish, "jobs"), "[jobs a jobs b jobs c jobs d jobs e]")
	}
}

// A member that is away does not get the jobs that others have done meanwhile, but those that nobody has.
func TestJobsOfOtherMembersAreNotRepeated(t *testing.T) {
	for name, join := range map[string]func(*workforce, harness.Server){
		"NATS":  func(w *workforce, srv harness.Server) { w.addNATSClient("jobs NATS", srv, "jobs", "workers") },
		"QoS 0": func(w *workforce, srv harness.Server) { w.addDevice("jobs device", srv, sharedJobs, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			inEachTopology(t, func(t *testing.T, servers []harness.Server, awaitMembers func()) {
				ways, w := waysToPublish(t, servers[0], "jobs"), newWorkforce(t)
				connect(t, servers[2], persistent5("away")).Subscribe(sharedJobs, 1).Subscribe("$share/workers/+", 1).Disconnect()
				harness.AwaitCloseReason(t, servers[2], "away", 0)
				awaitMembers()
				ways["stored QoS 1"]("before")
				join(w, servers[1])
				awaitMembers()
				want := []string{"jobs before q1", "jobs before q1"}
				for name, publish := range ways {
					w.checkOncePerShare(1, publish, "jobs")
					if strings.HasPrefix(name, "stored") {
						want = append(want, "jobs 0 q1") // for the other filter
					}
				}
				back := connect(t, servers[2], persistent5("away"))
				expectInAnyOrder(t, back, want...)
				awaitStreamState(t, harness.Connect(t, servers[2]), "$MQTT_msgs", "messages", 0)
				back.ExpectNothing()
			})
		})
	}
}

// The unacknowledged job of a worker that leaves stays in its own share.
func TestJobIsHandedOverWithinItsShare(t *testing.T) {
	inEachTopology(t, func(t *testing.T, servers []harness.Server, awaitMembers func()) {
		leaving := connect(t, servers[0], clean5("leaving")).Subscribe("$share/g/jobs/#", 1)
		other := connect(t, servers[1], clean5("other")).Subscribe("$share/g/jobs", 0)
		awaitMembers()
		sent := relayJobs(harness.Connect(t, servers[0]), leaving, 10, 10, "")
		next := connect(t, servers[1], clean5("next")).Subscribe("$share/g/jobs/#", 0)
		awaitMembers()
		leaving.CloseAbruptly()
		for _, p := range sent {
			check(t, "job", next.Next().Payload, p.Payload)
			check(t, "job of the other share", other.Next().Payload, p.Payload)
		}
		other.ExpectNothing()
	})
}

package simulation

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// A client behind an import reconnects to another server, and its pull goes on. [J-40]
func TestImportedPullOutlastsAReconnect(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		config := withJetStream + withImportedAPI + inCluster("C", 1, 2, 3)
		c := newSystem(t, config, config, config)
		publish := c.nodes[2].createPulled(true, object{})
		old := newInbox(t, c.nodes[0].connect(nats.UserInfo("other", "x")), nats.NewInbox())
		old.send("X.API.CONSUMER.MSG.NEXT.S.C", `{"batch":2}`)
		time.Sleep(time.Second)
		old.client.Close()
		time.Sleep(time.Second)
		returned := newInbox(t, c.nodes[1].connect(nats.UserInfo("other", "x")), old.subject)
		publish(2)
		returned.expectOnly(1, 2)
	})
}

// Publishers on all servers, in another cluster, behind a leafnode and in another account send the same bytes while the
// stream changes its leader. [JC-40]
func TestEqualPublishesAcrossStepDowns(t *testing.T) {
	accounts := withAccounts("enabled")
	hub := withJetStream + accounts + inCluster("A", 1, 2, 3) + withGateway("A", "B", 4) + asHub
	spoke := withJetStream + accounts + inCluster("E", 1, 2, 3) + asLeafOf(4)
	for name, configs := range map[string][]string{
		"hub":   {hub, hub, hub, accounts + withGateway("B", "A", 1, 2, 3), accounts + asLeafOf(1)},
		"spoke": {spoke, spoke, spoke, accounts + asHub + inCluster("H", 4, 5), accounts + inCluster("H", 4, 5)},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newSystem(t, configs...)
				time.Sleep(5 * time.Second) // for the links
				home := c.nodes[0]
				home.createStream("S", object{"subjects": []string{"visits", "imported"}})
				for _, n := range c.nodes {
					n.limitLinks(0, 2*time.Millisecond)
					n.subscribe("visits") // so that each server gets a copy, whoever leads
				}
				const perClient = 600
				var publishers sync.WaitGroup
				start := func(nc *nats.Conn, subject string) {
					publishers.Go(func() {
						for range perClient / 2 {
							nc.Publish(subject, []byte("1"))
							nc.PublishRequest(subject, "nobody", []byte("1"))
							time.Sleep(time.Millisecond)
						}
					})
				}
				for _, n := range c.nodes {
					start(n.client, "visits")
				}
				start(c.nodes[1].connect(nats.UserInfo("other", "x")), "exported")
				for _, n := range []*node{c.nodes[1], c.nodes[2], c.nodes[0]} {
					home.callAPI("STREAM.LEADER.STEPDOWN.S", object{"placement": object{"preferred": n.name}})
					time.Sleep(50 * time.Millisecond)
				}
				publishers.Wait()
				time.Sleep(time.Second)
				if got, want := home.callAPI("STREAM.INFO.S", nil).State.Messages, perClient*(len(c.nodes)+1); got != want {
					t.Errorf("%d of %d messages are stored", got, want)
				}
			})
		})
	}
}

// A hub and its leafnode have the stream S and the consumer C. One mirrors the other, so their ack subjects are equal.
// [J-110]
func TestAckCountsForItsOwnConsumer(t *testing.T) {
	inDomain := func(name string) string {
		return "jetstream {max_mem: 1GB, max_file: 1GB, domain: " + name + "}\n" + withAccounts("enabled")
	}
	hub := inDomain("hub") + inCluster("H", 1, 2, 3) + asHub
	const atHub, atEdge, atPlainLeaf = 1, 3, 4
	for _, tt := range []struct {
		name           string
		worker         int
		domain, other  string
		isOtherPending bool
	}{
		{"at the edge", atEdge, "edge", "hub", true},
		{"at the hub", atHub, "hub", "edge", true},
		{"behind another leafnode", atPlainLeaf, "hub", "edge", true},
		{"from the edge to the hub", atEdge, "hub", "edge", false},
		{"from the hub to the edge", atHub, "edge", "hub", false},
		{"through the hub to the edge", atPlainLeaf, "edge", "hub", false},
		{"from the edge to the hub, both pending", atEdge, "hub", "edge", true},
		{"from the hub to the edge, both pending", atHub, "edge", "hub", true},
		{"through the hub to the edge, both pending", atPlainLeaf, "edge", "hub", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newSystem(t, hub, hub, hub, inDomain("edge")+asLeafOf(1), withAccounts("disabled")+asLeafOf(2))
				time.Sleep(5 * time.Second) // for the links
				home, worker := c.nodes[2], c.nodes[tt.worker]
				home.createStream("S", object{})
				c.nodes[atEdge].callAPI("STREAM.CREATE.S", object{"name": "S", "mirror": object{"name": "S", "external": object{"api": "$JS.hub.API"}}})
				for _, n := range []*node{home, c.nodes[atEdge]} {
					n.callAPI("CONSUMER.CREATE.S.C", object{"stream_name": "S", "config": object{"durable_name": "C", "ack_policy": "explicit"}})
				}
				home.publish("S", 1, 1)
				time.Sleep(time.Second)
				wantOther := `"num_ack_pending":0,"num_redelivered":0,"num_waiting":0,"num_pending":1`
				if tt.isOtherPending {
					testutil.Must(ask(home.client, "$JS."+tt.other+".API.CONSUMER.MSG.NEXT.S.C", ""))
					wantOther = `"num_ack_pending":1`
				}
				m := testutil.Must(ask(worker.client, "$JS."+tt.domain+".API.CONSUMER.MSG.NEXT.S.C", ""))
				testutil.Must(ask(worker.client, m.Reply, "+ACK"))
				time.Sleep(time.Second)
				for domain, want := range map[string]string{tt.domain: `"num_ack_pending":0`, tt.other: wantOther} {
					if info := testutil.Must(ask(home.client, "$JS."+domain+".API.CONSUMER.INFO.S.C", "")).Data; !strings.Contains(string(info), want) {
						t.Errorf("the consumer in %s has %s, want %s", domain, info, want)
					}
				}
			})
		})
	}
}

// Responses that take a minute on a thin link are not given up. [JC-23]
func TestSlowResponsesAreAwaited(t *testing.T) {
	const readers, size = 40, 1_000_000
	for _, subject := range []string{"$JS.API.STREAM.MSG.GET.S", "$JS.API.DIRECT.GET.S"} {
		for _, replicas := range []int{1, 3} {
			for _, rate := range []int{5_000_000, 700_000} {
				t.Run(fmt.Sprint(subject, replicas, rate), func(t *testing.T) {
					inBubble(t, func(t *testing.T) {
						c := newCluster(t)
						home, reader := c.nodes[0], c.nodes[1]
						if replicas == 1 {
							home.callAPI("STREAM.CREATE.S", object{"name": "S", "allow_direct": true, "placement": object{"tags": []string{home.name}}})
						} else {
							home.createStream("S", object{"allow_direct": true})
						}
						home.publish("S", 1, size)
						time.Sleep(time.Second)
						c.net.Limit(home.ip, reader.ip, simnet.Shape{BytesPerSecond: rate, Delay: time.Millisecond})
						before := reader.received.Load()
						var inboxes []*inbox
						for range readers {
							inboxes = append(inboxes, newInbox(t, reader.connect(), nats.NewInbox()).send(subject, `{"seq":1}`))
						}
						for i, b := range inboxes {
							select {
							case m := <-b.msgs:
								if len(m.Data) < size {
									t.Fatalf("reader %d gets %q", i, describe(m))
								}
							case <-time.After(2 * time.Minute):
								t.Fatalf("reader %d gets no response", i)
							}
						}
						time.Sleep(time.Minute)
						// JSON adds a third. The lead of a replicated stream may move to a server with a better link.
						if got, limit := reader.received.Load()-before, int64(readers*size*3/2*min(replicas, 2)); got > limit {
							t.Errorf("the link has carried %d bytes, want at most %d", got, limit)
						}
					})
				})
			}
		}
	}
}

package simulation

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

const domainPullSubject = "$JS.hub.API.CONSUMER.MSG.NEXT.S.C"

// newSpokeOfDomain starts a cluster in the domain "hub", and a leafnode that knows all three servers. Its hub does not
// lead the stream S. The routes have the given round-trip time.
func newSpokeOfDomain(t *testing.T, routeRTT time.Duration) (c *cluster, leader *node, js jetstream.JetStream) {
	common := shortLameDuck + withAccounts("enabled")
	hub := common + "jetstream {max_mem: 1GB, max_file: 1GB, domain: hub}\n" + asHub + inCluster("C", 1, 2, 3)
	remote := "leafnodes {remotes: [{account: APP, no_randomize: true, urls: " + urls("app:x@", 7422, []int{1, 2, 3}) + "}]}\n"
	c = newSystem(t, hub, hub, hub, "accounts {APP {users: [{user: app, password: x}]}}\n"+remote)
	time.Sleep(5 * time.Second) // for the links
	leader = c.nodes[(slices.Index(c.nodes, c.nodes[3].findHub())+1)%3]
	leader.createStream("S", object{})
	for _, from := range c.nodes[:3] {
		for _, to := range c.nodes[:3] {
			c.net.Limit(from.ip, to.ip, simnet.Shape{Delay: routeRTT / 2})
		}
	}
	time.Sleep(time.Second)
	return c, leader, testutil.Must(jetstream.NewWithDomain(c.nodes[3].connect(), "hub"))
}

// The spoke takes the pulls back for the move, and renews them through its next hub. [L-39]
func TestPullsGoOnWhenTheHubStops(t *testing.T) {
	for _, routeRTT := range []time.Duration{0, 4 * time.Millisecond, 40 * time.Millisecond} {
		t.Run(fmt.Sprint(routeRTT), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c, leader, js := newSpokeOfDomain(t, routeRTT)
				open := func(name string) jetstream.Consumer {
					return testutil.Must(js.CreateConsumer(context.Background(), "S", jetstream.ConsumerConfig{Durable: name}))
				}
				consumed := &sequence{t: t, name: "consume"}
				fetched := &sequence{t: t, name: "fetch"}
				ordered := &sequence{t: t, name: "ordered"}
				testutil.Must(open("consume").Consume(func(m jetstream.Msg) { consumed.add(m.Data()); m.Ack() }))
				inOrder := testutil.Must(js.OrderedConsumer(context.Background(), "S", jetstream.OrderedConsumerConfig{}))
				defer testutil.Must(inOrder.Consume(func(m jetstream.Msg) { ordered.add(m.Data()) })).Stop()
				go func(consumer jetstream.Consumer) {
					for t.Context().Err() == nil {
						if batch, err := consumer.Fetch(200); err == nil {
							for m := range batch.Messages() {
								fetched.add(m.Data())
								m.Ack()
							}
						}
					}
				}(open("fetch"))
				time.Sleep(time.Second)
				end := keepCalling(t, 20*time.Millisecond, func(i int) error { return leader.client.Publish("S", []byte(strconv.Itoa(i))) })
				hub := c.nodes[3].findHub()
				hub.client.Close()
				hub.server.DrainAndShutdown()
				calls := end()
				for _, s := range []*sequence{consumed, fetched, ordered} {
					s.awaitLast(c, calls)
				}
			})
		})
	}
}

// A pull is lost with the hub. The next one of its inbox is served, but the client counts on both. [L-40]
func TestPullLostBeforeAnother(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, _, js := newSpokeOfDomain(t, 0)
		spoke := c.nodes[3]
		testutil.Must(js.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "C"}))
		testutil.Must(js.Publish(t.Context(), "S", []byte("first")))
		b := spoke.newInbox()
		spoke.findHub().killDuring(func() { b.send(domainPullSubject, "5") })
		time.Sleep(300 * time.Millisecond) // for the next hub
		b.send(domainPullSubject, "5").send(domainPullSubject, "5").expect("first", killLimit)
		for range 20 {
			testutil.Must(js.Publish(t.Context(), "S", []byte("more")))
		}
		for range 14 {
			b.expect("more", killLimit)
		}
		b.expectNothing()
	})
}

// A pull that was lost with the hub is renewed however long the spoke has no other. [L-40]
func TestPullLostBeforeALongOutage(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, _, js := newSpokeOfDomain(t, 0)
		spoke := c.nodes[3]
		testutil.Must(js.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "C"}))
		testutil.Must(js.Publish(t.Context(), "S", []byte("first")))
		var b *inbox
		spoke.findHub().killDuring(func() { b = spoke.newInbox().send(domainPullSubject, "1") })
		thaw := c.net.Freeze(spoke.ip)
		time.Sleep(5 * time.Second)
		thaw()
		b.expect("first", 2*killLimit)
	})
}

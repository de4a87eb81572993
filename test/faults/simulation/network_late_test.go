package simulation

import (
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// In these tests a link delays one copy of a publish while another is stored. [JC-120]

// sendPublishes sends three publishes of each kind on a subject, and returns their number.
func sendPublishes(t *testing.T, nc *nats.Conn, subject string) int {
	t.Helper()
	for _, reply := range []string{"", "reply"} {
		for range 3 {
			if err := nc.PublishMsg(&nats.Msg{Subject: subject, Reply: reply, Data: []byte("same")}); err != nil {
				t.Fatal(err)
			}
		}
	}
	time.Sleep(time.Second)
	return 6
}

func (n *node) expectMessages(stream string, want int) {
	n.t.Helper()
	if got := n.callAPI("STREAM.INFO."+stream, nil).State.Messages; got != want {
		n.t.Fatalf("%s has %d messages, want %d", stream, got, want)
	}
}

func expectPending(t *testing.T, sub *nats.Subscription, want int) {
	t.Helper()
	if got, _, err := sub.Pending(); got != want || err != nil {
		t.Errorf("the subscriber has got %d messages, want %d: %v", got, want, err)
	}
}

// newClusterWithFront starts three servers with JetStream, and a fourth without.
func newClusterWithFront(t *testing.T) *cluster {
	front := withAccounts("enabled") + inCluster("C", 1, 2, 3)
	return newSystem(t, front+withJetStream, front+withJetStream, front+withJetStream, front)
}

func TestLateCopyMissesTheNextLeader(t *testing.T) {
	for name, tt := range map[string]struct{ user, subject string }{"directly": {"app", "imported"}, "through an import": {"other", "exported"}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newClusterWithFront(t)
				first := c.nodes[0]
				next := c.nodes[2]
				front := c.nodes[3]
				nc, err := nats.Connect("", nats.InProcessServer(front.server), nats.UserInfo(tt.user, "x"), nats.NoReconnect())
				if err != nil {
					t.Fatal(err)
				}
				defer nc.Close()
				next.createStream("S", object{"subjects": []string{"imported"}})
				// The front server does not learn that this leader has unsubscribed.
				endThere, endBack := front.stall(next), next.stall(front)
				first.takeLead("S")
				time.Sleep(2 * time.Second)
				sent := sendPublishes(t, nc, tt.subject)
				next.takeLead("S")
				time.Sleep(2 * time.Second)
				first.expectMessages("S", sent)
				endBack()
				endThere()
				first.expectMessages("S", sent)
				first.expectMessages("S", sent+sendPublishes(t, nc, tt.subject))
			})
		})
	}
}

func TestLateCopyMissesTheNextOwnerOfItsSubject(t *testing.T) {
	on := func(n *node, name string, subjects ...string) object {
		return object{"name": name, "subjects": subjects, "placement": object{"tags": []string{n.name}}}
	}
	for name, takeOver := range map[string]func(n *node){
		"a new stream": func(n *node) {
			n.callAPI("STREAM.DELETE.T", nil)
			n.callAPI("STREAM.CREATE.T", on(n, "T", "a"))
		},
		"an updated stream": func(n *node) { n.callAPI("STREAM.UPDATE.T", on(n, "T", "a", "b")) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newClusterWithFront(t)
				first := c.nodes[0]
				next := c.nodes[2]
				front := c.nodes[3]
				first.callAPI("STREAM.CREATE.S", on(first, "S", "a"))
				first.callAPI("STREAM.CREATE.T", on(next, "T", "b"))
				sub := next.subscribe("a")
				end := front.stall(next)
				sent := sendPublishes(t, front.client, "a")
				first.expectMessages("S", sent)
				first.callAPI("STREAM.DELETE.S", nil)
				takeOver(next)
				end()
				next.expectMessages("T", 0)
				expectPending(t, sub, sent)
				next.expectMessages("T", sendPublishes(t, front.client, "a"))
			})
		})
	}
}

func TestLatePullIsServedOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newClusterWithFront(t)
		first := c.nodes[0]
		next := c.nodes[2]
		front := c.nodes[3]
		next.createStream("S", object{})
		next.callAPI("CONSUMER.CREATE.S.C", object{"stream_name": "S", "config": object{"durable_name": "C", "ack_policy": "explicit"}})
		next.publish("S", 2, 1)
		inbox := front.subscribe("inbox")
		endThere, endBack := front.stall(next), next.stall(front)
		first.takeLead("S")
		time.Sleep(2 * time.Second)
		if err := front.client.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", "inbox", nil); err != nil {
			t.Fatal(err)
		}
		next.takeLead("S")
		endBack()
		endThere()
		expectPending(t, inbox, 1)
	})
}

// The copy is delayed between two hubs, so the link to the leafnode is not to blame.
func TestLateCopyMissesTheNextLeaderBehindAHub(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		hub := withAccounts("enabled") + inCluster("HUB", 4, 5) + asHub
		leaf := withAccounts("enabled") + inCluster("LEAF", 1, 2, 3) + "jetstream {domain: leaf, max_mem: 1GB, max_file: 1GB}\n"
		c := newSystem(t, leaf+asLeafOf(4), leaf+asLeafOf(4), leaf+asLeafOf(5), hub, hub)
		first := c.nodes[0]
		next := c.nodes[2]
		entry := c.nodes[3]
		first.createStream("S", object{})
		time.Sleep(3 * time.Second)
		sub := next.subscribe("S")
		end := entry.stall(c.nodes[4])
		sent := sendPublishes(t, entry.client, "S")
		next.takeLead("S")
		time.Sleep(3 * time.Second)
		end()
		next.expectMessages("S", sent)
		expectPending(t, sub, sent)
		next.expectMessages("S", sent+sendPublishes(t, entry.client, "S"))
	})
}

func TestLateCopyMissesAStreamThatHasMovedToItsCluster(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newSupercluster(t)
		first := c.nodes[0]
		sender := c.nodes[1]
		far := c.nodes[3:]
		first.createStream("S", object{"placement": object{"cluster": "A"}})
		sub := far[0].subscribe("S")
		end := sender.stall(far...)
		sent := sendPublishes(t, sender.client, "S")
		first.callAPI("STREAM.UPDATE.S", object{"name": "S", "num_replicas": 3, "placement": object{"cluster": "B"}})
		c.await("the end of the move", time.Minute, func() bool { return first.countMessages() == 0 })
		time.Sleep(3 * time.Second)
		end()
		first.expectMessages("S", sent)
		expectPending(t, sub, sent)
		first.expectMessages("S", sent+sendPublishes(t, sender.client, "S"))
	})
}

// A cluster gets one copy from a gateway, which stays valid however late it is. [JC-40]
func TestPublishFromAGatewaySurvivesStepDowns(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newSupercluster(t)
		near, sender := c.nodes[:3], c.nodes[3]
		near[0].createStream("S", object{"placement": object{"cluster": "A"}})
		time.Sleep(time.Second)
		sent := 0
		for _, next := range slices.Backward(near) {
			end := sender.stall(near...)
			sent += sendPublishes(t, sender.client, "S")
			next.takeLead("S")
			end()
			next.expectMessages("S", sent)
		}
	})
}

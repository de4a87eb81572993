package simulation

import (
	"slices"
	"testing"
	"time"
)

// The leader is lost before it has committed its deliveries. [JC-148]
func TestAcknowledgementOfADeliveryThatOnlyTheLostLeaderKnew(t *testing.T) {
	for name, lose := range map[string]func(n *node) (end func()){
		"killed": func(n *node) func() { n.kill(); return func() {} },
		"frozen": (*node).freeze,
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t)
				leader, entry := c.nodes[0], c.nodes[1]
				leader.createQueue(object{})
				entry.newInbox().send("s.a", "1").send("s.a", "2").send("s.a", "3")
				time.Sleep(time.Second)
				confirmation, pull := entry.newInbox(), entry.newInbox().send(pullSubject, "2")
				pull.expect("1", time.Second)
				second := pull.expect("2", time.Second)
				defer lose(leader)()
				confirmation.send(second.Reply, "+ACK").expect("", silenceLimit)
				time.Sleep(time.Second)
				// The first may have been lost, and the second never comes again.
				pull = entry.newInbox().send(pullSubject, "3")
				var got []string
				for time.Sleep(time.Second); len(pull.msgs) > 0; {
					m := <-pull.msgs
					got = append(got, describe(m))
					m.Respond(nil)
				}
				slices.Sort(got)
				if !slices.Equal(got, []string{"1", "3"}) {
					t.Errorf("got %q", got)
				}
				time.Sleep(time.Minute)
				pull.expectNothing()
			})
		})
	}
}

// [JC-149]
func TestMirrorAndSourceGoOnWithTheNextLeader(t *testing.T) {
	for name, config := range map[string]object{"mirror": {"mirror": object{"name": "S"}}, "source": {"sources": []object{{"name": "S"}}}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t)
				leader, reader := c.nodes[0], c.nodes[1]
				leader.createQueue(object{})
				reader.createStream("COPY", config)
				reader.newInbox().send("s.a", "1").expect(`"seq":1`, time.Second)
				time.Sleep(2 * time.Second)
				leader.kill()
				reader.newInbox().send("s.a", "2").expect(`"seq":2`, killLimit)
				c.await("the copy", 200*time.Millisecond, func() bool { return reader.callAPI("STREAM.INFO.COPY", nil).State.Messages == 2 })
			})
		})
	}
}

// [JC-150]
func TestLeaderThatWakesUpEndsNoPullOfItsSuccessor(t *testing.T) {
	for name, next := range map[string]int{"client on the next leader": 1, "client on a follower": 2} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t)
				leader, entry := c.nodes[0], c.nodes[1]
				leader.createQueue(object{})
				pull := entry.newInbox().send(pullSubject, "3")
				time.Sleep(time.Second)
				thaw := leader.freeze()
				time.Sleep(killLimit)
				if entry.callAPI("STREAM.INFO.S", nil).Cluster.Leader != c.nodes[next].name {
					c.nodes[next].takeLead("S")
				}
				time.Sleep(2 * time.Second)
				entry.newInbox().send("s.a", "1").expect(`"seq":1`, time.Second)
				pull.expect("1", time.Second)
				thaw()
				pull.expectNothing()
				entry.newInbox().send("s.a", "2").send("s.a", "3").send("s.a", "4")
				pull.expect("2", time.Second)
				pull.expect("3", time.Second)
				pull.expectNothing()
			})
		})
	}
}

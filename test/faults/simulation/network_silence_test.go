package simulation

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// countAnsweredGets sends direct gets for the stream S, and returns how many get the message.
func (n *node) countAnsweredGets(count int) (answered int) {
	for range count {
		if _, err := n.request("$JS.API.DIRECT.GET.S.S", nil, 100*time.Millisecond); err == nil {
			answered++
		}
	}
	return answered
}

func TestDirectGetsAvoidASilentServer(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const gets = 60
		c := newCluster(t)
		leader, silent := c.nodes[0], c.nodes[2]
		leader.createStream("S", object{"allow_direct": true})
		if _, err := leader.request("S", []byte("{}"), requestTimeout); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		thaw := silent.freeze()
		time.Sleep(2 * time.Second)
		for _, n := range c.nodes[:2] {
			if answered := n.countAnsweredGets(gets); answered != gets {
				t.Errorf("%d of %d gets on %s were answered", answered, gets, n.name)
			}
		}
		thaw()
		time.Sleep(time.Second)
		// Freeze it again, to see that it gets its share once more.
		defer silent.freeze()()
		if leader.countAnsweredGets(gets) == gets {
			t.Error("the server gets no reads although it was back")
		}
	})
}

func TestOnlyQueueMemberOnASilentServerGetsItsMessageLate(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		var got atomic.Bool
		if _, err := c.nodes[2].client.QueueSubscribe("work", "q", func(*nats.Msg) { got.Store(true) }); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		thaw := c.nodes[2].freeze()
		time.Sleep(3 * time.Second)
		if err := c.nodes[0].client.Publish("work", nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		thaw()
		c.await("the message", time.Second, got.Load)
	})
}

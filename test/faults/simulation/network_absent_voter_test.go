package simulation

import (
	"fmt"
	"testing"
	"time"
)

// The leader has uncommitted changes, and only a replica that needs a snapshot can help to commit them. [JC-153]
func TestMajorityWithAReplicaThatNeedsASnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		c.nodes[2].stop()
		time.Sleep(10 * time.Second)
		leader := c.nodes[0]
		leader.createStream("S", object{})
		leader.newInbox().send("S", "1").expect(`"seq":1`, killLimit)
		time.Sleep(10 * time.Second)
		c.nodes[1].kill()
		leader.newInbox().send("S", "2")
		c.nodes[2].start()
		time.Sleep(10 * time.Second)
		leader.newInbox().send("S", "3").expect(`"seq":`, killLimit)
	})
}

// A stream is created while one of its servers is down. That server returns only after another has failed. [JC-153]
func TestStreamCreatedWhileAServerIsDown(t *testing.T) {
	for lost := range 2 {
		t.Run(fmt.Sprintf("server %d fails", lost+1), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t)
				staying := c.nodes[1-lost]
				c.nodes[2].stop()
				time.Sleep(10 * time.Second)
				staying.callAPI("STREAM.CREATE.S", object{"name": "S", "num_replicas": 3})
				staying.newInbox().send("S", "1").expect(`"seq":1`, killLimit)
				time.Sleep(time.Second)
				c.nodes[lost].kill()
				time.Sleep(10 * time.Second)
				c.nodes[2].start()
				time.Sleep(10 * time.Second)
				staying.newInbox().send("S", "2").expect(`"seq":2`, killLimit)
			})
		})
	}
}

// Three of five servers are a majority, also if some of them were down when the stream was created. [JC-153]
func TestStreamWithFiveReplicasCreatedWhileServersAreDown(t *testing.T) {
	for numDown := 1; numDown <= 2; numDown++ {
		t.Run(fmt.Sprint(numDown, " down"), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newSystem(t, "", "", "", "", "")
				staying, late := c.nodes[2], c.nodes[5-numDown:]
				time.Sleep(10 * time.Second)
				for _, n := range late {
					n.stop()
				}
				time.Sleep(10 * time.Second)
				staying.callAPI("STREAM.CREATE.S", object{"name": "S", "num_replicas": 5})
				staying.newInbox().send("S", "1").expect(`"seq":1`, killLimit)
				time.Sleep(time.Second)
				c.nodes[0].kill()
				c.nodes[1].kill()
				time.Sleep(10 * time.Second)
				for _, n := range late {
					n.start()
				}
				time.Sleep(10 * time.Second)
				staying.newInbox().send("S", "2").expect(`"seq":2`, killLimit)
			})
		})
	}
}

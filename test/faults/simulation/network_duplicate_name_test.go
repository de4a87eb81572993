package simulation

import (
	"testing"
	"time"
)

// A second server under a member's name takes none of its replicas.
func TestNamesakeOfARunningServerIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newClusterWithFront(t)
		leader, twin := c.nodes[0], c.nodes[3]
		leader.createQueue(object{})
		leader.publish("s.a", 3, 1)
		twin.stop()
		twin.name = c.nodes[2].name
		twin.config += withJetStream
		twin.start()
		for range 30 {
			time.Sleep(time.Second)
			if c.nodes[2].countMessages() != 3 || twin.countMessages() != 0 {
				t.Fatalf("the member has %d messages and its namesake %d, want 3 and 0", c.nodes[2].countMessages(), twin.countMessages())
			}
		}
		if !leader.log.Has("Remote server has a duplicate name") {
			t.Error("the log does not name the cause")
		}
		c.nodes[2].stop()
		c.await("a replica on the namesake", noticeTime, func() bool { return twin.countMessages() == 3 })
	})
}

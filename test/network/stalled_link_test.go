package network

// In these tests only the link between two of three servers stalls, so a majority remains.

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"
)

// separateFromLeader creates the stream S on the meta leader, and stalls the link between that server and another.
func (c *cluster) separateFromLeader() (leader, separated *node, end func()) {
	c.t.Helper()
	var jsz struct {
		Meta struct{ Leader string } `json:"meta_cluster"`
	}
	if err := json.Unmarshal(c.nodes[0].getPage("/jsz").Body.Bytes(), &jsz); err != nil {
		c.t.Fatal(err)
	}
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.name == jsz.Meta.Leader })
	leader, separated = c.nodes[i], c.nodes[(i+1)%len(c.nodes)]
	leader.createQueue(object{})
	endThere, endBack := separated.stall(leader), leader.stall(separated)
	time.Sleep(noticeTime)
	return leader, separated, func() { endThere(); endBack() }
}

func TestLogAdvisesNoRescueWhileAMajorityIsOnline(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		leader, separated, end := c.separateFromLeader()
		defer end()
		leader.publish("s.a", 1, 1)
		for _, group := range []string{"stream 'APP > S'", "the meta group"} {
			want := fmt.Sprintf("%s has no leader that this server can reach, although a majority of its servers is online: "+
				"check the links from this server to [%q]", group, leader.name)
			if !separated.log.Has(want) {
				t.Errorf("the log lacks %q", want)
			}
		}
		for _, n := range c.nodes {
			if n.log.Has("rescue") || n.log.Has("delete the stream") {
				t.Errorf("%s advises to give up data", n.name)
			}
		}
	})
}

// A publish that waits in the link will still be stored, so it must not be refused.
func TestPublishWaitsInAStalledLink(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		_, separated, end := newCluster(t).separateFromLeader()
		ack := separated.newInbox().send("s.a", "1")
		time.Sleep(requestTimeout)
		ack.expectNothing()
		end()
		ack.expect(`"seq":1`, time.Second)
	})
}

package simulation

// In these tests only the link between two of three servers stalls, so a majority remains.

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"
)

// findMetaLeader returns the index of the server that the first server takes for the meta leader, or -1.
func (c *cluster) findMetaLeader() int {
	c.t.Helper()
	var jsz struct {
		Meta struct{ Leader string } `json:"meta_cluster"`
	}
	if err := json.Unmarshal(c.nodes[0].getPage("/jsz").Body.Bytes(), &jsz); err != nil {
		c.t.Fatal(err)
	}
	return slices.IndexFunc(c.nodes, func(n *node) bool { return n.name == jsz.Meta.Leader })
}

// createQueueOnMetaLeader creates the stream S on the meta leader. It returns that server, and the other two.
func (c *cluster) createQueueOnMetaLeader() (leader, second, third *node) {
	c.t.Helper()
	i := c.findMetaLeader()
	c.nodes[i].createQueue(object{})
	return c.nodes[i], c.nodes[(i+1)%3], c.nodes[(i+2)%3]
}

// [JC-163]
func TestLeadersMoveAwayFromAFailedLink(t *testing.T) {
	for name, fail := range map[string]func(leader, other *node) (end func()){
		"outbound": func(leader, other *node) func() { return leader.stall(other) },
		"inbound":  func(leader, other *node) func() { return other.stall(leader) },
		"both ways": func(leader, other *node) func() {
			endThere, endBack := other.stall(leader), leader.stall(other)
			return func() { endThere(); endBack() }
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t)
				leader, separated, third := c.createQueueOnMetaLeader()
				defer fail(leader, separated)()
				time.Sleep(15 * time.Second)
				elections := third.metaLeaders.Load()
				for range 20 {
					for _, n := range c.nodes {
						n.newInbox().send("s.a", "job").expect(`"seq":`, time.Second)
						n.newInbox().send(pullSubject, "1").expect("job", time.Second)
						if got := n.callAPI("STREAM.INFO.S", nil).Cluster.Leader; got != third.name {
							t.Fatalf("%s leads the stream, want %s", got, third.name)
						}
					}
					time.Sleep(time.Second)
				}
				if c.nodes[c.findMetaLeader()] != third || third.metaLeaders.Load() != elections {
					t.Errorf("%s has not stayed the meta leader", third.name)
				}
			})
		})
	}
}

// [JC-163]
func TestLossAndReturnOfAServerMoveNoLeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		leader, second, third := newCluster(t).createQueueOnMetaLeader()
		elections := third.metaLeaders.Load()
		thaw := second.freeze()
		time.Sleep(noticeTime)
		thaw()
		time.Sleep(noticeTime)
		second.kill()
		time.Sleep(noticeTime)
		second.start()
		time.Sleep(noticeTime)
		if third.callAPI("STREAM.INFO.S", nil).Cluster.Leader != leader.name || third.metaLeaders.Load() != elections {
			t.Error("a leader has moved")
		}
	})
}

// [JC-46]
func TestSeparatedReplicaGivesNoOldInfo(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		leader, separated, _ := newCluster(t).createQueueOnMetaLeader()
		defer leader.stall(separated)()
		leader.publish("s.a", 1, 1)
		for range 15 {
			r, err := separated.request("$JS.API.STREAM.INFO.S", nil, requestTimeout)
			if err == nil && r.State.Messages != 1 {
				t.Fatalf("the stream has %d messages, want 1", r.State.Messages)
			}
			time.Sleep(time.Second)
		}
	})
}

// [JC-46]
func TestCutOffReplicaRefusesReads(t *testing.T) {
	for i, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t)
				c.nodes[0].createQueue(object{})
				c.nodes[0].publish("s.a", 1, 1)
				time.Sleep(time.Minute)
				far, get := c.nodes[i], c.nodes[i].newInbox()
				end := c.net.Freeze(far.ip)
				time.Sleep(silenceLimit)
				c.nodes[2].newInbox().send("s.a", "new").expect(`"seq":2`, time.Second)
				get.send("$JS.API.DIRECT.GET.S", `{"last_by_subj":"s.a"}`)
				for range 3 {
					if r, err := far.request("$JS.API.STREAM.INFO.S", nil, requestTimeout); err == nil {
						t.Errorf("the stream has %d messages, want an error", r.State.Messages)
					}
				}
				get.expectNothing() // it waits in a link to another replica
				end()
				time.Sleep(killLimit)
				defer c.net.Freeze(far.ip)()
				time.Sleep(killLimit) // so that the get goes to the local replica
				far.newInbox().send("$JS.API.DIRECT.GET.S", `{"last_by_subj":"s.a"}`).expect("new", time.Second)
			})
		})
	}
}

// A leader that nobody has replaced serves direct gets again. [JC-46]
func TestLeaderServesReadsAfterBeingCutOff(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := startWithOneAway(t)
		leader := c.nodes[0]
		leader.callAPI("STREAM.UPDATE.S", object{"name": "S", "subjects": []string{"s.*"}, "num_replicas": 3, "allow_direct": true})
		leader.newInbox().send("s.a", "1").expect(`"seq":1`, time.Second)
		end := c.net.Freeze(leader.ip)
		time.Sleep(8 * time.Second)
		end()
		time.Sleep(time.Second)
		c.nodes[1].kill()
		leader.newInbox().send("$JS.API.DIRECT.GET.S", `{"seq":1}`).expect("1", time.Second)
	})
}

func TestLogAdvisesNoRescueWhileAMajorityIsOnline(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		leader, separated, third := c.createQueueOnMetaLeader()
		defer leader.stall(separated)()
		defer separated.stall(third)() // so that no server is a better leader
		time.Sleep(noticeTime)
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
		leader, separated, _ := newCluster(t).createQueueOnMetaLeader()
		end := separated.stall(leader)
		ack := separated.newInbox().send("s.a", "1")
		time.Sleep(requestTimeout)
		ack.expectNothing()
		end()
		ack.expect(`"seq":1`, time.Second)
	})
}

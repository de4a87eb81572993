package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

// A server that starts after the meta group has formed is a current member within half a second, at whatever moment of
// the leader's periodic work it starts. Its /healthz fails until then, although the API responds. [JC-102]
func TestLateServerJoinsPromptly(t *testing.T) {
	for delay := time.Duration(0); delay < time.Second; delay += 130 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, 3)
			defer n.stopAll()
			n.start("N1", "N2")
			n.wait(5*time.Second + delay)
			n.start("N3")
			n.wait(500 * time.Millisecond)
			n.leader("N1", "N2", "N3")
			if !n.nodes["N3"].State().CaughtUp {
				t.Errorf("after a delay of %v: N3 has not caught up", delay)
			}
		})
	}
}

// A server that has just joined a working meta group stays in it, although a server of its former group is still there.
func TestJoinedMetaGroupIsNotAbandoned(t *testing.T) {
	self := &Peer{Server: "N5", ClusterSize: 3, MetaGroup: "list-new"}
	former := &Peer{Server: "N4", MetaGroup: "list-old", MetaUsable: true}
	for _, c := range []struct {
		member    Peer
		abandoned bool
	}{
		{Peer{MetaGroup: "list-new", MetaUsable: true}, false},
		{Peer{MetaGroup: "list-new", MetaUsable: true, Leaderless: true}, true},
		{Peer{MetaGroup: "list-new"}, true},
	} {
		if got := isMetaGroupAbandoned(self, []*Peer{former, &c.member}, nil, true); got != c.abandoned {
			t.Errorf("beside %+v: abandoned is %v", c.member, got)
		}
	}
}

// Late announcements can give two servers a majority each. If both groups then gain a second voter, neither can reach a
// majority of four, although both have a leader. One of them must give way.
func TestEvenlySplitBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 4)
		defer n.stopAll()
		n.moveToPartition(1, "N2", "N4")
		n.start("N1", "N2", "N3", "N4")
		for receiver, late := range map[string]string{
			"N1": `{"server":"N4","size":4,"level":3,"clock":1,"founder":"N1"}`,
			"N3": `{"server":"N4","size":4,"level":3,"clock":1,"founder":"N1"}`,
			"N2": `{"server":"N3","size":4,"level":3,"clock":1,"founder":"N2"}`,
			"N4": `{"server":"N3","size":4,"level":3,"clock":1,"founder":"N2"}`,
		} {
			if err := n.nodes[receiver].HandleAnnouncement([]byte(late)); err != nil {
				t.Fatal(err)
			}
		}
		n.wait(3 * time.Second)
		if first, second := n.nodes["N3"].State().Leader, n.nodes["N4"].State().Leader; first != "N1" || second != "N2" {
			t.Fatalf("the groups' leaders are %q and %q, want N1 and N2", first, second)
		}
		n.moveToPartition(0, "N2", "N4")
		n.wait(15 * time.Second)
		n.leader("N1", "N2", "N3", "N4")
	})
}

// A bootstrap server gives way to another while a learner is joining its group. A learner never campaigns, so nothing
// in Raft tells it that its leader is gone, and the other group waits for it to become a voter.
func TestLearnerOfLosingBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 3)
		defer n.wait(time.Second) // for the messages under way
		defer n.stopAll()
		n.latency = func(link [2]string) time.Duration {
			if link == [2]string{"N3", "N2"} {
				return 600 * time.Millisecond // keeps N3 a learner for a while
			}
			return 0
		}
		n.moveToPartition(1, "N1")
		n.start("N1", "N2", "N3")
		if err := n.nodes["N1"].HandleAnnouncement([]byte(`{"server":"N3","size":3,"level":3,"clock":1,"founder":"N1"}`)); err != nil {
			t.Fatal(err)
		}
		for n.nodes["N3"].State().Leader != "N2" {
			n.wait(10 * time.Millisecond)
		}
		n.moveToPartition(0, "N1")
		n.wait(15 * time.Second)
		if leader := n.leader("N1", "N2", "N3"); leader != "N1" {
			t.Errorf("the leader is %s, want N1", leader)
		}
	})
}

// A route stalls while the meta group forms, for so long that a server gives the group up. It joins the same group
// again afterwards, at whatever step of joining the stall began.
func TestStallDuringBootstrap(t *testing.T) {
	const hop, stall = 20 * time.Millisecond, 15 * time.Second
	for begin := 400 * time.Millisecond; begin < 1200*time.Millisecond; begin += 2 * hop {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, 3)
			defer n.wait(time.Second) // for the messages under way
			defer n.stopAll()
			from := time.Now().Add(begin)
			n.latency = func(link [2]string) time.Duration {
				if link[0] == "N1" && time.Now().After(from) {
					return max(hop, time.Until(from.Add(stall)))
				}
				return hop
			}
			n.start("N1", "N2", "N3")
			n.wait(stall + 20*time.Second)
			t.Log("the stall began after", begin)
			n.leader("N1", "N2", "N3")
		})
	}
}

// A server of a release before the last one is named in the log, and does not become a member. [JC-115]
func TestOldServerIsRefused(t *testing.T) {
	for release, announcement := range map[string]string{
		"0.5.0": `{"server":"N3","size":3,"level":2}`,
		"0.6.0": `{"server":"N3","size":3,"level":3,"proxy":true}`,
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, 3)
			defer n.stopAll()
			n.start("N1", "N2")
			n.wait(15 * time.Second)
			if err := n.nodes["N1"].HandleAnnouncement([]byte(announcement)); err != nil {
				t.Fatal(err)
			}
			n.wait(time.Second)
			if !n.logs["N1"].Has(`server "N3" runs a version of midge that is too old`) {
				t.Errorf("%s: the log has only %q", release, n.logs["N1"].Lines())
			}
			if others := n.nodes["N1"].State().OtherServers("N1"); len(others) != 1 {
				t.Errorf("%s: the other servers are %q", release, others)
			}
		})
	}
}

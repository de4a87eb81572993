package raft

import (
	"encoding/binary"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A group moves from N3 to N4, which is reachable but receives nothing. N3 stays a member meanwhile, so the
// group can still lose a server. [JC-38]
func TestOldReplicaStaysUntilNewOneCatchesUp(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	leader := w.leader(0)
	w.tickUntil(t, "known to N4", func() bool { _, ok := leader.host.diskIDOf("N4"); return ok })
	w.partitioned[0][3] = true
	w.desiredServers[0] = []string{"N1", "N2", "N4"}
	ticks := 0
	w.tickUntil(t, "five seconds later", func() bool { ticks++; return ticks > 50 })
	if members := leader.host.Group(groupName(0)).Members(); len(members) != 4 {
		t.Errorf("while N4 has nothing the members are %v", members)
	}
	w.stop(w.servers[1], false)
	if err := w.propose(leader, 0); err != nil {
		t.Fatal(err)
	}
	w.deliverUntilIdle(t)
	if w.stats.acked != 1 {
		t.Fatal("without N2 nothing is acknowledged")
	}
	w.partitioned[0][3] = false
	if err := w.start(1); err != nil {
		t.Fatal(err)
	}
	w.tickUntil(t, "moved", w.hasConverged)
}

// A group grows from one member to three, and one of the new servers is reachable but never responds. The other new
// server becomes a voter anyway, whichever of the two is added first. The silent server becomes a voter once it
// responds.
func TestGrowthDoesNotWaitForSilentLearner(t *testing.T) {
	for silent := 1; silent <= 2; silent++ {
		w := newCluster(t)
		w.desiredServers[0] = []string{"N1"}
		w.tickUntil(t, "alone", w.hasConverged)
		g := w.servers[0].host.Group(groupName(0))
		w.partitioned[0][silent] = true
		w.desiredServers[0] = []string{"N1", "N2", "N3"}
		ticks := w.tickUntil(t, "two voters", func() bool { return g.members.countVoters() == 2 && !g.members.isJoint() })
		if ticks > 2*memberTimeoutTicks {
			t.Errorf("with N%d silent it took %d ticks", silent+1, ticks)
		}
		if err := w.propose(w.servers[0], 0); err != nil {
			t.Fatal(err)
		}
		w.deliverUntilIdle(t)
		if w.stats.acked != 1 {
			t.Fatalf("with N%d silent nothing is acknowledged:%s", silent+1, w)
		}
		w.partitioned[0][silent] = false
		w.tickUntil(t, "three voters", func() bool { return w.hasConverged() && g.members.countVoters() == 3 })
	}
}

// N3 is down while the group grows to three. Once it is back with its disk, it makes a majority with either of the
// others. [JC-153]
func TestUnreachableServerBecomesAVoter(t *testing.T) {
	for lost := range 2 {
		w := newCluster(t)
		w.desiredServers[0] = []string{"N1"}
		w.tickUntil(t, "alone", w.hasConverged)
		w.stop(w.servers[2], false)
		wait := func(n int) { w.tickUntil(t, "later", func() bool { n--; return n < 0 }) }
		wait(2 * unreachableTicks)
		w.desiredServers[0] = []string{"N1", "N2", "N3"}
		wait(2 * memberTimeoutTicks)
		if err := w.propose(w.servers[0], 0); err != nil {
			t.Fatal(err)
		}
		wait(1)
		w.stop(w.servers[lost], false)
		wait(2 * electionTicks)
		if err := w.start(2); err != nil {
			t.Fatal(err)
		}
		survivor := w.servers[1-lost]
		w.tickUntil(t, "elected", func() bool { return w.leader(0) == survivor })
		w.tickUntil(t, "accepted", func() bool { return w.propose(survivor, 0) == nil })
		w.tickUntil(t, "acknowledged", func() bool { return w.stats.acked == 2 })
		if err := w.start(lost); err != nil {
			t.Fatal(err)
		}
		w.tickUntil(t, "equal", w.hasConverged)
	}
}

// A group shrinks from three members to one, and its leader is partitioned in the middle of that change. The leader
// alone is a majority of the new members but not of the old ones, so it acknowledges nothing until the partition heals.
func TestChangeOfMembersNeedsBothMajorities(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	leader := w.leader(0)
	g := leader.host.Group(groupName(0))
	before := g.Members()
	w.desiredServers[0] = []string{leader.name}
	w.applyDesiredServers()
	leader.host.Tick()
	for round := 0; slices.Equal(g.Members(), before); round++ {
		if round == 10 {
			t.Fatalf("the change does not begin:%s", w)
		}
		w.deliverOnce(t)
	}
	w.dropFrames(leader)
	for i := range w.servers {
		w.partitioned[0][i], w.partitioned[i][0] = true, true
	}
	if err := w.propose(leader, 0); err != nil {
		t.Fatal(err)
	}
	w.deliverUntilIdle(t)
	if w.stats.acked != 0 {
		t.Fatalf("the leader has acknowledged an entry alone, with the members %v", g.Members())
	}
	w.partitioned = [simServers][simServers]bool{}
	w.tickUntil(t, "acknowledged", func() bool { return w.stats.acked == 1 && len(g.Members()) == 1 })
}

// A server was removed from a group, and its log is gone. A leader that does not know of the removal sends a message to
// the server's old member ID. The server must not become that member again: without its log it would vote for any
// candidate.
func TestRemovedMemberIgnoresItsOldID(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	leader, removed := w.leader(0), w.servers[2]
	g, id := leader.host.Group(groupName(0)), removed.host.Group(groupName(0)).id
	w.desiredServers[0] = []string{"N1", "N2", "N4"}
	w.tickUntil(t, "moved", w.hasConverged)
	heartbeat := &pb.Message{Type: pb.MsgHeartbeat.Enum(), Term: new(g.term)}
	leader.host.send(leader.host.peer(removed.name), &framePart{kind: partMessage, group: g.name, to: id, from: g.id, message: heartbeat})
	w.partitioned[2][0] = true // so that the leader gets no response, and cannot report the removal again
	w.deliverUntilIdle(t)
	if back := removed.host.Group(g.name); back != nil {
		t.Errorf("member %d is back", back.id)
	}
}

// A read index request is confirmed even if the members that were to acknowledge it are removed meanwhile.
func TestReadIndexWhileShrinkingToOneMember(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	leader := w.leader(0)
	g := leader.host.Group(groupName(0))
	w.desiredServers[0] = []string{leader.name}
	g.SetDesiredServers(w.desiredServers[0])
	g.advanceMembership()
	// Request a read index at every step, so that one is pending when the last change is applied.
	send := leader.host.opt.Transport
	leader.host.opt.Transport = transportFunc(func(server string, frame []byte) {
		send.Send(server, frame)
		if len(g.members.list) > 1 {
			g.lastReadRequested++
			g.node.ReadIndex(binary.LittleEndian.AppendUint64(nil, g.lastReadRequested))
		}
	})
	w.tickUntil(t, "alone", func() bool { return len(g.members.list) == 1 })
	w.tickUntil(t, "all reads are confirmed", func() bool { return g.lastReadConfirmed == g.lastReadRequested })
}

type transportFunc func(server string, frame []byte)

func (f transportFunc) Send(server string, frame []byte) { f(server, frame) }

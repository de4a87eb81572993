package raft

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// A replica is sent a well-formed entry that makes etcd/raft panic, because it removes all members. The panic ends only
// that replica, with an error. The server's other group continues, and so do the other replicas.
func TestRaftPanicEndsOneGroup(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	leader, victim := w.leader(0), w.servers[2]
	from, to := leader.host.Group(groupName(0)), victim.host.Group(groupName(0))
	change := &pb.ConfChangeV2{}
	for _, m := range from.Members() {
		change.Changes = append(change.Changes, &pb.ConfChangeSingle{Type: pb.ConfChangeRemoveNode.Enum(), NodeId: &m.ID})
	}
	data, err := proto.Marshal(change)
	if err != nil {
		t.Fatal(err)
	}
	last := to.log.LastPosition()
	next := last.Index + 1
	leader.host.send(from.findPeer(to.id), &framePart{kind: partMessage, group: from.name, to: to.id, from: from.id, message: &pb.Message{
		Type: pb.MsgApp.Enum(), Term: &last.Term, LogTerm: &last.Term, Index: &last.Index, Commit: &next,
		Entries: []*pb.Entry{{Type: pb.EntryConfChangeV2.Enum(), Term: &last.Term, Index: &next, Data: data}},
	}})
	w.partitioned[2][0] = true // keep the leader from getting a response to an entry that it never had
	w.deliverUntilIdle(t)
	w.partitioned[2][0] = false
	if victim.machines[0].endErr == nil || victim.host.Err() != nil {
		t.Fatalf("the replica has ended with %v, its server with %v", victim.machines[0].endErr, victim.host.Err())
	}
	for i := range simGroups {
		if err := w.propose(w.leader(i), i); err != nil {
			t.Fatal(err)
		}
	}
	w.tickUntil(t, "going on", func() bool { return w.stats.acked == simGroups && victim.machines[1].committedState.sum.count == 1 })
}

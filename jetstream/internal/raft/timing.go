package raft

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// entryCommitTiming records how one of the leader's entries gets committed. Only entries with traced messages are
// timed. [D-30]
type entryCommitTiming struct {
	index              uint64
	written, committed time.Time
	majority           []string
	report             func(written, committed time.Time, majority []string)
}

// TimeEntry asks for a report on the entry that is being proposed at index. Call it from the encode function of
// Propose. The report says when this server had written the entry, when a majority had, and which servers formed that
// majority, fastest first. It is made just before StateMachine.Committed, or never if leadership is lost first.
func (g *Group) TimeEntry(index uint64, report func(written, committed time.Time, majority []string)) {
	g.timed = append(g.timed, entryCommitTiming{index: index, report: report})
}

// recordAckTiming updates the timed entries after etcd/raft has processed m. The leader acknowledges its own writes
// with the same kind of message as its followers.
func (g *Group) recordAckTiming(m *pb.Message) {
	from := g.members.find(m.GetFrom())
	if m.GetType() != pb.MsgAppResp || from == nil || g.err != nil {
		return
	}
	now, match, commit := time.Now(), g.matchIndex(from.ID), g.node.BasicStatus().GetCommit()
	for i := 0; i < len(g.timed) && g.timed[i].index <= match; i++ {
		t := &g.timed[i]
		if from.ID == g.id && t.written.IsZero() {
			t.written = now
		}
		if !t.committed.IsZero() {
			continue
		}
		if from.Role&(Voter|Outgoing) != 0 && !slices.Contains(t.majority, from.Server) {
			t.majority = append(t.majority, from.Server)
		}
		if t.index <= commit {
			t.committed = now
		}
	}
}

// reportCommitTiming reports on the committed entry at index, if it is timed.
func (g *Group) reportCommitTiming(index uint64) {
	if len(g.timed) == 0 || g.timed[0].index != index {
		return
	}
	t := g.timed[0]
	g.timed = slices.Delete(g.timed, 0, 1)
	if t.committed.IsZero() { // a membership change has committed the entry, by making the majority smaller
		t.committed = time.Now()
	}
	t.report(t.written, t.committed, t.majority)
}

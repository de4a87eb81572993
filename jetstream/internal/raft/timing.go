package raft

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// entryCommitTiming records when one of the leader's entries was written and committed, and which servers formed the
// majority. Only entries with traced messages are timed. [D-30]
type entryCommitTiming struct {
	index              uint64
	written, committed time.Time
	majority           []string
	report             func(written, committed time.Time, majority []string)
}

// TrackCommitTiming measures how long the entry being proposed at index takes to commit. Call it from the encode
// function of Propose, or just before ProposeReserved. The report callback receives the time of the local write, the
// time at which a majority had the entry, and the servers in that majority, fastest first. The callback runs just
// before StateMachine.Committed, or never if leadership is lost first.
func (g *Group) TrackCommitTiming(index uint64, report func(written, committed time.Time, majority []string)) {
	g.timed = append(g.timed, entryCommitTiming{index: index, report: report})
}

// recordAckTiming records the acknowledgement m in the entries that TrackCommitTiming is measuring. It is called after
// etcd/raft has processed m. It also sees the leader's own writes, which are acknowledged with the same message type as
// a follower's.
func (g *Group) recordAckTiming(m *pb.Message) {
	from := g.members.find(m.GetFrom())
	if m.GetType() != pb.MsgAppResp || from == nil || g.err != nil {
		return
	}
	now := time.Now()
	match := g.matchIndex(from.ID)
	commit := g.node.BasicStatus().GetCommit()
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

// reportCommitTiming calls the callback that was passed to TrackCommitTiming for the committed entry at index, if there
// is one.
func (g *Group) reportCommitTiming(index uint64) {
	if len(g.timed) == 0 || g.timed[0].index != index {
		return
	}
	t := g.timed[0]
	g.timed = slices.Delete(g.timed, 0, 1)
	if t.committed.IsZero() { // the entry was committed because a membership change lowered the quorum
		t.committed = time.Now()
	}
	t.report(t.written, t.committed, t.majority)
}

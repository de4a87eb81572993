package raft

import pb "go.etcd.io/raft/v3/raftpb"

// SpaceLimiter is a state machine that can refuse entries when its server is short of disk space.
type SpaceLimiter interface {
	// HasSpaceForEntry reports whether a follower may append an entry to its log. A refused entry is treated as lost in
	// transit, so the leader sends it again.
	HasSpaceForEntry(entry []byte) bool
	// IsDiskFull reports whether another server is known to be short of disk space. The leader does not delay log
	// compaction for such a server, because the server cannot catch up from the log anyway. It would get stuck at the
	// first entry that adds data, even if a later entry frees space.
	IsDiskFull(server string) bool
}

// truncateToAcceptedEntries truncates a MsgApp before the first new entry that the state machine does not accept. It
// returns false if this leaves no entries, in which case the message must be dropped.
func (g *Group) truncateToAcceptedEntries(m *pb.Message) bool {
	l, ok := g.stateMachine.(SpaceLimiter)
	if !ok {
		return true
	}
	for i, e := range m.GetEntries() {
		if term, known := g.log.Term(e.GetIndex()); (known && term == e.GetTerm()) || e.GetIndex() <= g.applied {
			continue
		}
		if e.GetType() == pb.EntryNormal && len(e.GetData()) > 0 && !l.HasSpaceForEntry(e.GetData()) {
			m.Entries = m.Entries[:i]
			return i > 0
		}
	}
	return true
}

// isMemberDiskFull reports whether a member's server is known to be short of space.
func (g *Group) isMemberDiskFull(m *Member) bool {
	l, ok := g.stateMachine.(SpaceLimiter)
	return ok && l.IsDiskFull(m.Server)
}

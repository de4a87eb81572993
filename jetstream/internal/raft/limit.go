package raft

import pb "go.etcd.io/raft/v3/raftpb"

// Limiter is a state machine whose server may have no space for some entries.
type Limiter interface {
	// Accepts reports whether a follower may append an entry to its log. If not, the entry counts as lost
	// on its way, and the leader sends it again.
	Accepts(entry []byte) bool
	// IsFull reports whether another server is known to be short of space. A leader does not keep its log for
	// that server, which could not store the entries that precede a later removal.
	IsFull(server string) bool
}

// limitEntries truncates a MsgApp before the first new entry that the state machine does not accept, and
// reports whether anything is left of it.
func (g *Group) limitEntries(m *pb.Message) bool {
	l, ok := g.machine.(Limiter)
	if !ok {
		return true
	}
	for i, e := range m.GetEntries() {
		if term, known := g.log.Term(e.GetIndex()); known && term == e.GetTerm() || e.GetIndex() <= g.applied {
			continue
		}
		if e.GetType() == pb.EntryNormal && len(e.GetData()) > 0 && !l.Accepts(e.GetData()) {
			m.Entries = m.Entries[:i]
			return i > 0
		}
	}
	return true
}

// isFull reports whether a member's server is known to be short of space.
func (g *Group) isFull(m *Member) bool {
	l, ok := g.machine.(Limiter)
	return ok && l.IsFull(m.Server)
}

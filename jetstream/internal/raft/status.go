package raft

import (
	"time"

	etcdraft "go.etcd.io/raft/v3"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
)

// Status is what a member knows of its group, for monitoring.
type Status struct {
	State      string // LEADER, FOLLOWER or CANDIDATE
	Term       uint64
	Vote       string        // the server that got this one's vote in the term
	Leader     string        // "" if none is known
	Led        time.Duration // since Leader last changed
	EverLed    bool
	Committed  uint64
	Applied    uint64
	First      uint64       // in this member's log
	Last       journal.Mark // in this member's log
	CatchingUp bool
	Voters     int
	Changing   bool       // members are being changed
	Stuck      bool       // there is no leader, and too many members are lost to elect one
	Progress   []Progress // of the others
}

// Status returns what this member knows of the group.
func (g *Group) Status() Status {
	st := g.node.BasicStatus()
	s := Status{
		State: "FOLLOWER", Term: st.GetTerm(), Leader: g.leader, EverLed: g.log.Last().Term > 1 || g.leader != "", Led: time.Duration(g.host.ticks-g.leaderSince) * TickInterval,
		Committed: st.GetCommit(), Applied: g.applied, First: g.log.Base().Index + 1, Last: g.log.Last(), CatchingUp: g.catchUp.needed, Voters: g.members.countVoters(), Changing: g.members.isJoint(), Stuck: g.leader == "" && g.lacksMajority(), Progress: g.Progress(),
	}
	switch st.RaftState {
	case etcdraft.StateLeader:
		s.State = "LEADER"
	case etcdraft.StateCandidate, etcdraft.StatePreCandidate:
		s.State = "CANDIDATE"
	}
	if m := g.members.find(st.GetVote()); m != nil {
		s.Vote = m.Server
	}
	return s
}

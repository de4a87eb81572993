package raft

import (
	"time"

	etcdraft "go.etcd.io/raft/v3"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
)

// Status is a member's view of its group, for monitoring.
type Status struct {
	State           string // LEADER, FOLLOWER or CANDIDATE
	Term            uint64
	Vote            string        // the server that this member voted for in the current term
	Leader          string        // "" if none is known
	LeaderAge       time.Duration // time since Leader last changed
	EverHadLeader   bool
	Committed       uint64              // the commit index
	Applied         uint64              // the index of the last applied entry
	FirstIndex      uint64              // the first index in this member's log
	Last            journal.LogPosition // the last entry in this member's log
	CatchingUp      bool                // this member needs a snapshot before it can apply entries
	Voters          int
	ChangingMembers bool       // a membership change is in progress
	LacksMajority   bool       // there is no leader, and too many members are lost to elect one
	Progress        []Progress // the progress of the other members
}

// Status returns this member's view of the group.
func (g *Group) Status() Status {
	st := g.node.BasicStatus()
	s := Status{
		State: "FOLLOWER", Term: st.GetTerm(), Leader: g.leader, EverHadLeader: g.log.LastPosition().Term > 1 ||
			g.leader != "", LeaderAge: time.Duration(g.host.ticks-g.leaderSince) * TickInterval,
		Committed: st.GetCommit(), Applied: g.applied, FirstIndex: g.log.LastCompacted().Index + 1, Last: g.log.LastPosition(), CatchingUp: g.catchUp.needed,
		Voters: g.members.countVoters(), ChangingMembers: g.members.isJoint(), LacksMajority: g.leader == "" && g.LacksMajority(), Progress: g.Progress(),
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

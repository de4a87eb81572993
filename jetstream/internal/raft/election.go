package raft

import (
	etcdraft "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// A change of leader loses the input that is on its way to the old leader, whereas a stall only delays it. So a closed
// connection starts an election at once, and mere silence is waited out. etcd/raft has one timeout for silence, for the
// retry of an election and for a leadership transfer. It is kept short, and etcd/raft's clock stands still during the
// wait. [JC-154]

// SilenceTimeout is how long a follower waits for a leader whose connections are open. The followers of a nats-server
// wait about as long, and so do clients for a response.
const SilenceTimeout = silenceTicks * TickInterval

const (
	silenceTicks = 50
	// quorumTicks is how long a leader waits for a majority whose connections are open. The followers may still hear
	// it, or be too few to elect another leader, so an earlier step-down would only lose input.
	quorumTicks = 2 * silenceTicks
)

// tickSilence counts a tick without contact. It reports whether etcd/raft's clock must stand still for this tick.
func (g *Group) tickSilence() (isWaiting bool) {
	if g.leads {
		return g.awaitQuorum()
	}
	g.setSilentTicks(g.silentTicks + 1)
	if g.readyState.Lead == etcdraft.None || g.readyState.Lead == g.id {
		return false
	}
	// A candidate may have seen connections close that this server, in another cluster, does not have.
	if g.silentTicks >= silenceTicks || (g.hasHeardCandidate && g.silentTicks >= electionTicks) {
		g.replaceLeader()
	}
	return true
}

// awaitQuorum is tickSilence on the leader.
func (g *Group) awaitQuorum() (isWaiting bool) {
	var voters, active, connected int
	g.node.WithProgress(func(id uint64, kind etcdraft.ProgressType, pr tracker.Progress) {
		if kind != etcdraft.ProgressTypePeer {
			return
		}
		voters++
		p := g.findPeer(id)
		if id == g.id || (pr.RecentActive && p != nil && !p.unreachable) {
			active++
		}
		// A follower whose snapshot waits for a commit is not worth waiting for, because it waits for this leader.
		if id == g.id || (p != nil && !p.isClosed && !g.awaitsCommitForSnapshot(id)) {
			connected++
		}
	})
	if 2*active > voters {
		g.noteContact()
		return false
	}
	g.setSilentTicks(g.silentTicks + 1)
	// Once its clock runs again, etcd/raft takes an election timeout to step down.
	if 2*connected <= voters || g.silentTicks > quorumTicks-electionTicks {
		return false
	}
	g.sendToFollowers(&pb.Message{Type: pb.MsgHeartbeat.Enum(), Term: new(g.term), Index: new(g.applied)})
	return true
}

// noteContact records that this member has heard from its leader or, if it leads, from a majority.
func (g *Group) noteContact() {
	g.hasHeardCandidate = false
	g.setSilentTicks(0)
}

func (g *Group) setSilentTicks(ticks int) {
	g.silentTicks = ticks
	if w, ok := g.stateMachine.(ContactWatcher); ok {
		w.SetCutOff(ticks >= silenceTicks)
	}
}

// noteCandidate is called with each request for a pre-vote.
func (g *Group) noteCandidate(m *pb.Message) {
	st := g.node.BasicStatus()
	if m.GetTerm() <= st.GetTerm() {
		return
	}
	g.hasHeardCandidate = true
	// etcd/raft ignores candidates while it has a leader, even if that leader has stepped down since, and is the
	// candidate.
	if m.GetFrom() == st.Lead {
		g.callRaftRecoveringPanic(g.node.ForgetLeader)
	}
}

// resign tells the followers that the group stops on its leader, whose connections stay open. A request for a pre-vote
// shows that its sender no longer leads, and changes no term.
func (g *Group) resign() {
	g.sendToFollowers(&pb.Message{Type: pb.MsgPreVote.Enum(), Term: new(g.term + 1)})
}

// sendToFollowers sends a message without involving etcd/raft.
func (g *Group) sendToFollowers(message *pb.Message) {
	for i := range g.members.list {
		m := &g.members.list[i]
		if p := g.findPeer(m.ID); p != nil {
			g.host.send(p, &framePart{kind: partMessage, group: g.name, to: m.ID, from: g.id, message: message})
		}
	}
}

// replaceLeader makes this follower forget its leader, and starts an election.
func (g *Group) replaceLeader() {
	g.callRaftRecoveringPanic(g.node.ForgetLeader)
	g.campaignTicksLeft = electionTicks
	g.campaignSoon()
	g.queueForProcessing()
}

// campaignAgainIfDefeated starts the next election if ready shows that a majority has rejected this candidate, and no
// leader is known. After a split vote, etcd/raft would wait for another election timeout.
func (g *Group) campaignAgainIfDefeated(ready *etcdraft.Ready) {
	hasGivenUp := g.readyState.RaftState == etcdraft.StateCandidate && ready.RaftState == etcdraft.StateFollower
	isSameTerm := ready.HardState == nil || ready.GetTerm() == g.readyTerm
	if hasGivenUp && isSameTerm && ready.Lead == etcdraft.None {
		g.campaignTicksLeft = electionTicks
	}
}

// campaignSoon starts an election after the leader was lost, without waiting for the election timeout. To avoid split
// votes, the remaining voters campaign in rotation, one per tick.
func (g *Group) campaignSoon() {
	if g.campaignTicksLeft == 0 || g.err != nil {
		return
	}
	g.campaignTicksLeft--
	st := g.node.BasicStatus()
	if st.Lead != etcdraft.None || st.RaftState == etcdraft.StateLeader {
		g.campaignTicksLeft = 0
		return
	}
	turn, voters := 0, 0
	for i := range g.members.list {
		m := &g.members.list[i]
		if m.Role&Voter == 0 || !g.host.canReach(m) {
			continue
		}
		if m.ID == g.id {
			turn = voters
		}
		voters++
	}
	if voters > 0 && (electionTicks-1-g.campaignTicksLeft)%voters == turn && g.mayCampaign() {
		g.callRaftRecoveringPanic(g.node.Campaign)
	}
}

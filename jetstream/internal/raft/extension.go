package raft

import (
	etcdraft "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// A change of leader loses the input that the old leader has not committed. That does little harm if the senders learn
// of it, so a silent leader is usually replaced quickly. A state machine whose senders do not learn of it asks for an
// extended election timeout, and its leader then outlasts a short stall of the network. A leader whose connections are
// closed is replaced at once in either case. [JC-154]
//
// The leader's heartbeats say how many ticks of the extension are left. They use the field LogTerm, which etcd/raft and
// older versions of this package ignore in a heartbeat.

const (
	// extendedTicks is the extended election timeout. It leaves a second for the election before clients' requests time
	// out.
	extendedTicks = 40
	// unrivaledTicks takes its place for a leader without whom the connected voters have no majority. Its step-down
	// would lose input, and let nobody else lead.
	unrivaledTicks = 100
	// extensionRequestTicks is how long a state machine's request holds. Time in which the group is quiesced does not
	// count.
	extensionRequestTicks = 36_000
)

// timeoutExtension is the state of a group's extended election timeout. It is cleared when the leader changes.
type timeoutExtension struct {
	requestTicksLeft   int // on the leader
	ticksWithoutQuorum int // on the leader
	ticksLeft          int // on a follower: until it may give up its leader
}

// tickExtension advances the extension by a tick. It reports whether etcd/raft's clock must stand still for this tick.
func (g *Group) tickExtension() (isExtended bool) {
	if g.leads {
		return g.tickLeaderExtension()
	}
	x := &g.extension
	if x.ticksLeft == 0 {
		return false
	}
	x.ticksLeft--
	if x.ticksLeft == 0 && !g.host.canReach(g.members.find(g.readyState.Lead)) {
		g.replaceLeader()
	}
	return true
}

func (g *Group) tickLeaderExtension() (isExtended bool) {
	x := &g.extension
	x.requestTicksLeft = max(x.requestTicksLeft-1, 0)
	if e, ok := g.stateMachine.(TimeoutExtender); ok && e.TakeExtensionRequest() {
		x.requestTicksLeft = extensionRequestTicks
	}
	timeout := 0
	if x.requestTicksLeft > 0 {
		timeout = g.chooseQuorumTimeout()
	}
	if timeout == 0 {
		x.ticksWithoutQuorum = 0
		return false
	}
	x.ticksWithoutQuorum++
	// Once its clock runs again, etcd/raft takes an election timeout to step down.
	if x.ticksWithoutQuorum > timeout-electionTicks {
		return false
	}
	g.sendHeartbeats(g.countExtensionTicks())
	return true
}

// chooseQuorumTimeout returns how many ticks this leader waits in all for a majority to respond. It returns 0 if one
// has responded lately, or if none is connected.
func (g *Group) chooseQuorumTimeout() int {
	var voters, active, connected int
	g.node.WithProgress(func(id uint64, kind etcdraft.ProgressType, pr tracker.Progress) {
		if kind != etcdraft.ProgressTypePeer {
			return
		}
		voters++
		if id == g.id || pr.RecentActive {
			active++
		}
		if p := g.findPeer(id); id == g.id || (p != nil && !p.isClosed) {
			connected++
		}
	})
	switch majority := voters/2 + 1; {
	case active >= majority || connected < majority:
		return 0
	case connected == majority:
		return unrivaledTicks
	}
	return extendedTicks
}

// countExtensionTicks returns how long the followers are to wait for this leader.
func (g *Group) countExtensionTicks() uint64 {
	if g.extension.requestTicksLeft == 0 {
		return 0
	}
	return uint64(max(extendedTicks-g.extension.ticksWithoutQuorum, 0))
}

// noteExtension is called with each heartbeat of the leader.
func (g *Group) noteExtension(heartbeat *pb.Message) {
	g.extension.ticksLeft = int(min(heartbeat.GetLogTerm(), extendedTicks))
}

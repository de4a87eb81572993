package cluster

import (
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// majority returns the smallest number that is more than half of size.
func majority(size int) int { return size/2 + 1 }

// chooseBootstrapServer returns the server that should bootstrap the meta group, as seen by a server that has no meta
// group. It prefers a server that has already bootstrapped a group, and otherwise picks the name that sorts first. It
// returns "" while too few servers are present, or if a meta group is already in use.
func chooseBootstrapServer(self *Peer, others []*Peer) string {
	free, bootstrapped := []string{self.Server}, []string(nil)
	for _, o := range others {
		if o.MetaUsable {
			// A meta group is in use already, and its leader will add this server.
			return ""
		}
		if o.ClusterSize != self.ClusterSize {
			continue
		}
		switch {
		case o.MetaGroup == "":
			free = append(free, o.Server)
		case o.BootstrapServer == o.Server:
			bootstrapped = append(bootstrapped, o.Server)
		}
	}
	switch {
	case len(bootstrapped) > 0:
		return slices.Min(bootstrapped)
	case len(free) < majority(self.ClusterSize):
		return ""
	}
	return slices.Min(free)
}

// mayBootstrap reports whether a majority of all servers has chosen this one as the bootstrap server.
func mayBootstrap(self *Peer, others []*Peer) bool {
	if self.BootstrapServer != self.Server {
		return false
	}
	votes := 1
	for _, o := range others {
		if o.MetaGroup == "" && o.ClusterSize == self.ClusterSize && o.BootstrapServer == self.Server {
			votes++
		}
	}
	return votes >= majority(self.ClusterSize)
}

// mayJoinMetaGroup reports whether a server without a meta group may join the named meta group. The group must either
// be in use, or be the group of the bootstrap server that this server has chosen.
func mayJoinMetaGroup(self *Peer, others []*Peer, group string) bool {
	return slices.ContainsFunc(others, func(o *Peer) bool {
		return o.MetaGroup == group && (o.MetaUsable || o.Server == self.BootstrapServer)
	})
}

// hasEnoughVoters reports whether a new meta group has enough voters to start accepting assignments. It needs a
// majority of the expected number of servers, which the size argument gives.
func hasEnoughVoters(size int, members []raft.Member) bool {
	return countVoters(members) >= majority(size)
}

// anyPeerReportsMetaUsable reports whether another server announces that this server's meta group is in use (accepts
// assignments). An announcement is ignored if it reports more voters than this server knows of.
//
// This check complements hasEnoughVoters, which only counts voters. After servers were removed, a working group may
// have fewer voters than a majority of the configured cluster size.
func anyPeerReportsMetaUsable(self *Peer, members []raft.Member, others []*Peer) bool {
	return slices.ContainsFunc(others, func(o *Peer) bool {
		return o.MetaUsable && o.MetaGroup == self.MetaGroup && o.NumVoters > 0 && o.NumVoters <= countVoters(members)
	})
}

// countVoters returns the number of voters, which excludes members that are still joining.
func countVoters(members []raft.Member) (n int) {
	for _, m := range members {
		if m.Role&raft.Voter != 0 {
			n++
		}
	}
	return n
}

// allAreVoters reports whether all the other servers are voting members.
func allAreVoters(members []raft.Member, others []*Peer) bool {
	return !slices.ContainsFunc(others, func(o *Peer) bool { return !isVoter(members, o.Server) })
}

// isVoter reports whether the named server is a voting member.
func isVoter(members []raft.Member, server string) bool {
	return slices.ContainsFunc(members, func(m raft.Member) bool { return m.Server == server && m.Role&raft.Voter != 0 })
}

// isMetaGroupAbandoned reports whether a server must leave its meta group because the group cannot make progress.
// hadLeader is true if the group has recently had a leader.
//
// If the group has committed an entry, then any majority of all servers includes a server that has the entry and knows
// that the group is in use. So leaving loses nothing in these cases:
//
//   - A majority is present, and none of its servers knows the group to be in use.
//   - Most members of the group have moved to another meta group.
//   - This server bootstrapped the group, and knows that it never had enough voters to be used.
func isMetaGroupAbandoned(self *Peer, others []*Peer, members []raft.Member, hadLeader bool) bool {
	if mayYieldToCompetingGroup(self, others, members) && slices.ContainsFunc(others, self.losesBootstrapRaceTo) {
		return true
	}
	// A server that has just joined a working group does not count it as in use yet. It must not leave again because
	// the servers of its former group have yet to follow.
	isWorking := slices.ContainsFunc(others, func(o *Peer) bool { return o.MetaGroup == self.MetaGroup && o.MetaUsable && !o.Leaderless })
	left, usable := 0, self.MetaUsable
	for _, o := range others {
		usable = usable || (o.MetaUsable && o.MetaGroup == self.MetaGroup)
		if o.MetaGroup != self.MetaGroup && o.MetaUsable {
			if !self.MetaUsable && !isWorking {
				return true
			}
			if isVoter(members, o.Server) {
				left++
			}
		}
	}
	if usable {
		return 2*left > len(members)
	}
	return !hadLeader && 1+len(others) >= majority(self.ClusterSize)
}

// mayYieldToCompetingGroup reports whether this server has bootstrapped a meta group that cannot come into use without
// it.
func mayYieldToCompetingGroup(self *Peer, others []*Peer, members []raft.Member) bool {
	if self.MetaUsable || self.BootstrapServer != self.Server {
		return false
	}
	// A learner may be about to become a voter, and could then elect a leader together with the other voters.
	hasLearners := slices.ContainsFunc(others, func(o *Peer) bool { return o.MetaGroup == self.MetaGroup && !isVoter(members, o.Server) })
	return self.NumVoters == 1 || (self.NumVoters > 1 && !hasLearners && self.NumVoters < majority(self.ClusterSize))
}

// losesBootstrapRaceTo reports whether peer must give up its new meta group in favor of a competing group that server o
// has bootstrapped. The group with more voters wins, and among equals the one whose bootstrap server sorts first.
func (peer *Peer) losesBootstrapRaceTo(o *Peer) bool {
	if o.BootstrapServer != o.Server || o.MetaGroup == "" || o.MetaGroup == peer.MetaGroup {
		return false
	}
	return o.NumVoters > peer.NumVoters || (o.NumVoters == peer.NumVoters && o.Server < peer.Server)
}

// mustJoinLargerMeta reports whether this server must leave its working meta group for a larger working one. Two such
// groups exist if two systems each bootstrapped a meta group before they were linked.
//
// A larger group without a leader is ignored, because it may never elect one. Most of its members may have lost their
// data and then formed this server's group.
func mustJoinLargerMeta(self *Peer, others []*Peer) bool {
	return self.MetaUsable && slices.ContainsFunc(others, func(o *Peer) bool {
		hasWorkingGroup := o.MetaUsable && !o.Leaderless && o.MetaGroup != ""
		if !hasWorkingGroup || o.MetaGroup == self.MetaGroup {
			return false
		}
		return o.NumVoters > self.NumVoters || (o.NumVoters == self.NumVoters && o.MetaGroup < self.MetaGroup)
	})
}

// metaGroupPrefix is the prefix of the names of meta groups.
const metaGroupPrefix = "list-"

func isMetaGroup(group string) bool { return strings.HasPrefix(group, metaGroupPrefix) }

const (
	// assignmentGrace is how long AwaitMetaLeader leaves the named server to have its streams assigned.
	assignmentGrace = 3 * time.Second
	// metaTimeout is the longest time that AwaitMetaLeader waits when it is given a server name.
	metaTimeout = time.Minute
)

// AwaitMetaLeader waits until the meta group has a leader. Given a server name, it also waits for that server to be
// online for a few seconds, so that the server's streams can be assigned. AwaitMetaLeader gives up after a timeout, but
// still returns true. It returns false only if stop is closed.
func (node *Node) AwaitMetaLeader(server string, stop <-chan struct{}) bool {
	timeout, grace := metaTimeout, assignmentGrace
	if server == "" {
		timeout, grace = metaTimeout/6, 0
	}
	isReady := func(st *State) bool { return st.Usable && st.Leader != "" && (server == "" || st.IsPresent(server)) }
	if node.AwaitState(timeout, stop, isReady) && grace > 0 {
		select {
		case <-time.After(grace):
		case <-stop:
		}
	}
	select {
	case <-stop:
		return false
	default:
		return true
	}
}

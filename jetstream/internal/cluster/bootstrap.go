package cluster

import (
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// majority returns the smallest number that is more than half of size.
func majority(size int) int { return size/2 + 1 }

// chooseBootstrapServer returns the server that should bootstrap the meta group, in the view of a server
// without one: a server that has already bootstrapped one, or else the first by name. It returns "" while too
// few servers are present, or if a meta group is already in use.
func chooseBootstrapServer(self *Peer, others []*Peer) string {
	free, bootstrapped := []string{self.Server}, []string(nil)
	for _, o := range others {
		switch {
		case o.Usable:
			return "" // this server will be added to that meta group
		case o.Size != self.Size:
		case o.MetaGroup == "":
			free = append(free, o.Server)
		case o.BootstrapServer == o.Server:
			bootstrapped = append(bootstrapped, o.Server)
		}
	}
	switch {
	case len(bootstrapped) > 0:
		return slices.Min(bootstrapped)
	case len(free) < majority(self.Size):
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
		if o.MetaGroup == "" && o.Size == self.Size && o.BootstrapServer == self.Server {
			votes++
		}
	}
	return votes >= majority(self.Size)
}

// mayJoin reports whether a server without a meta group may join the given one: the group must be in use, or
// belong to the chosen bootstrap server.
func mayJoin(self *Peer, others []*Peer, group string) bool {
	return slices.ContainsFunc(others, func(o *Peer) bool {
		return o.MetaGroup == group && (o.Usable || o.Server == self.BootstrapServer)
	})
}

// isUsable reports whether the members include a majority of all servers as voters.
func isUsable(size int, members []raft.Member) bool { return countVoters(members) >= majority(size) }

// isUsedByOthers reports whether another server uses this server's meta group, with no more voters than this
// one knows of. After removals those may be fewer than a majority of the configured servers.
func isUsedByOthers(self *Peer, members []raft.Member, others []*Peer) bool {
	return slices.ContainsFunc(others, func(o *Peer) bool {
		return o.Usable && o.MetaGroup == self.MetaGroup && o.Members > 0 && o.Members <= countVoters(members)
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
	return !slices.ContainsFunc(others, func(o *Peer) bool {
		return !slices.ContainsFunc(members, func(m raft.Member) bool { return m.Server == o.Server && m.Role&raft.Voter != 0 })
	})
}

// isAbandoned reports whether a server must leave its meta group because the group cannot make progress. A
// majority of all servers knows every committed entry, and also that the group is in use. So nothing is lost
// if no server of a majority knows it to be in use, if most of its members have moved to another meta group,
// or if it never had another member.
func isAbandoned(self *Peer, others []*Peer, members []raft.Member, led bool) bool {
	if !self.Usable && self.BootstrapServer == self.Server && self.Members == 1 && slices.ContainsFunc(others, self.yieldsTo) {
		return true
	}
	left, usable := 0, self.Usable
	for _, o := range others {
		usable = usable || o.Usable && o.MetaGroup == self.MetaGroup
		if o.MetaGroup != self.MetaGroup && o.Usable {
			if !self.Usable {
				return true
			}
			if slices.ContainsFunc(members, func(m raft.Member) bool { return m.Server == o.Server && m.Role&raft.Voter != 0 }) {
				left++
			}
		}
	}
	if usable {
		return 2*left > len(members)
	}
	return !led && 1+len(others) >= majority(self.Size)
}

// yieldsTo reports whether a server that has bootstrapped a meta group, and is its only member, leaves it for
// the one that o has bootstrapped at the same time.
func (peer *Peer) yieldsTo(o *Peer) bool {
	return o.BootstrapServer == o.Server && o.MetaGroup != "" && o.MetaGroup != peer.MetaGroup && (o.Members > 1 || o.Members == 1 && o.Server < peer.Server)
}

// isSmaller reports whether this server must leave its meta group for a larger one, both being in use. That
// happens when two systems each bootstrapped one before they were linked. A leaderless group does not count:
// most of its members may have lost it and bootstrapped this server's group.
func isSmaller(self *Peer, others []*Peer) bool {
	return self.Usable && slices.ContainsFunc(others, func(o *Peer) bool {
		if !o.Usable || o.Leaderless || o.MetaGroup == "" || o.MetaGroup == self.MetaGroup {
			return false
		}
		return o.Members > self.Members || o.Members == self.Members && o.MetaGroup < self.MetaGroup
	})
}

// metaPrefix is the prefix of the names of meta groups.
const metaPrefix = "list-"

func isMetaGroup(group string) bool { return strings.HasPrefix(group, metaPrefix) }

const (
	// metaPollInterval is how often AwaitMeta checks.
	metaPollInterval = time.Second / 10
	// metaTimeout is how long it waits for a server.
	metaTimeout = time.Minute
)

// AwaitMeta waits until the meta group has a leader and, unless server is empty, that server has been present
// long enough for its streams to be assigned. It gives up after a timeout, and returns false only if stop is
// closed.
func (node *Node) AwaitMeta(server string, stop <-chan struct{}) bool {
	tick := time.NewTicker(metaPollInterval)
	defer tick.Stop()
	enough, timeout := 30, metaTimeout
	if server == "" {
		enough, timeout = 1, metaTimeout/6
	}
	for begin, ready := time.Now(), 0; ready < enough && time.Since(begin) < timeout; {
		select {
		case <-tick.C:
		case <-stop:
			return false
		}
		if st := node.State(); st.Usable && st.Leader != "" && (server == "" || st.IsPresent(server)) {
			ready++
		}
	}
	return true
}

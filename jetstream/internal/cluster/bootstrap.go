package cluster

import (
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// majority returns the smallest number that is more than half of size.
func majority(size int) int { return size/2 + 1 }

// chooseBootstrapServer returns the server that should begin the list, in the view of a server without one:
// a server that has already begun one, or else the first by name. It returns "" while too few
// servers are present, or if a list is already in use.
func chooseBootstrapServer(self *Peer, others []*Peer) string {
	free, began := []string{self.Server}, []string(nil)
	for _, o := range others {
		switch {
		case o.Usable:
			return "" // this server will be added to that list
		case o.Size != self.Size:
		case o.List == "":
			free = append(free, o.Server)
		case o.Founder == o.Server:
			began = append(began, o.Server)
		}
	}
	switch {
	case len(began) > 0:
		return slices.Min(began)
	case len(free) < majority(self.Size):
		return ""
	}
	return slices.Min(free)
}

// mayBootstrap reports whether a majority of all servers has chosen this one as the founder.
func mayBootstrap(self *Peer, others []*Peer) bool {
	if self.Founder != self.Server {
		return false
	}
	votes := 1
	for _, o := range others {
		if o.List == "" && o.Size == self.Size && o.Founder == self.Server {
			votes++
		}
	}
	return votes >= majority(self.Size)
}

// mayJoin reports whether a server without a list may join the given one: the list is in use, or
// the chosen founder has it.
func mayJoin(self *Peer, others []*Peer, list string) bool {
	return slices.ContainsFunc(others, func(o *Peer) bool {
		return o.List == list && (o.Usable || o.Server == self.Founder)
	})
}

// isUsable reports whether a majority of all servers belongs to a list.
func isUsable(size int, list []raft.Member) bool { return countVoters(list) >= majority(size) }

// isUsedByOthers reports whether another server has this one's list in use, with no more voters than this
// one knows of. After removals those may be fewer than a majority of the configured servers.
func isUsedByOthers(self *Peer, list []raft.Member, others []*Peer) bool {
	return slices.ContainsFunc(others, func(o *Peer) bool {
		return o.Usable && o.List == self.List && o.Members > 0 && o.Members <= countVoters(list)
	})
}

// countVoters returns how many servers belong to a list, not counting those that are still joining.
func countVoters(list []raft.Member) (n int) {
	for _, m := range list {
		if m.Role&raft.Voter != 0 {
			n++
		}
	}
	return n
}

// isWhole reports whether all servers that are there belong to a list.
func isWhole(list []raft.Member, others []*Peer) bool {
	return !slices.ContainsFunc(others, func(o *Peer) bool {
		return !slices.ContainsFunc(list, func(m raft.Member) bool { return m.Server == o.Server && m.Role&raft.Voter != 0 })
	})
}

// isAbandoned reports whether a server must give up its list because the list has no future.
// Whatever was agreed on in a list is known to a majority of all servers, and so is the fact that
// the list is in use. So nothing is lost if no server of a majority knows it to be in use, if most
// of its members have moved to another list, or if it never had another member.
func isAbandoned(self *Peer, others []*Peer, belong []raft.Member, led bool) bool {
	if !self.Usable && self.Founder == self.Server && self.Members == 1 && slices.ContainsFunc(others, self.yieldsTo) {
		return true
	}
	left, usable := 0, self.Usable
	for _, o := range others {
		usable = usable || o.Usable && o.List == self.List
		if o.List != self.List && o.Usable {
			if !self.Usable {
				return true
			}
			if slices.ContainsFunc(belong, func(m raft.Member) bool { return m.Server == o.Server && m.Role&raft.Voter != 0 }) {
				left++
			}
		}
	}
	if usable {
		return 2*left > len(belong)
	}
	return !led && 1+len(others) >= majority(self.Size)
}

// yieldsTo reports whether a server that has begun a list, and is alone in it, leaves it for the one that
// another server has begun at the same time.
func (peer *Peer) yieldsTo(o *Peer) bool {
	return o.Founder == o.Server && o.List != "" && o.List != peer.List && (o.Members > 1 || o.Members == 1 && o.Server < peer.Server)
}

// isSmaller reports whether this server must leave its list for a larger one, both being in use.
// That happens when two systems each began a list before they were linked. A list without a leader
// does not count: most of its members may have lost it and begun this server's list.
func isSmaller(self *Peer, others []*Peer) bool {
	return self.Usable && slices.ContainsFunc(others, func(o *Peer) bool {
		if !o.Usable || o.Leaderless || o.List == "" || o.List == self.List {
			return false
		}
		return o.Members > self.Members || o.Members == self.Members && o.List < self.List
	})
}

// metaPrefix begins the names of the groups that keep lists.
const metaPrefix = "list-"

func isMetaGroup(group string) bool { return strings.HasPrefix(group, metaPrefix) }

const (
	// lookInterval is how often AwaitMeta checks.
	lookInterval = time.Second / 10
	// metaTimeout is how long it waits for a server.
	metaTimeout = time.Minute
)

// AwaitMeta waits until there is a list and, unless server is empty, that server has been present
// long enough for its streams to be in the list. It gives up after a while, and returns false only
// if stop is closed.
func (node *Node) AwaitMeta(server string, stop <-chan struct{}) bool {
	tick := time.NewTicker(lookInterval)
	defer tick.Stop()
	enough, patience := 30, metaTimeout
	if server == "" {
		enough, patience = 1, metaTimeout/6
	}
	for begin, ready := time.Now(), 0; ready < enough && time.Since(begin) < patience; {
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

package cluster

import (
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/quorum"
)

// majority returns how many of so many servers are more than half.
func majority(size int) int { return size/2 + 1 }

// chooseFounder returns the server that a server without a list would have begin one, ""
// while too few are there or somebody has one already: one that has begun, or the first by
// name.
func chooseFounder(self *Member, others []*Member) string {
	free, began := []string{self.Server}, []string(nil)
	for _, o := range others {
		switch {
		case o.Usable:
			return "" // and is taken in there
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

// mayFound reports whether a majority of all servers would have this one begin the list.
func mayFound(self *Member, others []*Member) bool {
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

// mayJoin reports whether a server without a list belongs to the one that wants to take it
// in: it is in use, or the server has it that was chosen to begin it.
func mayJoin(self *Member, others []*Member, list string) bool {
	return slices.ContainsFunc(others, func(o *Member) bool {
		return o.List == list && (o.Usable || o.Server == self.Founder)
	})
}

// isUsable reports whether a majority of all servers belongs to a list.
func isUsable(size int, list []quorum.Member) bool { return countVoters(list) >= majority(size) }

// countVoters returns how many servers belong to a list; others are about to.
func countVoters(list []quorum.Member) (n int) {
	for _, m := range list {
		if m.Role&quorum.Voter != 0 {
			n++
		}
	}
	return n
}

// isWhole reports whether all servers that are there belong to a list.
func isWhole(list []quorum.Member, others []*Member) bool {
	return !slices.ContainsFunc(others, func(o *Member) bool {
		return !slices.ContainsFunc(list, func(m quorum.Member) bool { return m.Server == o.Server && m.Role&quorum.Voter != 0 })
	})
}

// isAbandoned reports whether a server has to give up the list that it has, because nothing will
// become of it. What was agreed on in a list is known to a majority of all servers, and so is
// that the list is in use. So nothing is lost if nobody in a majority has heard of that, or if
// most of its members have gone over to another list, or if nobody else has ever belonged to it.
func isAbandoned(self *Member, others []*Member, belong []quorum.Member, led bool) bool {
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
			if slices.ContainsFunc(belong, func(m quorum.Member) bool { return m.Server == o.Server && m.Role&quorum.Voter != 0 }) {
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
func (m *Member) yieldsTo(o *Member) bool {
	return o.Founder == o.Server && o.List != "" && o.List != m.List && (o.Members > 1 || o.Members == 1 && o.Server < m.Server)
}

// isSmaller reports whether this server has to leave its list, which is in use, for another one that is:
// two systems have begun one each before they were linked, and the larger list stays. One without a leader
// does not count: most of its members may have lost it, and begun this one.
func isSmaller(self *Member, others []*Member) bool {
	return self.Usable && slices.ContainsFunc(others, func(o *Member) bool {
		if !o.Usable || o.Leaderless || o.List == "" || o.List == self.List {
			return false
		}
		return o.Members > self.Members || o.Members == self.Members && o.List < self.List
	})
}

// listPrefix begins the names of the groups that keep lists.
const listPrefix = "list-"

func isList(group string) bool { return strings.HasPrefix(group, listPrefix) }

const (
	// lookInterval is how often AwaitList looks.
	lookInterval = time.Second / 10
	// listPatience is how long it waits for a server.
	listPatience = time.Minute
)

// AwaitList returns when there is a list and, unless its name is empty, a server has been there long
// enough for its streams to be in it, or when that takes too long. It returns false if stop is closed.
func (s *Site) AwaitList(server string, stop <-chan struct{}) bool {
	tick := time.NewTicker(lookInterval)
	defer tick.Stop()
	enough, patience := 30, listPatience
	if server == "" {
		enough, patience = 1, listPatience/6
	}
	for begin, ready := time.Now(), 0; ready < enough && time.Since(begin) < patience; {
		select {
		case <-tick.C:
		case <-stop:
			return false
		}
		if st := s.State(); st.Usable && st.Leader != "" && (server == "" || st.IsPresent(server)) {
			ready++
		}
	}
	return true
}

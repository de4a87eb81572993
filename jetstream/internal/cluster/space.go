package cluster

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// IsDiskFull reports whether a server has announced that its disk is full.
func (s *State) IsDiskFull(server string) bool {
	peer := s.findPresentPeer(server)
	return peer != nil && peer.Place.DiskFull
}

// Capacity returns a server's limit on one kind of storage, in bytes. It returns 0 if the server is offline, or announces no limit.
func (s *State) Capacity(server string, kind api.Storage) int64 {
	switch peer := s.findPresentPeer(server); {
	case peer == nil:
		return 0
	case kind == api.MemoryStorage:
		return max(peer.Place.MaxMemory, 0)
	default:
		return max(peer.Place.MaxDisk, 0)
	}
}

// HasFullDisk reports whether any server has announced that its disk is full.
func (s *State) HasFullDisk() bool {
	for i := range s.Present {
		if s.Present[i].Place.DiskFull {
			return true
		}
	}
	return false
}

// LacksSpace reports whether full disks keep a group on the given servers from storing messages. A group needs a majority
// of servers that are present and have disk space. If no disk is full, the result is false, however many servers are
// offline.
func (s *State) LacksSpace(servers []string) bool {
	able := 0
	for _, server := range servers {
		if s.IsPresent(server) && !s.IsDiskFull(server) {
			able++
		}
	}
	return able < majority(len(servers)) && slices.ContainsFunc(servers, s.IsDiskFull)
}

// AnnounceSelfNow sends this server's announcement to the other servers immediately, instead of waiting up to a second for
// the periodic one.
func (node *Node) AnnounceSelfNow() {
	node.driver.events.Push(func() {
		node.announceSelf()
		node.stateIsStale = true
	})
}

// JournalStallDuration returns how long the journal has been waiting for disk space, or 0 if it is not waiting.
func (node *Node) JournalStallDuration() time.Duration {
	if since := node.driver.stalledSince.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}

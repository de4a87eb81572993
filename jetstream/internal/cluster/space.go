package cluster

import (
	"math"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// IsDiskFull reports whether a server has announced that its disk is full.
func (s *State) IsDiskFull(server string) bool {
	peer := s.findPresentPeer(server)
	return peer != nil && peer.Place.DiskFull
}

// Room returns how many more bytes of a kind of storage a stream on the given servers may store, if each server holds
// used bytes. A limit that is set holds on every server. A default limit follows the disk, so like a full disk it stops
// the stream only if it leaves no majority. A server that is offline has no limit, and without any the result is
// math.MaxInt64. [JC-60]
func (s *State) Room(servers []string, kind api.Storage, used func(server string) int64) int64 {
	room := int64(math.MaxInt64)
	var buf [2 * api.MaxReplicas]int64
	byDefault := buf[:0]
	for _, server := range servers {
		peer := s.findPresentPeer(server)
		if peer == nil {
			continue
		}
		switch {
		case kind == api.MemoryStorage:
			if peer.Place.MaxMemory > 0 {
				room = min(room, peer.Place.MaxMemory-used(server))
			}
		case peer.Place.MaxDisk > 0:
			room = min(room, peer.Place.MaxDisk-used(server))
		case peer.Place.DefaultMaxDisk > 0:
			byDefault = append(byDefault, peer.Place.DefaultMaxDisk-used(server))
		}
	}
	if minority := len(servers) - majority(len(servers)); minority >= 0 && len(byDefault) > minority {
		slices.Sort(byDefault)
		room = min(room, byDefault[minority])
	}
	return room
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

// LacksSpace reports whether full disks keep a group on the given servers from storing messages. A group needs a
// majority of servers that are present and have disk space. If no disk is full, the result is false, however many
// servers are offline.
func (s *State) LacksSpace(servers []string) bool {
	able := 0
	for _, server := range servers {
		if s.IsPresent(server) && !s.IsDiskFull(server) {
			able++
		}
	}
	return able < majority(len(servers)) && slices.ContainsFunc(servers, s.IsDiskFull)
}

// AnnounceSelfNow sends this server's announcement to the other servers immediately, instead of waiting up to a second
// for the periodic one.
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

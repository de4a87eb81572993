package cluster

import (
	"slices"
	"time"
)

// IsDiskFull reports whether a server has announced that its disk is full.
func (s *State) IsDiskFull(server string) bool {
	peer := s.findPresent(server)
	return peer != nil && peer.Place.DiskFull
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

// LacksSpace reports whether full disks leave a group on some servers without a majority that can
// store messages.
func (s *State) LacksSpace(servers []string) bool {
	able := 0
	for _, server := range servers {
		if s.IsPresent(server) && !s.IsDiskFull(server) {
			able++
		}
	}
	return able < majority(len(servers)) && slices.ContainsFunc(servers, s.IsDiskFull)
}

// Announce sends this server's Place to the other servers now, rather than within a second.
func (node *Node) Announce() {
	node.driver.events.Push(func() {
		node.announceSelf()
		node.stale = true
	})
}

// Stalled returns for how long the journal has been waiting for space on the disk, 0 if it is not.
func (node *Node) Stalled() time.Duration {
	if since := node.driver.stalled.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}

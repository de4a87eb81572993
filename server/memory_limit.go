package server

import (
	"time"

	"github.com/dustin/go-humanize"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/memlimit"
)

// memoryLimitInterval is how often the container's limit is read. The kernel tells nobody of a change.
const memoryLimitInterval = time.Second

// followMemoryLimit adjusts the server whenever the memory limit of its container changes.
func (s *Server) followMemoryLimit() {
	if !memlimit.IsApplied() {
		return
	}
	known := memlimit.Container()
	s.goroutines.Go("memory limit", func() {
		group.Every(memoryLimitInterval, s.stopping, func() {
			limit := memlimit.Refresh()
			if limit == known || !s.reloadMu.TryLock() {
				return
			}
			defer s.reloadMu.Unlock()
			s.reloadJetStreamCapacity(s.getOpts())
			s.broker.ResizeLinkQueues()
			if limit == memlimit.None {
				s.log.Noticef("The container no longer has a memory limit")
			} else {
				s.log.Noticef("The container's memory limit is now %s", humanize.IBytes(uint64(limit)))
			}
			known = limit
		})
	})
}

// countStoreAsMemory counts JetStream's files against the container's limit if they are in memory.
func (s *Server) countStoreAsMemory(opts *Options) {
	if memlimit.CountStore(nearestExistingDir(s.effectiveStoreDir(opts))) && memlimit.IsLimited() {
		s.log.Noticef("JetStream's directory is in memory, so its files count against the container's memory limit")
	}
}

package file

// A store whose files are in memory takes little more than its messages do. A compaction costs it no I/O, and a server
// may have thousands of small ones. So it tolerates garbage in proportion to its messages, and not by the segment.

import (
	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/store/format"
)

// minMemoryGarbageBytes is the least garbage that is worth a checkpoint.
const minMemoryGarbageBytes = 4 << 10

// memoryGarbageDivisorLocked is usualGarbageDivisor for a store in memory.
func (s *Store) memoryGarbageDivisorLocked() int64 {
	if memlimit.Headroom() < int64(s.totals.Bytes) {
		return maxGarbageDivisor
	}
	return maxGarbageDivisor / 2
}

// toleratedGarbageLocked returns how many bytes of garbage are not worth a checkpoint, which takes time for each
// subject.
func (s *Store) toleratedGarbageLocked() int64 {
	return max(int64(s.totals.Bytes)/s.memoryGarbageDivisorLocked()/2, minMemoryGarbageBytes)
}

// wastesMemoryLocked reports whether a checkpoint and its compactions would free more than is tolerated.
func (s *Store) wastesMemoryLocked() bool {
	var waste int64
	for _, g := range s.obsoleteSegs {
		waste += g.end
	}
	divisor := s.memoryGarbageDivisorLocked()
	for _, g := range s.segs {
		if garbage := s.garbageBytesLocked(g); divisor*garbage >= g.end-format.DataStart && !g.damaged {
			waste += garbage
		}
	}
	return waste > s.toleratedGarbageLocked()
}

// HasOutgrownMaintenance reports whether a store in memory has been written so much since the last call of Maintain
// that the next should not wait for its usual time.
func (s *Store) HasOutgrownMaintenance() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	logged := s.loggedTotal - s.loggedAtIdleCheck
	return logged > s.toleratedGarbageLocked() && memlimit.ExceedsSlack(logged, 2*s.opt.SegmentBytes)
}

package jetstream

// This file frees the space of removed messages early, before the disk is full. [J-70]

import (
	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

const (
	// The disk is low on space if less than 1/lowSpaceDivisor of the space available to streams is free, and less than
	// maxLowSpace. That leaves room for a few commits and compactions at once. A clustered server adds its headroom.
	lowSpaceDivisor = 4
	maxLowSpace     = 64 << 20
	// maxReclaimSteps limits how long a stream's input waits. The steps free more than the largest commit takes.
	maxReclaimSteps = 32
	// maxReclaimBudget is enough for a whole segment.
	maxReclaimBudget = 16 << 20
	// memoryReclaimBudget is for a store in a tmpfs, where the copy takes memory three times over.
	memoryReclaimBudget = 4 << 20
)

// reclaimBudget returns how many bytes a compaction may write, or 0 if the disk is not low on space. It may use the
// reserve's scratch space.
func (e *Engine) reclaimBudget() int64 {
	if e.opts.FreeBytes == nil {
		return 0
	}
	free, used := e.opts.FreeBytes(e.stateDir), e.diskBytes.Load()
	if e.reserve.depleted.Load() { // FreeBytes does not know of disk quotas
		free = 0
	}
	low := min((free+used)/lowSpaceDivisor, maxLowSpace)
	if e.isClusterConfigured() {
		low += headroom(free, used)
	}
	if free >= low && memlimit.IsStoreCrowding() {
		return memoryReclaimBudget
	}
	if free >= low {
		return 0
	}
	scratch := max(e.reserve.fileBytes.Load()-e.opts.ReserveBytes, 0)
	return min(max(free+scratch, 1), maxReclaimBudget)
}

// reclaimSpace frees space while the disk is low on it. It begins with the stream first, unless that is nil.
func (e *Engine) reclaimSpace(first *stream.Stream) {
	steps, budget := 0, e.reclaimBudget()
	reclaim := func(s *stream.Stream) {
		for budget > 0 && steps < maxReclaimSteps && s.Reclaim(budget) {
			steps++
			if e.reserve.depleted.Load() {
				e.reserve.fillReserveFile()
			}
			budget = e.reclaimBudget()
		}
	}
	if first != nil {
		reclaim(first)
	}
	if budget > 0 {
		e.eachStream(reclaim)
	}
}

// ReclaimBudget implements stream.reclaimingHost.
func (acc *account) ReclaimBudget() int64 { return acc.engine.reclaimBudget() }

// ReclaimSpace implements stream.reclaimingHost.
func (acc *account) ReclaimSpace(first *stream.Stream) { acc.engine.reclaimSpace(first) }

package stream

import "sync/atomic"

const (
	// activeTicks is for how many ticks a stream counts as active. It takes three to free the memory
	// and close the files that a burst has used.
	activeTicks = 4
	// idleEvery says on which ticks idle streams get upkeep.
	idleEvery = 5
)

// pace decides on which ticks a stream gets upkeep: on each while it is active, and on every fifth
// while it is idle. A server may have thousands of idle streams, and looking at all of them each
// second would be most of its work. They cannot be left out altogether: reads open files and find
// damage without making a stream active. The zero value is an active stream.
type pace struct {
	idle atomic.Int32 // ticks since the last activity, up to activeTicks
}

// NoteActive records that the stream has done something, or has upkeep left. Any goroutine may call it.
func (p *pace) NoteActive() {
	if p.idle.Load() != 0 {
		p.idle.Store(0)
	}
}

// IsDue reports whether the stream gets upkeep on a tick. It is called once for each tick, which
// the server counts: idle streams share their ticks, so the others are short.
func (p *pace) IsDue(tick int) bool {
	if p.idle.Load() < activeTicks {
		p.idle.Add(1)
		return true
	}
	return tick%idleEvery == 0
}

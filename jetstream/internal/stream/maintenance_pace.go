package stream

import "sync/atomic"

const (
	// activeTicks is for how many ticks a stream counts as active. It takes three to free the memory
	// and close the files that a burst has used.
	activeTicks = 4
	// idleEvery is the number of ticks between maintenance runs of an idle stream.
	idleEvery = 5
)

// maintenancePace decides on which ticks a stream gets maintenance: on each while it is active, and on every fifth
// while it is idle. A server may have thousands of idle streams, and looking at all of them each
// second would be most of its work. They cannot be left out altogether: reads open files and find
// damage without making a stream active. The zero value is an active stream.
type maintenancePace struct {
	idle atomic.Int32 // ticks since the last activity, up to activeTicks
}

// noteActive records that the stream has done something, or has maintenance left. Any goroutine may call it.
func (p *maintenancePace) noteActive() {
	if p.idle.Load() != 0 {
		p.idle.Store(0)
	}
}

// isDue reports whether the stream gets maintenance on a tick. It is called once for each tick, which
// the server counts: idle streams share their ticks, so the other ticks are cheap.
func (p *maintenancePace) isDue(tick int) bool {
	if p.idle.Load() < activeTicks {
		p.idle.Add(1)
		return true
	}
	return tick%idleEvery == 0
}

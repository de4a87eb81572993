package stream

import "sync/atomic"

const (
	// activeTicks is the number of maintenance ticks for which a stream counts as active after its last activity. After
	// a period of heavy traffic, maintenance needs three ticks to free the memory and close the files.
	activeTicks = 4
	// idleTickInterval is the number of ticks between maintenance runs of an idle stream.
	idleTickInterval = 5
)

// maintenanceSchedule decides on which ticks a stream's maintenance runs: on every tick while the stream is active, and
// on every fifth tick while it is idle. The zero value is an active stream.
//
// A server may have thousands of idle streams, and visiting all of them every second would be most of its work. Idle
// streams cannot be skipped altogether, because reads open files and find damage without making a stream active.
type maintenanceSchedule struct {
	idleTicks atomic.Int32 // ticks since the last activity, up to activeTicks
}

// markActive marks the stream as active. It is called when the stream has processed its inbox or has maintenance left
// to do. Any goroutine may call it.
func (p *maintenanceSchedule) markActive() {
	if p.idleTicks.Load() != 0 {
		p.idleTicks.Store(0)
	}
}

// advance reports whether the stream's maintenance runs on the given tick. It is called once per tick. The tick number
// is server-wide, so all idle streams are due on the same ticks and the other ticks are cheap.
func (p *maintenanceSchedule) advance(tick int) bool {
	if p.idleTicks.Load() < activeTicks {
		p.idleTicks.Add(1)
		return true
	}
	return tick%idleTickInterval == 0
}

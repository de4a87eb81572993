// Package wall deals with a wall clock that is stepped: it notices steps, and has timers for moments that the wall
// clock names. [K-2] [K-3]
package wall

import (
	"time"

	"github.com/midge-nats/midge/internal/base/group"
)

const (
	// MinStep is the smallest change of the wall clock that counts as a step. It is below the second of a leap.
	MinStep = 900 * time.Millisecond
	// checkInterval is the time between two comparisons of the clocks.
	checkInterval = time.Second
	// maxReadTime limits how long reading both clocks may take. A longer interruption between the two would look like a
	// step.
	maxReadTime = 100 * time.Millisecond
	// minPause is the shortest delay of a check that counts as a pause of the process, and not as a busy machine.
	minPause = 30 * time.Second
)

// Jump is a discontinuity of time. At least one of its fields is not 0.
type Jump struct {
	// Step is how far the wall clock has moved beyond the monotonic clock; negative if it was set back. On most
	// systems, the time for which the machine was suspended is a step forward.
	Step time.Duration
	// Pause is how long the process has not run while both clocks went on.
	Pause time.Duration
}

// Watch starts a goroutine in g that calls report once for each Jump from now on, until stop is closed.
func Watch(g *group.Group, stop <-chan struct{}, report func(Jump)) {
	last := read()
	if last == last.Round(0) { // Equal would ignore the monotonic reading
		return // a synctest bubble has only one clock
	}
	check := func() {
		now := read()
		j := newJump(now.Round(0).Sub(last.Round(0)), now.Sub(last))
		last = now
		if j != (Jump{}) {
			report(j)
		}
	}
	g.Go("clock", func() { group.Every(checkInterval, stop, check) })
}

// read returns the readings of both clocks at nearly the same instant.
func read() time.Time {
	for {
		before, now := time.Now(), time.Now()
		if now.Sub(before) < maxReadTime {
			return now
		}
	}
}

// newJump returns the Jump between two checks, given the time between them by each clock. It is zero if there is none.
func newJump(byWall, byMonotonic time.Duration) (j Jump) {
	if step := byWall - byMonotonic; step.Abs() >= MinStep {
		j.Step = step
	}
	if pause := byMonotonic - checkInterval; pause >= minPause {
		j.Pause = pause
	}
	return j
}

// Correct returns t, which derives from time.Now, with the date that the wall clock gives it as the clock is set now.
// It returns t itself unless there has been a step since.
func Correct(t time.Time) time.Time {
	now := time.Now()
	corrected := now.Add(t.Sub(now))
	if corrected.Round(0).Sub(t.Round(0)).Abs() < MinStep {
		return t
	}
	return corrected
}

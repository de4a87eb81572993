package timeline

// This file shortens the long waits on an axis, so that the work before and after them stays readable.

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
)

const (
	// A wait is long if it takes longWaitFactor times as long as all that is not a long wait.
	longWaitFactor = 5
	// Each long wait gets longWaitShare of the axis, and all together at most twice that.
	longWaitShare = 0.25
)

func (b Bar) length() time.Duration { return b.To - b.From }

// findLongWaits returns the long periods up to the time last in which no work is done, in order.
func findLongWaits(work []Bar, last time.Duration) []Bar {
	var waits []Bar
	var idleSince time.Duration
	byStart := func(a, b Bar) int { return cmp.Compare(a.From, b.From) }
	for _, b := range append(slices.SortedFunc(slices.Values(work), byStart), Bar{From: last}) {
		if b.From > idleSince {
			waits = append(waits, Bar{WaitBar, idleSince, b.From})
		}
		idleSince = max(idleSince, b.To)
	}
	slices.SortStableFunc(waits, func(a, b Bar) int { return cmp.Compare(b.length(), a.length()) })
	numLong, rest := 0, last
	for i, w := range waits[:min(len(waits), MaxAttempts)] {
		rest -= w.length()
		if rest > 0 && w.length()/longWaitFactor > rest {
			numLong = i + 1
		}
	}
	return slices.SortedFunc(slices.Values(waits[:numLong]), byStart)
}

// newWorkAxis is like NewAxis, but gives each long wait between the work a narrow section of its own.
func newWorkAxis(times []time.Duration, work []Bar) Axis {
	if !slices.ContainsFunc(work, func(b Bar) bool { return b.Kind != WayBar && b.length() > 0 }) {
		return NewAxis(times...) // the wait is all there is to see
	}
	for _, b := range work {
		times = append(times, b.To)
	}
	last := slices.Max(times)
	waits := findLongWaits(work, last)
	if len(waits) == 0 {
		return NewAxis(times...)
	}
	// withoutWaits returns a time as if the waits had taken none.
	withoutWaits := func(at time.Duration) time.Duration {
		rest := at
		for _, w := range waits {
			rest -= min(max(at-w.From, 0), w.length())
		}
		return rest
	}
	var shortened []time.Duration
	for _, at := range times {
		shortened = append(shortened, withoutWaits(at))
	}
	inner := NewAxis(shortened...)
	waitShare := longWaitShare * min(1, 2/float64(len(waits)))
	scale := (1 - waitShare*float64(len(waits))) / inner.Position(withoutWaits(last))

	var a Axis
	var waited time.Duration // in the waits so far
	var offset float64       // their share
	addWork := func(until time.Duration) {
		for _, s := range inner.Sections {
			a.addSection(min(s.End+waited, until), offset+scale*inner.Position(min(s.End, until-waited)))
		}
	}
	ticks := []time.Duration{last}
	for _, w := range waits {
		addWork(w.From)
		waited += w.length()
		offset += waitShare
		a.addSection(w.To, offset+scale*inner.Position(w.To-waited))
		ticks = append(ticks, w.To, w.From)
	}
	addWork(last)
	for _, at := range inner.Ticks {
		if at < waits[0].From {
			ticks = append(ticks, at)
		}
	}
	a.chooseTicks(slices.Insert(ticks, 0, 0))
	return a
}

// addSection adds a section, unless the axis already reaches its end.
func (a *Axis) addSection(end time.Duration, position float64) {
	if n := len(a.Sections); end > 0 && (n == 0 || end > a.Sections[n-1].End) {
		a.Sections = append(a.Sections, Section{end, min(position, 1)})
	}
}

// chooseTicks takes the candidates, the most important first, whose labels have room and differ.
func (a *Axis) chooseTicks(candidates []time.Duration) {
	for _, at := range candidates {
		collides := func(other time.Duration) bool {
			distance := a.Position(at) - a.Position(other)
			return max(distance, -distance) < minTickDistance || wording.Latency(at) == wording.Latency(other)
		}
		if len(a.Ticks) < maxTicks && !slices.ContainsFunc(a.Ticks, collides) {
			a.Ticks = append(a.Ticks, at)
		}
	}
	slices.Sort(a.Ticks)
}

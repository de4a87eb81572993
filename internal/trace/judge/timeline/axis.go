package timeline

import (
	"slices"
	"time"
)

const (
	// maxTicks is the number of labels that fit on an axis on a phone's screen.
	maxTicks = 6
	// minTickDistance is the share of the axis that a label needs.
	minTickDistance = 0.14
	// maxSections is the number of scales that one axis has, apart from its long waits.
	maxSections = 4
	// Times that fall within the first 1/minShare of a section get a section of their own. A section in the middle
	// needs 1/minMiddleShare, because each one makes short attempts look longer.
	minShare, minMiddleShare = 20, 200
)

// Axis is the time axis of a picture. It consists of sections, each linear and much longer than the one before, so that
// microseconds and minutes are readable side by side. A logarithmic axis would make a late, slow attempt look short.
type Axis struct {
	Sections []Section
	Ticks    []time.Duration
}

// Section is a part of an axis with one scale. It begins where the one before it ends.
type Section struct {
	End      time.Duration
	Position float64 // of End
}

// NewAxis returns an axis on which the times can be told apart. It has no sections if none is positive.
func NewAxis(times ...time.Duration) Axis {
	times = slices.Sorted(slices.Values(times))
	if len(times) == 0 || times[len(times)-1] <= 0 {
		return Axis{}
	}
	last := min(times[len(times)-1], 4*maxDuration)
	step := roundUp((last + maxTicks - 2) / (maxTicks - 1))
	ends := []time.Duration{(last + step - 1) / step * step}
	times = slices.DeleteFunc(times, func(t time.Duration) bool { return t < time.Microsecond })
	for i, t := range slices.Backward(times) {
		isOuter := i == 0 || len(ends) == 1
		if t <= ends[0]/minMiddleShare || (isOuter && t <= ends[0]/minShare) {
			ends = slices.Insert(ends, 0, roundUp(t))
		}
	}
	if excess := len(ends) - maxSections; excess > 0 {
		ends = slices.Delete(ends, 1, 1+excess)
	}
	width := [maxSections]float64{0, 0.22, 0.17, 0.15}[len(ends)-1]
	a := Axis{Ticks: []time.Duration{0}}
	for i, end := range ends[:len(ends)-1] {
		a.Sections = append(a.Sections, Section{end, width * float64(i+1)})
		a.Ticks = append(a.Ticks, end)
	}
	a.Sections = append(a.Sections, Section{ends[len(ends)-1], 1})
	a.addTicks(step)
	return a
}

// addTicks adds the multiples of step in the last section, as far as their labels have room.
func (a *Axis) addTicks(step time.Duration) {
	end := a.Sections[len(a.Sections)-1].End
	for at := step; at < end; at += step {
		before, x := a.Position(a.Ticks[len(a.Ticks)-1]), a.Position(at)
		if x-before >= minTickDistance && 1-x >= minTickDistance {
			a.Ticks = append(a.Ticks, at)
		}
	}
	a.Ticks = append(a.Ticks, end)
}

// Position returns the place of a time on the axis, from 0 to 1.
func (a *Axis) Position(at time.Duration) float64 {
	var before Section
	for _, s := range a.Sections {
		if at <= s.End {
			share := float64(max(at-before.End, 0)) / float64(s.End-before.End)
			return before.Position + share*(s.Position-before.Position)
		}
		before = s
	}
	return before.Position
}

// roundUp returns the least round duration that is not less than d.
func roundUp(d time.Duration) time.Duration {
	const day = 24 * time.Hour
	unit := time.Nanosecond
	if d > 10*time.Second {
		for _, round := range []time.Duration{
			15 * time.Second, 30 * time.Second, time.Minute, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute, 15 * time.Minute,
			30 * time.Minute, time.Hour, 2 * time.Hour, 6 * time.Hour, 12 * time.Hour,
		} {
			if d <= round {
				return round
			}
		}
		unit = day
	}
	for ; ; unit *= 10 {
		for _, round := range []time.Duration{unit, 2 * unit, 5 * unit} {
			if d <= round {
				return round
			}
		}
	}
}

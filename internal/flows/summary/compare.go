package summary

import (
	"cmp"
	"slices"

	"github.com/midge-nats/midge/internal/flows"
)

// Each figure is raised by a floor before it is compared, so that 1 message against 3, or 20µs against 90µs, is no
// change. A change is worth naming from a factor of minChange.
const (
	messagesFloor = 10
	shareFloor    = 0.01
	timeFloor     = 2   // milliseconds
	waitFloor     = 200 // milliseconds
	minChange     = 1.5
)

// Change has the figures of a flow in two periods.
type Change struct {
	flows.Key
	What   string  `json:"what,omitempty"` // differs most: appeared, vanished, rate, errors, drops, time or waited
	Now    Figures `json:"now"`
	Before Figures `json:"before"`

	factor float64
}

// Compare returns the flows of both reports, those that differ most first. What is empty for those that hardly differ.
func Compare(now, before *flows.Report) []Change {
	period, earlierPeriod := now.Until.Sub(now.Since), before.Until.Sub(before.Since)
	var changes []Change
	index := make(map[flows.Key]int)
	for i, f := range now.Flows {
		index[f.Key] = i
		changes = append(changes, Change{Key: f.Key, Now: FiguresOf(f.Counts, period)})
	}
	for _, f := range before.Flows {
		i, ok := index[f.Key]
		if !ok {
			i = len(changes)
			changes = append(changes, Change{Key: f.Key})
		}
		changes[i].Before = FiguresOf(f.Counts, earlierPeriod)
	}
	for i := range changes {
		changes[i].measure(messagesFloor / max(period, flows.Step).Seconds())
	}
	slices.SortStableFunc(changes, func(a, b Change) int { return cmp.Compare(b.factor, a.factor) })
	return changes
}

// measure finds the figure that differs most.
func (c *Change) measure(rateFloor float64) {
	consider := func(what string, a, b, floor float64) {
		factor := (max(a, b) + floor) / (min(a, b) + floor)
		if factor > c.factor && factor >= minChange {
			c.What = what
		}
		c.factor = max(c.factor, factor)
	}
	now, before := c.Now, c.Before
	switch {
	case before == Figures{}:
		consider("appeared", now.Rate, 0, rateFloor)
		return
	case now == Figures{}:
		consider("vanished", 0, before.Rate, rateFloor)
		return
	}
	consider("rate", now.Rate, before.Rate, rateFloor)
	consider("errors", now.ErrorShare, before.ErrorShare, shareFloor)
	consider("drops", now.DropShare, before.DropShare, shareFloor)
	if now.P50 > 0 && before.P50 > 0 {
		consider("time", now.P50, before.P50, timeFloor)
		consider("time", now.P99, before.P99, 10*timeFloor) // the tail is noisier
	}
	if now.WaitedP50 > 0 && before.WaitedP50 > 0 {
		consider("waited", now.WaitedP50, before.WaitedP50, waitFloor)
	}
}

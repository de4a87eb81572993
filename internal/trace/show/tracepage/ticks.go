package tracepage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
)

// axis is the time axis of a table.
type axis struct {
	Ticks []tick
	// Grid and Scales are SVG paths for one row: a line for each tick, and a shade for every other scale.
	Grid, Scales string

	breaks []string // the labels of the ticks at which the scale changes
}

// tick is a labelled mark on the time axis.
type tick struct {
	X     string // as a percentage of the chart's width
	Label string
}

func drawAxis(a *timeline.Axis) axis {
	var drawn axis
	var grid, scales strings.Builder
	for _, at := range a.Ticks {
		drawn.Ticks = append(drawn.Ticks, tick{formatShare(a.Position(at)), wording.Latency(at)})
		fmt.Fprintf(&grid, "M%.0f 0v14", 1000*a.Position(at))
	}
	// The shades overlap, and are filled by the even-odd rule.
	for _, s := range slices.Backward(a.Sections[:max(len(a.Sections)-1, 0)]) {
		drawn.breaks = slices.Insert(drawn.breaks, 0, wording.Latency(s.End))
		fmt.Fprintf(&scales, "M0 0H%.0fv14H0z", 1000*s.Position)
	}
	drawn.Grid, drawn.Scales = grid.String(), scales.String()
	return drawn
}

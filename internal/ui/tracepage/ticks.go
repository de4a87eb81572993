package tracepage

import (
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
)

// maxTicks is the number of labels that fit on the time axis on a phone's screen.
const maxTicks = 6

// tick is a labelled mark on the time axis.
type tick struct {
	X     string // as a percentage of the chart's width
	Label string
}

// timeAxisScale returns the distance between ticks and the length of the time axis. The distance is 1, 2 or 5 times a power of
// ten, and the length is end rounded up to a multiple of that distance.
func timeAxisScale(end time.Duration) (step, length time.Duration) {
	for power := time.Duration(1); ; power *= 10 {
		for _, step := range []time.Duration{power, 2 * power, 5 * power} {
			if intervals := (end + step - 1) / step; intervals < maxTicks {
				return step, intervals * step
			}
		}
	}
}

// ticks returns the ticks of the time axis, and the SVG path that draws a grid line for each tick in one row of the
// chart.
func (w *waterfall) ticks() (list []tick, grid string) {
	step, length := timeAxisScale(w.end)
	var path strings.Builder
	for at := time.Duration(0); length > 0 && at <= length; at += step {
		share := float64(at) / float64(length)
		list = append(list, tick{fmt.Sprintf("%.1f%%", 100*share), wording.SpacedLatency(at)})
		fmt.Fprintf(&path, "M%.0f 0v14", 1000*share)
	}
	return list, path.String()
}

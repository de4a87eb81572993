package judge

import (
	"math"
	"time"

	"github.com/midge-nats/midge/internal/flows"
)

// Figures are what people compare flows by. Times are in milliseconds, and 0 if none was measured.
type Figures struct {
	Rate       float64 `json:"rate"`        // messages a second
	ErrorShare float64 `json:"error_share"` // of the requests or deliveries, from 0 to 1
	DropShare  float64 `json:"drop_share"`  // of the messages
	P50        float64 `json:"p50_ms,omitempty"`
	P99        float64 `json:"p99_ms,omitempty"`
	WaitedP50  float64 `json:"waited_p50_ms,omitempty"`
	WaitedP99  float64 `json:"waited_p99_ms,omitempty"`
}

// FiguresOf returns the figures of what was counted during a period.
func FiguresOf(c flows.Counts, period time.Duration) Figures {
	f := Figures{
		ErrorShare: errorsOf(c).share(), DropShare: dropsOf(c).share(),
		P50: milliseconds(c.Took.Quantile(0.5)), P99: milliseconds(c.Took.Quantile(0.99)),
		WaitedP50: milliseconds(c.Waited.Quantile(0.5)), WaitedP99: milliseconds(c.Waited.Quantile(0.99)),
	}
	if period > 0 {
		f.Rate = float64(c.Messages) / period.Seconds()
	}
	return f
}

func milliseconds(d time.Duration) float64 {
	return math.Round(float64(d)/float64(time.Microsecond)) / 1000
}

// failures says how many of some attempts have failed. An error can be counted one step after its request, so the
// functions that return failures raise all to at least failed.
type failures struct{ failed, all uint64 }

func errorsOf(c flows.Counts) failures {
	if c.Requests > 0 {
		return failures{c.Errors, max(c.Requests, c.Errors)}
	}
	return failures{c.Errors, max(c.Messages, c.Errors)}
}

func dropsOf(c flows.Counts) failures {
	return failures{c.Dropped, max(c.Messages, c.Dropped)}
}

func (f failures) share() float64 {
	return float64(f.failed) / float64(max(f.all, 1))
}

// without returns the failures that are not in part.
func (f failures) without(part failures) failures {
	return failures{f.failed - min(f.failed, part.failed), f.all - min(f.all, part.all)}
}

// timesWithout returns the times in all that are not in part.
func timesWithout(all, part flows.Histogram) flows.Histogram {
	rest := flows.Histogram{First: all.First, Counts: make([]uint64, len(all.Counts))}
	for i, n := range all.Counts {
		if j := all.First + i - part.First; j >= 0 && j < len(part.Counts) {
			n -= min(n, part.Counts[j])
		}
		rest.Counts[i] = n
	}
	return rest
}

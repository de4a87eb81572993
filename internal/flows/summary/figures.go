package summary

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
		ErrorShare: flows.NewRatio(c.Errors, c.Attempts()).Share(), DropShare: flows.NewRatio(c.Dropped, c.Messages).Share(),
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

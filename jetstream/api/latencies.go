package api

import (
	"math"
	"slices"
	"time"
)

// StreamLatencies is how long the messages of a stream have taken on one server, while it has led the stream. The
// consumers of mirrors and sources do not count. [I-92]
type StreamLatencies struct {
	FirstDelivery   LatencyHistogram // from storing a message to its first delivery, by each consumer
	Acknowledgement LatencyHistogram // from a delivery to its acknowledgement
}

// latencyBounds grow by the fourth root of 2, from 91µs to 638s, so that any time in a bucket is within a fifth of any
// other. They are also bounds in the histograms of flows.
var latencyBounds = func() (bounds [92]time.Duration) {
	for i := range bounds {
		exact := float64(128*time.Microsecond) * math.Exp2(float64(i-2)/4)
		bounds[i] = time.Duration(exact).Round(time.Microsecond)
	}
	return bounds
}()

// LatencyBounds returns the upper bounds of all but the last bucket of a LatencyHistogram.
func LatencyBounds() [len(latencyBounds)]time.Duration { return latencyBounds }

// LatencyHistogram counts durations.
type LatencyHistogram struct {
	Buckets     [len(latencyBounds) + 1]uint64 // each duration is counted in one
	Nanoseconds float64                        // the sum, which an integer could not hold
}

// Observe counts a duration. A negative one, which two clocks can cause, counts as zero.
func (h *LatencyHistogram) Observe(d time.Duration) {
	i, _ := slices.BinarySearch(latencyBounds[:], d)
	h.Buckets[i]++
	h.Nanoseconds += float64(max(d, 0))
}

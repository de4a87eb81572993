package api

import "time"

// StreamLatencies is how long the messages of a stream have taken on one server, while it has led the stream. The
// consumers of mirrors and sources do not count. [I-92]
type StreamLatencies struct {
	FirstDelivery   LatencyHistogram // from storing a message to its first delivery, by each consumer
	Acknowledgement LatencyHistogram // from a delivery to its acknowledgement
}

var latencyBounds = [...]time.Duration{
	time.Millisecond, 5 * time.Millisecond, 25 * time.Millisecond, 100 * time.Millisecond, 500 * time.Millisecond,
	2500 * time.Millisecond, 10 * time.Second, time.Minute, 5 * time.Minute, time.Hour,
}

// LatencyBounds returns the upper bounds of all but the last bucket of a LatencyHistogram.
func LatencyBounds() [len(latencyBounds)]time.Duration { return latencyBounds }

// LatencyHistogram counts durations.
type LatencyHistogram struct {
	Buckets     [len(latencyBounds) + 1]uint64 // each duration is counted in one
	Nanoseconds float64                        // the sum, which an integer could not hold
}

// Observe counts a duration. A negative one, which two clocks can cause, counts as zero.
func (h *LatencyHistogram) Observe(d time.Duration) {
	i := 0
	for i < len(latencyBounds) && d > latencyBounds[i] {
		i++
	}
	h.Buckets[i]++
	h.Nanoseconds += float64(max(d, 0))
}

package flows

import (
	"iter"
	"math"
	"time"
)

// The buckets of a Histogram grow by the fourth root of 2, so the middle of one is within 9 % of each time in it.
const (
	bucketsPerDoubling = 4
	shortestTime       = 16 * time.Microsecond
	lastBucket         = 36 * bucketsPerDoubling // about twelve days
)

// Histogram counts durations by their order of magnitude. Histograms can be added. The zero value is empty.
// It has room only for the range of buckets that are in use.
type Histogram struct {
	First  int      `json:"first"` // the number of the bucket Counts[0]
	Counts []uint64 `json:"counts"`
}

// Observe counts d n times. It allocates only if d widens the range of the buckets.
func (h *Histogram) Observe(d time.Duration, n uint64) {
	*h.bucket(bucketOf(d)) += n
}

// Add adds the counts of other.
func (h *Histogram) Add(other Histogram) {
	for i, n := range other.Counts {
		if n > 0 {
			*h.bucket(other.First + i) += n
		}
	}
}

// Count returns the number of durations.
func (h Histogram) Count() uint64 {
	var sum uint64
	for _, n := range h.Counts {
		sum += n
	}
	return sum
}

// Quantile returns the duration that the fraction q of all durations are shorter than, or 0 if there is none.
func (h Histogram) Quantile(q float64) time.Duration {
	total := h.Count()
	if total == 0 {
		return 0
	}
	rank := min(uint64(q*float64(total)), total-1)
	i := 0
	for rank >= h.Counts[i] {
		rank -= h.Counts[i]
		i++
	}
	return middleOf(h.First + i)
}

// Without returns the durations that are not in part.
func (h Histogram) Without(part Histogram) Histogram {
	rest := Histogram{First: h.First, Counts: make([]uint64, len(h.Counts))}
	for i, n := range h.Counts {
		if j := h.First + i - part.First; j >= 0 && j < len(part.Counts) {
			n -= min(n, part.Counts[j])
		}
		rest.Counts[i] = n
	}
	return rest
}

// Buckets yields the middle of each bucket, and its count.
func (h Histogram) Buckets() iter.Seq2[time.Duration, uint64] {
	return func(yield func(time.Duration, uint64) bool) {
		for i, n := range h.Counts {
			if !yield(middleOf(h.First+i), n) {
				return
			}
		}
	}
}

func middleOf(bucket int) time.Duration {
	doublings := (float64(bucket) + 0.5) / bucketsPerDoubling
	return time.Duration(float64(shortestTime) * math.Exp2(doublings))
}

func bucketOf(d time.Duration) int {
	doublings := math.Log2(float64(max(d, shortestTime)) / float64(shortestTime))
	return int(doublings * bucketsPerDoubling)
}

// bucket returns the counter of a bucket, and widens the range to include it.
func (h *Histogram) bucket(number int) *uint64 {
	number = min(max(number, 0), lastBucket)
	if len(h.Counts) == 0 {
		h.First = number
	}
	if number < h.First {
		h.Counts = append(make([]uint64, h.First-number), h.Counts...)
		h.First = number
	}
	for number-h.First >= len(h.Counts) {
		h.Counts = append(h.Counts, 0)
	}
	return &h.Counts[number-h.First]
}

// Add adds the figures of other.
func (c *Counts) Add(other Counts) {
	c.Messages += other.Messages
	c.Bytes += other.Bytes
	c.Dropped += other.Dropped
	c.Requests += other.Requests
	c.Errors += other.Errors
	c.Ignored += other.Ignored
	c.Took.Add(other.Took)
	c.Waited.Add(other.Waited)
	c.BacklogGrowth += other.BacklogGrowth
	c.Sampled = c.Sampled || other.Sampled
	c.Failures.add(&other.Failures)
}

package diagnosis

// This file decides whether a consumer is falling behind. Its lag rises and falls with each batch, so only the troughs count.

import (
	"math"
	"slices"
	"time"
)

const (
	// A trend needs minPeriods, each of two intervals between samples. Together they last at least the silence threshold.
	minPeriods = 3
	maxSamples = 2*(minPeriods+1) + 1
	// minBacklog is the number of messages from which a consumer can be falling behind.
	minBacklog = 5
	// minShortfall is the share of the arriving messages that it must leave unfinished.
	minShortfall = 0.1
)

// SampleInterval returns the least time between two samples. A period lasts two of the clients' longest gaps, so that it has a
// trough even if they work as long as they rest.
func SampleInterval(ackWait, longestGap time.Duration) time.Duration {
	return max(SilenceThreshold(ackWait, 0)/(2*minPeriods), longestGap)
}

// Sample counts the messages that have arrived for a consumer, and those that it has finished. The counts begin anywhere, so only
// their differences mean something.
type Sample struct {
	At                int64 // nanoseconds on a monotonic clock
	Arrived, Finished int64
	trough            int64 // the least lag until the next sample
}

func (s Sample) lag() int64 { return s.Arrived - s.Finished }

// Progress is the recent samples of a consumer since it was last caught up, oldest first.
type Progress []Sample

// RecordArrival takes the counts from just before messages arrive, which is when the lag is least. It needs no timer, so an idle
// consumer costs nothing. isCaughtUp is set if no message waits or is unacknowledged. Hot path. [I-12]
func (p *Progress) RecordArrival(s Sample, interval time.Duration, isCaughtUp bool) {
	list := *p
	if isCaughtUp {
		list = list[:0]
	}
	if n := len(list); n > 0 {
		last := &list[n-1]
		last.trough = min(last.trough, s.lag())
		if time.Duration(s.At-last.At) < interval {
			return
		}
	}
	if len(list) == maxSamples {
		list = slices.Delete(list, 0, 1)
	}
	s.trough = s.lag()
	*p = append(list, s)
}

// EndingWith returns a copy of p's whole periods, with the counts of this moment as the last sample. It returns nil if p is too
// short to say anything.
func (p Progress) EndingWith(now Sample) Progress {
	if len(p) <= 2*minPeriods {
		return nil
	}
	return append(slices.Clip(p[(len(p)-1)%2:]), now)
}

// rates returns how many messages a second have arrived and were finished.
func (p Progress) rates() (arrived, finished float64) {
	first, last := p[0], p[len(p)-1]
	seconds := time.Duration(last.At - first.At).Seconds()
	return float64(last.Arrived-first.Arrived) / seconds, float64(last.Finished-first.Finished) / seconds
}

// hasRisingTroughs reports whether the least lag has risen from each period to the next, and the lag is still above the last.
// The troughs of a worker that keeps up vary by chance, so a small rise counts only if more messages wait than arrive in a period.
func (p Progress) hasRisingTroughs(waiting uint64) bool {
	trough := func(i int) int64 { return min(p[i].trough, p[i+1].trough) }
	n := len(p)
	for i := 2; i < n-2; i += 2 {
		arrived := float64(p[i].Arrived - p[i-2].Arrived)
		margin := minShortfall / 2 * arrived
		if float64(waiting) <= arrived {
			margin = max(margin, math.Sqrt(arrived))
		}
		if float64(trough(i)-trough(i-2)) <= margin {
			return false
		}
	}
	return min(p[n-2].trough, p[n-1].lag()) > trough(n-4)
}

// isFallingBehind is false for a burst that is being worked off, and for a consumer that has stopped.
func (f *Facts) isFallingBehind() bool {
	p, n := f.Progress, len(f.Progress)
	if n == 0 || f.Waiting+uint64(f.Unacked) < minBacklog {
		return false
	}
	// Retries that are put off on purpose pile up until the first are due. That matters only if they keep other messages waiting.
	if (f.Delayed > 0 || f.isBackingOff()) && int64(f.Waiting) <= p[n-1].Arrived-p[n-4].Arrived {
		return false
	}
	arrived, finished := p.rates()
	isLongEnough := time.Duration(p[n-1].At-p[0].At) >= 2*minPeriods*SampleInterval(f.Config.AckWait, f.Silence.LongestGap)
	isArriving := f.Silence.Arrival <= time.Duration(p[n-2].At-p[n-4].At)
	isWorking := p[n-1].Finished > p[2].Finished
	return isLongEnough && isArriving && isWorking && finished < (1-minShortfall)*arrived && p.hasRisingTroughs(f.Waiting)
}

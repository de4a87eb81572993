package diagnosis

// This file decides whether a consumer that works is falling behind.

import (
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// minShortfall is the share of the arriving messages that a consumer must leave unfinished to be falling behind.
const minShortfall = 0.1

// SampleInterval returns the least time between two samples.
func SampleInterval(c *api.ConsumerConfig) time.Duration { return StuckAfter(c) / 10 }

// Sample counts the messages that have arrived for a consumer, and those that it has finished. The counts begin
// anywhere, so only their differences mean something.
type Sample struct {
	At                int64 // nanoseconds on a monotonic clock
	Arrived, Finished int64
}

func (s Sample) lag() int64 { return s.Arrived - s.Finished }

// Progress has the last samples of a consumer since it was caught up.
type Progress struct {
	samples [3]Sample // oldest first
	n       int
	Latest  Sample // the counts at the time of the diagnosis
}

// RecordArrival takes the counts from just before messages arrive. It needs no timer, so an idle consumer costs
// nothing. A sample waits for a finished message, so that the pause between two batches is not taken for a trend. Hot
// path. [I-12]
func (p *Progress) RecordArrival(s Sample, interval time.Duration, isCaughtUp bool) {
	if isCaughtUp {
		p.n = 0
	}
	if last := p.samples[2]; p.n > 0 && (time.Duration(s.At-last.At) < interval || s.Finished == last.Finished) {
		return
	}
	p.samples = [...]Sample{p.samples[1], p.samples[2], s}
	p.n = min(p.n+1, len(p.samples))
}

// IsKnown reports whether there are enough samples for a trend.
func (p *Progress) IsKnown() bool { return p.n == len(p.samples) }

// rates returns how many messages a second have arrived and were finished.
func (p *Progress) rates() (arrived, finished float64) {
	first, last := p.samples[0], p.samples[2]
	seconds := time.Duration(last.At - first.At).Seconds()
	return float64(last.Arrived-first.Arrived) / seconds, float64(last.Finished-first.Finished) / seconds
}

// isFallingBehind is false for a backlog that shrinks, and for a consumer that has stopped.
func (f *Facts) isFallingBehind() bool {
	p, limit := &f.Progress, StuckAfter(f.Config)
	hasOldBacklog := f.Waiting != 0 && f.Waited > limit
	hasStopped := f.Silence.Progress > limit
	if !p.IsKnown() || !hasOldBacklog || hasStopped {
		return false
	}
	first := p.samples[0].lag()
	middle := p.samples[1].lag()
	last := p.samples[2].lag()
	arrived, finished := p.rates()
	return first < middle && middle < min(last, p.Latest.lag()) && finished < (1-minShortfall)*arrived
}

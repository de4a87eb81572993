package diagnosis

// This file decides whether a consumer is falling behind. Its lag rises and falls with each batch, so only the troughs count.

import (
	"slices"
	"time"
)

const (
	// sampleInterval is the least time between two samples, and maxSamples their number.
	sampleInterval = 500 * time.Millisecond
	maxSamples     = 8
	// ProgressWindow is how far the samples of a busy consumer reach back.
	ProgressWindow = maxSamples * sampleInterval
	// minBacklog is the number of messages from which a consumer can be falling behind.
	minBacklog = 5
	// minShortfall is the share of the arriving messages that it must leave unfinished.
	minShortfall = 0.1
)

// Sample counts the messages that have arrived for a consumer, and those that it has finished. The counts begin anywhere, so only
// their differences mean something.
type Sample struct {
	At                int64 // Unix nanoseconds
	Arrived, Finished int64
	trough            int64 // the least lag until the next sample
}

func (s Sample) lag() int64 { return s.Arrived - s.Finished }

// Progress is the recent samples of a consumer, oldest first.
type Progress []Sample

// RecordArrival takes the counts from just before messages arrive, which is when the lag is least. It needs no timer, so an idle
// consumer costs nothing. isCaughtUp is set if no message waits or is unacknowledged. Hot path. [I-12]
func (p *Progress) RecordArrival(s Sample, isCaughtUp bool) {
	list := *p
	if n := len(list); n > 0 {
		last := &list[n-1]
		last.trough = min(last.trough, s.lag())
		switch age := time.Duration(s.At - last.At); {
		case age < sampleInterval:
			return
		case isCaughtUp && age > ProgressWindow:
			list = list[:0] // the idle time would distort the rates
		case n == maxSamples && list[0].Finished < s.Finished && list[1].Finished == s.Finished:
			list = slices.Delete(list, 1, 2) // keep the last progress of a very slow consumer in view
		case n == maxSamples:
			list = slices.Delete(list, 0, 1)
		}
	}
	s.trough = s.lag()
	*p = append(list, s)
}

// EndingWith returns a copy of p with the counts of this moment as the last sample, or nil if p is too short to say anything.
func (p Progress) EndingWith(now Sample) Progress {
	if len(p) < 3 {
		return nil
	}
	now.trough = now.lag()
	return append(slices.Clip(p), now)
}

func (p Progress) leastLag() int64 {
	least := p[0].trough
	for _, s := range p {
		least = min(least, s.trough)
	}
	return least
}

// rates returns how many messages a second have arrived and were finished.
func (p Progress) rates() (arrived, finished float64) {
	first, last := p[0], p[len(p)-1]
	seconds := time.Duration(last.At - first.At).Seconds()
	return float64(last.Arrived-first.Arrived) / seconds, float64(last.Finished-first.Finished) / seconds
}

// losesSteadily reports whether the consumer has worked without a rest since before sample middle, and never as fast as messages
// arrive.
func (p Progress) losesSteadily(middle int, arrivalRate float64) bool {
	for i := range len(p) - 1 {
		length := max(time.Duration(p[i+1].At-p[i].At), sampleInterval)
		finished := float64(p[i+1].Finished - p[i].Finished)
		hasRested := finished == 0 && p[i].Finished > p[0].Finished && i < len(p)-2
		if hasRested || finished >= (1-minShortfall)*arrivalRate*length.Seconds() {
			return false
		}
	}
	// The last interval has only begun, and may have the first messages of a large batch.
	return p[0].Finished < p[middle].Finished && p[middle].Finished < p[len(p)-2].Finished
}

// longestRest returns the longest time in which the consumer may have finished nothing.
func (p Progress) longestRest() (longest time.Duration) {
	began := p[0]
	for _, s := range p {
		if s.Finished != began.Finished {
			began = s
		}
		longest = max(longest, time.Duration(s.At-began.At))
	}
	return longest + 2*sampleInterval
}

// isFallingBehind asks for troughs that have risen from the first half of the samples to the second, and for a lag that still grows.
// A burst that is being worked off has only the former.
func (f *Facts) isFallingBehind() bool {
	p, n, backlog := f.Progress, len(f.Progress), float64(f.Waiting)+float64(f.Unacked)
	if n == 0 || backlog < minBacklog {
		return false
	}
	first, last, middle := p[0], p[n-1], (n-1)/2
	isArriving := f.since(f.LastArrival) <= max(3*sampleInterval, 2*time.Duration(p[n-2].At-p[n-3].At))
	if time.Duration(last.At-first.At) < 3*sampleInterval || !isArriving {
		return false
	}
	arrived, finished := p.rates()
	earlier, later := p[:middle].leastLag(), p[middle:].leastLag()
	margin := minShortfall / 2 * float64(last.Arrived-first.Arrived)
	isGrowing := float64(later-earlier) > margin && float64(last.lag()-later) > margin/2
	// A worker that takes all messages now and then leaves, at its best, no more than arrive while it rests.
	isFarBehind := backlog-float64(last.lag()-earlier) > arrived*min(p.longestRest(), maxClientSilence).Seconds()
	return isGrowing && finished > 0 && finished < (1-minShortfall)*arrived && backlog > finished/2 && (isFarBehind || p.losesSteadily(middle, arrived))
}

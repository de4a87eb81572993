package flows

import (
	"cmp"
	"math"
	"time"
)

// Failures tells apart what has gone wrong in a flow. All but Duplicates and GivenUp are in Counts.Errors too.
type Failures struct {
	NoResponders uint64 // requests that reached nobody
	TimedOut     uint64 // requests without a response, or deliveries without an acknowledgement
	Rejected     uint64 // error responses with a 4xx code, which blame the request
	Failed       uint64 // other error responses
	Naks         uint64
	Terminated   uint64
	Duplicates   uint64 // publishes that a stream has acknowledged as duplicates
	GivenUp      uint64 // the part of Counts.Dropped that has reached max_deliver

	// The code of one of the Rejected and of the Failed, or 0 if none had one.
	RejectedCode, FailedCode uint16
}

func (f *Failures) counters() [8]*uint64 {
	return [...]*uint64{&f.NoResponders, &f.TimedOut, &f.Rejected, &f.Failed, &f.Naks, &f.Terminated, &f.Duplicates, &f.GivenUp}
}

func (f *Failures) add(other *Failures) {
	others := other.counters()
	for i, n := range f.counters() {
		*n += *others[i]
	}
	f.RejectedCode = cmp.Or(f.RejectedCode, other.RejectedCode)
	f.FailedCode = cmp.Or(f.FailedCode, other.FailedCode)
}

// Scale returns a share of c, which is an estimate unless it is all. The times stay, because only their proportions
// matter.
func (c Counts) Scale(share float64) Counts {
	if share >= 1 {
		return c
	}
	failures := c.Failures.counters()
	for _, n := range append(failures[:], &c.Messages, &c.Bytes, &c.Dropped, &c.Requests, &c.Errors, &c.Ignored) {
		*n = uint64(math.Round(float64(*n) * share))
	}
	c.BacklogGrowth = int64(float64(c.BacklogGrowth) * share)
	c.Sampled = true
	return c
}

// Attempts returns the number of requests, or of messages if there are none.
func (c *Counts) Attempts() uint64 { return cmp.Or(c.Requests, c.Messages) }

// Measure picks a kind of failure from the counts of a flow.
type Measure func(*Counts) Ratio

// Unanswered measures the requests that got no response.
func Unanswered(c *Counts) Ratio { return NewRatio(c.NoResponders+c.TimedOut, c.Attempts()) }

// Failed measures Failures.Failed.
func Failed(c *Counts) Ratio { return NewRatio(c.Failed, c.Attempts()) }

// Rejected measures Failures.Rejected.
func Rejected(c *Counts) Ratio { return NewRatio(c.Rejected, c.Attempts()) }

// TimedOut measures Failures.TimedOut.
func TimedOut(c *Counts) Ratio { return NewRatio(c.TimedOut, c.Attempts()) }

// Naks measures Failures.Naks.
func Naks(c *Counts) Ratio { return NewRatio(c.Naks, c.Attempts()) }

// Terminated measures Failures.Terminated.
func Terminated(c *Counts) Ratio { return NewRatio(c.Terminated, c.Attempts()) }

// Duplicates measures Failures.Duplicates.
func Duplicates(c *Counts) Ratio { return NewRatio(c.Duplicates, c.Attempts()) }

// Dropped measures the dropped messages that were no requests.
func Dropped(c *Counts) Ratio {
	return NewRatio(c.Dropped-min(c.NoResponders, c.Dropped), c.Messages-min(c.Requests, c.Messages))
}

// The floors keep out a few unlucky messages, and differences that nobody would notice.
const (
	minFailures     = 3
	minFailureShare = 0.01
	minExcessShare  = 0.02
	// deviations is how many standard deviations chance may explain.
	deviations = 3

	// SlowFactor is how many times longer than usual something takes that is slow.
	SlowFactor  = 3
	minSlowTime = 100 * time.Millisecond
	minDelay    = 5 * time.Second
)

// Ratio says how many of some attempts have failed.
type Ratio struct{ Part, Whole uint64 }

// NewRatio raises whole to at least part, because a failure can be counted a step after its attempt.
func NewRatio(part, whole uint64) Ratio { return Ratio{part, max(whole, part)} }

// Share returns the ratio as a number from 0 to 1.
func (r Ratio) Share() float64 { return float64(r.Part) / float64(max(r.Whole, 1)) }

// Without returns the attempts that are not in other.
func (r Ratio) Without(other Ratio) Ratio {
	return NewRatio(r.Part-min(r.Part, other.Part), r.Whole-min(r.Whole, other.Whole))
}

// IsNotable reports whether the failures are more than a few.
func (r Ratio) IsNotable() bool { return r.Part >= minFailures && r.Share() >= minFailureShare }

// Exceeds reports whether r is much worse than usual, by more than chance explains.
func (r Ratio) Exceeds(usual Ratio) bool {
	if !r.IsNotable() || usual.Whole == 0 || !r.seemsWorseThan(usual) {
		return false
	}
	return r.bound(-deviations) > usual.bound(deviations)
}

// seemsWorseThan reports whether r fails twice as often as usual, or has begun to fail always.
func (r Ratio) seemsWorseThan(usual Ratio) bool {
	now, before := r.Share(), usual.Share()
	return now >= max(2*before, before+minExcessShare) || (now >= 0.99 && before <= 0.75)
}

// bound returns an end of the Wilson score interval, which also suits few attempts.
func (r Ratio) bound(z float64) float64 {
	p, n := r.Share(), float64(r.Whole)
	return (p + z*z/(2*n) + z*math.Sqrt(p*(1-p)/n+z*z/(4*n*n))) / (1 + z*z/n)
}

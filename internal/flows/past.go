package flows

import (
	"slices"
	"time"
)

const (
	// MinPast is how long a flow has to have run for its past to count.
	MinPast = time.Minute
	// MaxChange is how long a change lasts before it is the new past.
	MaxChange = 24 * time.Hour
	// calmSteps is the number of steps with messages, but with nothing unusual, that end a change.
	calmSteps = int(MinPast / Step)
	// minTimedSteps is the number of steps that it takes to know a usual time. The first batch of a job is not typical.
	minTimedSteps = 5
)

// Past is what a flow usually does. It lacks the steps in which the flow was in trouble, so that a trouble does not
// become usual by lasting.
type Past struct {
	// Usual has the counts from Since on, for Length. Its histograms have one time for each step, so that a burst
	// weighs no more than a trickle.
	Usual  Counts
	Since  time.Time
	Length time.Duration
	Pause  time.Duration // the longest usual time between two steps with messages
	Last   time.Time     // the end of the latest step with messages

	// ChangedAt is when the flow began to differ from Usual, and FailingSince when its requests began to fail. Each is
	// zero if that is over.
	ChangedAt, FailingSince time.Time
	// IsConnected is set if the client is connected, and for the role Receive still has the subscription.
	IsConnected bool
}

// IsKnown reports whether there is enough of a past to compare with. p may be nil.
func (p *Past) IsKnown() bool { return p != nil && p.Length >= MinPast }

// UsualTime returns how long a response or an acknowledgement takes in the slower steps.
func (p *Past) UsualTime() time.Duration { return p.Usual.Took.Quantile(0.9) }

// UsualWait returns how long the older messages of a step wait in their stream.
func (p *Past) UsualWait() time.Duration { return p.Usual.Waited.Quantile(0.5) }

// UsualRest returns how long messages wait for a worker that runs now and then. Only the first step of each run shows
// that. The pause alone may be for lack of work.
func (p *Past) UsualRest() time.Duration { return min(p.Pause, p.Usual.Waited.Quantile(0.99)) }

// IsSlow reports whether c takes much longer than usual.
func (p *Past) IsSlow(c *Counts) bool {
	return p.Usual.Took.Count() >= minTimedSteps && IsMuchSlower(c.Took.Quantile(0.5), p.UsualTime())
}

// IsMuchSlower compares the time of a response or an acknowledgement with the usual one.
func IsMuchSlower(took, usual time.Duration) bool {
	return took >= max(SlowFactor*usual, minSlowTime)
}

// IsDelayed reports whether the messages of c have waited much longer than usual, or than a usual pause explains.
func (p *Past) IsDelayed(c *Counts) bool {
	usual := max(p.UsualWait(), p.Pause)
	return p.Usual.Waited.Count() >= minTimedSteps && c.Waited.Quantile(0.5) >= max(SlowFactor*usual, usual+minDelay)
}

// Merge adds the past of the same work on another server, or under another name. One that has begun later is not usual:
// it may be that of a broken release.
func (p *Past) Merge(other *Past) {
	switch {
	case p.Since.IsZero() || isLater(p, other):
		p.Usual, p.Since = Counts{}, other.Since
		p.Length, p.Pause = other.Length, other.Pause
		p.Usual.Add(other.Usual)
	case !isLater(other, p):
		p.Since = Earliest(p.Since, other.Since)
		p.Length, p.Pause = max(p.Length, other.Length), max(p.Pause, other.Pause)
		p.Usual.Add(other.Usual)
	}
	if other.Last.After(p.Last) {
		p.Last = other.Last
	}
	p.ChangedAt = Earliest(p.ChangedAt, other.ChangedAt)
	p.FailingSince = Earliest(p.FailingSince, other.FailingSince)
	p.IsConnected = p.IsConnected || other.IsConnected
}

func isLater(a, b *Past) bool { return a.Since.Sub(b.Since) >= MinPast && a.Length < MaxChange }

// Earliest returns the earlier time that is not zero.
func Earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// Learner makes the Past of a flow from its steps. The zero value has had none.
type Learner struct {
	past Past

	// The steps since past.ChangedAt: as they are counted, and as they would be added to past.Usual.
	changed, held Counts
	numHeld       int
	numCalm       int // the latest of them, in a row

	failedAt time.Time // the end of the latest step in which requests failed
	active   time.Duration
	pauses   [2]time.Duration // the two longest, the shorter first
}

// Past returns what l has learned by the given time. It shares nothing with l.
func (l *Learner) Past(now time.Time) *Past {
	p := new(Past)
	p.Merge(&l.past)
	if now.Sub(l.failedAt) > MinPast {
		p.FailingSince = time.Time{}
	}
	if now.Sub(p.Last) > MinPast+p.Pause {
		p.ChangedAt = time.Time{}
	}
	return p
}

// Last returns the end of the latest step.
func (l *Learner) Last() time.Time { return l.past.Last }

// Add adds the next step that had messages.
func (l *Learner) Add(c *Counts, start, end time.Time) {
	p := &l.past
	p.Since = Earliest(p.Since, start)
	l.notePause(start, end)
	l.noteFailures(c, start, end)
	isUnusual := p.IsKnown() && p.differs(c, Ratio.seemsWorseThan)
	if isUnusual && p.differs(c, Ratio.Exceeds) && !p.differs(&l.changed, Ratio.Exceeds) { // the held steps were chance
		p.Usual.Add(l.held)
		l.endChange(start)
	}
	l.hold(c, isUnusual)
	if isUnusual {
		p.ChangedAt = Earliest(p.ChangedAt, start)
	}
	// One step seldom has enough messages to tell a change from chance, so the decision waits for more.
	switch {
	case p.ChangedAt.IsZero(), l.numHeld >= calmSteps && !p.differs(&l.changed, Ratio.Exceeds):
		p.Usual.Add(l.held)
	case end.Sub(p.ChangedAt) >= MaxChange:
		p.Usual, p.Since = l.held, p.ChangedAt
	case l.numCalm < calmSteps:
		return
	}
	l.endChange(end)
}

func (l *Learner) endChange(at time.Time) {
	l.past.Length, l.past.ChangedAt = at.Sub(l.past.Since), time.Time{}
	l.changed, l.held = Counts{}, Counts{}
	l.numHeld, l.numCalm = 0, 0
}

// notePause takes a pause as usual if it has happened twice, or if the flow rests longer than it works.
func (l *Learner) notePause(start, end time.Time) {
	p := &l.past
	if !p.Last.IsZero() {
		l.pauses[0] = max(l.pauses[0], start.Sub(p.Last))
		slices.Sort(l.pauses[:])
	}
	p.Pause = l.pauses[0]
	if l.pauses[1] >= l.active {
		p.Pause = l.pauses[1]
	}
	l.active += end.Sub(start)
	p.Last = end
}

func (l *Learner) noteFailures(c *Counts, start, end time.Time) {
	if max(Unanswered(c).Share(), Failed(c).Share()) < minFailureShare {
		return
	}
	if start.Sub(l.failedAt) > MinPast {
		l.past.FailingSince = start
	}
	l.failedAt = end
}

func (l *Learner) hold(c *Counts, isUnusual bool) {
	l.changed.Add(*c)
	sample := *c
	sample.Took, sample.Waited = Histogram{}, Histogram{}
	l.held.Add(sample)
	if took := c.Took.Quantile(0.5); took > 0 {
		l.held.Took.Observe(took, 1)
	}
	if waited := c.Waited.Quantile(0.9); waited > 0 {
		l.held.Waited.Observe(waited, 1)
	}
	l.numHeld++
	l.numCalm++
	if isUnusual {
		l.numCalm = 0
	}
}

func (p *Past) differs(c *Counts, isWorse func(now, usual Ratio) bool) bool {
	for _, measure := range [...]Measure{Dropped, Rejected, TimedOut, Naks, Terminated, Duplicates} {
		if isWorse(measure(c), measure(&p.Usual)) {
			return true
		}
	}
	return p.IsSlow(c) || p.IsDelayed(c)
}

package consumer

// This file measures for how long a consumer's clients have been silent, and what is usual for them. It is on the hot path. [I-16]

import (
	"time"

	"github.com/midge-nats/midge/internal/investigate/diagnosis"
)

// activity has the times of a consumer's last events. They are of the Real timeline, so that neither a step of the wall clock nor
// a test server's advance looks like silence.
type activity struct {
	client, progress, arrival int64 // see diagnosis.Silence
	firstFailure              int64
	hasFailed                 bool // firstFailure is set
	rhythm                    diagnosis.Rhythm
	// numReturns counts the brief visits in a row that have followed a client's departure. The last began at lastReturn.
	numReturns int
	lastReturn int64
	// hasAbandonedPull is set if a pull request has been found without its requester since the last visit began.
	hasAbandonedPull bool
	// deliveredAtAck is the last sequence that had been delivered when a message was last acknowledged.
	deliveredAtAck uint64
}

// beginActivity makes all silences begin now.
func (c *Consumer) beginActivity() {
	now, st := c.env.Clock.Real.Now(), c.state.State()
	c.activity = activity{client: now, progress: now, arrival: now, lastReturn: now, deliveredAtAck: st.Delivered.Stream}
	if st.AckFloor.Stream+uint64(st.NumPending()) == st.Delivered.Stream { // none above the floor is acknowledged
		c.activity.deliveredAtAck = st.AckFloor.Stream
	}
}

// recordSignOfLife is called when a client pulls or answers.
func (c *Consumer) recordSignOfLife() {
	a, now := &c.activity, c.env.Clock.Real.Now()
	gap := time.Duration(now - a.client)
	a.rhythm.Record(now, gap)
	switch {
	case gap < departureSlack:
	case c.holders.last == nil: // a client is unknown until it gets a message, so any pull may begin a visit
		a.lastReturn, a.hasAbandonedPull = now, false
	case c.findDeparture(c.holders.last) != nil:
		if !a.isVisitBrief() {
			a.numReturns = 0
		}
		a.numReturns, a.lastReturn, a.hasAbandonedPull = min(a.numReturns+1, minReturns), now, false
	}
	a.client = now
}

// minReturns is the number of returns from which they are a habit. One may be a restart.
const minReturns = 2

func (a *activity) isVisitBrief() bool {
	return time.Duration(a.client-a.lastReturn) < diagnosis.MinSilenceThreshold
}

// doClientsComeAndGo reports whether the last client has left of its own accord after a brief visit, like those before it. A cron
// job does that, so only a long silence shows that it is missing.
func (c *Consumer) doClientsComeAndGo() bool {
	d := c.findDeparture(c.holders.last)
	return d != nil && !d.Why.IsByServer() && c.activity.numReturns >= minReturns && c.activity.isVisitBrief()
}

// recordProgress is called when a client has finished a message, or reports that it works on one.
func (c *Consumer) recordProgress(isFinished bool) {
	a := &c.activity
	a.progress, a.hasFailed = c.env.Clock.Real.Now(), false
	if isFinished {
		a.deliveredAtAck = c.state.State().Delivered.Stream
	}
}

// recordFailure is called when a delivery of the pending message at seq has failed. isHasty is set if it is known that nobody has
// asked for a delay before the next one.
func (c *Consumer) recordFailure(seq uint64, isHasty bool) {
	if a := &c.activity; !a.hasFailed {
		a.firstFailure, a.hasFailed = c.env.Clock.Real.Now(), true
	}
	e := &c.evidence
	if !isHasty && e.loopingSeq == seq {
		e.loopingSeq = 0
	}
	if isHasty && c.countDeliveries(seq) >= diagnosis.MinFailures && !c.isLooping() {
		e.loopingSeq = seq
	}
}

func (c *Consumer) isLooping() bool {
	_, isPending := c.state.State().GetPending(c.evidence.loopingSeq)
	return isPending
}

func (c *Consumer) measureSilence() diagnosis.Silence {
	a, now := &c.activity, c.env.Clock.Real.Now()
	s := diagnosis.Silence{
		Client: time.Duration(now - a.client), Progress: time.Duration(now - a.progress), Arrival: time.Duration(now - a.arrival),
		LongestGap: a.rhythm.LongestGap(),
	}
	if a.hasFailed {
		s.Failure = time.Duration(now - a.firstFailure)
	}
	return s
}

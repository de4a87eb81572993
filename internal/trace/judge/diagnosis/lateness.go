package diagnosis

// This file decides when late acknowledgements are a cause. A stall of a machine or a link makes all that are under way
// late at once, so their number says little. [I-16]

import "time"

const (
	// lateMemory is how long late acknowledgements count at least, unless a timely one follows.
	lateMemory = 30 * time.Second
	// minLateRounds is the number of rounds from which lateness is a cause although it has done no harm yet.
	minLateRounds = 3
	// minHarmful is the number of harmful late acknowledgements from which they count.
	minHarmful = 2
)

// Lateness describes the acknowledgements that have arrived after their ack wait.
type Lateness struct {
	Count int
	// Harmful counts those whose message had been delivered again or given up.
	Harmful int
	// Rounds counts how often the lateness has begun again, with a message that was delivered after the previous round
	// began. One stall is one round.
	Rounds        int
	RoundStart    time.Time     // of the last round
	At            time.Time     // of the last one
	Took, AckWait time.Duration // of the last one
	Longest       time.Duration // the highest Took among those counted
	LastTimely    time.Time     // when a message was last acknowledged in time
}

// Record takes an acknowledgement that has arrived took after its delivery, which is later than ackWait.
func (l *Lateness) Record(now time.Time, took, ackWait time.Duration, isHarmful bool) {
	if !l.isCurrent(now) {
		*l = Lateness{}
	}
	if delivered := now.Add(-took); !delivered.Before(l.RoundStart) {
		l.Rounds++
		l.RoundStart = now
	}
	if isHarmful {
		l.Harmful++
	}
	l.Count++
	l.At = now
	l.Took = took
	l.AckWait = ackWait
	l.Longest = max(l.Longest, took)
}

// isCurrent reports whether the late acknowledgements still describe the consumer.
func (l *Lateness) isCurrent(now time.Time) bool {
	age := now.Sub(l.At)
	if l.LastTimely.After(l.At) {
		return age/2 < max(l.Took, time.Second/2)
	}
	return age < lateMemory || age/3 < l.Took
}

func (f *Facts) hasLateAcks() bool {
	l := &f.Lateness
	switch {
	case !l.isCurrent(f.Now):
		return false
	case l.Harmful < minHarmful:
		return l.Rounds >= minLateRounds
	}
	return l.Rounds > 1 || !l.LastTimely.After(l.At) // a timely acknowledgement shows that a single stall is over
}

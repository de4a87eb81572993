package diagnosis

// A cause that the server has seen holds at once. One that it infers from silence holds only when the silence is long for that
// consumer. This file says what is long. [I-16]

import "time"

const (
	// MinSilenceThreshold is the least silence from which a cause is inferred. People ask after minutes.
	MinSilenceThreshold = time.Minute
	// rhythmMemory is how long a gap counts at least while the clients are active. It is short, so that an outage is soon forgotten.
	rhythmMemory = 10 * time.Minute
)

// Silence says how long ago some events last happened, on the monotonic clock. If one has not happened, its age is that of the
// evidence.
type Silence struct {
	Client   time.Duration // a pull request, a delivery, or an answer of any kind
	Progress time.Duration // a first delivery, an acknowledgement, a termination or a report of progress
	Failure  time.Duration // the first failed delivery since the last progress of a client; 0 if there is none
	Arrival  time.Duration // a message that matches the filter
	// LongestGap is the longest recent time that the clients have taken to pull or answer. See Rhythm.
	LongestGap time.Duration
}

// SilenceThreshold returns the longest silence that is normal for a consumer.
func SilenceThreshold(ackWait, longestGap time.Duration) time.Duration {
	return max(MinSilenceThreshold, ackWait, 2*longestGap)
}

func (f *Facts) silenceThreshold() time.Duration {
	return SilenceThreshold(f.Config.AckWait, f.Silence.LongestGap)
}

func (f *Facts) isLong(silence time.Duration) bool { return silence > f.silenceThreshold() }

// Rhythm keeps the longest recent gap between the signs of life of a consumer's clients. Its times are nanoseconds on a monotonic
// clock. Only signs of life age it, so a silence does not make it forget. Hot path.
type Rhythm struct {
	periodStart       int64
	current, previous time.Duration
}

// Record takes a sign of life, and the silence that it has ended.
func (r *Rhythm) Record(now int64, gap time.Duration) {
	if time.Duration(now-r.periodStart) > rhythmMemory {
		r.periodStart, r.previous, r.current = now, r.current, 0
	}
	r.current = max(r.current, gap)
}

// LongestGap returns the longest recent gap.
func (r *Rhythm) LongestGap() time.Duration { return max(r.current, r.previous) }

package replica

import "time"

const (
	// lostTimeout is how long a stream may be without a leader before an event is published.
	lostTimeout = 7 * time.Second
	// lostInterval is how often the event for a leaderless stream is repeated.
	lostInterval = 15 * time.Second
)

// ShouldReportLeaderless reports whether it is time to publish an event that the stream has no leader. It must always
// be called from the same goroutine.
func (rep *Replica) ShouldReportLeaderless() bool {
	who := rep.Leadership()
	if who.Leader != "" || time.Since(who.Since) < lostTimeout || time.Since(rep.lost) < lostInterval {
		return false
	}
	rep.lost = time.Now()
	return true
}

// LacksLeader reports whether this replica has had no known leader for at least d.
func (rep *Replica) LacksLeader(d time.Duration) bool {
	who := rep.Leadership()
	return who.Leader == "" && time.Since(who.Since) >= d
}

// IsBehind reports whether this replica has had no leader, or has not been current, for at least d. It returns
// false for a nil Replica.
func (rep *Replica) IsBehind(d time.Duration) bool {
	return rep != nil && (rep.Leadership().Leader == "" || !rep.servesDirect.Load()) && time.Since(rep.Leadership().Since) >= d
}

// IsNewlyLeaderless reports whether the last true result of ShouldReportLeaderless was the first since the stream
// lost its leader. It must be called from the same goroutine as ShouldReportLeaderless.
func (rep *Replica) IsNewlyLeaderless() bool {
	return rep.lost.Sub(rep.Leadership().Since) < lostTimeout+lostInterval
}

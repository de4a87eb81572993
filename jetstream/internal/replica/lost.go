package replica

import "time"

const (
	// leaderlessTimeout is how long a stream may be without a leader before an event is published.
	leaderlessTimeout = 7 * time.Second
	// leaderlessReportInterval is how often the event for a leaderless stream is repeated.
	leaderlessReportInterval = 15 * time.Second
)

// ShouldReportLeaderless reports whether it is time to publish an event that the stream has no leader. It must always
// be called from the same goroutine.
func (rep *Replica) ShouldReportLeaderless() bool {
	who := rep.Leadership()
	if who.Leader != "" || time.Since(who.Since) < leaderlessTimeout || time.Since(rep.leaderlessReportedAt) < leaderlessReportInterval {
		return false
	}
	rep.leaderlessReportedAt = time.Now()
	return true
}

// HasBeenLeaderlessFor reports whether this replica has had no known leader for at least d.
func (rep *Replica) HasBeenLeaderlessFor(d time.Duration) bool {
	who := rep.Leadership()
	return who.Leader == "" && time.Since(who.Since) >= d
}

// IsBehind reports whether this replica is still leaderless, or still catching up, at least d after the last change of
// leader. It returns false for a nil Replica.
func (rep *Replica) IsBehind(d time.Duration) bool {
	return rep != nil && (rep.Leadership().Leader == "" || !rep.servesDirect.Load()) && time.Since(rep.Leadership().Since) >= d
}

// IsNewlyLeaderless reports whether the latest event about a missing leader is the first since the leader was lost,
// rather than a repetition. Call it after ShouldReportLeaderless has returned true, from the same goroutine.
func (rep *Replica) IsNewlyLeaderless() bool {
	return rep.leaderlessReportedAt.Sub(rep.Leadership().Since) < leaderlessTimeout+leaderlessReportInterval
}

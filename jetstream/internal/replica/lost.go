package replica

import "time"

const (
	// leaderlessTimeout is how long a stream may be without a leader before an event is published.
	leaderlessTimeout = 7 * time.Second
	// leaderlessReportInterval is how often the event for a leaderless stream is repeated.
	leaderlessReportInterval = 15 * time.Second
)

// ClaimLeaderlessReport reports whether it is time to publish an event that the stream has no leader. If so, the
// event counts as published. It must always be called from the same goroutine.
func (rep *Replica) ClaimLeaderlessReport() bool {
	if rep.Leadership().Leader != "" || time.Since(rep.leaderlessSince()) < leaderlessTimeout {
		return false
	}
	if at := rep.leaderlessReportedAt.Load(); at != nil && time.Since(*at) < leaderlessReportInterval {
		return false
	}
	hearsFromLeader := false
	_ = rep.opt.Groups.Call(func() { hearsFromLeader = rep.group != nil && rep.group.HearsFromLeader() }) // fails only during shutdown
	if hearsFromLeader {
		rep.NoteLeaderExists()
		return false
	}
	rep.leaderlessReportedAt.Store(new(time.Now()))
	return true
}

// NoteLeaderExists records that the stream has a leader, although this replica is too new to know its name.
func (rep *Replica) NoteLeaderExists() { rep.leaderNotedAt.Store(new(time.Now())) }

// leaderlessSince returns when a replica without a leader last knew that there was one.
func (rep *Replica) leaderlessSince() time.Time {
	since := rep.Leadership().Since
	if at := rep.leaderNotedAt.Load(); at != nil && at.After(since) {
		return *at
	}
	return since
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

// LacksMajority reports whether too many of the group's members are lost to elect a leader, as far as this server can
// tell.
func (rep *Replica) LacksMajority() (yes bool) {
	_ = rep.opt.Groups.Call(func() { yes = rep.group != nil && rep.group.LacksMajority() }) // fails only during shutdown
	return yes
}

// IsNewlyLeaderless reports whether the latest event about a missing leader is the first since the leader was lost,
// rather than a repetition. Call it after ClaimLeaderlessReport has returned true.
func (rep *Replica) IsNewlyLeaderless() bool {
	return rep.leaderlessReportedAt.Load().Sub(rep.leaderlessSince()) < leaderlessTimeout+leaderlessReportInterval
}

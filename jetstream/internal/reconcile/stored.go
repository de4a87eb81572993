package reconcile

import (
	"time"

	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// Stored describes a stream that is on disk and not open.
type Stored struct {
	ID      string
	Created time.Time
	Group   string // the Raft group that its metadata names, or "" if there is none
	// IsDue is set if the stream has just been found or closed, or if it is time for another attempt to open it.
	IsDue bool
	// MayLackAssignment is set if this server has restarted and has not caught up with the meta group. After a power
	// failure, it may then have a stream without knowing of its assignment.
	MayLackAssignment bool
	// Conflicts is set if another assigned stream has the name or a subject, or if the stream is assigned to other
	// servers. It is not set if the stream may replace those other streams.
	Conflicts bool
	// IsOnFormerName is set if the stream is unreplicated, and assigned to a former name of this server.
	IsOnFormerName bool
}

// nextStepForStoredStream decides whether and how a stream on disk is opened.
func nextStepForStoredStream(want *meta.Assignment, have *LocalState) Step {
	reason := "it is on the disk and not open"
	if have.OfflineReason != "" {
		reason = "it is offline: " + have.OfflineReason
	}
	s := have.Stored
	if s == nil {
		return Step{Wait, reason}
	}
	action := actionForStoredStream(want, have)
	// The conflict may be with an earlier assignment. Acting on it would quarantine acknowledged messages.
	if s.MayLackAssignment && (action == RefuseNameTaken || action == QuarantineStored) {
		action = RefuseUntilCaughtUp
	}
	return Step{action, reason}
}

func actionForStoredStream(want *meta.Assignment, have *LocalState) Action {
	s := have.Stored
	isOwn := want.IsLive() && want.ID == s.ID
	gainsGroup := isOwn && want.IsReplicated()
	// The group has been dissolved in the assignment, and the server stopped before it saved that.
	losesGroup := isOwn && !want.IsReplicated() && want.HasMember(have.Server)
	switch {
	case s.Group != "" && !losesGroup:
		return actionForStoredReplica(want, have)
	case gainsGroup && want.BootstrapServer == have.Server:
		return OpenAndBootstrap
	case gainsGroup: // the directory holds an earlier state of the stream, or was copied here by hand
		return RefuseNameTaken
	case s.Conflicts:
		return RefuseNameTaken
	}
	// A deleted stream is opened too, because only its messages show whether it has stored any since its deletion.
	return OpenUnreplicated
}

// actionForStoredReplica decides whether a replica on disk is opened.
func actionForStoredReplica(want *meta.Assignment, have *LocalState) Action {
	s := have.Stored
	switch {
	case have.Standalone:
		return RefuseUnclustered
	case !want.Mentions(s.ID) && CanAssignOrphan(want, s.Created):
		return RefuseUnassigned
	case want.ShowsStreamDeleted(s.ID):
		return DiscardStored
	case want.ID != s.ID:
		return RefuseNameTaken
	case s.IsOnFormerName: // it was being scaled down to one replica, and is about to be assigned to the current name
		return RefuseNameTaken
	case isReplicaObsolete(want, s.ID, s.Group, have.Server):
		return DiscardStored
	case s.Group != want.Group:
		return QuarantineStored
	}
	return OpenReplica
}

// CanAssignOrphan reports whether a replica that has lost its assignment can be given a new one. want is the current
// assignment for its name, or nil. [JC-98]
func CanAssignOrphan(want *meta.Assignment, created time.Time) bool {
	if want.IsDeleted() {
		return want.Created.Before(created)
	}
	return want == nil || want.IsSupersededBy(created)
}

// isReplicaObsolete reports whether a replica's group was dissolved, and its stream has continued on another server.
func isReplicaObsolete(want *meta.Assignment, id, group, server string) bool {
	return want != nil && want.ID == id && want.IsReplicaObsolete(group, server)
}

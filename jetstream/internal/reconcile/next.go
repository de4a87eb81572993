package reconcile

import (
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// LocalState is the state that this server has locally for one stream name.
type LocalState struct {
	Server string // the name of this server
	// Standalone is set if the server is not clustered.
	Standalone bool
	// MetaCurrent is set if the meta group has a leader and this server has caught up with it.
	MetaCurrent bool
	// AccountLoaded is set if the account is loaded and has JetStream. Otherwise none of its streams is open.
	AccountLoaded bool
	// ID is the ID of the open stream, or "" if no stream is open. An account that is not loaded has no open streams;
	// ID is then set only if the files of a deleted stream are still on this server, and identifies that stream.
	ID string
	// Replica is set if the open stream is replicated.
	Replica *Replica
	// Stored is set if a stream is on disk and not open, and its metadata can be read.
	Stored *Stored
	// Failed is set if the open stream has halted or its replica has failed, and it is due to be reopened.
	Failed bool
	// AwaitsRetry is set if the stream has halted or could not be reopened, and the next attempt is not due yet.
	AwaitsRetry bool
	// OfflineReason is the reason why a stream on disk is not open, and Cause classifies that reason.
	OfflineReason string
	Cause         OfflineCause
	// IsOfflineReplica is set if the offline stream is a replica of the assigned stream.
	IsOfflineReplica bool
	// Superseded is set if a newer stream has taken the name or the subjects of the stream that is open or offline on
	// this server.
	Superseded bool
	// StoredAfterDeletion is set if the open stream kept storing messages after it was deleted, because this server had
	// not learned of the deletion.
	StoredAfterDeletion bool
	// HasLeftoverFiles is set if this server still has quarantined or offline files of a stream that is known to be
	// deleted.
	HasLeftoverFiles bool
	// Unconfirmed is set if a stream on disk has never been used and has no assignment. It may be left over from a
	// failed create or restore, so it is not being served.
	Unconfirmed bool
	// CreateAbandoned is set if the assignment belongs to a stream whose creation this server has abandoned.
	CreateAbandoned bool
	// HasMigratedReplica is set if this server has a replica that was migrated from a nats-server cluster and is
	// waiting to be opened (see jetstream/internal/migrate).
	HasMigratedReplica bool
}

// OfflineCause classifies why a stream is offline. It distinguishes only the causes that the reconciler can remedy.
type OfflineCause uint8

// The causes.
const (
	OtherCause  OfflineCause = iota // any other reason, or the stream is not offline
	NameTaken                       // another stream has its name or subjects, or it is assigned to another server
	Unassigned                      // there was no assignment when the replica was opened
	NotCaughtUp                     // it differs from an assignment that may be outdated
)

// Replica is the state of an open replica.
type Replica struct {
	Group           string   // the name of the Raft group
	DesiredServers  []string // the servers that were last passed to the group's SetDesiredServers
	Removed         bool     // the replica was removed from its group
	DroppedByRescue bool     // the group has continued without the replica, whose data may therefore differ
	Leads           bool
	// NeverJoined is set if the replica is empty and has not been added to its Raft group yet.
	NeverJoined bool
	// LostRaftState is set if the replica has stored messages, but the journal has no log of its group.
	LostRaftState bool
	// Leaderless is set if the replica has had no leader for longer than an election takes.
	Leaderless bool
	// PartnerRemoved is set if the replica is one of two voters, and the other voter is lost and its server has been
	// removed from the cluster.
	PartnerRemoved bool
	// CannotForm is set if a server that the group needs was lost during the stream's creation
	// (meta.Record.Forming). Lost means that the server went offline or lost its disk. The field is set only if this
	// replica is empty and knows of no other leader.
	CannotForm bool
	// AloneFor is how long the leader has been the only member of its group. It is set only on a leader.
	AloneFor time.Duration
	// MembershipDiff describes how the group's members differ from the assigned servers (see DescribeMembershipDiff).
	// It is set only on a leader.
	MembershipDiff string
}

// Action is the kind of a step.
type Action uint8

// The actions. All but Done and Wait change something on this server or in the assignment.
const (
	Done                       Action = iota // the local state matches the assignment
	Wait                                     // only another server or an operator can make progress
	LoadAccount                              // load the account from the resolver, if there is one
	Delete                                   // delete the open stream and its files
	DeleteFiles                              // delete the files of a stream that is not open
	DeleteLeftoverFiles                      // delete the quarantined or offline files of a deleted stream
	DropReplica                              // remove a replica whose group was dissolved while this server was away
	DiscardEmptyReplica                      // discard an empty replica that never joined its group
	ResolveUnconfirmed                       // serve or discard an unused stream that has no assignment
	Unassign                                 // delete the assignment of a stream whose creation was abandoned
	DeleteHalfCreated                        // delete a half-created stream, because a server that it needs is lost
	ContinueAlone                            // continue without the lost member of a two-member group; no data is lost
	Create                                   // create an empty replica, which the group then adds as a member
	Recreate                                 // recreate an unreplicated memory stream that has no directory
	OpenUnreplicated                         // open the stream on disk without a Raft group
	OpenReplica                              // open the replica on disk, and restart its group
	OpenAndBootstrap                         // open the unreplicated stream on disk as the first replica of a new group
	DiscardStored                            // remove the replica on disk and its Raft log, because its stream or group has ended
	QuarantineStored                         // quarantine the replica on disk, because its stream has another group
	RefuseUnassigned                         // keep the replica on disk offline, with the cause Unassigned
	RefuseNameTaken                          // keep the stream on disk offline, with the cause NameTaken
	RefuseUntilCaughtUp                      // keep the stream on disk offline, with the cause NotCaughtUp
	RefuseUnclustered                        // keep the replica on disk offline, because the server is standalone
	CloseFailed                              // close a stream that has failed, so that it can be opened again
	ReplaceReplica                           // quarantine the replica, and create a new one if the stream is assigned here
	QuarantineOffline                        // quarantine the directory of an offline stream
	QuarantineSuperseded                     // quarantine a stream that a newer stream has replaced
	QuarantineDeleted                        // quarantine a stream that kept storing messages after it was deleted
	QuarantineIfDropped                      // quarantine a replica if the stream's leader confirms that it is no longer a member
	QuarantineOfflineIfDropped               // likewise, for a replica that is offline
	QuarantineMigrated                       // quarantine a migrated replica, because another server's replica was chosen
	CloseForBootstrap                        // close the unreplicated stream, so that it can bootstrap its group
	SetDesiredServers                        // tell the group which servers it should have
	AssignMissingReplicas                    // assign the missing replicas to other servers
	Dissolve                                 // dissolve the Raft group and close the replica, so that it can continue unreplicated
)

// Step is the next action to take, with the reason for it.
type Step struct {
	Action Action
	Reason string // how the local state differs from the assignment
}

// NotOnDisk is the reason to wait for an unreplicated stream whose directory is lost.
const NotOnDisk = "it is not on the disk: restore the directory, or delete the stream"

// dissolveDelay gives the most recently removed members time to learn of their removal from the group.
const dissolveDelay = 200 * time.Millisecond

// NextStep returns the next step for a stream. The want argument is the stream's assignment, or nil if there is none. A
// missing assignment never causes data to be deleted, because the meta group's files may have been lost.
func NextStep(want *meta.Assignment, have *LocalState) Step {
	deleted := want != nil && have.ID != "" && want.ShowsStreamDeleted(have.ID)
	switch {
	case have.Unconfirmed && have.MetaCurrent:
		return Step{ResolveUnconfirmed, "it has no assignment"}
	case have.Unconfirmed:
		return Step{Wait, "it is new and has no assignment, and is not served until there is a meta leader"}
	case have.CreateAbandoned:
		return Step{Unassign, "its create has failed, and it is still assigned"}
	case have.Stored != nil && have.Stored.IsDue:
		return nextStepForStoredStream(want, have)
	case deleted && have.StoredAfterDeletion:
		return Step{QuarantineDeleted, "it was deleted, and has stored messages since"}
	case deleted && have.AccountLoaded:
		return Step{Delete, "it was deleted and is still open"}
	case deleted:
		return Step{DeleteFiles, "it was deleted and its files are still here"}
	case have.HasLeftoverFiles:
		return Step{DeleteLeftoverFiles, "files of a deleted stream are still here"}
	case have.Replica != nil && isReplicaObsolete(want, have.ID, have.Replica.Group, have.Server):
		return Step{DropReplica, "its replica was dropped and is still open"}
	case have.Failed:
		return Step{CloseFailed, "it has failed"}
	case have.Superseded && have.MetaCurrent:
		return Step{QuarantineSuperseded, "a newer stream has its name or subjects"}
	case have.Superseded:
		return Step{Wait, "a newer stream has its name or subjects, as far as is known without a meta leader"}
	// The stream went offline for lack of an assignment, and now has one. That may name other servers or record a
	// deletion.
	case want != nil && have.Cause == Unassigned, have.Cause == NotCaughtUp:
		return nextStepForStoredStream(want, have)
	case isOfflineReplicaDropped(want, have) && have.MetaCurrent:
		return nextStepForUnassignedOfflineReplica(want, have)
	case isOfflineReplicaDropped(want, have):
		return Step{Wait, "its offline replica is assigned elsewhere, as far as is known without a meta leader"}
	case have.AwaitsRetry && have.ID != "":
		return Step{Wait, "it has halted after an internal error"}
	case have.AwaitsRetry:
		return Step{Wait, "it is offline: " + have.OfflineReason}
	case !want.IsLive():
		return Step{}
	}
	assigned, bootstraps := want.HasMember(have.Server), want.BootstrapServer == have.Server
	// An unreplicated stream that moves to other servers must first bootstrap its group here.
	isMovingAway := have.ID == want.ID && bootstraps && want.IsReplicated()
	isStoredHere := have.Stored != nil && have.Stored.ID == want.ID
	switch {
	case have.Replica != nil:
		return nextStepForReplica(want, have, assigned)
	// The stream went offline because it was assigned to a former name of this server. It is now assigned to the
	// current name.
	case have.Cause == NameTaken && isStoredHere && bootstraps:
		return nextStepForStoredStream(want, have)
	case !assigned && !isMovingAway:
		return Step{}
	case !have.AccountLoaded:
		return Step{LoadAccount, "its account is unknown or has no JetStream"}
	case have.ID != "":
		return nextStepForUnreplicatedStream(want, have)
	}
	return nextStepForMissingStream(want, have)
}

// isOfflineReplicaDropped reports whether a replica cannot be opened, and its stream is assigned to other servers. One
// that was refused because the assignment has a former name of this server is not dropped: it may hold the stream's
// only data. [JC-37]
func isOfflineReplicaDropped(want *meta.Assignment, have *LocalState) bool {
	isOnFormerName := have.Cause == NameTaken || (have.Stored != nil && have.Stored.IsOnFormerName)
	return have.IsOfflineReplica && !want.HasMember(have.Server) && !isOnFormerName
}

// nextStepForUnassignedOfflineReplica returns the next step for a replica that cannot be opened, and whose stream is
// now assigned to other servers.
func nextStepForUnassignedOfflineReplica(want *meta.Assignment, have *LocalState) Step {
	if s := have.Stored; s != nil && isReplicaObsolete(want, s.ID, s.Group, have.Server) {
		return Step{DiscardStored, "its replica was dropped and is still on the disk"}
	}
	return Step{QuarantineOfflineIfDropped, "its offline replica is assigned elsewhere, and stays until the stream has a leader without it"}
}

// nextStepForMissingStream returns the next step for a stream that is assigned to this server but is not open.
func nextStepForMissingStream(want *meta.Assignment, have *LocalState) Step {
	switch {
	case have.HasMigratedReplica && (want.Group == "" || want.BootstrapServer == have.Server):
		return Step{} // package migrate opens the stream
	case have.HasMigratedReplica:
		return Step{QuarantineMigrated, "a replica of a nats-server cluster is in its place"}
	// The stream may have been assigned to this server under the server's previous name, so try to open it again.
	case have.Cause == NameTaken && want.Group == "":
		return nextStepForStoredStream(want, have)
	case have.Cause == NameTaken:
		return Step{QuarantineOffline, "another stream's directory is in its place"}
	case have.OfflineReason != "":
		return Step{Wait, "it is offline: " + have.OfflineReason}
	case want.Group != "":
		return Step{Create, "its replica is missing"}
	case want.StreamConfig.Storage != api.MemoryStorage && have.MetaCurrent:
		return Step{Wait, NotOnDisk}
	case want.StreamConfig.Storage != api.MemoryStorage:
		return Step{Wait, "it is not on the disk, and only a meta leader can tell whether it was deleted"}
	// Do not recreate the stream yet: it may have been deleted by a change that this server has not applied.
	case !have.MetaCurrent:
		return Step{Wait, "it was in memory, and cannot be created again without a meta leader"}
	}
	return Step{Recreate, "it was in memory and has ended"}
}

// nextStepForUnreplicatedStream returns the next step for an open stream that has no Raft group.
func nextStepForUnreplicatedStream(want *meta.Assignment, have *LocalState) Step {
	switch {
	case have.ID != want.ID:
		// The name is assigned to another stream. Wait until the meta leader has rejected the stream that is open here.
		return Step{Wait, "another stream of its name is open"}
	case want.Group == "":
		return Step{}
	case want.BootstrapServer == have.Server:
		return Step{CloseForBootstrap, "its group does not exist yet"}
	}
	return Step{Wait, "it is open without a group, which another server bootstraps"}
}

// nextStepForReplica is NextStep for an open replica.
func nextStepForReplica(want *meta.Assignment, have *LocalState, assigned bool) Step {
	r := have.Replica
	isAnotherStream := want.ID != have.ID && !r.Removed
	switch {
	// The name is now assigned to another stream, and this replica has no leader. That happens when the other replicas
	// have lost their disks.
	case isAnotherStream && r.Leaderless && have.MetaCurrent:
		return Step{ReplaceReplica, "another stream has taken its name"}
	// The assignment no longer has a group, but the replica still does: finish dissolving the group.
	case want.Group == "" && assigned:
		return nextStepForLeader(want, have)
	case r.Removed && !r.DroppedByRescue && !assigned:
		return Step{Delete, "its replica was removed from the group and is still open"}
	case isAnotherStream && want.Group == "":
		return Step{Wait, "another stream of its name is open"}
	case r.DroppedByRescue || r.Group != want.Group:
		return Step{ReplaceReplica, "its group has continued without the replica"}
	case want.Forming && r.CannotForm && have.MetaCurrent:
		return Step{DeleteHalfCreated, "a server that its creation needs is lost"}
	case !slices.Equal(r.DesiredServers, want.Members):
		return Step{SetDesiredServers, "its group has not been told of the assignment"}
	case assigned && r.PartnerRemoved:
		return Step{ContinueAlone, "the server of its other replica was removed"}
	// The replica never became a member, so no leader will remove it. This server has to discard it.
	case !assigned && r.NeverJoined && have.MetaCurrent:
		return Step{DiscardEmptyReplica, "its replica was assigned elsewhere before it joined the group"}
	// Without its member ID, the replica cannot learn through Raft that it was removed.
	case !assigned && r.LostRaftState && have.MetaCurrent:
		return Step{QuarantineIfDropped, "its replica is assigned elsewhere, and stays until the stream has a leader without it"}
	case !assigned && !r.Leads:
		return Step{Wait, "its replica is assigned elsewhere, and stays until the group has removed it"}
	}
	return nextStepForLeader(want, have)
}

// nextStepForLeader returns the next step for a stream whose Raft group this server leads.
func nextStepForLeader(want *meta.Assignment, have *LocalState) Step {
	r := have.Replica
	single := want.StreamConfig.Replicas <= 1 && slices.Equal(want.Members, []string{have.Server})
	switch {
	case !r.Leads:
		return Step{}
	case single && r.MembershipDiff == "" && r.AloneFor >= dissolveDelay:
		return Step{Dissolve, "it has one replica and still has a group"}
	case len(want.Members) < want.StreamConfig.Replicas:
		return Step{
			AssignMissingReplicas,
			fmt.Sprintf("only %d of its %d replicas are assigned: no other server can take one", len(want.Members), want.StreamConfig.Replicas),
		}
	case want.Migrated != nil && want.BootstrapServer != "":
		return Step{AssignMissingReplicas, "no second replica has all that was migrated"}
	case r.MembershipDiff != "":
		return Step{Wait, r.MembershipDiff}
	case single:
		return Step{Wait, "it has one replica and still has a group"}
	}
	return Step{}
}

package catalog

import (
	"errors"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/reconcile"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// This file describes an entry as the input of reconcile.NextStep.

// observe returns the entry's local state. want is the stream's assignment, or nil.
func (ch *Change) observe(want *meta.Assignment) *reconcile.LocalState {
	have := &reconcile.LocalState{Server: ch.srv.opt.Name, Standalone: ch.cl == nil, MetaCurrent: ch.srv.isMetaCurrent(), AccountLoaded: true}
	next := ch.nextAttempt()
	have.AwaitsRetry = time.Now().Before(next)
	isDue := !next.IsZero() && !have.AwaitsRetry
	if ch.state == open {
		have.Failed = isDue
		ch.observeOpenStream(want, have)
	} else if ch.state != absent {
		ch.observeStoredStream(want, have, isDue || ch.state == closed)
	}
	if ch.cl != nil {
		have.CreateAbandoned = want.IsLive() && want.ID == ch.abandonedID
		have.HasMigratedReplica = ch.cl.Migrator.HasReplicaAwaitingBootstrap(ch.key)
	}
	return have
}

// nextAttempt returns when a halted or offline stream is opened again, or zero if it is not.
func (ch *Change) nextAttempt() time.Time {
	ch.c.mu.RLock()
	defer ch.c.mu.RUnlock()
	if ch.state == open && !ch.haltedAt.IsZero() {
		return ch.haltedAt.Add(haltedDelay)
	}
	return ch.retryAt
}

// readStored reads the metadata in the entry's directory, unless this change already has.
func (ch *Change) readStored() (err error) {
	if ch.stored == nil {
		var m *layout.StreamFileMeta
		m, _, err = layout.ReadStream(ch.c.env.FS, ch.dir)
		if err == nil {
			ch.stored = m
		}
	}
	return err
}

func (ch *Change) storedID() string {
	return layout.StreamID(ch.key.Account, ch.stored.Name, ch.stored.Created)
}

func (ch *Change) observeStoredStream(want *meta.Assignment, have *reconcile.LocalState, isDue bool) {
	if err := ch.readStored(); err != nil && (isDue || ch.state == unconfirmed) {
		ch.setOffline(err)
		have.AwaitsRetry = !ch.retryAt.IsZero()
	} else if isDue && ch.isUnconfirmed(want) {
		ch.setState(unconfirmed, ch.dir, nil, nil)
	}
	have.Unconfirmed = ch.state == unconfirmed
	switch {
	case errors.Is(ch.why, errStreamConflict):
		have.Cause = reconcile.NameTaken
	case errors.Is(ch.why, errNotAssigned):
		have.Cause = reconcile.Unassigned
	case errors.Is(ch.why, errNotCaughtUp):
		have.Cause = reconcile.NotCaughtUp
	}
	if ch.why != nil {
		have.OfflineReason = ch.why.Error()
	}
	have.IsOfflineReplica = ch.isOfflineReplicaOf(want)
	m := ch.stored
	if m == nil {
		return
	}
	have.Stored = &reconcile.Stored{ID: ch.storedID(), Created: m.Created, Group: m.Group, IsDue: isDue}
	if ch.cl == nil {
		return
	}
	have.Stored.MayLackAssignment, have.Stored.Conflicts = ch.srv.isBehindMetaGroup(), ch.conflicts(m.Config, m.Created)
	if m.Group != "" && want.IsLive() && !want.IsReplicated() {
		have.Stored.IsOnFormerName = ch.cl.Node.IsFormerName(want.Members[0])
	}
	if have.Cause == reconcile.NameTaken {
		// Any newer stream of the same name, even a deleted one, proves that a replica's Raft group no longer exists.
		hasLostGroup := m.Group != "" && want != nil && want.Created.After(m.Created)
		have.Superseded = hasLostGroup || ch.cl.Assignments.IsSuperseded(ch.key.Account, m.Config, m.Created)
	}
}

func (ch *Change) observeOpenStream(want *meta.Assignment, have *reconcile.LocalState) {
	s := ch.stream
	have.ID = s.ID
	if want != nil && want.ID != have.ID {
		have.Superseded = ch.cl.Assignments.IsSuperseded(ch.key.Account, s.Config(), s.Created)
	}
	rep := ch.c.Replica(s)
	if rep == nil {
		have.StoredAfterDeletion = ch.hasMessagesAfterDeletion(s, want)
		return
	}
	r := &reconcile.Replica{
		Group: rep.Group(), DesiredServers: rep.DesiredServers(), Removed: rep.IsRemoved(), DroppedByRescue: rep.DroppedByRescue(),
		Leads: rep.Leadership().Leads, Leaderless: rep.HasBeenLeaderlessFor(cluster.ElectionTimeout),
		PartnerRemoved: ch.srv.isPartnerRemoved(rep), CannotForm: ch.srv.cannotForm(rep, want),
	}
	have.Replica, have.Failed = r, isDueToReopen(rep)
	if rep.Leadership().Leader == "" && !rep.HasGroup() && rep.FailedAt() == nil {
		r.NeverJoined = rep.NeverHadMessages()
		r.LostRaftState = !r.NeverJoined && !rep.IsRemoved()
	}
	if r.Leads && want.IsLive() {
		others := rep.Progress()
		r.AloneFor, r.MembershipDiff = rep.TimeAsOnlyMember(others), ch.c.DescribeMembershipDiff(want, others)
	}
}

// DescribeMembershipDiff describes how the members of a stream's Raft group differ from its live assignment, or returns
// "" if they match. others lists the members other than this server.
func (c *Catalog) DescribeMembershipDiff(want *meta.Assignment, others []raft.Progress) string {
	members := []reconcile.Member{{Server: c.srv.opt.Name}}
	for i := range others {
		members = append(members, reconcile.Member{Server: others[i].Server, Learner: others[i].IsLearner()})
	}
	st, k := c.srv.cluster.Load().Node.State(), meta.Key{Account: c.account, Stream: want.StreamConfig.Name}
	return reconcile.DescribeMembershipDiff(want.Members, members, func(server string) string { return st.MissingReplicaReason(server, k) })
}

// hasMessagesAfterDeletion reports whether an unreplicated stream may have stored messages on disk after it was
// deleted. The result is always false for a mirror, because a mirror has no messages of its own. It is also false after
// an account purge, because a purge must leave nothing behind.
func (ch *Change) hasMessagesAfterDeletion(s *stream.Stream, want *meta.Assignment) bool {
	id := s.ID
	if want == nil || !want.ShowsStreamDeleted(id) {
		return false
	}
	if s.Memory != nil || s.Config().Mirror != nil || ch.cl.Assignments.WasAccountPurgedSince(ch.key.Account, s.Created) {
		return false
	}
	// A deletion that lies in this server's future cannot be compared with its timestamps, so any message may be later.
	// [J-171]
	st, deletedAt := s.Messages.State(), want.DeletionTime(id)
	isFuture := deletedAt.UnixNano() > ch.c.env.Wall(time.Now())+int64(clock.Tolerance)
	return st.Messages > 0 && (isFuture || st.LastTime.After(deletedAt))
}

// isDueToReopen reports whether a replica has failed, and ReopenInterval has passed since the failure.
func isDueToReopen(rep *replica.Replica) bool {
	failed := rep.FailedAt()
	return failed != nil && time.Since(*failed) > ReopenInterval
}

// isPartnerRemoved reports whether rep is one of two replicas and has no leader, and the server of the other replica is
// both lost and removed from the cluster.
func (srv *Server) isPartnerRemoved(rep *replica.Replica) bool {
	if !rep.HasBeenLeaderlessFor(cluster.ElectionTimeout) {
		return false
	}
	partner := rep.OtherReplicaIfLost()
	return partner != "" && srv.cluster.Load().Node.State().Memberships[partner].Removed
}

// cannotForm reports whether the Raft group of a new stream cannot elect a leader. That is so if the server that was
// creating the stream is offline or has lost its disk, or if that server lacks a majority because another is offline.
func (srv *Server) cannotForm(rep *replica.Replica, a *meta.Assignment) bool {
	isOffline := func(server string) bool { return !srv.cluster.Load().Node.State().IsPresent(server) }
	switch who := rep.Leadership(); {
	case !isForming(rep, a):
		return false
	case who.Leader != "" && who.Leader != a.BootstrapServer, time.Since(who.Since) < cluster.ElectionTimeout:
		return false
	case a.BootstrapServer == srv.opt.Name:
		return !rep.HasGroup() || (slices.ContainsFunc(a.Members, isOffline) && rep.LacksMajority())
	}
	return isOffline(a.BootstrapServer)
}

// isForming reports whether the creation of a replica's stream has not finished. Messages prove that it has. The
// assignment is then outdated, for example after the meta group was restored from a backup.
func isForming(rep *replica.Replica, a *meta.Assignment) bool {
	isProvisional := a != nil && a.Forming
	return isProvisional && a.Group == rep.Group() && rep.NeverHadMessages()
}

// CheckReplica queues a replica for the reconciler if it may have changed in a way that no event signals. Call it once
// per interval. It does not block on other servers.
func (srv *Server) CheckReplica(rep *replica.Replica, interval time.Duration) {
	k, who := meta.Key{Account: rep.Stream.Env.Account.Name(), Stream: rep.Stream.Name}, rep.Leadership()
	isStuck := isDueToReopen(rep) || srv.isPartnerRemoved(rep) || srv.cannotForm(rep, srv.assignment(k))
	mayChangeMembers := who.Leads && (time.Since(who.Since) < 2*interval || srv.Reconciler.Status(k).State != reconcile.InSync)
	if isStuck || mayChangeMembers {
		srv.Reconciler.Retry(k)
	}
}

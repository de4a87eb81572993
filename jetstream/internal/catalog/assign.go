package catalog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// Assign records in the meta group that the open stream has the configuration cfg, and is on the servers where it is
// now. It fails if another stream has the same name or an overlapping subject. On a standalone server it does nothing.
func (ch *Change) Assign(cfg *api.StreamConfig) *api.Error { return ch.assign(ch.stream, cfg) }

func (ch *Change) assign(s *stream.Stream, cfg *api.StreamConfig) *api.Error {
	if ch.cl == nil {
		return nil
	}
	rec := ch.newRecord(s, meta.AssignPrecondition{})
	if a := ch.assignment(); a.IsLive() && a.ID == rec.ID {
		return ch.cl.Registrar.Assign(ch.key.Account, new(*a.Record), cfg, false)
	}
	if rep := ch.c.Replica(s); rep != nil { // the meta group was recreated, and has no assignment for this replica
		rec.Group, rec.StoreIdentity = rep.Group(), s.FileStore().Identity()
		for _, p := range rep.Progress() {
			rec.Members = append(rec.Members, p.Server)
		}
		// Sort the members, so that every replica of the stream requests an identical assignment from the meta leader.
		slices.Sort(rec.Members)
		rec.Members = slices.Compact(rec.Members)
	}
	return ch.cl.Registrar.Assign(ch.key.Account, rec, cfg, true)
}

// AssignServers changes the assignment a of the open stream to the given configuration and servers. from is the
// placement to which a canceled move returns, or nil. [JC-32] [JC-38]
func (ch *Change) AssignServers(a *meta.Assignment, cfg *api.StreamConfig, servers []string, from *meta.PreviousPlacement) *api.Error {
	return ch.assignServers(ch.stream, a.Record, a, cfg, servers, from)
}

// needsNewGroup reports whether an unreplicated stream has to be replicated in order to get to the given servers.
func needsNewGroup(rec *meta.Record, servers []string) bool {
	return rec.Group == "" && !slices.Equal(servers, rec.Members)
}

// assignServers assigns s with a record that is based on base. It returns when this server's assignment is no longer
// current, because the response and the client's next request depend on the new one.
func (ch *Change) assignServers(
	s *stream.Stream, base *meta.Record, current *meta.Assignment, cfg *api.StreamConfig, servers []string, from *meta.PreviousPlacement,
) *api.Error {
	rec := *base
	rec.Members, rec.PlacementBeforeMove = servers, from
	if needsNewGroup(base, servers) {
		// Give the group a new name, because some server may still have the stream's previous group.
		rec.Group = fmt.Sprintf("S-%s-%d", rec.ID, rec.Revision+1)
		rec.StoreIdentity = rand.Uint64() | 1 // for the file store that replaces a memory store
		if messages := s.FileStore(); messages != nil {
			rec.StoreIdentity = messages.Identity()
		}
		rec.BootstrapServer = ch.srv.opt.Name
	}
	err := ch.cl.Registrar.Assign(ch.key.Account, &rec, cfg, false)
	if err == nil {
		ch.cl.Assignments.AwaitChanged(ch.key, current)
	}
	return err
}

// assignMissingReplicas adds available servers to the assignment of a stream that has fewer replicas than configured.
// It runs on the stream's leader. [JC-37]
//
// For a migrated stream, it also clears the assignment's bootstrap server once a second replica has caught up. This
// keeps the group from ever being bootstrapped again.
func (ch *Change) assignMissingReplicas(rep *replica.Replica, a *meta.Assignment) {
	if a.Group != rep.Group() {
		return
	}
	rec := *a.Record
	if len(a.Members) < a.StreamConfig.Replicas {
		if servers, err := ch.cl.Placer.PlaceWithoutLeavingServers(ch.cl.Node.State(), a, func(string) bool { return false }); err == nil {
			rec.Members = servers
		}
	}
	if a.Migrated != nil && a.BootstrapServer != "" {
		hasSecondVoter := slices.ContainsFunc(rep.Progress(), func(p raft.Progress) bool { return !p.IsLearner() })
		if hasSecondVoter && rep.Stream.SaveRaftGroupName(a.Group) == nil {
			rec.BootstrapServer = ""
		}
	}
	if rec.BootstrapServer == a.BootstrapServer && len(rec.Members) == len(a.Members) {
		return
	}
	if err := ch.cl.Registrar.Assign(ch.key.Account, &rec, a.StreamConfig, false); err != nil {
		ch.logf(ch.srv.log.Debugf, ": %v", err)
		return
	}
	// Wait until this server has applied the new assignment, so that its next update is not based on the old one.
	ch.cl.Assignments.AwaitChanged(ch.key, a)
}

// conflicts reports whether a local stream must not be served because its name or subjects are assigned to another
// stream, or because it is assigned to other servers.
func (ch *Change) conflicts(cfg *api.StreamConfig, created time.Time) bool {
	a := ch.assignment()
	if a.IsLive() && a.ID == layout.StreamID(ch.key.Account, cfg.Name, created) {
		return !a.HasMember(ch.srv.opt.Name)
	}
	if ch.mayReplaceOthers(cfg, created) {
		return false
	}
	return a.IsLive() || ch.cl.Assignments.HasSubjectOverlap(ch.key.Account, cfg)
}

// mayReplaceOthers reports whether an unreplicated stream on this server's disk may replace the assigned streams that
// it conflicts with. Of two such streams, the older one was deleted while its server was away; see
// meta.Record.IsSupersededBy. Only a server that started without the meta group's files, and was not a standby, can
// have the newer one without an assignment. [JC-98]
func (ch *Change) mayReplaceOthers(cfg *api.StreamConfig, created time.Time) bool {
	if ch.cl.WasStandby || ch.cl.Node.HadMetaGroupAtStartup() {
		return false
	}
	older, ok := ch.cl.Assignments.FindSuperseded(ch.key.Account, cfg, created)
	return ok && len(older) > 0
}

// assignRecoveredStream requests an assignment for a stream that was found on disk, before the stream is served.
// Several servers may each have migrated a replica of the same stream, and the assignment ensures that only one of them
// serves it. The request is skipped if the stream needs no new assignment, or if there is no meta leader.
func (ch *Change) assignRecoveredStream(s *stream.Stream) error {
	if ch.cl == nil {
		return nil
	}
	if ch.assignment() != nil && !ch.mayReplaceOthers(s.Config(), s.Created) {
		return nil
	}
	if _, known := ch.cl.Registrar.Leader(); !known {
		return nil // RequestMissingAssignments will assign the stream later
	}
	if err := ch.assign(s, s.Config()); err != nil && err.IsTaken() {
		return errStreamConflict
	}
	return nil
}

// RequestMissingAssignments asks the meta leader to assign each open stream that has no assignment. Call it
// periodically.
func (srv *Server) RequestMissingAssignments() {
	if st := srv.cluster.Load().Node.State(); !st.Usable || st.Leader == "" || srv.allAssigned.Swap(true) {
		return
	}
	for _, c := range srv.opt.InUse() {
		for _, s := range c.Streams() {
			c.requestAssignment(s)
		}
	}
}

// requestAssignment asks the meta leader to assign a stream if it has no assignment. If the meta leader refuses because
// the name or a subject is taken, the stream goes offline.
func (c *Catalog) requestAssignment(s *stream.Stream) {
	a := c.Assignment(s.Name)
	isOwn := a != nil && a.ID == s.ID
	if isOwn && (a.IsReplicated() || a.HasMember(c.srv.opt.Name)) {
		return
	}
	c.srv.allAssigned.Store(false)
	if isOwn && a.IsDeleted() {
		c.srv.Reconciler.Retry(meta.Key{Account: c.account, Stream: s.Name})
		return
	}
	// Normally only the stream's leader asks for the assignment. A replica without a leader also asks, because the
	// other replicas may have lost their disks. [JC-95]
	if rep := c.Replica(s); rep != nil && !rep.Leadership().Leads {
		if a != nil || !rep.HasBeenLeaderlessFor(cluster.ElectionTimeout) {
			return
		}
	}
	ch := c.Begin(s.Name)
	defer ch.End()
	if ch.stream != s {
		return
	}
	// The meta leader may report the name or a subject as taken although there is no conflict: this stream may have an
	// assignment that has not arrived here yet. So check for the conflict locally too.
	if err := ch.Assign(s.Config()); err != nil && err.IsTaken() && ch.conflicts(s.Config(), s.Created) {
		ch.setOffline(errors.Join(errStreamConflict, ch.close(s, keepFiles)))
	}
}

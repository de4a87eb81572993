package jetstream

import (
	"errors"
	"path"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/reconcile"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// A replicated stream is open on every server that has a replica. The replicas form a Raft group
// (jetstream/internal/replica), whose leader serves the stream. The stream's assignment names those servers, and each
// server makes its local state match the assignment (cluster_reconcile.go).

// replica returns this server's replica of a stream, or nil if the stream is unreplicated.
func (acc *account) replica(s *stream.Stream) *replica.Replica {
	if ce := acc.engine.cluster.Load(); ce != nil && s != nil {
		return ce.replicas.FindByStream(s)
	}
	return nil
}

// createReplicatedStream assigns a new, open stream and bootstraps its Raft group, which the given servers then join. The stream
// begins to serve once one of the other servers has created its replica.
func (acc *account) createReplicatedStream(s *stream.Stream, c *api.StreamConfig, servers []string, pre meta.AssignPrecondition) *api.Error {
	ce := acc.engine.cluster.Load()
	if ce == nil {
		return api.ErrStreamReplicasNotSupported
	}
	entry := &meta.Record{ID: streamID(s), Members: servers, Created: s.Created, BootstrapServer: acc.engine.opts.ServerName, Group: "S-" + streamID(s), StoreIdentity: s.FileStore().Identity()}
	entry.AssignPrecondition = pre
	entry.Forming = ce.node.State().SupportsProvisionalAssignment(servers)
	if err := ce.registrar.Assign(acc.name, entry, c, false); err != nil {
		acc.recordAbandonedCreate(s, err)
		// Remove the files, or the stream would be served after a restart.
		if lost := errors.Join(s.Messages.Close(), acc.discardStream(s)); lost != nil {
			acc.engine.log.Warnf("JetStream stream '%s > %s': clean up after a failed create: %v", acc.name, s.Name, lost)
		}
		return err
	}
	if err := acc.startGroup(s, entry); errors.Is(err, errNoResponse) {
		return api.ErrClusterNotAvail
	} else if err != nil {
		acc.scheduleReplicaReopen(s, err)
		return api.ErrStreamCreate.With(err)
	}
	return nil
}

// createTimeout bounds the wait for the other replicas of a new stream when their servers are online but slow.
const createTimeout = 15 * time.Second

// awaitFirstLeader waits until the Raft group of a new stream has formed and has a leader. It normally gives up after
// rpc.Timeout. The limit is extended to createTimeout while a majority of the stream's servers is online and reports no
// problem with creating a replica. After an error, the client may create the stream again.
func (acc *account) awaitFirstLeader(rep *replica.Replica) *api.Error {
	ce, k := acc.engine.cluster.Load(), meta.Key{Account: acc.name, Stream: rep.Stream.Name}
	for began := time.Now(); !rep.AwaitLeadership(raft.TickInterval); {
		a, st := ce.assignments.Get(k.Account, k.Stream), ce.node.State()
		switch id := streamID(rep.Stream); {
		case a != nil && a.ShowsStreamDeleted(id):
			return api.ErrClusterNotAvail // the assignment was deleted; the client may create the stream again
		case a != nil && a.ID == id && !a.Forming && rep.Leadership().Leader != "":
			return nil
		case !acc.engine.isStarted():
			return api.ErrClusterNotAvail
		case time.Since(began) < rpc.Timeout:
			continue
		case !a.IsLive() || time.Since(began) > createTimeout:
			return api.ErrClusterNotAvail
		}
		able := slices.DeleteFunc(slices.Clone(a.Members), func(server string) bool { return st.MissingReplicaReason(server, k) != "" })
		if 2*len(able) <= len(a.Members) {
			ce.abortCreateIfNoMajority(k, rep, a)
			return api.ErrClusterNotAvail
		}
	}
	return nil
}

// startGroup bootstraps the Raft group of an open, unreplicated stream. It waits until the group is on disk, and then
// saves the group's name in the stream's directory. If the server restarts before the name is saved, it bootstraps the
// group again. After any error other than errNoResponse, the stream is closed.
func (acc *account) startGroup(s *stream.Stream, entry *meta.Record) error {
	rep, existed, err := acc.bootstrapGroup(s, entry)
	if err != nil {
		return err
	}
	if !existed && !rep.AwaitBootstrapped(rpc.Timeout) {
		return errNoResponse
	}
	if err = s.SaveRaftGroupName(entry.Group); err != nil {
		return errors.Join(err, acc.closeStream(s))
	}
	return nil
}

// bootstrapGroup is like startGroup, but does not wait for the group to be written to disk. It reports whether the
// group already existed.
func (acc *account) bootstrapGroup(s *stream.Stream, entry *meta.Record) (rep *replica.Replica, existed bool, err error) {
	if rep, err = acc.newReplica(s, entry, false); err != nil {
		return nil, false, err
	}
	s.Start()
	acc.registerStream(s)
	existed, err = rep.RestartGroup()
	if err == nil && !existed {
		err = rep.Bootstrap()
	}
	if err != nil {
		return nil, false, errors.Join(err, acc.closeStream(s))
	}
	rep.SetDesiredServers(entry.Members)
	return rep, existed, nil
}

// newReplica creates the replica of an open stream, without starting it. isEmpty is set if the stream's directory has just
// been created. After an error the stream is closed.
func (acc *account) newReplica(s *stream.Stream, entry *meta.Record, isEmpty bool) (*replica.Replica, error) {
	ce := acc.engine.cluster.Load()
	k := meta.Key{Account: acc.name, Stream: s.Name}
	var confirm func() bool
	if entry.Forming {
		confirm = func() bool { return ce.registrar.ConfirmStreamCreated(k, entry.ID) == nil }
	}
	var rep *replica.Replica
	rep, err := replica.New(s, replica.Options{
		Server: acc.engine.opts.ServerName, Group: entry.Group, Groups: ce.node, ConfirmCreated: confirm,
		IsInitial:   isEmpty && entry.Forming,
		SendRequest: replica.NewPeerRequester(ce.rpc, func(server string) bool { return ce.node.State().IsPresent(server) }),
		CanCompare:  func() bool { return ce.node.State().SupportsReplicaComparison() },
		OnLead:      func() { acc.publishStreamElected(s, rep) },
		OnRemoved:   func() { ce.reconciler.Add(k) },
		HasSpace:    acc.engine.reserve.claimSpace,
		IsFull:      func(server string) bool { return ce.node.State().IsDiskFull(server) },
	})
	if err != nil {
		return nil, errors.Join(err, acc.closeUnstartedStream(s))
	}
	ce.replicas.Add(rep)
	return rep, nil
}

// closeUnstartedStream closes a stream that is open and has no goroutine yet.
func (acc *account) closeUnstartedStream(s *stream.Stream) error {
	acc.leaveGroup(s, false)
	s.ReleaseStorageUsage()
	return s.Messages.Close()
}

// leaveGroup closes the group of a replicated stream on this server. If the forget argument is true, the group is
// also removed from the journal.
func (acc *account) leaveGroup(s *stream.Stream, forget bool) {
	rep := acc.replica(s)
	if rep == nil {
		return
	}
	if err := rep.LeaveGroup(forget); err != nil {
		acc.engine.log.Debugf("JetStream stream '%s > %s': %v", acc.name, s.Name, err)
	}
	acc.engine.cluster.Load().replicas.Remove(rep)
}

// quarantineDir renames the directory of the named stream, so that the name can be used again. It is called for an
// obsolete replica, or when a different stream needs the name. The caller holds changeMu.
func (acc *account) quarantineDir(name string) error {
	dir, err := layout.Quarantine(acc.engine.opts.FS, path.Join(acc.directory(), name))
	if err != nil {
		return err
	}
	acc.engine.log.Noticef("JetStream stream '%s > %s': the previous files are quarantined in %s", acc.name, name, dir)
	acc.clearOffline(name)
	return nil
}

// quarantineReplica quarantines a replica that is no longer part of its stream's Raft group. It clears the group name
// in the replica's files, so that an operator can still open them with a standalone server.
func (acc *account) quarantineReplica(s *stream.Stream) error {
	s.Group = ""
	return errors.Join(s.SaveConfig(s.Config()), acc.quarantineDir(path.Base(s.Dir)))
}

// convertToReplicated converts an unreplicated stream into the first replica of a new Raft group. The caller holds changeMu.
func (acc *account) convertToReplicated(s *stream.Stream, a *meta.Assignment) error {
	var lost error
	failed := s.Call(func() {
		for _, c := range s.VisibleConsumers() {
			lost = errors.Join(lost, c.MoveStateToStore())
		}
	})
	if lost = errors.Join(lost, failed); lost != nil {
		acc.engine.log.Warnf("JetStream stream '%s > %s': keep the consumers that are in memory: %v", acc.name, s.Name, lost)
	}
	if err := acc.closeStream(s); err != nil {
		// Mark the stream offline, or the reconciler would consider it missing.
		acc.scheduleReplicaReopen(s, err)
		return err
	}
	next := stream.New(acc.streamEnv, a.StreamConfig, s.Created, s.Dir)
	next.Replicated, next.StoreIdentity = true, a.StoreIdentity
	err := next.Open(a.StreamConfig)
	if err == nil {
		err = acc.startGroup(next, a.Record)
	}
	acc.scheduleReplicaReopen(next, err)
	return err
}

// convertToUnreplicated dissolves the group of a stream whose only remaining replica is here. The stream continues
// unreplicated.
func (acc *account) convertToUnreplicated(rep *replica.Replica, a *meta.Assignment) error {
	// Sync the store first: an unreplicated stream does not replay the group's log after a crash.
	if err := rep.Save(); err != nil {
		return err
	}
	entry, ce, s := *a.Record, acc.engine.cluster.Load(), rep.Stream
	if rep.HasAllAckedMessages() && entry.Group != "" {
		entry.MarkRaftGroupDissolved()
	}
	entry.Group, entry.StoreIdentity, entry.BootstrapServer = "", 0, ""
	if err := ce.registrar.Assign(acc.name, &entry, a.StreamConfig, false); err != nil {
		return err
	}
	ce.assignments.AwaitUnreplicated(meta.Key{Account: acc.name, Stream: s.Name})
	err := errors.Join(s.SaveRaftGroupName(""), acc.closeStream(s))
	// The store now has all data on disk, so the group can be removed from the journal.
	if err == nil {
		_ = rep.LeaveGroup(true)
		err = acc.reopenStream(s.Dir)
	}
	if err != nil {
		acc.markStreamOffline(s.Name, err)
	}
	return err
}

// createEmptyReplica creates a new, empty replica of a stream. Set isMember if this server is still a member of the
// stream's Raft group; the new replica then takes the place of the server's previous replica. Otherwise the new replica
// waits to be added to the group. The caller holds changeMu.
func (acc *account) createEmptyReplica(a *meta.Assignment, isMember bool) error {
	if r := acc.engine.reserve; r.isFull() && !r.claimSpace(newReplicaBytes) {
		return errDiskFull
	}
	dir, err := acc.chooseStreamDir(a.StreamConfig.Name)
	if err != nil {
		return err
	}
	s := stream.New(acc.streamEnv, a.StreamConfig, a.Created, dir)
	s.Replicated, s.StoreIdentity, s.Group = true, a.StoreIdentity, a.Group
	if err = s.SaveConfig(a.StreamConfig); err == nil {
		err = s.Open(a.StreamConfig)
	}
	if err != nil {
		return errors.Join(err, acc.discardStream(s))
	}
	rep, err := acc.newReplica(s, a.Record, true)
	if err != nil {
		return errors.Join(err, acc.discardStream(s))
	}
	if !isMember {
		err = rep.AbandonMembership()
	}
	// Remove the files on failure, or they would turn up as a second replica after a restart.
	if err != nil {
		return errors.Join(err, acc.closeUnstartedStream(s), acc.discardStream(s))
	}
	s.Start()
	acc.registerStream(s)
	if isMember {
		_, err = rep.RestartGroup()
	} else {
		rep.JoinGroupIfAdded()
	}
	rep.SetDesiredServers(a.Members)
	return err
}

// assignment returns the assignment of a stream, even if the stream was deleted, or nil if there is none.
func (acc *account) assignment(name string) *meta.Assignment {
	if ce := acc.engine.cluster.Load(); ce != nil {
		return ce.assignments.Get(acc.name, name)
	}
	return nil
}

// recoverReplica reopens a replica from disk. It is called when the stream's assignment or its directory says that
// the stream is replicated. The caller holds changeMu.
func (acc *account) recoverReplica(s *stream.Stream, a *meta.Assignment) error {
	switch {
	case !acc.engine.clustered():
		return errNotClustered
	case a == nil || a.IsSupersededBy(s.Created):
		return errNotAssigned
	case a.ID == streamID(s) && a.IsLive() && !a.IsReplicated() && acc.engine.cluster.Load().node.IsFormerName(a.Members[0]):
		// The stream was being scaled down to one replica, and is assigned to a former name of this server. Keep it
		// offline until it is assigned to the current name.
		return errStreamConflict
	// The stream was deleted, or its group was dissolved, while this replica was closed.
	case a.ShowsStreamDeleted(streamID(s)) || a.ID == streamID(s) && a.IsReplicaObsolete(s.Group, acc.engine.opts.ServerName):
		acc.engine.removeGroupLog(s.Group)
		return acc.discardStream(s)
	case a.ID != streamID(s):
		return errStreamConflict
	case s.Group != "" && s.Group != a.Group:
		return acc.quarantineReplica(s)
	case s.Group == "" && a.BootstrapServer != acc.engine.opts.ServerName:
		// The stream is assigned as replicated, but this directory belongs to no Raft group. It contains an
		// unreplicated stream, or files that were copied here by hand.
		return errStreamConflict
	}
	// Take the store's identity from the assignment: a store that has never had a message has no identity on disk.
	s.Replicated, s.StoreIdentity = true, a.StoreIdentity
	c := a.StreamConfig
	if s.Group == a.Group {
		c = s.Config() // use the group's committed configuration; the assignment's may be stale or from a failed update
	}
	if err := s.Open(c); err != nil {
		return err
	}
	if s.Group != a.Group {
		if err := acc.startGroup(s, a.Record); !errors.Is(err, errNoResponse) {
			return err
		}
		return nil
	}
	rep, err := acc.newReplica(s, a.Record, false)
	if err != nil {
		return err
	}
	s.Start()
	acc.registerStream(s)
	if _, err = rep.RestartGroup(); err != nil {
		return errors.Join(err, acc.closeStream(s))
	}
	acc.engine.cluster.Load().reconciler.Add(meta.Key{Account: acc.name, Stream: s.Name})
	return nil
}

var (
	errNotClustered = errors.New("it has copies on other servers: this one needs cluster_size to share streams with them")
	errNotAssigned  = errors.New("it is not in the list of streams: its files stay as they are, and it comes back when all servers are up: start those that are missing, or empty ones in their place")
	// errNoResponse means that the other servers of a new Raft group have not responded in time. The stream stays open,
	// and begins to serve when they respond.
	errNoResponse = errors.New("the servers of its other replicas do not respond")
)

// reopenInterval is how long to wait before reopening a failed replica. The cause of the failure, such as a full
// disk, may take time to clear.
const reopenInterval = 10 * time.Second

// reopenReplica closes and reopens a replica, which then catches up from the other replicas. The caller holds
// changeMu.
func (acc *account) reopenReplica(s *stream.Stream) {
	// The error is ignored: a failed replica does not close cleanly.
	_ = acc.closeStream(s)
	acc.scheduleReplicaReopen(s, acc.reopenStream(s.Dir))
}

// scheduleReplicaReopen marks a replica that could not be opened as offline, and tries to open it again after
// reopenInterval. It does nothing if the error is nil or errNoResponse.
func (acc *account) scheduleReplicaReopen(s *stream.Stream, why error) {
	if why == nil || errors.Is(why, errNoResponse) {
		return
	}
	acc.markStreamOffline(s.Name, why)
	time.AfterFunc(reopenInterval, func() {
		acc.changeMu.Lock()
		defer acc.changeMu.Unlock()
		if acc.offlineReason(s.Name) == "" || acc.engine.account(acc.name) != acc || !acc.engine.isStarted() {
			return // the replica was quarantined or deleted, or the server has stopped
		}
		err := acc.reopenStream(s.Dir)
		if err == nil {
			acc.clearOffline(s.Name)
		}
		acc.scheduleReplicaReopen(s, err)
	})
}

// maintainReplica does the periodic work for a replica on this server. Work that may block is left to the reconciler.
func (ce *clusterEngine) maintainReplica(rep *replica.Replica) {
	rep.Maintain()
	ce.handleFullReplicaDisks(rep)
	k := meta.Key{Account: rep.Stream.Env.Account.Name(), Stream: rep.Stream.Name}
	if rep.ShouldReportLeaderless() {
		if acc := ce.engine.account(k.Account); acc != nil {
			acc.publishQuorumLost(rep)
		}
	}
	if ce.isBootstrapServerLost(rep, ce.assignments.Get(k.Account, k.Stream)) {
		ce.reconciler.Retry(k)
	}
	// No event signals a change in a group's membership. So the leader's server runs the reconciler every second to
	// look for one.
	who := rep.Leadership()
	if isDueToReopen(rep) || rep.HasBeenLeaderlessFor(cluster.ElectionTimeout) && ce.isOnlyPeerLostAndRemoved(rep) || who.Leads && (time.Since(who.Since) < 2*maintenanceInterval || ce.reconciler.Status(k).State != reconcile.InSync) {
		ce.reconciler.Retry(k)
	}
}

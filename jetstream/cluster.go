package jetstream

import (
	"errors"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/internal/reconcile"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// If cluster_size is set, all JetStream servers serve streams. They also form a meta group, which records the stream
// assignments (jetstream/internal/cluster). The meta leader places new streams, and ensures that no two streams share a
// name or a subject. All other work on a stream is done by the servers that it is assigned to.

// clusterEngine is the part of the Engine that exists only in a cluster. Only the cluster*.go files use it directly.
// The other files call Engine.clustered and the methods that the cluster*.go files declare.
type clusterEngine struct {
	engine      *Engine
	node        *cluster.Node
	assignments meta.Assignments
	subjects    stream.SubjectIndex // the subjects of all assigned streams
	rpc         *rpc.Endpoint
	reconciler  reconcile.Loop
	replicas    replica.Registry
	placer      cluster.Placer
	registrar   *cluster.Registrar       // sends changes of assignments to the meta leader
	regrouper   *migrate.ClusterMigrator // reassembles the streams that were migrated from a nats-server cluster
	orphans     orphanCache
	dedupe      rpc.RequestDeduplicator // keeps a repeated request from being executed twice

	interruptedCreates interruptedCreates
	restartCatchUp     restartCatchUp // progress of catching up with the meta group after a restart

	heldReads delayedDirectGets
	repeater  *rpc.RequestRetrier // republishes requests that have received no response
	// handleRequest is request.serveWithPanicRecovery. Calling that method directly would create an initialization cycle with the
	// endpoints variable.
	handleRequest func(r *request)
	// serveForwarded is Engine.serveForwardedRequest. Calling that method directly would create an initialization cycle
	// with the endpoints variable.
	serveForwarded func(p *core.Publisher, f *forwardedRequest)

	// startedWithoutMeta is set if the server started without the meta group's files and was not a standby before. Only
	// then may a stream on this server's disk replace an older stream that is already assigned.
	startedWithoutMeta bool

	workers group.Group
	stop    chan struct{}

	obstacles atomic.Pointer[[]cluster.MissingReplicaReason] // why this server lacks replicas assigned to it; sent to other servers

	remoteUsage       rpc.RemoteUsage
	recoveryPostponed atomic.Bool  // the streams on disk must stay closed for now; see isRecoveryPostponed
	recoveryPending   atomic.Bool  // the postponed streams are not all open yet, so no new replicas are opened
	caughtUp          atomic.Bool  // the meta group and all replicas have caught up since startup; see healthTimeout
	allAssigned       atomic.Bool  // all local streams are assigned; reset when a stream or an assignment changes
	draining          atomic.Bool  // in lame duck mode
	numHeldRequests   atomic.Int64 // number of requests that are waiting for a leader
	numPassedRequests atomic.Int64 // number of requests that are being passed to a successor
	metaLeaderSeenAt  atomic.Int64 // when the meta group last had a leader, in Unix nanoseconds
}

// The method names of RPC requests between servers.
const (
	serveMethod    = "serve"    // handles a forwarded API request; the body is a forwardedRequest
	passMethod     = "pass"     // handles an API request from a former leader; the body is a passedRequest
	describeMethod = "describe" // returns stream infos; the body is a describeStreamsRequest
)

// clustered reports whether this server has joined a JetStream cluster. Start joins the cluster if one is configured.
func (e *Engine) clustered() bool { return e.cluster.Load() != nil }

// isMetaBootstrapped reports whether this server is clustered, and its meta group has been bootstrapped.
func (e *Engine) isMetaBootstrapped() bool {
	ce := e.cluster.Load()
	return ce != nil && ce.node.State().Usable
}

// startCluster creates the clusterEngine if a cluster is configured. The server then joins the other servers, or
// begins to wait for them.
func (e *Engine) startCluster() error {
	if !e.isClusterConfigured() {
		return nil
	}
	ce := &clusterEngine{engine: e, stop: make(chan struct{})}
	ce.assignments.Warn, ce.handleRequest, ce.serveForwarded = e.log.Errorf, (*request).serveWithPanicRecovery, e.serveForwardedRequest
	ce.reconciler.Go, ce.reconciler.Reconcile = e.broker.Go, ce.reconcileStreams
	ce.subjects.NewThrottle, ce.subjects.MayBeLedBy = ce.newPublishThrottle, ce.mayBeLedBy
	ce.rpc = rpc.NewEndpoint(rpc.Options{
		Server: e.opts.ServerName, Broker: e.broker, System: e.system, Serve: ce.serveRPC,
		ServeInline: map[string]func() any{cluster.AppliedMethod: func() any { return ce.node.MetaAppliedIndex() }},
	})
	ce.regrouper, ce.repeater = ce.newClusterMigrator(), &rpc.RequestRetrier{Broker: e.broker, System: e.system, Stop: ce.stop}
	var err error
	ce.node, err = cluster.Open(cluster.Options{
		Publisher: e.broker.NewPublisher(core.KindJetStream),
		Server:    e.opts.ServerName, System: e.system.Name(), ClusterSize: e.opts.ClusterSize, CountServers: e.opts.CountServers, Log: e.log, Place: ce.localPlacementInfo,
		Store:      file.Options{FS: e.opts.FS, Dir: path.Join(e.opts.Dir, "cluster"), Cipher: e.opts.Cipher, Key: e.opts.Key, PreviousKey: e.opts.PreviousKey, DiskFull: e.reserve.isFull},
		Unsynced:   !e.opts.SyncAlways,
		Send:       ce.rpc.SendRaftMessage,
		Broadcast:  func(m []byte) { ce.rpc.Send(rpc.AnnounceSubject, m) },
		Join:       ce.replicas.HandleAddedToGroup,
		OnLeftMeta: func() { ce.assignments.Clear(); ce.subjects.Clear(); ce.allAssigned.Store(false) }, OnDiskReverted: e.opts.Restart,
		OnBecameLeader: func(st *cluster.State) { e.broker.Go("jetstream elected", func() { e.publishMetaElected(st) }) },
		OnCommitted: func(k meta.Key, rec *meta.Record) {
			ce.assignments.Apply(k, rec)
			ce.indexStreamSubjects(k)
			ce.allAssigned.Store(false)
			if !rec.Deleted.IsZero() {
				ce.placer.ForgetPlacement(k)
			}
			ce.reconciler.Add(k)
		},
	})
	if err != nil {
		return err
	}
	ce.registrar = &cluster.Registrar{Server: e.opts.ServerName, Node: ce.node, Streams: &ce.assignments, RPC: ce.rpc, Placer: &ce.placer, Dedupe: &ce.dedupe, Log: e.log, BlockedByMigration: ce.regrouper.BlocksStreamCreation, CheckLimits: e.checkAccountLimitsOnMetaLeader}
	ce.placer.LoadPlacementInfo(ce.node)
	ce.startedWithoutMeta = !ce.node.HadMetaGroupAtStartup() && e.standby.savedLeader() == ""
	e.cluster.Store(ce)
	ce.metaLeaderSeenAt.Store(time.Now().UnixNano())
	if leader := e.standby.savedLeader(); leader != "" || !ce.node.HadMetaGroupAtStartup() && !ce.node.State().Usable {
		ce.recoveryPostponed.Store(true)
		ce.recoveryPending.Store(true)
		ce.workers.Go("jetstream held streams", func() { ce.recoverPostponedStreams(leader) })
	} else if ce.node.HadMetaGroupAtStartup() {
		ce.restartCatchUp.begin()
	}
	if err := ce.rpc.Open(ce.node.HandleAnnouncement, ce.remoteUsage.HandleReport, ce.node); err != nil {
		return errors.Join(err, ce.node.Close())
	}
	e.broker.SetStreamLocator(&ce.subjects)
	return nil
}

// leaveCluster transfers the meta leadership and leaves the cluster. No requests are sent afterwards.
func (e *Engine) leaveCluster() {
	ce := e.cluster.Load()
	if ce == nil {
		return
	}
	e.broker.SetStreamLocator(nil)
	ce.reconciler.Stop()
	if err := ce.node.Close(); err != nil {
		e.log.Errorf("JetStream: close the meta store: %v", err)
	}
	close(ce.stop)
	ce.rpc.Close()
	ce.workers.Wait()
}

// localPlacementInfo returns the information that other servers need to place streams on this server.
func (ce *clusterEngine) localPlacementInfo() cluster.PlacementInfo {
	e := ce.engine
	st, c := e.stats(), e.Capacity()
	p := cluster.PlacementInfo{Cluster: e.opts.ClusterName, Tags: c.Tags, UniqueTagPrefix: e.opts.UniqueTag, Draining: ce.draining.Load(), DiskFull: e.reserve.isFull()}
	p.FreeMemory = c.MaxMemory - int64(max(st.ReservedMemory, st.Memory))
	p.FreeDisk = c.MaxStore - int64(max(st.ReservedStorage, st.Storage))
	for _, acc := range e.accountList() {
		p.Streams += len(acc.unsortedStreams())
	}
	p.TooManyGroups = e.opts.Limits.MaxHAAssets > 0 && st.HAAssets > e.opts.Limits.MaxHAAssets
	p.StreamsLed, p.PendingMigrations = ce.replicas.CountLedStreams(), ce.regrouper.CountUnassignedReplicas()
	if list := ce.obstacles.Load(); list != nil {
		p.Obstacles = *list
	}
	return p
}

// serveRPC handles another server's request.
func (ce *clusterEngine) serveRPC(p *core.Publisher, c *rpc.Request) (any, *api.Error) {
	switch c.Method {
	case serveMethod:
		return decodeAndHandle(c, func(f *forwardedRequest) (any, *api.Error) {
			ce.engine.serveForwardedRequest(p, f)
			return nil, nil
		})
	case passMethod:
		return decodeAndHandle(c, func(q *passedRequest) (bool, *api.Error) { return ce.servePassedRequest(p, q) })
	case cluster.AssignMethod, cluster.UnassignMethod, cluster.EndFormingMethod:
		return nil, ce.registrar.Serve(c)
	case describeMethod:
		return decodeAndHandle(c, func(q *describeStreamsRequest) (any, *api.Error) { return ce.describeStreams(q), nil })
	case rpc.UsageMethod:
		return decodeAndHandle(c, func(account *string) (any, *api.Error) { return ce.localAccountUsage(*account), nil })
	case orphansMethod:
		return decodeAndHandle(c, func(q *orphanRequest) (any, *api.Error) { return ce.reportOrphans(q) })
	case backlogMethod:
		return decodeAndHandle(c, ce.reportInboxBacklog)
	case positionReachedMethod:
		return decodeAndHandle(c, ce.reportReplicaPosition)
	case creationTimeMethod:
		return decodeAndHandle(c, ce.reportStreamCreationTime)
	case readMethod:
		return decodeAndHandle(c, func(f *forwardedDirectGet) (any, *api.Error) {
			ce.serveForwardedDirectGet(p, f)
			return nil, nil
		})
	case migrate.RegroupMethod:
		return ce.regrouper.Serve(c)
	case replica.PeerMethod:
		return ce.replicas.ServePeer(c)
	}
	return nil, api.ErrBadRequest
}

// decodeAndHandle decodes the body of a request and passes it to handle.
func decodeAndHandle[Q, A any](c *rpc.Request, handle func(q *Q) (A, *api.Error)) (any, *api.Error) {
	q := new(Q)
	if err := c.Decode(q); err != nil {
		return nil, err
	}
	return handle(q)
}

// assignStream records in the meta group that stream s, with configuration c, is on this server. It fails if another
// stream has the same name or an overlapping subject. On a standalone server it does nothing.
func (acc *account) assignStream(s *stream.Stream, c *api.StreamConfig) *api.Error {
	ce := acc.engine.cluster.Load()
	if ce == nil {
		return nil
	}
	entry, offered := meta.Record{ID: streamID(s), Members: []string{acc.engine.opts.ServerName}, Created: s.Created}, true
	if a := ce.assignments.GetLive(acc.name, s.Name); a != nil && a.ID == entry.ID {
		entry, offered = *a.Record, false
	} else if rep := acc.replica(s); rep != nil { // the meta group was recreated, and has no assignment for this replica
		entry.Group, entry.StoreIdentity = rep.Group(), s.FileStore().Identity()
		for _, c := range rep.Progress() {
			entry.Members = append(entry.Members, c.Server)
		}
		// Sort the members, so that every replica of the stream requests an identical assignment from the meta leader.
		slices.Sort(entry.Members)
		entry.Members = slices.Compact(entry.Members)
	}
	return ce.registrar.Assign(acc.name, &entry, c, offered)
}

// unassignStream records in the meta group that a stream is deleted. The reply argument is the reply subject of the
// delete request. On a standalone server unassignStream does nothing.
func (acc *account) unassignStream(s *stream.Stream, reply string) *api.Error {
	if ce := acc.engine.cluster.Load(); ce != nil {
		return ce.registrar.Unassign(acc.name, s.Name, streamID(s), reply)
	}
	return nil
}

// unassignAllStreams records in the meta group that all streams of an account are deleted, and returns how many
// there were. The server must be clustered.
func (e *Engine) unassignAllStreams(account string) (int, *api.Error) {
	return e.cluster.Load().registrar.DeleteAccountStreams(account)
}

// maintenanceInterval is how often a server does its periodic work for the cluster.
const maintenanceInterval = time.Second

// startClusterGoroutines starts the cluster's background goroutines. It is called after the streams on disk have been opened.
func (e *Engine) startClusterGoroutines() {
	ce := e.cluster.Load()
	if ce == nil {
		return
	}
	ce.reconciler.Start()
	if ce.restartCatchUp.inProgress.Load() {
		ce.workers.Go("jetstream return", ce.serveStreamsAfterMetaCatchUp)
	}
	ce.workers.Go("jetstream cluster maintenance", ce.maintain)
	e.broker.Go("jetstream offers", func() { group.Every(maintenanceInterval, ce.stop, ce.requestMissingAssignments) })
	ce.workers.Go("jetstream reassign", func() { group.Every(maintenanceInterval, ce.stop, ce.registrar.Maintain) })
	e.broker.Go("jetstream orphans", func() { group.Every(maintenanceInterval, ce.stop, ce.recoverOrphans) })
	ce.replicas.MustCompactSoon = func() bool { return ce.node.State().HasFullDisk() }
	e.broker.Go("jetstream replicas", func() { ce.replicas.RunSaveLoop(ce.stop) })
	e.broker.Go("jetstream regroup", func() { ce.regrouper.Run(ce.stop) })
}

// maintain does the periodic work for all accounts. It must not block on any one account or on another server,
// because that would delay the work for all other accounts.
func (ce *clusterEngine) maintain() {
	wasCurrent := false
	group.Every(maintenanceInterval, ce.stop, func() {
		stored := make(map[string]rpc.StoredBytes)
		for _, acc := range ce.engine.accountList() {
			acc.storedBytes.AddToReport(stored, acc.name, acc.accountingRules().Tiers)
			acc.core.SetHasLeaderlessStream(ce.subjects.HasLeaderless(acc.name))
		}
		ce.remoteUsage.PublishLocalUsage(ce.rpc, stored, ce.node.State().OtherServers(ce.engine.opts.ServerName))
		ce.obstacles.Store(new(ce.listMissingReplicaReasons()))
		// metaHealthProblems is called only for its side effect of updating metaLeaderSeenAt.
		ce.engine.metaHealthProblems()
		for _, rep := range ce.replicas.All() {
			ce.maintainReplica(rep)
		}
		if ce.draining.Load() {
			// Repeat the transfer: a server in lame duck mode may have won another election in the meantime.
			ce.transferAllLeaderships()
		}
		current := ce.isMetaCurrent()
		if current && !wasCurrent {
			ce.retryOutOfSyncStreams()
		}
		wasCurrent = current
		if current && !ce.caughtUp.Load() && !ce.isStarting() && ce.reconciler.IsCaughtUp() { // all replicas are open by now
			ce.caughtUp.Store(!slices.ContainsFunc(ce.replicas.All(), func(rep *replica.Replica) bool { return rep.IsBehind(0) }))
		}
		ce.placer.SavePlacementInfo(ce.node)
	})
}

// scheduleAssignmentCheck makes the periodic maintenance look again for local streams that have no assignment.
func (e *Engine) scheduleAssignmentCheck() {
	if ce := e.cluster.Load(); ce != nil {
		ce.allAssigned.Store(false)
	}
}

// requestMissingAssignments asks the meta leader to assign each stream on this server that has no assignment.
func (ce *clusterEngine) requestMissingAssignments() {
	if st := ce.node.State(); st.Usable && st.Leader != "" && !ce.allAssigned.Swap(true) {
		ce.engine.eachStream(ce.requestAssignment)
	}
}

// requestAssignment asks the meta leader to assign a local stream that has no assignment. If the meta leader refuses
// because the name or a subject is taken, the stream is taken offline.
func (ce *clusterEngine) requestAssignment(s *stream.Stream) {
	account := s.Env.Account.Name()
	acc := ce.engine.account(account)
	if a := ce.assignments.Get(account, s.Name); acc == nil || a != nil && a.ID == streamID(s) && (a.IsDeleted() || a.Group != "" || slices.Contains(a.Members, ce.engine.opts.ServerName)) {
		if acc != nil && a.IsDeleted() {
			ce.allAssigned.Store(false)
			// The stream was deleted while its account was not loaded on this server. Have the reconciler remove it.
			ce.reconciler.Retry(meta.Key{Account: account, Stream: s.Name})
		}
		return
	}
	ce.allAssigned.Store(false)
	// Normally only the stream's leader asks for the assignment. A replica without a leader also asks, because the
	// other replicas may have lost their disks. [JC-95]
	if !acc.isStreamLeader(s) && (acc.assignment(s.Name) != nil || !acc.replica(s).HasBeenLeaderlessFor(cluster.ElectionTimeout)) {
		return
	}
	acc.changeMu.Lock()
	defer acc.changeMu.Unlock()
	if acc.stream(s.Name) != s {
		return
	}
	err := acc.assignStream(s, s.Config())
	// The meta leader may report the name or a subject as taken although there is no conflict: this stream may have an
	// assignment that has not arrived here yet. So check for the conflict locally too.
	if err == nil || !err.IsTaken() || acc.findAssignmentConflict(s) == nil {
		return // the stream is now assigned, or the assignment will be requested again later
	}
	acc.markStreamOffline(s.Name, errors.Join(errStreamConflict, acc.closeStream(s)))
}

// recreateMemoryStream creates an empty stream in place of a memory stream that was lost when this server stopped.
// Otherwise the old assignment would reserve the name for a stream that does not exist. The caller holds changeMu.
//
// A stream with interest retention is deleted instead. Its consumers are lost too, so it would drop every message.
func (acc *account) recreateMemoryStream(a *meta.Assignment) error {
	ce, c := acc.engine.cluster.Load(), a.StreamConfig
	var err *api.Error
	if c.Retention == api.InterestRetention {
		err = ce.registrar.Unassign(acc.name, c.Name, a.ID, "")
	} else if _, err = acc.addStream(c, nil, meta.AssignPrecondition{Recreates: a.ID}); err != nil && errors.Is(err, api.ErrStreamNameExist) {
		// The meta leader may run an older midge, which cannot replace an assignment in one step. Delete the old
		// assignment first, and then create the stream.
		if err = ce.registrar.Unassign(acc.name, c.Name, a.ID, ""); err == nil {
			_, err = acc.addStream(c, nil, meta.AssignPrecondition{})
		}
	}
	// Wait until this server sees the assignment change, so that the reconciler does not act on the old one again. Wait
	// even after an error: the meta leader may have refused because another request has just changed the assignment.
	ce.assignments.AwaitChanged(meta.Key{Account: acc.name, Stream: c.Name}, a)
	if err != nil && acc.assignment(c.Name) == a {
		return err
	}
	return nil
}

// findAssignmentConflict returns an error if a local stream must not be served because its name or subjects conflict
// with an assigned stream.
func (acc *account) findAssignmentConflict(s *stream.Stream) error {
	ce := acc.engine.cluster.Load()
	if ce == nil || ce.mayReplaceConflictingStreams(acc.name, s) {
		return nil
	}
	if a := ce.assignments.GetLive(acc.name, s.Name); a != nil && (a.ID != streamID(s) || !slices.Contains(a.Members, acc.engine.opts.ServerName)) {
		return errStreamConflict
	} else if a == nil && ce.assignments.HasSubjectOverlap(acc.name, s.Config()) {
		return errStreamConflict
	}
	return nil
}

var errStreamConflict = errors.New("another server of this system has a stream with the same name, or with a subject in common: move this one's directory away, or delete the other stream, and restart this server")

// isClusterConfigured reports whether the server is configured for a cluster. Unlike Engine.clustered, it can be used
// before Start.
func (e *Engine) isClusterConfigured() bool {
	return e.opts.ClusterSize > 0 || e.opts.CountServers != nil
}

// assignRecoveredStream requests an assignment for a stream that was found on disk, before the stream is served.
// Several servers may each have migrated a replica of the same stream, and the assignment ensures that only one of them
// serves it. The request is skipped if the stream needs no new assignment, or if there is no meta leader.
func (acc *account) assignRecoveredStream(s *stream.Stream) error {
	ce := acc.engine.cluster.Load()
	if ce == nil || acc.assignment(s.Name) != nil && !ce.mayReplaceConflictingStreams(acc.name, s) {
		return nil
	}
	if _, known := ce.registrar.Leader(); !known {
		return nil // requestMissingAssignments will assign the stream later
	}
	if err := acc.assignStream(s, s.Config()); err != nil && err.IsTaken() {
		return errStreamConflict
	}
	return nil
}

// isRecoveryPostponed reports whether this server has postponed opening the streams on its disk. A former standby and
// the formerly active server may have streams with the same names. The active server's streams take precedence, so the
// former standby waits until those streams are assigned.
func (e *Engine) isRecoveryPostponed() bool {
	ce := e.cluster.Load()
	return ce != nil && ce.recoveryPostponed.Load()
}

// recoverPostponedStreams opens the streams on disk that were left closed at startup. It first waits until the meta
// group exists. On a former standby, it also waits until the streams of the formerly active server are assigned. The
// leader argument names that server.
func (ce *clusterEngine) recoverPostponedStreams(leader string) {
	e := ce.engine
	if !ce.node.AwaitMetaLeader(leader, ce.stop) {
		return
	}
	e.standby.ClearSavedState()
	ce.recoveryPostponed.Store(false)
	for _, acc := range e.accountList() {
		acc.changeMu.Lock()
		acc.recoverStreams()
		acc.changeMu.Unlock()
		acc.resumeSources()
	}
	ce.recoveryPending.Store(false)
	for k := range ce.assignments.All() {
		ce.reconciler.Add(k)
	}
	ce.retryOutOfSyncStreams()
}

// closeStream stops a stream and closes its store. Its files stay.
func (acc *account) closeStream(s *stream.Stream) error {
	acc.stopStream(s)
	return s.Messages.Close()
}

// stopStream stops a stream and leaves its store open.
func (acc *account) stopStream(s *stream.Stream) {
	acc.leaveGroup(s, false)
	s.StopSources()
	s.StopServing()
	s.EndPullsForShutdown()
	s.Stop()
	for _, c := range s.SortedConsumers() {
		// Close the consumer, or other servers would keep routing its pull requests to this server.
		c.Close()
	}
	s.ReleaseStorageUsage()
	acc.mu.Lock()
	delete(acc.streams, s.Name)
	acc.mu.Unlock()
}

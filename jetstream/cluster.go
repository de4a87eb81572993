package jetstream

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catalog"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/failover"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/internal/proxy"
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
	replicas    replica.Registry
	placer      cluster.Placer
	registrar   *cluster.Registrar       // sends changes of assignments to the meta leader
	regrouper   *migrate.ClusterMigrator // reassembles the streams that were migrated from a nats-server cluster

	proxy    *proxy.Proxy        // sends this server's API requests to their executors
	executor *proxy.Executor     // remembers the attempts that proxies have sent to this server
	queries  chan *proxy.Attempt // the queries of proxies that wait for a reply
	// newRequest is Engine.newRequest. Calling that method directly would create an initialization cycle with the
	// endpoints variable.
	newRequest func(subject string) *request

	heldReads delayedDirectGets
	failover  *failover.Tracker // carries the messages of this server's clients across changes of leader

	workers group.Group
	stop    chan struct{}

	obstacles atomic.Pointer[[]cluster.MissingReplicaReason] // why this server lacks replicas assigned to it; sent to other servers

	remoteUsage      rpc.RemoteUsage
	leaderSizes      leaderSizes
	isLoaded         atomic.Bool // the streams on disk have been opened
	caughtUp         atomic.Bool // the meta group and all replicas have caught up since startup; see healthTimeout
	draining         atomic.Bool // the server is about to stop; see HandOver
	metaLeaderSeenAt mono.Atomic // when the meta group last had a leader
}

// describeMethod is the RPC method that returns stream infos. Its body is a describeStreamsRequest.
const describeMethod = "describe"

// clustered reports whether this server has joined a JetStream cluster. Start joins the cluster if one is configured.
func (e *Engine) clustered() bool { return e.cluster.Load() != nil }

// mayStoreMarks reports whether every server that may get a stream of this one can read the marks of consumers.
func (e *Engine) mayStoreMarks() bool {
	ce := e.cluster.Load()
	return !e.isClusterConfigured() || (ce != nil && ce.node.State().AllReadMarks)
}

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
	ce.assignments.Warn = e.log.Errorf
	ce.initProxy()
	ce.failover = failover.New(e.broker, &ce.subjects, streamLeaders{ce})
	ce.subjects.NewThrottle, ce.subjects.MayBeLedBy = ce.newPublishThrottle, ce.mayBeLedBy
	ce.rpc = rpc.NewEndpoint(rpc.Options{
		Server: e.opts.ServerName, Broker: e.broker, System: e.system, Serve: ce.serveRPC,
		ServeInline: map[string]func() any{cluster.AppliedMethod: func() any { return ce.node.MetaAppliedIndex() }},
	})
	ce.regrouper = ce.newClusterMigrator()
	dir, err := layout.FindPart(e.opts.FS, e.opts.Dir, layout.ClusterPart)
	if err != nil {
		return err
	}
	ce.node, err = cluster.Open(cluster.Options{
		Broker: e.broker,
		Server: e.opts.ServerName, System: e.system.Name(), ClusterSize: e.opts.ClusterSize, CountServers: e.opts.CountServers,
		Log: e.log, Place: ce.localPlacementInfo,
		Store: file.Options{
			FS: e.opts.FS, Dir: dir, Cipher: e.opts.Cipher, Key: e.opts.Key, PreviousKey: e.opts.PreviousKey,
			DiskFull: e.reserve.isFull, Go: e.broker.Go, MaxRollWait: file.DefaultMaxRollWait,
		},
		IsLoading:   func() bool { return !ce.isLoaded.Load() },
		Unsynced:    !e.opts.SyncAlways,
		Send:        ce.rpc.SendRaftMessage,
		Broadcast:   func(m []byte) { ce.rpc.Send(rpc.AnnounceSubject, m) },
		Assignments: &ce.assignments,
		Join:        ce.replicas.HandleAddedToGroup,
		OnLeftMeta:  func() { ce.assignments.Clear(); ce.subjects.Clear(); e.catalogs.AssignmentsCleared() }, OnDiskReverted: e.opts.Restart,
		OnBecameLeader: func(st *cluster.State) { e.broker.Go("jetstream elected", func() { e.publishMetaElected(st) }) },
		OnServerSilent: ce.handleSilentServer,
		OnCommitted: func(k meta.Key, rec *meta.Record) {
			ce.assignments.Apply(k, rec)
			ce.indexStreamSubjects(k)
			if !rec.Deleted.IsZero() {
				ce.placer.ForgetPlacement(k)
			}
			if rec.IsAccountPurge() {
				e.broker.PurgeHistories(k.Account, rec.Deleted)
			}
			e.catalogs.AssignmentChanged(k)
		},
	})
	if err != nil {
		return err
	}
	ce.registrar = &cluster.Registrar{
		Server: e.opts.ServerName, Node: ce.node, Streams: &ce.assignments, RPC: ce.rpc, Placer: &ce.placer,
		Log: e.log, BlockedByMigration: ce.regrouper.BlocksStreamCreation, CheckLimits: e.checkAccountLimitsOnMetaLeader,
	}
	ce.placer.LoadPlacementInfo(ce.node)
	ce.attachCatalogs()
	e.cluster.Store(ce)
	ce.metaLeaderSeenAt.Store(mono.Now())
	if err := ce.rpc.Open(ce.node.HandleAnnouncement, ce.remoteUsage.HandleReport, ce.node); err != nil {
		return errors.Join(err, ce.node.Close())
	}
	e.broker.SetStreamLocator(&ce.subjects)
	e.broker.SetFailover(linkWatcher{ce.failover, ce})
	return nil
}

// leaveCluster transfers the meta leadership and leaves the cluster. No requests are sent afterwards.
func (e *Engine) leaveCluster() {
	ce := e.cluster.Load()
	if ce == nil {
		return
	}
	ce.proxy.Close()
	e.broker.SetFailover(nil)
	ce.failover.Close()
	e.broker.SetStreamLocator(nil)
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
	st, c := e.stats(), e.capacity.Load()
	p := cluster.PlacementInfo{
		Cluster: e.opts.ClusterName, Tags: c.Tags, UniqueTagPrefix: e.opts.UniqueTag, Draining: ce.draining.Load(), DiskFull: e.reserve.isFull(),
	}
	p.MaxMemory, p.MaxDisk = c.MaxMemory, c.MaxStore
	if c.MaxStore == 0 {
		p.DefaultMaxDisk = e.storageLimit(api.FileStorage)
	}
	p.NoMemory, p.NoDisk = c.NoMemoryStore, c.NoFileStore
	sizes := e.config()
	p.FreeMemory = sizes.MaxMemory - int64(max(st.ReservedMemory, st.Memory))
	p.FreeDisk = sizes.MaxStore - int64(max(st.ReservedStorage, st.Storage))
	for _, acc := range e.accountsInUse() {
		p.Streams += len(acc.catalog.Streams())
	}
	maxGroups := e.limits.Load().MaxHAAssets
	p.TooManyGroups = maxGroups > 0 && st.HAAssets > maxGroups
	p.StreamsLed, p.PendingMigrations = ce.replicas.CountLedStreams(), ce.regrouper.CountUnassignedReplicas()
	if list := ce.obstacles.Load(); list != nil {
		p.Obstacles = *list
	}
	return p
}

// serveRPC handles another server's request.
func (ce *clusterEngine) serveRPC(p *core.Publisher, c *rpc.Request) (any, *api.Error) {
	switch c.Method {
	case cluster.AssignMethod, cluster.UnassignMethod, cluster.EndFormingMethod:
		return nil, ce.registrar.Serve(c)
	case describeMethod:
		return decodeAndHandle(c, func(q *describeStreamsRequest) (any, *api.Error) { return ce.describeStreams(q), nil })
	case rpc.UsageMethod:
		return decodeAndHandle(c, func(account *string) (any, *api.Error) { return ce.localAccountUsage(*account), nil })
	case censusMethod:
		return decodeAndHandle(c, ce.serveCensus)
	case recallMethod:
		return decodeAndHandle(c, func(q *recallRequest) (any, *api.Error) { return ce.recallSizes(q), nil })
	case catalog.OrphansMethod:
		return ce.engine.catalogs.ServeOrphans(c)
	case confirmLeaderMethod:
		return decodeAndHandle(c, ce.confirmLeadership)
	case backlogMethod:
		return decodeAndHandle(c, ce.reportInboxBacklog)
	case positionReachedMethod:
		return decodeAndHandle(c, ce.offerReplica)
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

// unassignStream records in the meta group that a stream is deleted. On a standalone server it does nothing.
func (r *request) unassignStream(s *stream.Stream) *api.Error {
	if ce := r.engine.cluster.Load(); ce != nil {
		return ce.registrar.UnassignBefore(r.account.name, s.Name, s.ID, r.identify(), r.deadline())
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

// startClusterGoroutines starts the cluster's background goroutines. It is called after the streams on disk have been
// opened.
func (e *Engine) startClusterGoroutines() {
	ce := e.cluster.Load()
	if ce == nil {
		return
	}
	ce.isLoaded.Store(true)
	ce.workers.Go("jetstream startup", ce.finishStartup)
	ce.workers.Go("jetstream cluster maintenance", ce.maintain)
	e.broker.Go("jetstream offers", func() { group.Every(maintenanceInterval, ce.stop, e.catalogs.RequestMissingAssignments) })
	ce.workers.Go("jetstream reassign", func() { group.Every(maintenanceInterval, ce.stop, ce.registrar.Maintain) })
	e.broker.Go("jetstream orphans", func() { group.Every(maintenanceInterval, ce.stop, e.catalogs.RecoverOrphans) })
	ce.replicas.MustCompactSoon = func() bool { return ce.node.State().HasFullDisk() || memlimit.IsStoreCrowding() }
	e.broker.Go("jetstream replicas", func() { ce.replicas.RunSaveLoop(ce.stop) })
	e.broker.Go("jetstream regroup", func() { ce.regrouper.Run(ce.stop) })
}

// maintain does the periodic work for all accounts. It must not block on any one account or on another server,
// because that would delay the work for all other accounts.
func (ce *clusterEngine) maintain() {
	wasCurrent := false
	refill := refillProgress{startedAt: time.Now(), isDone: ce.node.HadMetaGroupAtStartup()}
	group.Every(maintenanceInterval, ce.stop, func() {
		ce.executor.Expire()
		stored := make(map[string]rpc.StoredBytes)
		for _, acc := range ce.engine.accountsInUse() {
			acc.storedBytes.AddToReport(stored, acc.name, acc.accountingRules().Tiers)
			acc.core.SetHasLeaderlessStream(ce.subjects.HasLeaderless(acc.name))
			acc.maintainAllowance(ce)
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
			ce.beginStreamTransfers(isAnyServer)
			ce.stepDownIfMetaLeader()
		} else {
			ce.yieldToBetterConnected()
		}
		current := ce.isMetaCurrent()
		if current && !wasCurrent {
			ce.engine.catalogs.RetryOutOfSync()
		}
		wasCurrent = current
		isCatchingUp := current && !ce.caughtUp.Load() && !ce.isStarting()
		if isCatchingUp && ce.engine.catalogs.Reconciler.IsCaughtUp() { // all replicas are open by now
			ce.caughtUp.Store(!slices.ContainsFunc(ce.replicas.All(), func(rep *replica.Replica) bool { return rep.IsBehind(0) }))
		}
		if current {
			ce.logRefillProgress(&refill)
		}
		ce.placer.SavePlacementInfo(ce.node)
	})
}

// isClusterConfigured reports whether the server is configured for a cluster. Unlike Engine.clustered, it can be used
// before Start.
func (e *Engine) isClusterConfigured() bool {
	return e.opts.ClusterSize > 0 || e.opts.CountServers != nil
}

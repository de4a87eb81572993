package jetstream

import (
	"github.com/midge-nats/midge/jetstream/internal/catalog"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/internal/replica"
)

// This file connects the catalogs to the cluster.

// attachCatalogs makes the catalogs those of a clustered server.
func (ce *clusterEngine) attachCatalogs() {
	e := ce.engine
	e.catalogs.JoinCluster(&catalog.Cluster{
		Node: ce.node, Assignments: &ce.assignments, Registrar: ce.registrar, Placer: &ce.placer, Replicas: &ce.replicas, RPC: ce.rpc,
		Migrator: ce.regrouper, Migration: e.migration, WasStandby: e.standby.savedLeader() != "", IsStable: ce.isStableOnAssignedServers,
	})
}

// finishStartup returns when this server serves the streams on its disk. A former standby also waits until the streams
// of the server that was active are assigned.
func (ce *clusterEngine) finishStartup() {
	standby := ce.engine.standby
	ce.engine.catalogs.FinishStartup(func() bool {
		if !ce.node.AwaitMetaLeader(standby.savedLeader(), ce.stop) {
			return false
		}
		standby.ClearSavedState()
		return true
	}, ce.stop)
}

// isStarting reports whether this server is still waiting for the meta group before it serves the streams on its disk.
func (ce *clusterEngine) isStarting() bool { return ce.engine.catalogs.IsStarting() }

// isMetaCurrent reports whether the meta group has a leader, and this server has caught up with it.
func (ce *clusterEngine) isMetaCurrent() bool { return ce.node.State().IsCurrent() }

// newClusterMigrator creates this server's ClusterMigrator, which reassembles the streams of a nats-server cluster.
func (ce *clusterEngine) newClusterMigrator() *migrate.ClusterMigrator {
	e := ce.engine
	return migrate.NewClusterMigrator(migrate.ClusterMigratorOptions{
		Server: e.opts.ServerName, FS: e.opts.FS, Dir: e.opts.Dir, Log: e.log, State: func() *cluster.State { return ce.node.State() },
		Streams: &ce.assignments, RPC: ce.rpc,
		Bootstrap: e.catalogs.StartMigratedStream, Consumers: e.migration.ReadNATSConsumers, Ready: func() bool { return !e.catalogs.IsPostponing() },
		Reconcile: func(k meta.Key) { e.catalogs.Reconcile(k.Account, []string{k.Stream}) },
		HasReplicaUpTo: func(k meta.Key, last uint64) bool {
			acc := e.account(k.Account)
			return acc != nil && acc.replica(acc.stream(k.Stream)).IsCaughtUpToSeq(last)
		},
	})
}

// maintainReplica does the periodic work for a replica on this server. Work that may block is left to the reconciler.
func (ce *clusterEngine) maintainReplica(rep *replica.Replica) {
	rep.Maintain()
	ce.handleFullReplicaDisks(rep)
	ce.reportIfLeaderless(rep)
	ce.engine.catalogs.CheckReplica(rep, maintenanceInterval)
}

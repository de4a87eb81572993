package jetstream

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// newClusterMigrator creates this server's ClusterMigrator, which reassembles the streams of a nats-server cluster.
func (ce *clusterEngine) newClusterMigrator() *migrate.ClusterMigrator {
	e := ce.engine
	return migrate.NewClusterMigrator(migrate.ClusterMigratorOptions{
		Server: e.opts.ServerName, FS: e.opts.FS, Dir: e.opts.Dir, Log: e.log, State: func() *cluster.State { return ce.node.State() }, Streams: &ce.assignments, RPC: ce.rpc,
		Bootstrap: ce.startMigratedStream, Consumers: e.migration.ReadNATSConsumers, Ready: func() bool { return !ce.recoveryPostponed.Load() },
		Reconcile: func(k meta.Key) { ce.reconcileStreams(k.Account, []string{k.Stream}) },
		HasReplicaUpTo: func(k meta.Key, last uint64) bool {
			acc := e.account(k.Account)
			return acc != nil && acc.replica(acc.stream(k.Stream)).IsCaughtUpToSeq(last)
		},
	})
}

// postponeOpenIfMigrated reports whether the replica in dir was migrated from a nats-server cluster and must stay closed
// for now. Such a replica stays closed until the servers have chosen which replica the stream continues from.
func (acc *account) postponeOpenIfMigrated(dir string, m *layout.StreamFileMeta) bool {
	ce := acc.engine.cluster.Load()
	return ce != nil && ce.regrouper.HoldReplicaUntilAssigned(acc.name, dir, m)
}

// startMigratedStream starts a stream that was migrated from a nats-server cluster. This server's replica was chosen as
// the stream's starting point, and the other servers catch up from it.
func (ce *clusterEngine) startMigratedStream(b *migrate.BootstrapRequest) error {
	c := b.Replica
	acc := ce.engine.account(c.Account)
	if acc == nil {
		return errors.New("the account is not in use")
	}
	acc.changeMu.Lock()
	defer acc.changeMu.Unlock()
	m, _, err := layout.ReadStreamFile(ce.engine.opts.FS, c.Dir)
	if err != nil || m.Migrated == nil || acc.stream(c.Stream) != nil {
		return err
	}
	if len(b.Consumers)+len(b.DeletedConsumers) > 0 {
		if err := ce.engine.migration.UpdateMigratedConsumers(c.Account, c.Dir, m.Config, b.Consumers, b.DeletedConsumers); err != nil {
			return err
		}
	}
	s := stream.New(acc.streamEnv, m.Config, m.Created, c.Dir)
	if c.Replicas <= 1 {
		// Save the stream's metadata again to clear its Migrated field, which would keep the stream closed.
		if err := s.SaveConfig(m.Config); err != nil {
			return err
		}
		ce.regrouper.UntrackMigratedReplica(c)
		if err := acc.recoverStream(c.Dir); err != nil {
			acc.markStreamOffline(c.Stream, err)
		}
		return nil
	}
	m.Config.Replicas, s.Replicated = c.Replicas, true
	if err := s.Open(m.Config); err != nil {
		return err
	}
	entry := &meta.Record{
		ID: c.ID, Members: b.Servers, Created: s.Created, BootstrapServer: ce.engine.opts.ServerName, Group: "S-" + c.ID,
		StoreIdentity: s.FileStore().Identity(), Migrated: &c.Migrated,
	}
	if err := ce.registrar.Assign(acc.name, entry, m.Config, true); err != nil {
		s.ReleaseStorageUsage()
		return errors.Join(err, s.Messages.Close())
	}
	ce.regrouper.UntrackMigratedReplica(c)
	_, _, err = acc.bootstrapGroup(s, entry)
	return err
}

// assignMissingReplicas adds available servers to the assignment of a stream that has fewer replicas than configured.
// It runs on the stream's leader. The caller holds changeMu. [JC-37]
//
// For a migrated stream, it also clears the assignment's bootstrap server once a second replica has caught up. This
// keeps the group from ever being bootstrapped again.
func (acc *account) assignMissingReplicas(rep *replica.Replica, a *meta.Assignment) {
	if a.Group != rep.Group() {
		return
	}
	ce := acc.engine.cluster.Load()
	entry := *a.Record
	if len(a.Members) < a.StreamConfig.Replicas {
		if servers, err := ce.placer.PlaceWithoutLeavingServers(ce.node.State(), a, func(string) bool { return false }); err == nil {
			entry.Members = servers
		}
	}
	if a.Migrated != nil && a.BootstrapServer != "" && slices.ContainsFunc(rep.Progress(), func(c raft.Progress) bool { return !c.IsLearner() }) && rep.Stream.SaveRaftGroupName(a.Group) == nil {
		entry.BootstrapServer = ""
	}
	if entry.BootstrapServer == a.BootstrapServer && len(entry.Members) == len(a.Members) {
		return
	}
	if err := ce.registrar.Assign(acc.name, &entry, a.StreamConfig, false); err != nil {
		acc.engine.log.Debugf("JetStream stream %s: %v", rep.Stream.Name, err)
		return
	}
	// Wait until this server has applied the new assignment, so that its next update is not based on the old one.
	ce.assignments.AwaitChanged(meta.Key{Account: acc.name, Stream: rep.Stream.Name}, a)
}

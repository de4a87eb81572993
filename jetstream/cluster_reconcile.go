package jetstream

import (
	"errors"
	"path"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/reconcile"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// This file observes the local state of a stream, and executes the steps that reconcile.NextStep chooses to make that
// state match the stream's assignment.

// streamsPerLock is how many streams are reconciled each time the account's changeMu is acquired. With one stream at a
// time, the reconciler would compete for the lock with every create request. Under many creates it would be slow to
// open new replicas, and the creates on other servers would have to wait for them.
const streamsPerLock = 32

// reconcilePass is one run of the reconciler over a batch of streams of one account.
type reconcilePass struct {
	*clusterEngine
	accountName string
	account     *account // nil while the account has no JetStream on this server

	triedLoad       bool                             // this pass has already tried to load the account
	metaCurrent     bool                             // result of isMetaCurrent at the start of the pass
	storedDirs      map[string][]layout.StoredStream // the stream directories on disk, by stream name; nil until needed
	quarantinedDirs *[]layout.QuarantinedStream      // the quarantined directories on disk; nil until needed
}

// reconcileStreams makes the named streams match their assignments. It is the Reconcile function of reconcile.Loop. It
// may wait for the account resolver and for the meta leader.
func (ce *clusterEngine) reconcileStreams(account string, streams []string) (results []reconcile.Result) {
	if ce.recoveryPending.Load() {
		return slices.Repeat([]reconcile.Result{{State: reconcile.Starting, Reason: "the server waits for the meta group"}}, len(streams))
	}
	p := &reconcilePass{clusterEngine: ce, accountName: account, metaCurrent: ce.isMetaCurrent()}
	for len(results) < len(streams) {
		rest := streams[len(results):]
		if p.account = ce.engine.account(account); p.account != nil {
			results = p.reconcileLocked(results, rest[:min(len(rest), streamsPerLock)])
		} else if r := p.reconcileStream(rest[0]); ce.engine.account(account) == nil { // if the account was just loaded, reconcile the stream again
			results = append(results, r)
		}
	}
	return results
}

// reconcileLocked locks the account, reconciles streams, and appends their results to results. It stops early if
// JetStream is disabled for the account.
func (p *reconcilePass) reconcileLocked(results []reconcile.Result, streams []string) []reconcile.Result {
	p.account.changeMu.Lock()
	defer p.account.changeMu.Unlock()
	for _, name := range streams {
		if p.engine.account(p.accountName) != p.account {
			break
		}
		results = append(results, p.reconcileStream(name))
	}
	return results
}

// reconcileStream runs the actions that reconcile.NextStep chooses until the stream matches its assignment. It stops
// early if NextStep chooses to wait, or chooses the same action a second time.
func (p *reconcilePass) reconcileStream(name string) reconcile.Result {
	k := meta.Key{Account: p.accountName, Stream: name}
	var taken []reconcile.Action
	for p.engine.isStarted() {
		want := p.assignments.Get(p.accountName, name)
		have := p.readLocalState(k, want)
		step := reconcile.NextStep(want, have)
		r := reconcile.Result{State: reconcile.Waiting, Reason: step.Reason, Missing: have.ID == "", NoAccount: step.Action == reconcile.LoadAccount}
		switch {
		case step.Action == reconcile.Done:
			return reconcile.Result{}
		case step.Action == reconcile.Wait || slices.Contains(taken, step.Action):
			// The account may be unknown only because the servers that have its JWT are not connected yet.
			if r.NoAccount && !p.metaCurrent {
				r.State = reconcile.Starting
			}
			return r
		}
		taken = append(taken, step.Action)
		if err := p.runAction(step.Action, k, want); err != nil {
			r.State, r.Reason = reconcile.Failed, step.Reason+": "+err.Error()
			if p.reconciler.Status(k).Result != r {
				p.engine.log.Errorf("JetStream stream '%s > %s': %s", p.accountName, name, r.Reason)
			}
			return r
		}
	}
	return reconcile.Result{} // the engine has stopped; the streams stay on disk
}

// isMetaCurrent reports whether the meta group has a leader, and this server has caught up with it.
func (ce *clusterEngine) isMetaCurrent() bool {
	st := ce.node.State()
	return st.Usable && st.Leader != "" && st.CaughtUp
}

// readLocalState returns the local state of a stream, as input for reconcile.NextStep.
func (p *reconcilePass) readLocalState(k meta.Key, want *meta.Assignment) *reconcile.LocalState {
	acc := p.account
	have := &reconcile.LocalState{Server: p.engine.opts.ServerName, MetaCurrent: p.isMetaCurrent(), AccountLoaded: acc != nil, HasLeftoverFiles: p.hasLeftoverFiles(k, want)}
	if acc == nil {
		if files := p.findDeletedStreamDir(k, want); files != nil {
			have.ID = files.ID
		}
		return have
	}
	have.Unconfirmed, have.CreateAbandoned = acc.unconfirmedStream(k.Stream) != nil, p.isAbandonedCreate(k, want)
	have.HasMigratedReplica = p.regrouper.HasReplicaAwaitingBootstrap(k)
	why := acc.offlineError(k.Stream)
	if why != nil {
		have.OfflineReason = why.Error()
	}
	switch {
	case errors.Is(why, errStreamConflict):
		stored, _ := layout.ReadStoredStream(p.engine.opts.FS, path.Join(acc.directory(), k.Stream), p.accountName)
		have.Cause, have.OfflineID = reconcile.NameTaken, stored.ID
	case errors.Is(why, errNotAssigned):
		have.Cause = reconcile.Unassigned
	}
	s := acc.stream(k.Stream)
	have.Superseded = (s != nil || have.Cause == reconcile.NameTaken) && acc.isSupersededByNewerStream(k.Stream, want)
	if s == nil {
		return have
	}
	have.ID = streamID(s)
	rep := acc.replica(s)
	if rep == nil {
		have.StoredAfterDeletion = p.hasMessagesAfterDeletion(s, want)
		return have
	}
	have.Replica = &reconcile.Replica{
		Group: rep.Group(), DesiredServers: rep.DesiredServers(), Removed: rep.IsRemoved(), DroppedByRescue: rep.DroppedByRescue(), Failed: isDueToReopen(rep), Leads: rep.Leadership().Leads,
		Leaderless: rep.HasBeenLeaderlessFor(cluster.ElectionTimeout),
	}
	have.Replica.PartnerRemoved = have.Replica.Leaderless && p.isOnlyPeerLostAndRemoved(rep)
	if rep.Leadership().Leader == "" && !rep.HasGroup() && rep.FailedAt() == nil {
		have.Replica.NeverJoined = rep.NeverHadMessages()
		have.Replica.LostRaftState = !have.Replica.NeverJoined && !rep.IsRemoved()
	}
	have.Replica.BootstrapServerLost = p.isBootstrapServerLost(rep, want)
	if have.Replica.Leads && want.IsLive() {
		others := rep.Progress()
		have.Replica.AloneFor, have.Replica.MembershipDiff = rep.TimeAsOnlyMember(others), p.describeMembershipMismatch(k, want, others)
	}
	return have
}

// findDeletedStreamDir looks on disk for the directory of a stream that the assignment, want, records as deleted. It
// returns nil if there is none.
func (p *reconcilePass) findDeletedStreamDir(k meta.Key, want *meta.Assignment) *layout.StoredStream {
	if want == nil || want.IsLive() && want.ReplacedID == "" && len(want.DeletedIDs) == 0 {
		return nil
	}
	if p.storedDirs == nil {
		p.storedDirs = make(map[string][]layout.StoredStream)
		for _, s := range layout.ListStoredStreams(p.engine.opts.FS, p.engine.dir(), p.accountName) {
			p.storedDirs[s.Name] = append(p.storedDirs[s.Name], s)
		}
	}
	for _, s := range p.storedDirs[k.Stream] {
		if want.ShowsStreamDeleted(s.ID) {
			return &s
		}
	}
	return nil
}

// runAction executes one action that reconcile.NextStep has chosen.
func (p *reconcilePass) runAction(action reconcile.Action, k meta.Key, want *meta.Assignment) error {
	switch action {
	case reconcile.LoadAccount:
		if use := p.engine.opts.LoadAccount; use != nil && !p.triedLoad {
			p.triedLoad = true
			use(p.accountName)
		}
		return nil
	case reconcile.DeleteFiles:
		files := p.findDeletedStreamDir(k, want)
		_, err := p.engine.discardStoredStream(p.accountName, files)
		p.storedDirs[k.Stream] = slices.DeleteFunc(p.storedDirs[k.Stream], func(s layout.StoredStream) bool { return s.Dir == files.Dir })
		return err
	case reconcile.DeleteLeftoverFiles:
		return p.deleteLeftoverFiles(k, want)
	default:
		// Invalidate the cached list, because the action may quarantine another directory.
		p.quarantinedDirs = nil
		return p.account.runReconcileAction(action, k, want)
	}
}

// runReconcileAction executes a reconcile action that needs the account to be loaded. The caller holds changeMu.
func (acc *account) runReconcileAction(action reconcile.Action, k meta.Key, want *meta.Assignment) error {
	s := acc.stream(k.Stream)
	switch rep := acc.replica(s); action {
	case reconcile.Delete:
		return acc.removeStream(s)
	case reconcile.DropReplica:
		return acc.dropReplica(s)
	case reconcile.DiscardEmptyReplica: // keep the Raft state in the journal, because the group may still count this server as a member
		_ = acc.closeStream(s) // its files are removed anyway
		return acc.discardStream(s)
	case reconcile.ResolveUnconfirmed:
		return acc.serveOrDiscardUnconfirmed(k, want)
	case reconcile.Unassign:
		return acc.engine.cluster.Load().withdrawAbandonedCreate(k, want)
	case reconcile.DeleteHalfCreated:
		return acc.deleteHalfCreatedStream(k, want)
	case reconcile.ContinueAlone:
		acc.engine.log.Noticef("JetStream stream '%s > %s': the server of its other replica was removed, and this one continues", acc.name, k.Stream)
		return rep.BecomeOnlyMember()
	case reconcile.Create:
		return acc.createEmptyReplica(want, false)
	case reconcile.Recreate:
		return acc.recreateMemoryStream(want)
	case reconcile.OpenOfflineStream:
		acc.recoverOfflineStream(k.Stream)
	case reconcile.Reopen:
		acc.reopenReplica(s)
	case reconcile.ReplaceReplica:
		return acc.replaceReplica(s, rep, want)
	case reconcile.QuarantineIfDropped:
		if acc.engine.cluster.Load().isStableOnAssignedServers(k, want) {
			return acc.replaceReplica(s, rep, want)
		}
	case reconcile.QuarantineOffline:
		return acc.quarantineDir(k.Stream)
	case reconcile.QuarantineSuperseded:
		return acc.quarantineSupersededStream(k.Stream)
	case reconcile.QuarantineDeleted:
		return acc.quarantineDeletedStream(s)
	case reconcile.QuarantineMigrated:
		return acc.engine.cluster.Load().regrouper.Quarantine(k)
	case reconcile.Bootstrap:
		return acc.convertToReplicated(s, want)
	case reconcile.SetDesiredServers:
		rep.SetDesiredServers(want.Members)
	case reconcile.AssignMissingReplicas:
		acc.assignMissingReplicas(rep, want)
	case reconcile.Dissolve:
		return acc.convertToUnreplicated(rep, want)
	default:
	}
	return nil
}

// recoverOfflineStream tries again to open a stream that is offline. The caller holds changeMu.
func (acc *account) recoverOfflineStream(name string) {
	if err := acc.reopenStream(path.Join(acc.directory(), name)); err != nil {
		acc.markStreamOffline(name, err)
	} else {
		acc.clearOffline(name)
	}
}

// replaceReplica quarantines a replica, and creates an empty replica in its place if the stream is assigned to this
// server. The caller holds changeMu.
func (acc *account) replaceReplica(s *stream.Stream, rep *replica.Replica, want *meta.Assignment) error {
	if err := errors.Join(acc.closeStream(s), acc.quarantineReplica(s)); err != nil {
		// If the old replica is still in its directory, mark it offline, so that a retry does not create a second
		// replica beside it.
		if layout.ClassifyDir(acc.engine.opts.FS, s.Dir) == layout.HoldsStream {
			acc.scheduleReplicaReopen(s, err)
		}
		return err
	}
	if want.Group == "" || !slices.Contains(want.Members, acc.engine.opts.ServerName) {
		return nil
	}
	return acc.createEmptyReplica(want, rep.HasDiverged())
}

// isStableOnAssignedServers asks the servers in a stream's assignment whether the stream has a leader, and has finished
// changing its replicas.
func (ce *clusterEngine) isStableOnAssignedServers(k meta.Key, want *meta.Assignment) bool {
	return slices.ContainsFunc(want.Members, func(server string) bool {
		var infos []*api.StreamInfo
		if !ce.node.State().IsPresent(server) || ce.rpc.Call(server, describeMethod, &describeStreamsRequest{k.Account, []string{k.Stream}}, &infos, nil) != nil {
			return false
		}
		return len(infos) == 1 && infos[0].Cluster != nil && infos[0].Cluster.Leader == server && infos[0].Cluster.Desired == nil
	})
}

// isOnlyPeerLostAndRemoved reports whether rep is one of two replicas, and the server of the other replica is both lost and
// removed from the cluster.
func (ce *clusterEngine) isOnlyPeerLostAndRemoved(rep *replica.Replica) bool {
	partner := rep.OtherReplicaIfLost()
	return partner != "" && ce.node.State().Memberships[partner].Removed
}

// isDueToReopen reports whether a replica has failed, and reopenInterval has passed since the failure.
func isDueToReopen(rep *replica.Replica) bool {
	failed := rep.FailedAt()
	return failed != nil && time.Since(*failed) > reopenInterval
}

// reconcileAccount queues all streams of an account for the reconciler. It is called after JetStream has been enabled
// or disabled for the account on this server.
func (e *Engine) reconcileAccount(account string) {
	ce := e.cluster.Load()
	if ce == nil {
		return
	}
	ce.assignments.Each(account, func(name string, _ *meta.Assignment) bool {
		ce.reconciler.Add(meta.Key{Account: account, Stream: name})
		return true
	})
}

// reconcileLater queues a stream for the reconciler. On a standalone server it does nothing.
func (acc *account) reconcileLater(name string) {
	if ce := acc.engine.cluster.Load(); ce != nil {
		ce.reconciler.Add(meta.Key{Account: acc.name, Stream: name})
	}
}

// retryOutOfSyncStreams queues all streams that do not match their assignments for immediate reconciliation, without waiting
// for their backoff to expire.
func (ce *clusterEngine) retryOutOfSyncStreams() {
	for _, s := range ce.reconciler.OutOfSync() {
		ce.reconciler.Retry(s.Key)
	}
}

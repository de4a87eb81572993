package jetstream

import (
	"cmp"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/proxy"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// creation is what a server needs to create a stream that the meta leader has placed.
type creation struct {
	// Servers are the servers chosen for the new stream.
	Servers []string
	// ReplacesStreamID is the ID of a deleted stream of the same name, which this server may still have.
	ReplacesStreamID string
	// TombstoneKnown is set if ReplacesStreamID is valid, even when empty. It keeps a delayed create request from
	// bringing a deleted stream back. The meta leader compares ReplacesStreamID with the ID in the latest deletion
	// record (tombstone) for the stream's name. If they differ, the stream was created and deleted in the meantime, and
	// the meta leader refuses the request.
	TombstoneKnown bool
}

// precondition returns the condition that the meta leader checks before it assigns the new stream.
func (c *creation) precondition() meta.AssignPrecondition {
	if !c.TombstoneKnown {
		return meta.AssignPrecondition{}
	}
	return meta.AssignPrecondition{TombstoneID: &c.ReplacesStreamID}
}

// placeStreamAndForward returns false if this server should go on with a request to create a stream. On the meta
// leader, it chooses the servers for a new stream instead, and has the proxy send the request to the first of them.
// [JC-30]
func (r *request) placeStreamAndForward(c *api.StreamConfig) (bool, *api.Error) {
	ce := r.engine.cluster.Load()
	if ce == nil || c.Replicas < 0 || c.Replicas > api.MaxReplicas {
		return false, nil // this server creates the stream, or refuses an invalid configuration
	}
	switch v := &r.execution.attempt.View; {
	case v.IsLive:
		r.creation = creation{TombstoneKnown: true} // if the stream is deleted meanwhile, its tombstone refuses the request
		return false, nil
	case v.IsPlaced():
		r.creation = creation{Servers: v.Servers, ReplacesStreamID: v.StreamID, TombstoneKnown: true}
		return r.awaitOldStreamRemoval(c.Name)
	}
	servers, err := r.chooseServers(ce, c)
	if err == nil {
		r.endAttempt(proxy.Refused, servers)
	}
	return true, err
}

// isAttemptOutdated reports whether this server would no longer admit the request's attempt as it did. It may have been
// behind the meta group then. [JC-21]
func (r *request) isAttemptOutdated() bool {
	x := &r.execution
	return x.attempt != nil && r.rankAsExecutor(r.engine.cluster.Load()) != x.rank
}

// chooseServers returns the servers for a new stream, in the client's cluster if possible.
func (r *request) chooseServers(ce *clusterEngine, c *api.StreamConfig) ([]string, *api.Error) {
	near := cmp.Or(api.ReadCaller(r.clientInfo).Cluster, r.engine.opts.ClusterName)
	return ce.placer.ChooseServers(ce.node.State(), r.streamKey(), c, near)
}

// awaitLocalStream waits until a stream is not in the middle of a create, a delete or a change of replicas. It returns
// the stream's assignment and the open stream, either of which may be nil, and whether a stream that is not open may
// yet be.
func (ce *clusterEngine) awaitLocalStream(acc *account, name string) (a *meta.Assignment, s *stream.Stream, mayOpenLater bool) {
	ch := acc.catalog.Begin(name)
	defer ch.End()
	mayOpenLater = !ce.node.State().CaughtUp || ch.IsAboutToOpen() ||
		ce.regrouper.HasReplicaAwaitingBootstrap(meta.Key{Account: acc.name, Stream: name})
	return ce.assignments.Get(acc.name, name), acc.stream(name), mayOpenLater
}

// awaitMetaCatchUp waits until this server has applied every acknowledged change to the stream assignments. A
// configuration can then be validated against an up-to-date list of streams. On a standalone server it does nothing.
// [JC-24]
func (r *request) awaitMetaCatchUp() (err *api.Error) {
	if ce := r.engine.cluster.Load(); ce != nil {
		r.execution.metaIndex, err = ce.registrar.AwaitMetaApplied(r.engine.opts.ServerName)
	}
	return err
}

// mayHaveMissedDeletion reports whether awaitMetaCatchUp has timed out, and the proxy does not know either that the
// request's stream still exists. This server's stream of that name then proves nothing. [JC-24]
func (r *request) mayHaveMissedDeletion() bool {
	x := &r.execution
	if x.metaIndex == 0 || r.engine.cluster.Load().node.MetaAppliedIndex() >= x.metaIndex {
		return false
	}
	return !x.attempt.View.IsLive || x.attempt.View.MetaIndex < x.metaIndex
}

// forwardToAssignedStream handles a create request for a name that the meta leader has already assigned. If the
// assigned stream has the same configuration, the client created it in an earlier attempt, on another server. The
// proxy then sends the request to that server.
func (r *request) forwardToAssignedStream(c *api.StreamConfig) *api.Error {
	ce, k := r.engine.cluster.Load(), meta.Key{Account: r.account.name, Stream: c.Name}
	if a := ce.assignments.Get(k.Account, k.Stream); !a.IsLive() {
		ce.assignments.AwaitChanged(k, a)
	}
	switch a := ce.assignments.GetLive(k.Account, k.Stream); {
	case a == nil || r.account.catalog.IsAbandonedCreate(a):
		return api.ErrClusterNotAvail
	case !a.StreamConfig.Equal(c):
		return errNameInUse(a)
	case !a.IsReplicated() && a.Members[0] == r.engine.opts.ServerName && c.Storage == api.FileStorage:
		return errNotOnDisk
	}
	return errNotExecuted // the proxy finds the stream's server
}

// awaitOldStreamRemoval delays a create request until this server has removed the deleted stream of the same name.
// Without the wait, the request would mistake the deleted stream for an existing one. It returns (false, nil) once the
// request may proceed. On a timeout it returns true and the error to send to the client.
func (r *request) awaitOldStreamRemoval(name string) (bool, *api.Error) {
	if r.ReplacesStreamID == "" || r.account.catalog.AwaitRemoved(name, r.ReplacesStreamID, rpc.Timeout, r.account.quit) {
		return false, nil
	}
	return true, api.ErrClusterNotAvail
}

// deleteUnreachableStream deletes the assignment of a stream that is not open on this server. It reports whether there
// was such an assignment. This happens when the stream's server has lost the stream or is offline. An offline server
// removes the stream when it returns. [JC-49]
func (r *request) deleteUnreachableStream(name string) (bool, *api.Error) {
	ce := r.engine.cluster.Load()
	if ce == nil || r.account.stream(name) != nil {
		return false, nil
	}
	a := ce.assignments.GetLive(r.account.name, name)
	if a == nil {
		return false, nil
	}
	if err := r.checkIsIntended(a.ID); err != nil {
		return true, err
	}
	err := ce.registrar.UnassignBefore(r.account.name, name, a.ID, r.identify(), r.deadline())
	if err == nil {
		r.attachDeletionPosition(name, a.Created)
	}
	return true, err
}

// identify returns the name under which the meta group records that the request has deleted a stream.
func (r *request) identify() string {
	if a := r.execution.attempt; a != nil {
		return a.ID.String()
	}
	return "" // a standalone server
}

// localAccountUsage returns an account's usage on this server.
func (ce *clusterEngine) localAccountUsage(account string) (u rpc.Usage) {
	if acc := ce.engine.account(account); acc != nil {
		u.Usage = acc.localUsage(0)
		u.API = api.Stats{Total: acc.apiTotal.Load(), Errors: acc.apiErrors.Load()}
		for tier := 1; tier <= api.MaxReplicas && acc.accountingRules().Tiers; tier++ {
			u.Tiers = append(u.Tiers, acc.localUsage(tier))
		}
	}
	return u
}

// fetchRemoteUsage requests the account's usage from the other servers, and returns the sums.
func (acc *account) fetchRemoteUsage() (sums rpc.UsageByTier, stats api.Stats) {
	if ce := acc.engine.cluster.Load(); ce != nil {
		return ce.rpc.RequestUsage(ce.node.State().OtherServers(ce.engine.opts.ServerName), acc.name)
	}
	return sums, stats
}

// remoteStoredBytes returns the account's bytes in a tier as the other servers last reported them.
func (acc *account) remoteStoredBytes(tier int, kind api.Storage) int64 {
	if ce := acc.engine.cluster.Load(); ce != nil {
		return ce.remoteUsage.AccountBytes(acc.name, tier).ForStorage(kind)
	}
	return 0
}

// findStreamConfig returns the configuration of the named stream, or nil if there is no such stream. The stream may be
// on any server.
func (acc *account) findStreamConfig(name string) *api.StreamConfig {
	// Prefer the assignment, because a local replica may not have applied the latest update yet.
	if a := acc.assignment(name); a.IsLive() {
		return a.StreamConfig
	}
	if s := acc.stream(name); s != nil {
		return s.Config()
	}
	return nil
}

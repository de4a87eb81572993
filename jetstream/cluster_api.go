package jetstream

import (
	"cmp"
	"errors"
	"path"
	"strings"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/protocol"
)

// streamName returns the name of the existing stream that a request is about, or "" if the request concerns the
// account as a whole.
func (r *request) streamName() string {
	switch {
	case r.StreamName != "":
		return r.StreamName
	case r.isAccountStreamRequest():
		return r.tokens[4]
	case len(r.tokens) < 3 || r.endpoint.typ == "stream_create" || r.endpoint.typ == "stream_restore":
		return ""
	case r.tokens[1] == "DURABLE" || r.tokens[1] == "LEADER" || r.tokens[1] == "PEER" || r.tokens[1] == "MSG":
		return r.tokens[min(3, len(r.tokens)-1)]
	}
	return r.tokens[2]
}

// shouldRespondLocally reports whether this server responds to the request. The second result is the error to respond
// with, if the request is already known to fail. On the client's own server, shouldRespondLocally also arranges to
// repeat the request in case no server responds. [JC-23]
func (r *request) shouldRespondLocally() (bool, *api.Error) {
	ce := r.engine.cluster.Load()
	if ce == nil {
		return true, nil
	}
	if r.wasStreamRecreated(ce) {
		return false, nil
	}
	if r.needsRepeater && r.isRepeatable() {
		ce.repeater.RetryUntilResponse(rpc.Message{Subject: r.subject, Reply: r.reply, Header: r.header, Payload: r.payload})
	}
	r.needsRepeater = false
	scope := r.streamName()
	// Two requests are duplicates if they have the same reply subject and the same scope. The scope is normally the
	// stream's name. A create request, however, must run again if the server chosen for the new stream goes offline. Its
	// scope is therefore the list of online servers: once that list changes, a retry no longer counts as a duplicate.
	if scope == "" && r.endpoint.typ == "stream_create" && !r.MustRespond {
		scope = strings.Join(ce.node.State().OtherServers(r.engine.opts.ServerName), ".") + "."
	}
	ours, err := r.shouldRespond(ce)
	if !ours {
		return false, err
	}
	r.dedupeKey = r.keyForDedupe(scope)
	return ce.dedupe.Admit(r.dedupeKey, r.MayBeDuplicate, r.arrived), err
}

// keyForDedupe returns the key that identifies the request within a scope.
func (r *request) keyForDedupe(scope string) rpc.RequestKey {
	k := rpc.RequestKey{Reply: r.reply, Scope: scope}
	if r.endpoint.typ != "stream_delete" { // cluster.Registrar also admits deletes, and knows only the reply and the stream
		k.Digest = rpc.DigestRequest(r.subject, r.payload)
	}
	return k
}

// lostResponseDelay is the time after which the retry of a read is executed again. An earlier retry has probably crossed the
// response. A later one means that the response was lost, for example with a route.
const lostResponseDelay = time.Second

// isRepeatable reports whether it is harmless to execute the request twice.
func (r *request) isRepeatable() bool { return r.isReadOnly() || api.IsRepeatable(r.endpoint.typ) }

// passToNextLeader leaves a request to the stream's next leader, if the request has failed with err because this server lost
// the leadership after accepting it. It then sets r.responded. A request that may have taken effect is passed on only if it
// is repeatable. [JC-23]
func (r *request) passToNextLeader(err *api.Error) {
	if err == nil || r.responded || !errors.Is(err, api.ErrClusterNotAvail) || r.target == nil || !r.isRepeatable() && err != errNotExecuted {
		return
	}
	ce, rep, a := r.engine.cluster.Load(), r.account.replica(r.target), r.account.assignment(r.target.Name)
	if rep == nil || !a.IsReplicated() {
		return
	}
	leadership := rep.Leadership()
	if leadership.Leads {
		return
	}
	ce.dedupe.ReadmitAfter(r.dedupeKey, 0) // this server may be the one to respond after all
	if r.isRepeatable() {
		// Any later leader may execute this request, of any version. Another goroutine serves the held request, while the
		// caller still uses r.
		held := *r
		held.call, held.target, held.arrived, held.wasPassed = nil, nil, time.Time{}, false
		r.responded = held.delayUntilLeaderElected(ce, a, leadership)
	}
	if r.term != 0 && r.term == leadership.LastTerm.Number && r.passToSuccessor(ce, leadership.LastTerm, 0, !r.responded) {
		r.responded = true
	}
}

// errorOfCall returns the API error for a failed stream.Stream.Call. base describes the operation.
func errorOfCall(base *api.Error, failed error) *api.Error {
	if errors.Is(failed, stream.ErrFollower) {
		return errNotExecuted
	}
	return base.With(failed)
}

// maxHeldRequests is the maximum number of requests that may be waiting for a leader.
const maxHeldRequests = 1000

// maxWaitForElection returns how long a request may wait for an election. The since argument is the time at which the leader
// was lost. The result is 0 if the election should have ended by now.
func maxWaitForElection(since time.Time) time.Duration {
	if time.Since(since) > cluster.ElectionTimeout {
		return 0
	}
	return cluster.ElectionTimeout
}

// delayUntilResponderKnown delays a request until findServer returns the server that should handle it, but no longer than maxWait.
// It returns false if the request cannot be held: either it was held before, or too many requests are being held.
func (ce *clusterEngine) delayUntilResponderKnown(r *request, maxWait time.Duration, findServer func() (server string, known bool)) bool {
	if r.wasHeld || maxWait == 0 || ce.numHeldRequests.Load() >= maxHeldRequests {
		return false
	}
	ce.numHeldRequests.Add(1)
	r.wasHeld = true
	ce.engine.workers.Go("jetstream held request", func() {
		defer ce.numHeldRequests.Add(-1)
		deadline := time.Now().Add(maxWait)
		leader, known := findServer()
		for ; !known && time.Now().Before(deadline); leader, known = findServer() {
			if <-time.After(10 * time.Millisecond); !ce.engine.isStarted() {
				return
			}
		}
		if r.hasResponseFromOtherServer() {
			return
		}
		r.publisher = ce.engine.broker.NewPublisher(core.KindJetStream)
		if !known || leader == ce.engine.opts.ServerName {
			r.serveWithPanicRecovery()
		} else if err := r.forward(leader, forwardingInfo{StreamName: r.StreamName, MayBeDuplicate: true, HeldForStreamID: r.HeldForStreamID}); err != nil {
			ce.engine.log.Warnf("JetStream: %v", err)
		}
		r.publisher.EndBatch()
	})
	return true
}

// hasResponseFromOtherServer reports whether a request from a client of this server has already received its response from another
// server.
func (r *request) hasResponseFromOtherServer() bool {
	return r.fromLocalClient && strings.HasPrefix(r.reply, protocol.ServiceReplyPrefix) && !r.engine.system.AwaitsResponse([]byte(r.reply))
}

// wasStreamRecreated reports whether the request's stream was deleted and created again while the request was held. Such a
// request must be dropped: the old stream's leader may have responded to it long ago, and a delete or purge must not
// hit the new stream.
func (r *request) wasStreamRecreated(ce *clusterEngine) bool {
	if r.HeldForStreamID == "" || r.account == nil {
		return false
	}
	s, a := r.account.stream(r.StreamName), ce.assignments.GetLive(r.account.name, r.StreamName)
	return s != nil && streamID(s) != r.HeldForStreamID || a != nil && a.ID != r.HeldForStreamID
}

// placeStreamAndForward chooses the server for a new stream and forwards the request to that server. It returns false if this
// server should create the stream itself. [JC-30]
func (r *request) placeStreamAndForward(c *api.StreamConfig) (bool, *api.Error) {
	ce := r.engine.cluster.Load()
	if ce == nil || r.MustRespond || r.StreamName != "" || c.Replicas < 0 || c.Replicas > api.MaxReplicas {
		return r.awaitOldStreamRemoval(c.Name) // this server creates the stream, or refuses an invalid configuration
	}
	a, own := ce.assignments.Get(r.account.name, c.Name), r.engine.opts.ServerName
	r.TombstoneKnown = true
	if a.IsReplicated() {
		return r.forwardToReplicas(a)
	}
	if a.IsLive() {
		r.Servers = a.Members
		if !ce.node.State().IsPresent(a.Members[0]) {
			return true, api.ErrStreamOffline
		}
	} else {
		var err *api.Error
		near := cmp.Or(api.ReadCaller(r.clientInfo).Cluster, r.engine.opts.ClusterName)
		if r.Servers, err = ce.placer.ChooseServers(ce.node.State(), meta.Key{Account: r.account.name, Stream: c.Name}, c, near); err != nil {
			return true, err
		}
	}
	if a.IsDeleted() {
		r.ReplacesStreamID = a.ID
	}
	if r.Servers[0] == own {
		return r.awaitOldStreamRemoval(c.Name)
	}
	return true, r.forward(r.Servers[0], forwardingInfo{MustRespond: true, Servers: r.Servers, ReplacesStreamID: r.ReplacesStreamID, TombstoneKnown: true})
}

// awaitMetaCatchUp waits until this server has applied every acknowledged change to the stream assignments. A
// configuration can then be validated against an up-to-date list of streams. On a standalone server it does nothing.
// [JC-24]
func (e *Engine) awaitMetaCatchUp() *api.Error {
	if ce := e.cluster.Load(); ce != nil {
		return ce.registrar.AwaitMetaApplied(e.opts.ServerName)
	}
	return nil
}

// forwardToAssignedStream handles a create request for a name that the meta leader has already assigned. If the
// assigned stream has the same configuration, the client created it in an earlier attempt, on another server. The
// request is then forwarded to that server.
func (r *request) forwardToAssignedStream(c *api.StreamConfig) *api.Error {
	ce, k := r.engine.cluster.Load(), meta.Key{Account: r.account.name, Stream: c.Name}
	if a := ce.assignments.Get(k.Account, k.Stream); !a.IsLive() {
		ce.assignments.AwaitChanged(k, a)
	}
	switch a := ce.assignments.GetLive(k.Account, k.Stream); {
	case a == nil || ce.isAbandonedCreate(k, a):
		return api.ErrClusterNotAvail
	case !a.StreamConfig.Equal(c):
		return api.ErrStreamNameExist
	case !a.IsReplicated() && a.Members[0] == r.engine.opts.ServerName && c.Storage == api.FileStorage:
		return errNotOnDisk
	}
	r.forwardingInfo = forwardingInfo{}
	if done, err := r.placeStreamAndForward(c); done {
		return err
	}
	return api.ErrClusterNotAvail // the reconciler is about to open the stream on this server
}

// awaitOldStreamRemoval delays a create request until this server has removed the deleted stream of the same name.
// Without the wait, the request would mistake the deleted stream for an existing one. It returns (false, nil) once the
// request may proceed. On a timeout it returns true and the error to send to the client.
func (r *request) awaitOldStreamRemoval(name string) (bool, *api.Error) {
	for deadline := time.Now().Add(rpc.Timeout); r.ReplacesStreamID != "" && !r.account.isDeletionReconciled(name, r.ReplacesStreamID); {
		if time.Now().After(deadline) || !r.account.sleep(time.Millisecond) {
			return true, api.ErrClusterNotAvail
		}
	}
	return false, nil
}

// isDeletionReconciled reports whether this server knows that the stream with the given ID is deleted, and no longer
// has the stream, either open or offline.
func (acc *account) isDeletionReconciled(name, id string) bool {
	if a := acc.assignment(name); a == nil || !a.ShowsStreamDeleted(id) {
		if ce := acc.engine.cluster.Load(); a != nil && a.ID == id || ce != nil && !ce.isMetaCurrent() {
			return false
		}
	}
	if s := acc.stream(name); s != nil {
		return streamID(s) != id
	}
	if acc.offlineReason(name) == "" {
		return true
	}
	acc.changeMu.Lock() // the reconciler may be removing it
	defer acc.changeMu.Unlock()
	stored, _ := layout.ReadStoredStream(acc.engine.opts.FS, path.Join(acc.directory(), name), acc.name)
	return stored.ID != id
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
	err := ce.registrar.Unassign(r.account.name, name, a.ID, r.reply)
	if err == nil {
		r.attachDeletionPosition(name, a.Created)
	}
	return true, err
}

// localAccountUsage returns an account's usage on this server.
func (ce *clusterEngine) localAccountUsage(account string) (u rpc.Usage) {
	if acc := ce.engine.account(account); acc != nil {
		u.Usage = acc.localUsage(0)
		for tier := 1; tier <= api.MaxReplicas && acc.accountingRules().Tiers; tier++ {
			u.Tiers = append(u.Tiers, acc.localUsage(tier))
		}
	}
	return u
}

// fetchRemoteUsage requests the account's usage from the other servers, and returns the sums by tier.
func (acc *account) fetchRemoteUsage() (sums rpc.UsageByTier) {
	if ce := acc.engine.cluster.Load(); ce != nil {
		return ce.rpc.RequestUsage(ce.node.State().OtherServers(ce.engine.opts.ServerName), acc.name)
	}
	return sums
}

// remoteStoredBytes returns the account's bytes in a tier as the other servers last reported them.
func (acc *account) remoteStoredBytes(tier int, kind api.Storage) int64 {
	if ce := acc.engine.cluster.Load(); ce != nil {
		return ce.remoteUsage.AccountBytes(acc.name, tier).ForStorage(kind)
	}
	return 0
}

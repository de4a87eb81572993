package jetstream

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/replica"
)

// Every JetStream server receives a broadcast request, and exactly one responds; see legacy_switch.go.
//
//	The request is about      Who responds
//	a replicated stream       its leader; without one, the first online server with a replica that has caught up
//	an unreplicated stream    its server; while that is offline, the meta leader
//	anything else             the meta leader; without one, the server that the client is connected to

// requestRoutingFacts is the information from which a server decides whether to respond to a request.
type requestRoutingFacts struct {
	server          string // the name of this server
	endpoint        string // the request type, such as "stream_create"
	fromLocalClient bool   // the client is connected to this server
	hasReply        bool

	hasMetaLeader bool // the meta group is bootstrapped and has a leader
	isMetaLeader  bool

	// The fields below are zero for a request that names no stream.
	assignment *meta.Assignment
	leadership *replica.Leadership // the leadership as the local replica sees it; nil if there is no local replica

	// These fields are set only for a replicated stream without a leader.
	respondsForLeader            bool // this server responds in place of the leader; see cluster.State.RespondsForLeaderlessStream
	isPlaceholder                bool // the local replica is missing or has not caught up; see replica.Replica.IsNotYetVoter
	scalesDownToRemainingReplica bool // the request scales the stream down to its only surviving replica
	metaLeaderLost               bool // the meta group has had no leader for longer than an election takes

	// These fields are set only for a stream that is not replicated.
	ownerOnline         bool   // the server that the stream is assigned to is online
	openStreamID        string // the ID of the stream that is open on this server, or ""
	starting            bool   // this server waits for the meta group before it serves its streams
	mayOpenLater        bool   // the stream is not open here, but may still be opened or turn out to be assigned elsewhere
	offline             bool   // the stream is on this server's disk but could not be opened
	migrationWaitReason string // why the stream's migration from a nats-server cluster is waiting, or ""
}

// responderAction is what a server does with an API request: ignore it, respond, or hold (delay) it. If a request
// cannot be held, the server responds at once.
type responderAction uint8

const (
	actionIgnore        responderAction = iota // another server responds
	actionRespond                              // respond with the error if there is one, and otherwise run the handler
	actionHoldForMeta                          // hold the request until there is a meta leader
	actionHoldForLeader                        // hold the request until the stream has a leader
	actionHoldForServer                        // hold the request until one of the stream's servers is online
	actionHoldForStart                         // hold the request until this server begins to serve its streams
)

// chooseResponderAction returns the action that a server takes on a request, and the error to respond with, if any.
func chooseResponderAction(v *requestRoutingFacts) (responderAction, *api.Error) {
	switch a := v.assignment; {
	case a.IsReplicated():
		return actionForReplicatedStream(v)
	case a.IsLive() && a.Members[0] != v.server:
		return actionForRemoteStream(v)
	case a.IsLive():
		return actionForLocalStream(v)
	}
	return actionForUnassignedStream(v)
}

// actionForReplicatedStream chooses the action for a request about a replicated stream.
func actionForReplicatedStream(v *requestRoutingFacts) (responderAction, *api.Error) {
	switch {
	case v.leadership != nil && v.leadership.Leads:
		return actionRespond, nil
	case v.leadership != nil && v.leadership.Leader != "", !v.respondsForLeader, !v.hasReply:
		return actionIgnore, nil
	case slices.Contains(v.assignment.Members, v.server):
		return actionHoldForLeader, leaderlessError(v)
	case v.endpoint == "stream_delete":
		return actionRespond, leaderlessError(v)
	}
	return actionHoldForServer, leaderlessError(v)
}

// leaderlessError returns the error for a request about a stream without a leader, or nil if the request can be
// served without a leader.
func leaderlessError(v *requestRoutingFacts) *api.Error {
	switch {
	case v.endpoint == "stream_delete" && v.metaLeaderLost:
		return api.ErrClusterNotAvail // the client would time out while this server waits for a meta leader
	case v.endpoint == "stream_delete":
		return nil // deleting a stream needs only the meta group
	case v.leadership == nil:
		return api.ErrStreamOffline
	case v.assignment.Forming:
		return api.ErrClusterNotAvail // hide the stream from clients, because its creation may yet be undone
	case v.endpoint == "stream_info" && v.isPlaceholder:
		return api.ErrStreamOffline // this replica has not caught up, so its info would show an empty stream
	case v.endpoint == "stream_info", v.scalesDownToRemainingReplica:
		return nil // the local replica can serve these requests
	}
	return api.ErrClusterNotAvail
}

// actionForRemoteStream chooses the action for a request about an unreplicated stream that is assigned to another
// server. [JC-49]
func actionForRemoteStream(v *requestRoutingFacts) (responderAction, *api.Error) {
	switch {
	case !v.isMetaLeader || v.ownerOnline:
		return actionIgnore, nil
	case v.endpoint == "stream_delete":
		return actionRespond, nil
	case !v.hasReply:
		return actionIgnore, nil
	case v.endpoint == "consumer_info":
		return actionHoldForServer, api.ErrConsumerOffline
	}
	return actionHoldForServer, api.ErrStreamOffline
}

// actionForLocalStream chooses the action for a request about an unreplicated stream that is assigned to this server.
func actionForLocalStream(v *requestRoutingFacts) (responderAction, *api.Error) {
	switch {
	case v.starting: // this server does not know yet whether the stream was deleted; if it was, another server responds
		return actionHoldForStart, api.ErrStreamOffline
	case v.openStreamID != "", v.offline, v.endpoint == "stream_delete": // allow a delete even if the stream's files are gone, to free its name
		return actionRespond, nil
	case v.mayOpenLater, v.assignment.StreamConfig.Storage == api.MemoryStorage: // a lost memory stream will be recreated
		return actionRespond, api.ErrStreamOffline
	}
	return actionRespond, errNotOnDisk
}

// actionForUnassignedStream chooses the action for a request that is about an unknown or deleted stream, or about no
// stream.
func actionForUnassignedStream(v *requestRoutingFacts) (responderAction, *api.Error) {
	a := v.assignment
	// This server may already have a follower replica of the stream although it has not received the assignment yet.
	follows := a == nil && v.leadership != nil && !v.leadership.Leads
	// A deleted stream stays open until the reconciler removes it.
	deleted := a.IsDeleted() && a.ID == v.openStreamID
	switch {
	case follows && v.leadership.Leader != "":
		return actionIgnore, nil
	case v.openStreamID != "" && !follows && !deleted, v.offline:
		return actionRespond, nil
	case v.migrationWaitReason != "" && v.isMetaLeader:
		return actionRespond, api.ErrStreamOfflineReason.With(v.migrationWaitReason)
	case v.migrationWaitReason != "":
		return actionIgnore, nil
	case !v.hasMetaLeader && v.fromLocalClient:
		return actionHoldForMeta, api.ErrClusterNotAvail // [JC-47]
	case v.hasMetaLeader && v.isMetaLeader:
		return actionRespond, nil
	}
	return actionIgnore, nil
}

// shouldRespond reports whether this server responds to the request, and with which error. Unlike shouldRespondLocally,
// it does not check for duplicates.
//
// shouldRespond may also hold (delay) the request and pass it to another goroutine. So the caller must not use the
// request after a result of false.
func (r *request) shouldRespond(ce *clusterEngine) (bool, *api.Error) {
	if r.MustRespond {
		return true, nil
	}
	v := r.gatherRoutingFacts(ce)
	if r.wasPassed {
		return r.shouldRespondToPassed(ce, v.leadership), nil
	}
	if v.leadership != nil && v.leadership.Leads {
		r.term = v.leadership.LastTerm.Number
	}
	mustRefuse := r.passOnIfFormerLeader(ce, v.leadership)
	action, err := chooseResponderAction(&v)
	if mustRefuse && action == actionIgnore {
		return true, api.ErrClusterNotAvail
	}
	switch action {
	case actionHoldForMeta:
		return !ce.delayUntilResponderKnown(r, maxWaitForElection(time.Unix(0, ce.metaLeaderSeenAt.Load())), ce.registrar.Leader), err
	case actionHoldForLeader:
		if r.delayUntilLeaderElected(ce, v.assignment, v.leadership) {
			return false, err
		}
		return err == nil || !v.isPlaceholder || !r.forwardToNextReplica(ce, v.assignment), err
	case actionHoldForServer:
		return !r.delayUntilStreamServerOnline(ce, v.assignment), err
	case actionHoldForStart:
		r.StreamName, r.HeldForStreamID = v.assignment.StreamConfig.Name, v.assignment.ID
		return !ce.delayUntilResponderKnown(r, cluster.ElectionTimeout, func() (string, bool) { return v.server, !ce.isStarting() }), err
	default:
		return action == actionRespond, err
	}
}

// gatherRoutingFacts returns this server's view of a request.
func (r *request) gatherRoutingFacts(ce *clusterEngine) requestRoutingFacts {
	st, acc, name := ce.node.State(), r.account, r.existingStreamName()
	v := requestRoutingFacts{
		server: r.engine.opts.ServerName, endpoint: r.endpoint.typ, fromLocalClient: r.fromLocalClient, hasReply: r.reply != "",
		hasMetaLeader: st.Leader != "" && st.Usable, isMetaLeader: st.Leads, starting: ce.isStarting(),
	}
	if name == "" || acc == nil {
		return v
	}
	a, s := ce.assignments.Get(acc.name, name), acc.stream(name)
	if s == nil && a.IsLive() && !a.IsReplicated() && a.Members[0] == v.server {
		a, s, v.mayOpenLater = ce.awaitLocalStream(acc, name)
	}
	v.assignment = a
	if a.IsLive() && !a.IsReplicated() && a.Members[0] != v.server {
		v.ownerOnline = st.IsPresent(a.Members[0])
		return v
	}
	rep := ce.replicas.FindByStream(s)
	if rep != nil {
		v.leadership = rep.Leadership()
	}
	switch {
	case !a.IsReplicated():
		if s != nil {
			v.openStreamID = s.ID
		}
		v.offline = acc.offlineReason(name) != "" && !acc.catalog.MayBeServedElsewhere(name)
		if !a.IsLive() {
			v.migrationWaitReason = ce.regrouper.BootstrapWaitReason(meta.Key{Account: acc.name, Stream: name})
		}
	case rep == nil || (!v.leadership.Leads && v.leadership.Leader == ""):
		// Followers learn of a new leader before it serves the stream. A request that one of them has held and then forwarded
		// must wait here, because no other server has kept it.
		wasHeldElsewhere := r.MayBeDuplicate && r.HeldForStreamID != ""
		v.respondsForLeader = r.StandIn || wasHeldElsewhere || st.RespondsForLeaderlessStream(v.server, a.Members)
		v.metaLeaderLost = ce.lacksMetaLeader()
		v.isPlaceholder = v.respondsForLeader && (rep == nil || rep.IsNotYetVoter())
		v.scalesDownToRemainingReplica = v.respondsForLeader && rep != nil && v.endpoint == "stream_update" && r.isScaleDownToSurvivingReplica(rep, a)
	}
	return v
}

// delayUntilLeaderElected holds a request until its stream has a leader, and reports whether it held the request. The leadership
// argument is nil if this server has no replica yet.
func (r *request) delayUntilLeaderElected(ce *clusterEngine, a *meta.Assignment, leadership *replica.Leadership) bool {
	r.StreamName, r.HeldForStreamID = a.StreamConfig.Name, a.ID
	since := time.Now()
	if leadership != nil {
		since = leadership.Since
	}
	wait := maxWaitForElection(since)
	if !r.StandIn { // a request with StandIn set has already waited for standInDelay on the server that forwarded it
		wait = max(wait, standInDelay)
	}
	return ce.delayUntilResponderKnown(r, wait, func() (string, bool) {
		rep := ce.replicas.FindByStream(r.account.stream(a.StreamConfig.Name))
		if rep == nil {
			return "", false // the replica is about to be created
		}
		leader := rep.Leadership().Leader
		return leader, leader != ""
	})
}

// forwardToNextReplica forwards a request about a leaderless stream to another of the stream's servers, which may have
// the data that this server lacks. It picks the next online server in name order. It reports whether it forwarded the
// request.
func (r *request) forwardToNextReplica(ce *clusterEngine, a *meta.Assignment) bool {
	next := ce.node.State().NextMemberToForwardTo(r.engine.opts.ServerName, a.Members)
	return next != "" && r.forward(next, forwardingInfo{StreamName: r.StreamName, MayBeDuplicate: true, HeldForStreamID: r.HeldForStreamID, StandIn: true}) == nil
}

// delayUntilStreamServerOnline holds a request until a server of its stream is online, and reports whether it held the
// request.
func (r *request) delayUntilStreamServerOnline(ce *clusterEngine, a *meta.Assignment) bool {
	r.StreamName, r.HeldForStreamID = a.StreamConfig.Name, a.ID
	return ce.delayUntilResponderKnown(r, standInDelay, func() (string, bool) {
		if i := slices.IndexFunc(a.Members, ce.node.State().IsPresent); i >= 0 {
			return a.Members[i], true
		}
		return "", false
	})
}

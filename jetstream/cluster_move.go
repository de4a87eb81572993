package jetstream

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catalog"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// Replicas are created, moved and removed by changing the stream's assignment. The stream's Raft group then changes
// its membership to match, and the stream keeps serving meanwhile. [JC-32] [JC-38]

// assignUpdatedStream records a stream's updated configuration in the meta group, together with the servers that should
// have its replicas under that configuration.
func (acc *account) assignUpdatedStream(ch *catalog.Change, next *api.StreamConfig) *api.Error {
	s := ch.Stream()
	a := acc.assignment(s.Name)
	if !a.IsLive() {
		if moved, scaled := comparePlacement(s.Config(), next); acc.engine.clustered() && (moved || scaled) {
			// The stream has no assignment yet. Assigning it now would record its current servers, so the requested
			// move or scaling would never happen.
			return api.ErrClusterNotAvail
		}
		return ch.Assign(next)
	}
	servers, err := acc.placeUpdatedStream(s, a, next)
	if err != nil {
		return err
	}
	var from *meta.PreviousPlacement
	if !slices.Equal(servers, a.Members) {
		from = &meta.PreviousPlacement{Members: a.Members, Placement: s.Config().Placement}
	} else if acc.isMoving(s, a) {
		from = a.PlacementBeforeMove // keep the previous placement, so that the move can still be canceled after this update
	}
	if err := ch.AssignServers(a, next, servers, from); err != nil {
		return err
	}
	// A stream of two replicas has no leader once one replica is lost. If the update scales it down to one, let the
	// surviving replica lead on its own; see scalesDownToRemainingReplica.
	if rep := acc.replica(s); rep != nil && next.Replicas <= 1 && !rep.Leadership().Leads {
		if rep.BecomeOnlyMember() != nil || !rep.AwaitLeadership(rpc.Timeout) {
			return api.ErrClusterNotAvail
		}
	}
	return nil
}

// isScaleDownToSurvivingReplica reports whether the request scales a stream from two replicas down to one after the
// other replica was lost. Such an update needs no leader, because in a group of two, each replica has every
// acknowledged message.
func (r *request) isScaleDownToSurvivingReplica(rep *replica.Replica, a *meta.Assignment) bool {
	var q api.StreamRequest
	return r.decode(&q) == nil && q.Replicas <= 1 && a.StreamConfig.Replicas <= 2 && rep.OtherReplicaIfLost() != ""
}

// placeUpdatedStream returns the servers that should have replicas of a stream under its new configuration, next.
// [JC-39]
func (acc *account) placeUpdatedStream(s *stream.Stream, a *meta.Assignment, next *api.StreamConfig) ([]string, *api.Error) {
	moved, scaled := comparePlacement(s.Config(), next)
	switch {
	case !moved && !scaled:
		return a.Members, nil
	case moved && scaled:
		return nil, api.ErrStreamMoveAndScale
	case moved && acc.isMoving(s, a):
		return nil, api.ErrStreamMoveInProgress
	}
	var unready []string
	if rep := acc.replica(s); rep != nil {
		for _, c := range rep.Progress() {
			if c.IsUnready || c.Unreachable {
				unready = append(unready, c.Server)
			}
		}
	}
	ce := acc.engine.cluster.Load()
	return ce.placer.ChooseServersForUpdate(ce.node.State(), meta.Key{Account: acc.name, Stream: s.Name}, a, next, acc.engine.opts.ServerName, unready...)
}

// comparePlacement reports whether an update changes a stream's placement (moved), and whether it changes the number of
// replicas (scaled).
func comparePlacement(old, next *api.StreamConfig) (moved, scaled bool) {
	return !reflect.DeepEqual(old.Placement, next.Placement), next.Replicas != old.Replicas
}

// isMoving reports whether a stream's replicas do not match its assignment yet.
func (acc *account) isMoving(s *stream.Stream, a *meta.Assignment) bool {
	rep := acc.replica(s)
	// Handle a stream that has no Raft group here, or that is assigned to a single server. If its assignment names a
	// group, the stream is still changing: the group has yet to be bootstrapped (scaling up) or dissolved (scaling
	// down).
	if rep == nil || (len(a.Members) == 1 && a.StreamConfig.Replicas <= 1) {
		return a.Group != ""
	}
	have := []string{acc.engine.opts.ServerName}
	for _, c := range rep.Progress() {
		have = append(have, c.Server)
		if c.IsLearner() {
			return true
		}
	}
	slices.Sort(have)
	want := slices.Sorted(slices.Values(a.Members))
	return !slices.Equal(have, want)
}

// removePeer handles STREAM.PEER.REMOVE and STREAM.PEER.EVACUATE, which remove a stream's replica from a server.
// A replacement replica is created on another server first. [JC-35]
func removePeer(r *request, resp *api.SuccessResponse) *api.Error {
	ce, acc := r.engine.cluster.Load(), r.account
	if ce == nil {
		return api.ErrClusterRequired
	}
	q, err := api.ParsePeerRequest(r.payload, r.engine.opts.Strict)
	if err != nil {
		return err
	}
	// Begin before the lookup, because a stream is briefly closed while its Raft group is bootstrapped or dissolved.
	ch := acc.catalog.Begin(r.tokens[3])
	defer ch.End()
	s, err := r.findStream(3)
	if err != nil {
		return err
	}
	a := acc.assignment(s.Name)
	if !a.IsLive() { // this server is rejoining the meta group
		return api.ErrClusterNotAvail
	}
	if !slices.ContainsFunc(a.Members, cluster.NewServerMatcher(q)) {
		return api.ErrClusterPeerNotMember
	}
	servers, err := ce.placer.PlaceWithoutLeavingServers(ce.node.State(), a, cluster.NewServerMatcher(q))
	if err == nil {
		err = moveStreamTo(ch, a, servers)
	}
	resp.Success = err == nil
	return err
}

// moveStreamTo moves a stream to other servers without changing its configuration.
func moveStreamTo(ch *catalog.Change, a *meta.Assignment, servers []string) *api.Error {
	from := &meta.PreviousPlacement{Members: a.Members, Placement: a.StreamConfig.Placement}
	return ch.AssignServers(a, ch.Stream().Config(), servers, from)
}

// moveStream handles ACCOUNT.STREAM.MOVE. [JC-39]
func moveStream(r *request, resp *api.StreamCreateResponse) *api.Error {
	ce, acc := r.engine.cluster.Load(), r.account
	var q api.MoveRequest
	if err := r.decode(&q); err != nil && len(r.payload) > 0 {
		return err
	}
	ch := acc.catalog.Begin(r.tokens[4])
	defer ch.End()
	s, err := r.findStream(4)
	a := ce.assignments.GetLive(acc.name, r.tokens[4])
	switch {
	case err != nil || a == nil:
		return cmp.Or(err, api.ErrClusterNotAvail)
	case q.Domain != "" && q.Domain != r.engine.opts.Domain:
		return api.ErrClusterServerNotMember
	case acc.isMoving(s, a):
		return api.ErrStreamMoveInProgress
	}
	q.Server = cmp.Or(q.Server, r.engine.opts.ServerName)
	servers, err := ce.placer.ChooseServersForMove(ce.node.State(), a, &q)
	if err == nil {
		err = moveStreamTo(ch, a, servers)
	}
	if err != nil {
		return err
	}
	s = ch.Stream()
	resp.Cluster = acc.clusterInfo(s)
	return s.Describe(&resp.StreamInfo, nil, nil)
}

// cancelMove handles STREAM.CANCEL_MOVE, which returns a moving stream to its previous servers and placement. [JC-39]
func cancelMove(r *request, resp *api.StreamCreateResponse) *api.Error {
	if !r.engine.clustered() {
		return api.ErrClusterRequired
	}
	acc := r.account
	// Wait for a running change, because a stream is briefly closed while its Raft group is bootstrapped or dissolved.
	ch := acc.catalog.Begin(r.tokens[len(r.tokens)-1])
	defer ch.End()
	s, err := r.findStream(len(r.tokens) - 1)
	if err != nil {
		return err
	}
	a := acc.assignment(s.Name)
	// Only a move can be canceled, not a change in the number of replicas. After such a change, the number of previous
	// servers would not match the stream's configuration.
	isMove := a != nil && a.PlacementBeforeMove != nil && len(a.PlacementBeforeMove.Members) == len(a.Members)
	if !isMove || !acc.isStillOnPreviousServer(s, a) {
		return api.ErrStreamReconfigureNotInProgress
	}
	c := *s.Config()
	c.Placement = a.PlacementBeforeMove.Placement
	if err := ch.AssignServers(a, &c, a.PlacementBeforeMove.Members, nil); err != nil {
		return err
	}
	if failed := s.Call(func() { err = s.Reconfigure(&c) }); failed != nil {
		return api.ErrStreamUpdate.With(failed)
	}
	if err == nil {
		err = s.Describe(&resp.StreamInfo, nil, nil)
	}
	resp.Cluster = acc.clusterInfo(s)
	return err
}

// isStillOnPreviousServer reports whether a stream's last move is unfinished: a server that the stream is leaving still
// has a replica. A server that was removed from the cluster does not count, because the stream cannot stay there.
func (acc *account) isStillOnPreviousServer(s *stream.Stream, a *meta.Assignment) bool {
	have := []string{acc.engine.opts.ServerName}
	if rep := acc.replica(s); rep != nil {
		for _, p := range rep.Progress() {
			have = append(have, p.Server)
		}
	}
	memberships := acc.engine.cluster.Load().node.State().Memberships
	return slices.ContainsFunc(a.PlacementBeforeMove.Members, func(server string) bool {
		return slices.Contains(have, server) && !slices.Contains(a.Members, server) && !memberships[server].Removed
	})
}

// stepDownMeta handles META.LEADER.STEPDOWN. [JC-63]
func stepDownMeta(r *request, resp *api.SuccessResponse) *api.Error {
	var q api.StepDownRequest
	if err := api.DecodeOptional(r.payload, &q, true); err != nil {
		return err
	}
	err := r.engine.cluster.Load().node.StepDown(&q)
	resp.Success = err == nil
	return err
}

// removeServer handles SERVER.REMOVE, which permanently removes a server from the cluster and assigns its replicas to
// other servers. Streams that exist only on the removed server keep their assignments, and become available again if
// that server returns. [JC-37]
func removeServer(r *request, resp *api.SuccessResponse) *api.Error {
	q, err := api.ParseServerRequest(r.payload, r.engine.opts.Strict)
	if err != nil {
		return err
	}
	err = r.engine.cluster.Load().registrar.RemoveServer(cluster.NewServerMatcher(q))
	resp.Success = err == nil
	return err
}

// readmitServer handles SERVER.ADMIT, which undoes the removal of a server. [JC-37]
func readmitServer(r *request, resp *api.SuccessResponse) *api.Error {
	q, err := api.ParseServerRequest(r.payload, r.engine.opts.Strict)
	if err != nil {
		return err
	}
	err = r.engine.cluster.Load().registrar.ReadmitServer(cluster.NewServerMatcher(q))
	resp.Success = err == nil
	return err
}

// evacuateServer handles SERVER.EVACUATE, which moves all replicas off a server that stays in the cluster. It sends a
// STREAM.PEER.EVACUATE request to the leader of each affected stream. [JC-37]
func evacuateServer(r *request, resp *api.SuccessResponse) *api.Error {
	q, err := api.ParseServerRequest(r.payload, r.engine.opts.Strict)
	if err != nil {
		return err
	}
	ce := r.engine.cluster.Load()
	if !slices.ContainsFunc(ce.node.State().Members, cluster.NewServerMatcher(q)) {
		return api.ErrClusterServerNotMember
	}
	for k, a := range ce.assignments.All() {
		if slices.ContainsFunc(a.Members, cluster.NewServerMatcher(q)) {
			ce.submitForAccount(r.publisher, k, api.Prefix+"STREAM.PEER.EVACUATE."+k.Stream, r.payload)
		}
	}
	// The nats command removes only a server that the meta leader lists among its followers.
	if cluster.NewServerMatcher(q)(r.engine.opts.ServerName) {
		ce.stepDownIfMetaLeader()
	}
	resp.Success = true
	return nil
}

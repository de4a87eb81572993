package jetstream

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// Copies are created, moved and removed by changing the stream's members in the list. The stream's
// group does the rest, and the stream keeps serving meanwhile. [JC-32] [JC-38]

// enlistMoved records the next configuration of a stream in the list, with the servers that should
// then have it.
func (t *tenant) enlistMoved(s *stream.Stream, next *api.StreamConfig) *api.Error {
	l := t.listing(s.Name)
	if l == nil || l.Settings == nil {
		return t.enlist(s, next)
	}
	servers, err := t.relocate(s, l, next)
	if err != nil {
		return err
	}
	var from *meta.Origin
	if !slices.Equal(servers, l.Members) {
		from = &meta.Origin{Members: l.Members, Placement: s.Config().Placement}
	}
	if err := t.enlistOn(s, l, next, servers, from); err != nil {
		return err
	}
	if m := t.member(s); m != nil && next.Replicas <= 1 && !m.Leadership().Leads { // see shrinksToSurvivor
		if m.GoOnAlone() != nil || !m.AwaitLeader(rpc.Timeout) {
			return api.ErrClusterNotAvail
		}
	}
	return nil
}

// shrinksToSurvivor reports whether an update asks for one replica of a stream that has two, and has lost
// the other one. It needs no leader: m has all that was acknowledged.
func (r *request) shrinksToSurvivor(m *replica.Member, l *meta.Listing) bool {
	var q api.StreamRequest
	return r.decode(&q) == nil && q.Replicas <= 1 && l.Settings.Replicas <= 2 && m.LostPartner() != ""
}

// enlistOn records in the list which servers should have a stream.
func (t *tenant) enlistOn(s *stream.Stream, l *meta.Listing, c *api.StreamConfig, servers []string, from *meta.Origin) *api.Error {
	entry := *l.Stream
	entry.Members, entry.Origin = servers, from
	if entry.Group == "" && !slices.Equal(servers, l.Members) {
		messages, ok := s.Messages.(*file.Store)
		if !ok {
			return errNeedsFolder
		}
		// Use a new name: some server may still have the stream's previous group.
		entry.Group, entry.Identity, entry.Holder = fmt.Sprintf("S-%s-%d", entry.ID, entry.Revision+1), messages.Identity(), t.engine.opts.ServerName
	}
	sh := t.engine.shared.Load()
	before := l
	if entry.Group != "" && l.Settings == nil { // l stands for a stream that is being restored
		before = t.listing(s.Name)
	}
	err := sh.list.Enlist(t.name, &entry, c, false)
	if err == nil { // the answer and the next call depend on the new listing
		sh.streams.AwaitChanged(meta.Key{Account: t.name, Stream: s.Name}, before)
	}
	return err
}

// relocate returns the servers that shall have a stream with its next configuration. [JC-39]
func (t *tenant) relocate(s *stream.Stream, l *meta.Listing, next *api.StreamConfig) ([]string, *api.Error) {
	old := s.Config()
	moved, scaled := !reflect.DeepEqual(old.Placement, next.Placement), next.Replicas != old.Replicas
	switch {
	case !moved && !scaled:
		return l.Members, nil
	case moved && scaled:
		return nil, api.ErrStreamMoveAndScale
	case moved && t.isMoving(s, l):
		return nil, api.ErrStreamMoveInProgress
	}
	sh := t.engine.shared.Load()
	return sh.placer.PlaceUpdated(sh.site.State(), l, next, t.engine.opts.ServerName)
}

// isMoving reports whether copies are not yet where the list wants them.
func (t *tenant) isMoving(s *stream.Stream, l *meta.Listing) bool {
	m := t.member(s)
	if m == nil || len(l.Members) == 1 && l.Settings.Replicas <= 1 { // its group is yet to begin, or to end
		return l.Group != ""
	}
	have := []string{t.engine.opts.ServerName}
	for _, c := range m.Copies() {
		if have = append(have, c.Server); c.Learns() {
			return true
		}
	}
	slices.Sort(have)
	want := slices.Sorted(slices.Values(l.Members))
	return !slices.Equal(have, want)
}

// removePeer answers a call that takes a copy off a server: another one gets it first. [JC-35]
func removePeer(r *request, a *api.SuccessResponse) *api.Error {
	sh, t := r.engine.shared.Load(), r.tenant
	if sh == nil {
		return api.ErrClusterRequired
	}
	q, err := api.ParsePeerRequest(r.payload, r.engine.opts.Strict)
	if err != nil {
		return err
	}
	t.change.Lock() // a stream that ends its group is closed for a moment
	defer t.change.Unlock()
	s, err := r.stream(3)
	if err != nil {
		return err
	}
	l := t.listing(s.Name)
	if l == nil || !slices.ContainsFunc(l.Members, cluster.MatchServer(q)) {
		return api.ErrClusterPeerNotMember
	}
	servers, err := sh.placer.PlaceWithout(sh.site.State(), l, cluster.MatchServer(q))
	if err == nil {
		err = t.moveTo(&s, l, servers)
	}
	a.Success = err == nil
	return err
}

// moveTo moves a stream to other servers without changing its configuration. t.change is held.
func (t *tenant) moveTo(s **stream.Stream, l *meta.Listing, servers []string) *api.Error {
	from := &meta.Origin{Members: l.Members, Placement: l.Settings.Placement}
	return t.retryOnDisk(s, func() *api.Error { return t.enlistOn(*s, l, (*s).Config(), servers, from) })
}

// moveStream answers ACCOUNT.STREAM.MOVE. [JC-39]
func moveStream(r *request, a *api.StreamCreateResponse) *api.Error {
	sh, t := r.engine.shared.Load(), r.tenant
	var q api.MoveRequest
	if err := r.decode(&q); err != nil && len(r.payload) > 0 {
		return err
	}
	t.change.Lock()
	defer t.change.Unlock()
	s, err := r.stream(4)
	l := sh.streams.Live(t.name, r.tokens[4])
	switch {
	case err != nil || l == nil:
		return cmp.Or(err, api.ErrStreamNotFound)
	case q.Domain != "" && q.Domain != r.engine.opts.Domain:
		return api.ErrClusterServerNotMember
	case t.isMoving(s, l):
		return api.ErrStreamMoveInProgress
	}
	q.Server = cmp.Or(q.Server, r.engine.opts.ServerName)
	servers, err := sh.placer.PlaceMoved(sh.site.State(), l, &q)
	if err == nil {
		err = t.moveTo(&s, l, servers)
	}
	if err != nil {
		return err
	}
	a.Cluster = t.clusterInfo(s)
	return s.Describe(&a.StreamInfo, nil, nil)
}

// cancelMove answers a call that returns a moving stream to where it was. [JC-39]
func cancelMove(r *request, a *api.StreamCreateResponse) *api.Error {
	if r.engine.shared.Load() == nil {
		return api.ErrClusterRequired
	}
	t := r.tenant
	t.change.Lock() // a stream that begins or ends its group is closed for a moment
	defer t.change.Unlock()
	s, err := r.stream(len(r.tokens) - 1)
	if err != nil {
		return err
	}
	l := t.listing(s.Name)
	if l == nil || l.Origin == nil || !t.isMoving(s, l) {
		return api.ErrStreamReconfigureNotInProgress
	}
	c := *s.Config()
	c.Placement = l.Origin.Placement
	if err := t.enlistOn(s, l, &c, l.Origin.Members, nil); err != nil {
		return err
	}
	if failed := s.Call(func() { err = s.Reconfigure(&c) }); failed != nil {
		return api.ErrStreamUpdate.With(failed)
	}
	if err == nil {
		err = s.Describe(&a.StreamInfo, nil, nil)
	}
	a.Cluster = t.clusterInfo(s)
	return err
}

// stepDownList answers a call that hands the leadership of the list to another server. [JC-63]
func stepDownList(r *request, a *api.SuccessResponse) *api.Error {
	var q api.StepDownRequest
	if err := api.DecodeOptional(r.payload, &q, true); err != nil {
		return err
	}
	err := r.engine.shared.Load().site.StepDown(&q)
	a.Success = err == nil
	return err
}

// removeServer answers a call that takes a server out of the system for good: others get its
// copies. Streams that only it has stay in the list, and come back with it. [JC-37]
func removeServer(r *request, a *api.SuccessResponse) *api.Error {
	q, err := api.ParseServerRequest(r.payload, r.engine.opts.Strict)
	if err != nil {
		return err
	}
	err = r.engine.shared.Load().list.RemoveServer(cluster.MatchServer(q))
	a.Success = err == nil
	return err
}

// admitServer answers a call that takes back the removal of a server. [JC-37]
func admitServer(r *request, a *api.SuccessResponse) *api.Error {
	q, err := api.ParseServerRequest(r.payload, r.engine.opts.Strict)
	if err != nil {
		return err
	}
	err = r.engine.shared.Load().list.AdmitServer(cluster.MatchServer(q))
	a.Success = err == nil
	return err
}

// evacuateServer answers a call that moves all copies off a server, which stays in the system. The
// leader of each stream is asked to move it. [JC-37]
func evacuateServer(r *request, a *api.SuccessResponse) *api.Error {
	q, err := api.ParseServerRequest(r.payload, r.engine.opts.Strict)
	if err != nil {
		return err
	}
	sh := r.engine.shared.Load()
	if !slices.ContainsFunc(sh.site.State().Members, cluster.MatchServer(q)) {
		return api.ErrClusterServerNotMember
	}
	for k, l := range sh.streams.All() {
		if slices.ContainsFunc(l.Members, cluster.MatchServer(q)) {
			subject := api.Prefix + "STREAM.PEER.EVACUATE." + k.Stream
			sh.forwardToHolders(r.publish, l, &forwarded{Account: k.Account, Subject: subject, Payload: r.payload, handover: handover{Chosen: l.Group == ""}})
		}
	}
	a.Success = true
	return nil
}

// forwardToHolders forwards a call that needs no answer to the servers that have a stream.
func (sh *sharing) forwardToHolders(p *core.Publisher, l *meta.Listing, f *forwarded) {
	for _, server := range l.Members {
		if server == sh.engine.opts.ServerName {
			sh.serve(p, f)
		} else if err := sh.peers.Request(server, callServe, f); err != nil {
			sh.engine.log.Warnf("JetStream: %v", err)
		}
	}
}

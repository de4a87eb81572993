package jetstream

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/cluster"
	"github.com/midge-nats/midge/jetstream/meta"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/stream"
)

// Copies are made, moved and removed by changing who the list says shall have them. The group of
// the stream does the rest, and the stream goes on meanwhile. [JC-32] [JC-38]

// enlistMoved has the list take the next configuration of a stream, with the servers that shall have
// it then.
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
	return t.enlistOn(s, l, next, servers, from)
}

// enlistOn has the list say that servers shall have a stream.
func (t *tenant) enlistOn(s *stream.Stream, l *meta.Listing, c *api.StreamConfig, servers []string, from *meta.Origin) *api.Error {
	entry := *l.Stream
	entry.Members, entry.Origin = servers, from
	if entry.Group == "" && !slices.Equal(servers, l.Members) {
		messages, ok := s.Messages.(*file.Store)
		if !ok {
			return errNeedsFolder
		}
		// A name of its own: somebody may still have the group that there was before.
		entry.Group, entry.Identity, entry.Holder = fmt.Sprintf("S-%s-%d", entry.ID, entry.Revision+1), messages.Identity(), t.engine.opts.ServerName
	}
	return t.engine.shared.Load().list.Enlist(t.name, &entry, c, false)
}

// relocate returns the servers that shall have a stream with its next configuration. [JC-39]
func (t *tenant) relocate(s *stream.Stream, l *meta.Listing, next *api.StreamConfig) ([]string, *api.Error) {
	old, own := s.Config(), t.engine.opts.ServerName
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
	r := &meta.Request{Config: next, Cluster: t.engine.opts.ClusterName, Has: l.Members}
	servers := sh.placer.Candidates(sh.site.State())
	if next.Replicas < old.Replicas { // the copy of the one that leads stays
		servers = slices.DeleteFunc(servers, func(x meta.Server) bool { return !slices.Contains(l.Members, x.Name) })
		r.Has = []string{own}
	}
	return meta.Place(servers, r)
}

// isMoving reports whether copies are not yet where the list wants them.
func (t *tenant) isMoving(s *stream.Stream, l *meta.Listing) bool {
	m := t.member(s)
	if m == nil {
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
	var q api.PeerRequest
	if err := api.DecodeOptional(r.payload, &q, false); err != nil {
		return err
	}
	if q.Peer == "" && q.ID == "" {
		return api.ErrBadRequest
	}
	s, err := r.stream(3)
	if err != nil {
		return err
	}
	l := t.listing(s.Name)
	if l == nil || !slices.ContainsFunc(l.Members, cluster.MatchServer(&q)) {
		return api.ErrClusterPeerNotMember
	}
	t.change.Lock()
	defer t.change.Unlock()
	servers, err := sh.placer.PlaceWithout(sh.site.State(), l, cluster.MatchServer(&q))
	if err == nil {
		err = t.retryOnDisk(&s, func() *api.Error {
			return t.enlistOn(s, l, s.Config(), servers, &meta.Origin{Members: l.Members, Placement: s.Config().Placement})
		})
	}
	a.Success = err == nil
	return err
}

// cancelMove answers a call that has a stream stay where it was before it was moved. [JC-39]
func cancelMove(r *request, a *api.StreamCreateResponse) *api.Error {
	if r.engine.shared.Load() == nil {
		return api.ErrClusterRequired
	}
	s, err := r.stream(2)
	if err != nil {
		return err
	}
	t := r.tenant
	t.change.Lock()
	defer t.change.Unlock()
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

// stepDownList answers a call that has another server lead the list of streams. [JC-63]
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
	var q api.PeerRequest
	if err := api.DecodeOptional(r.payload, &q, false); err != nil {
		return err
	}
	if q.Peer == "" && q.ID == "" {
		return api.ErrBadRequest
	}
	err := r.engine.shared.Load().list.RemoveServer(cluster.MatchServer(&q))
	a.Success = err == nil
	return err
}

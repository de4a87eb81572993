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
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// newRegroup creates this server's Regrouper, which reassembles the streams of a former cluster.
func (sh *sharing) newRegroup() *migrate.Regrouper {
	e := sh.engine
	return migrate.NewRegrouper(migrate.RegroupOptions{
		Server: e.opts.ServerName, FS: e.opts.FS, Dir: e.opts.Dir, Log: e.log, State: func() *cluster.State { return sh.site.State() }, Streams: &sh.streams, Peers: sh.peers,
		Begin: sh.beginFormer, Consumers: e.takeover.Consumers, Ready: func() bool { return !sh.holdsStreams() },
		Attend: func(k meta.Key) { sh.reconcileStreams(k.Account, []string{k.Stream}) },
		Has: func(k meta.Key, last uint64) bool {
			t := e.tenant(k.Account)
			return t != nil && t.member(t.stream(k.Stream)).HasAll(last)
		},
	})
}

// beginFormer starts a former cluster's stream from the chosen copy, to be replicated to other
// servers.
func (sh *sharing) beginFormer(b *migrate.Beginning) error {
	c := b.Copy
	t := sh.engine.tenant(c.Account)
	if t == nil {
		return errors.New("the account is not in use")
	}
	t.change.Lock()
	defer t.change.Unlock()
	m, _, err := layout.ReadPlaced(sh.engine.opts.FS, c.Dir)
	if err != nil || m.Former == nil || t.stream(c.Stream) != nil {
		return err
	}
	if len(b.Consumers)+len(b.Deleted) > 0 {
		if err := sh.engine.takeover.SetConsumers(c.Account, c.Dir, m.Config, b.Consumers, b.Deleted); err != nil {
			return err
		}
	}
	s := stream.New(t.streamEnv, m.Config, m.Created, c.Dir)
	if c.Replicas <= 1 {
		if err := s.Save(m.Config); err != nil { // it does not wait any more
			return err
		}
		sh.regroup.RemoveWaiting(c)
		if err := t.recoverStream(c.Dir); err != nil {
			t.takeOffline(c.Stream, err)
		}
		return nil
	}
	m.Config.Replicas, s.Copied = c.Replicas, true
	if err := s.Open(m.Config); err != nil {
		return err
	}
	entry := &meta.Stream{
		ID: c.ID, Members: b.Servers, Created: s.Created, Holder: sh.engine.opts.ServerName, Group: "S-" + c.ID,
		Identity: s.Messages.(*file.Store).Identity(), Former: &c.Former,
	}
	if err := sh.list.Enlist(t.name, entry, m.Config, true); err != nil {
		s.ReturnQuota()
		return errors.Join(err, s.Messages.Close())
	}
	sh.regroup.RemoveWaiting(c)
	_, _, err = t.foundGroup(s, entry)
	return err
}

// completeCopies gives the copies that a stream lacks to servers that have come since; this server
// leads it. Of a former cluster's stream it notes that nobody begins the group again, once a second
// copy has everything. change is held. [JC-37]
func (t *tenant) completeCopies(m *replica.Member, l *meta.Listing) {
	if l.Group != m.Group() {
		return
	}
	sh := t.engine.shared.Load()
	entry := *l.Stream
	if len(l.Members) < l.Settings.Replicas {
		if servers, err := sh.placer.PlaceWithout(sh.site.State(), l, func(string) bool { return false }); err == nil {
			entry.Members = servers
		}
	}
	if l.Former != nil && l.Holder != "" && slices.ContainsFunc(m.Copies(), func(c raft.Copy) bool { return !c.Learns() }) && m.Stream.SaveGroup(l.Group) == nil {
		entry.Holder = ""
	}
	if entry.Holder == l.Holder && len(entry.Members) == len(l.Members) {
		return
	}
	if err := sh.list.Enlist(t.name, &entry, l.Settings, false); err != nil {
		t.engine.log.Debugf("JetStream stream %s: %v", m.Stream.Name, err)
	}
}

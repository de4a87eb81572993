package jetstream

import (
	"errors"
	"path"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/reconcile"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// A replicated stream is open on all servers that have a copy. The copies form a group
// (jetstream/internal/replica), whose leader serves the stream. The list of streams names those servers, and
// each of them acts on it (reconcile.go).

// member returns the Member of a stream, nil for a stream with a single copy.
func (t *tenant) member(s *stream.Stream) *replica.Member {
	if sh := t.engine.shared.Load(); sh != nil && s != nil {
		return sh.copies.OfStream(s)
	}
	return nil
}

// joinGroup returns the copy for a group that has taken this server in, nil if there is none, or
// not yet.
func (sh *sharing) joinGroup(group string) raft.Machine {
	// A replica that has just left would come back under its old ID with an empty log, and the leader's next
	// heartbeat would make the whole journal look set back.
	m := sh.copies.OfGroup(group)
	if m == nil || m.HasLeft() {
		return nil // a nil interface, not a nil *Member
	}
	sh.site.Enqueue(m.FindGroup)
	return m
}

// addCopies lists a new, open stream and founds its group, which the given servers then join. The
// stream serves once one of the other servers has its copy.
func (t *tenant) addCopies(s *stream.Stream, c *api.StreamConfig, servers []string) *api.Error {
	sh := t.engine.shared.Load()
	if sh == nil {
		return api.ErrStreamReplicasNotSupported
	}
	entry := &meta.Stream{ID: identity(s), Members: servers, Created: s.Created, Holder: t.engine.opts.ServerName, Group: "S-" + identity(s), Identity: s.Messages.(*file.Store).Identity()}
	if err := sh.list.Enlist(t.name, entry, c, false); err != nil {
		if lost := errors.Join(s.Messages.Close(), t.discardStream(s)); lost != nil { // it would be served after a restart
			t.engine.log.Warnf("JetStream stream '%s > %s': clean up after a failed create: %v", t.name, s.Name, lost)
		}
		return err
	}
	if err := t.beginGroup(s, entry); err != nil {
		t.reopenLater(s, err)
		return api.ErrStreamCreate.With(err)
	}
	return nil
}

// createTimeout bounds the wait for a new stream's other replicas on servers that are only slow.
const createTimeout = 15 * time.Second

// awaitServed waits until a new replicated stream has a leader, and reports whether it has. It gives up
// after peers.Patience unless a majority of its servers is online and reports no obstacle.
func (t *tenant) awaitServed(m *replica.Member) bool {
	sh, k := t.engine.shared.Load(), meta.Key{Account: t.name, Stream: m.Stream.Name}
	for began := time.Now(); !m.AwaitLeader(raft.TickInterval) && m.Leadership().Leader == ""; {
		if time.Since(began) < rpc.Timeout {
			continue
		}
		l, st := sh.streams.Live(k.Account, k.Stream), sh.site.State()
		if l == nil || time.Since(began) > createTimeout || !t.engine.isStarted() {
			return false
		}
		able := slices.DeleteFunc(slices.Clone(l.Members), func(server string) bool { return st.Obstacle(server, k) != "" })
		if 2*len(able) <= len(l.Members) {
			return false
		}
	}
	return true
}

// beginGroup founds the group of an open stream with one copy, and returns when the group is on
// disk. Until then the stream's folder does not name the group, so a restart founds it again. After
// an error other than errUnanswered the stream is closed.
func (t *tenant) beginGroup(s *stream.Stream, l *meta.Stream) error {
	m, found, err := t.foundGroup(s, l)
	if err != nil {
		return err
	}
	if !found && !m.AwaitFounded(rpc.Timeout) {
		return errUnanswered
	}
	if err = s.SaveGroup(l.Group); err != nil {
		return errors.Join(err, t.closeStream(s))
	}
	return nil
}

// foundGroup is beginGroup without the waiting. It reports whether the group already existed.
func (t *tenant) foundGroup(s *stream.Stream, l *meta.Stream) (m *replica.Member, found bool, err error) {
	if m, err = t.openMember(s, l.Group); err != nil {
		return nil, false, err
	}
	s.Start()
	t.registerStream(s)
	found, err = m.Restart()
	if err == nil && !found {
		err = m.Found()
	}
	if err != nil {
		return nil, false, errors.Join(err, t.closeStream(s))
	}
	m.Want(l.Members)
	return m, found, nil
}

// openMember makes an open stream a copy, without starting it. After an error the stream is closed.
func (t *tenant) openMember(s *stream.Stream, group string) (*replica.Member, error) {
	sh := t.engine.shared.Load()
	k := meta.Key{Account: t.name, Stream: s.Name}
	var m *replica.Member
	m, err := replica.New(s, replica.Options{
		Server: t.engine.opts.ServerName, Group: group, Groups: sh.site,
		Ask:        replica.AskPeers(sh.peers, func(server string) bool { return sh.site.State().IsPresent(server) }),
		CanCompare: func() bool { return sh.site.State().CanCompare() },
		Led:        func() { t.publishElected(s, m) },
		Ended:      func() { sh.reconciler.Add(k) },
		HasSpace:   t.engine.reserve.Takes,
		IsFull:     func(server string) bool { return sh.site.State().IsDiskFull(server) },
	})
	if err != nil {
		return nil, errors.Join(err, t.closeUnstarted(s))
	}
	sh.copies.Add(m)
	return m, nil
}

// closeUnstarted closes a stream that is open and has no goroutine yet.
func (t *tenant) closeUnstarted(s *stream.Stream) error {
	t.leaveGroup(s, false)
	s.ReturnQuota()
	return s.Messages.Close()
}

// leaveGroup closes the group of a replicated stream on this server. If forget is set, the group is
// also removed from the journal.
func (t *tenant) leaveGroup(s *stream.Stream, forget bool) {
	m := t.member(s)
	if m == nil {
		return
	}
	if err := m.Leave(forget); err != nil {
		t.engine.log.Debugf("JetStream stream '%s > %s': %v", t.name, s.Name, err)
	}
	t.engine.shared.Load().copies.Remove(m)
}

// setAside renames a folder that has a stream's name but holds another stream, or another copy,
// which frees the name. change is held.
func (t *tenant) setAside(name string) error {
	aside, err := layout.SetAside(t.engine.opts.FS, path.Join(t.folder(), name))
	if err != nil {
		return err
	}
	t.engine.log.Noticef("JetStream stream '%s > %s': what was here before is kept in %s", t.name, name, aside)
	t.endOffline(name)
	return nil
}

// setAsideCopy keeps a copy that the others have gone on without. A standalone server can serve it.
func (t *tenant) setAsideCopy(s *stream.Stream) error {
	s.Group = ""
	return errors.Join(s.Save(s.Config()), t.setAside(path.Base(s.Dir)))
}

// growToGroup makes a stream with one copy the first member of its group. change is held.
func (t *tenant) growToGroup(s *stream.Stream, l *meta.Listing) error {
	var lost error
	failed := s.Call(func() {
		for _, c := range s.VisibleConsumers() {
			lost = errors.Join(lost, c.StoreState())
		}
	})
	if lost = errors.Join(lost, failed); lost != nil {
		t.engine.log.Warnf("JetStream stream '%s > %s': keep the consumers that are in memory: %v", t.name, s.Name, lost)
	}
	if err := t.closeStream(s); err != nil {
		t.reopenLater(s, err) // or the reconciler would take it for missing
		return err
	}
	next := stream.New(t.streamEnv, l.Settings, s.Created, s.Dir)
	next.Copied, next.Identity = true, l.Identity
	err := next.Open(l.Settings)
	if err == nil {
		err = t.beginGroup(next, l.Stream)
	}
	t.reopenLater(next, err)
	return err
}

// shrinkToOne ends the group of a stream that has one copy left, which is here, and goes on without it.
func (t *tenant) shrinkToOne(m *replica.Member, l *meta.Listing) error {
	if err := m.Save(); err != nil { // after a crash the group's log is not read
		return err
	}
	entry, sh, s := *l.Stream, t.engine.shared.Load(), m.Stream
	if m.HasAllAcknowledged() && entry.Group != "" {
		entry.NoteDissolved()
	}
	entry.Group, entry.Identity, entry.Holder = "", 0, ""
	if err := sh.list.Enlist(t.name, &entry, l.Settings, false); err != nil {
		return err
	}
	sh.streams.AwaitAlone(meta.Key{Account: t.name, Stream: s.Name})
	err := errors.Join(s.SaveGroup(""), t.closeStream(s))
	if err == nil { // all of it is on disk
		_ = m.Leave(true)
		err = t.reopenStream(s.Dir)
	}
	if err != nil {
		t.takeOffline(s.Name, err)
	}
	return err
}

// openCopy creates a new copy of a stream, for its group to add or, if belongs is set, to replace
// the copy that the group had here. change is held.
func (t *tenant) openCopy(l *meta.Listing, belongs bool) error {
	if r := t.engine.reserve; r.IsFull() && !r.Takes(newReplicaBytes) {
		return errDiskFull
	}
	dir, err := t.findFolder(l.Settings.Name)
	if err != nil {
		return err
	}
	s := stream.New(t.streamEnv, l.Settings, l.Created, dir)
	s.Copied, s.Identity, s.Group = true, l.Identity, l.Group
	if err = s.Save(l.Settings); err == nil {
		err = s.Open(l.Settings)
	}
	if err != nil {
		return errors.Join(err, t.discardStream(s))
	}
	m, err := t.openMember(s, l.Group)
	if err != nil {
		return errors.Join(err, t.discardStream(s))
	}
	if !belongs {
		err = m.RejoinEmpty()
	}
	if err != nil { // what stays would be a second copy after a restart
		return errors.Join(err, t.closeUnstarted(s), t.discardStream(s))
	}
	s.Start()
	t.registerStream(s)
	if belongs {
		_, err = m.Restart()
	}
	m.Want(l.Members)
	return err
}

// listing returns the list's entry for a stream, nil if there is none.
func (t *tenant) listing(name string) *meta.Listing {
	if sh := t.engine.shared.Load(); sh != nil {
		return sh.streams.Get(t.name, name)
	}
	return nil
}

// recoverMember reopens a copy from disk when the list or its folder says that the stream is
// replicated. change is held.
func (t *tenant) recoverMember(s *stream.Stream, l *meta.Listing) error {
	switch {
	case t.engine.shared.Load() == nil:
		return errAlone
	case l == nil || l.YieldsTo(s.Created):
		return errNotListed
	case l.Deletes(identity(s)) || l.ID == identity(s) && l.Drops(s.Group, t.engine.opts.ServerName): // meanwhile
		t.engine.forgetGroup(s.Group)
		return t.discardStream(s)
	case l.ID != identity(s):
		return errTaken
	case s.Group != "" && s.Group != l.Group:
		return t.setAsideCopy(s)
	case s.Group == "" && l.Holder != t.engine.opts.ServerName:
		return errTaken // it was an unreplicated stream, or a folder that somebody copied
	}
	s.Copied, s.Identity = true, l.Identity // a store that has never had a message has none on disk
	if err := s.Open(l.Settings); err != nil {
		return err
	}
	if s.Group != l.Group {
		if err := t.beginGroup(s, l.Stream); !errors.Is(err, errUnanswered) {
			return err
		}
		return nil
	}
	m, err := t.openMember(s, l.Group)
	if err != nil {
		return err
	}
	s.Start()
	t.registerStream(s)
	if _, err = m.Restart(); err != nil {
		return errors.Join(err, t.closeStream(s))
	}
	t.engine.shared.Load().reconciler.Add(meta.Key{Account: t.name, Stream: s.Name})
	return nil
}

var (
	errAlone      = errors.New("it has copies on other servers: this one needs cluster_size to share streams with them")
	errNotListed  = errors.New("it is not in the list of streams: its files stay as they are, and it comes back when all servers are up: start those that are missing, or empty ones in their place")
	errUnanswered = errors.New("the other servers that are to have it do not answer") // it serves later
)

// reopenInterval is how long to wait before a failed copy is reopened: the disk may be full.
const reopenInterval = 10 * time.Second

// reopenCopy closes and reopens a copy, which then gets what it lacks from the others. change is held.
func (t *tenant) reopenCopy(s *stream.Stream) {
	_ = t.closeStream(s) // a failed copy does not close cleanly
	t.reopenLater(s, t.reopenStream(s.Dir))
}

// reopenLater takes a copy offline that could not be opened, and tries again after reopenInterval.
// It does nothing if why is nil or errUnanswered.
func (t *tenant) reopenLater(s *stream.Stream, why error) {
	if why == nil || errors.Is(why, errUnanswered) {
		return
	}
	t.takeOffline(s.Name, why)
	time.AfterFunc(reopenInterval, func() {
		t.change.Lock()
		defer t.change.Unlock()
		if t.offlineReason(s.Name) == "" || t.engine.tenant(t.name) != t || !t.engine.isStarted() {
			return // it was set aside, or has ended
		}
		err := t.reopenStream(s.Dir)
		if err == nil {
			t.endOffline(s.Name)
		}
		t.reopenLater(s, err)
	})
}

// maintainCopy does the periodic work for a replica on this server. It leaves to the reconciler
// whatever may have to wait.
func (sh *sharing) maintainCopy(m *replica.Member) {
	m.Maintain()
	sh.avoidFullDisks(m)
	k := meta.Key{Account: m.Stream.Env.Account.Name(), Stream: m.Stream.Name}
	if m.ShouldReportLost() {
		if t := sh.engine.tenant(k.Account); t != nil {
			t.publishLost(m)
		}
	}
	// No event tells of a change in a group's members, so its leader looks each second.
	who := m.Leadership()
	if isDueToReopen(m) || m.LacksLeader(cluster.ElectionTimeout) && sh.isPartnerRemoved(m) || who.Leads && (time.Since(who.Since) < 2*upkeepInterval || sh.reconciler.Status(k).State != reconcile.Agreed) {
		sh.reconciler.Retry(k)
	}
}

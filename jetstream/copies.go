package jetstream

import (
	"errors"
	"path"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/layout"
	"github.com/midge-nats/midge/jetstream/member"
	"github.com/midge-nats/midge/jetstream/meta"
	"github.com/midge-nats/midge/jetstream/peers"
	"github.com/midge-nats/midge/jetstream/quorum"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/stream"
)

// A stream with several copies is open on all servers that have one. They are a group
// (jetstream/member), and whoever leads it serves the stream. The list of streams says which
// servers that are, and each of them does what follows from it (attend).

// member returns the member that a stream is, nil for one with a single copy.
func (t *tenant) member(s *stream.Stream) *member.Member {
	if sh := t.engine.shared.Load(); sh != nil && s != nil {
		return sh.copies.OfStream(s)
	}
	return nil
}

// joinGroup returns the copy for a group that has taken this server in, nil if there is none, or
// not yet.
func (sh *sharing) joinGroup(group string) quorum.Machine {
	m := sh.copies.OfGroup(group)
	if m == nil {
		return nil // and not a machine that is nil
	}
	sh.site.Enqueue(m.FindGroup)
	return m
}

// addCopies lists a new stream that is open, and has the servers that shall have it form its group.
// The stream serves when one of the others has its copy.
func (t *tenant) addCopies(s *stream.Stream, c *api.StreamConfig, servers []string) *api.Error {
	sh := t.engine.shared.Load()
	if sh == nil {
		return api.ErrStreamReplicasNotSupported
	}
	entry := &meta.Stream{ID: identity(s), Members: servers, Created: s.Created, Holder: t.engine.opts.ServerName, Group: "S-" + identity(s), Identity: s.Messages.(*file.Store).Identity()}
	if err := sh.list.Enlist(t.name, entry, c, false); err != nil {
		return err
	}
	if err := t.beginGroup(s, entry); err != nil {
		t.reopenLater(s, err)
		return api.ErrStreamCreate.With(err)
	}
	return nil
}

// beginGroup has the only copy of a stream, which is open, begin its group, and returns when that is
// on disk. Until then its folder does not name the group: whoever finds it like this begins
// again. After an error other than errUnanswered the stream is closed.
func (t *tenant) beginGroup(s *stream.Stream, l *meta.Stream) error {
	m, found, err := t.foundGroup(s, l)
	if err != nil {
		return err
	}
	if !found && !m.AwaitFounded(peers.Patience) {
		return errUnanswered
	}
	if err = s.SaveGroup(l.Group); err != nil {
		return errors.Join(err, t.closeStream(s))
	}
	return nil
}

// foundGroup is beginGroup without the waiting. It reports whether the group was there.
func (t *tenant) foundGroup(s *stream.Stream, l *meta.Stream) (m *member.Member, found bool, err error) {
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

// openMember makes an open stream a copy, which is not started. After an error the stream is closed.
func (t *tenant) openMember(s *stream.Stream, group string) (*member.Member, error) {
	sh := t.engine.shared.Load()
	k := meta.Key{Account: t.name, Stream: s.Name}
	var m *member.Member
	m, err := member.New(s, member.Options{
		Server: t.engine.opts.ServerName, Group: group, Groups: sh.site,
		Ask:        member.AskPeers(sh.peers, func(server string) bool { return sh.site.State().IsPresent(server) }),
		CanCompare: func() bool { return sh.site.State().CanCompare() },
		Led:        func() { t.publishElected(s, m) },
		Ended:      func() { sh.changedStreams.Push(k) },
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

// leaveGroup closes the group of a stream with several copies on this server, or has the journal
// forget it.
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

// followList does what the list says about the copies of a stream on this server.
func (sh *sharing) followList(k meta.Key) {
	l, own := sh.streams.Get(k.Account, k.Stream), sh.engine.opts.ServerName
	if l == nil || sh.opening.Load() {
		return
	}
	belongs := l.Settings != nil && slices.Contains(l.Members, own)
	t := sh.engine.tenant(k.Account)
	if t == nil && belongs && sh.engine.opts.Use != nil {
		sh.engine.opts.Use(k.Account)
		t = sh.engine.tenant(k.Account)
	}
	if t == nil {
		return
	}
	t.change.Lock()
	defer t.change.Unlock()
	if sh.engine.tenant(k.Account) != t || !sh.engine.isStarted() {
		return // its streams have ended, and are on disk
	}
	s := t.stream(k.Stream)
	if s != nil && l.Settings == nil && l.ID == identity(s) {
		if err := t.removeStream(s); err != nil {
			sh.engine.log.Errorf("JetStream stream '%s > %s' was deleted, and cannot be removed: %v", t.name, s.Name, err)
		}
		return
	}
	m := t.member(s)
	if l.Settings == nil || l.Group == "" && (m == nil || belongs) || l.Holder == own && sh.regroup.HasWaiting(k) {
		return
	}
	var err error
	if s == nil && belongs && l.Holder != own {
		err = sh.regroup.SetAside(k)
	}
	if why := t.offlineReason(k.Stream); why != "" {
		if !belongs || why != errTaken.Error() {
			return
		}
		err = t.setAside(k.Stream)
	}
	switch {
	case err != nil:
	case m != nil && m.Ended() && !m.LeftOut() && !belongs:
		err = t.removeStream(s)
	case m != nil && (m.LeftOut() || m.Group() != l.Group):
		if err = errors.Join(t.closeStream(s), t.setAsideCopy(s)); err == nil && belongs {
			err = t.openCopy(l, m.IsWrong())
		}
	case m != nil:
		m.Want(l.Members)
	case s != nil && l.Holder == own && l.ID == identity(s):
		err = t.growToGroup(s, l)
	case s == nil && belongs:
		err = t.openCopy(l, false)
	}
	if err != nil {
		sh.engine.log.Errorf("JetStream stream '%s > %s': copies: %v", k.Account, k.Stream, err)
	}
}

// setAside keeps what is on disk under the name of a stream that is another one, or another copy,
// under a name of its own, and frees the stream's. change is held.
func (t *tenant) setAside(name string) error {
	aside, err := layout.SetAside(t.engine.opts.FS, path.Join(t.folder(), name))
	if err != nil {
		return err
	}
	t.engine.log.Noticef("JetStream stream '%s > %s': what was here before is kept in %s", t.name, name, aside)
	t.endOffline(name)
	return nil
}

// setAsideCopy keeps a copy that the others have gone on without. A server of its own can serve it.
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
func (t *tenant) shrinkToOne(m *member.Member, l *meta.Listing) error {
	if err := m.Save(); err != nil { // after a crash nobody looks into the log of the group
		return err
	}
	entry, sh, s := *l.Stream, t.engine.shared.Load(), m.Stream
	entry.Group, entry.Identity, entry.Holder = "", 0, ""
	if err := sh.list.Enlist(t.name, &entry, l.Settings, false); err != nil {
		return err
	}
	sh.streams.AwaitAlone(meta.Key{Account: t.name, Stream: s.Name})
	err := errors.Join(s.SaveGroup(""), t.closeStream(s))
	if err == nil { // all of it is on disk
		_ = m.Leave(true)
		err = t.recoverStream(s.Dir)
	}
	if err != nil {
		t.takeOffline(s.Name, err)
		return err
	}
	t.stream(s.Name).CopyOrigins()
	return nil
}

// openCopy makes a new copy of a stream, which its group is to take in, or which takes the place of the
// one that it had here. change is held.
func (t *tenant) openCopy(l *meta.Listing, belongs bool) error {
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

// listing returns what the list has of a stream, nil if it does not have it.
func (t *tenant) listing(name string) *meta.Listing {
	if sh := t.engine.shared.Load(); sh != nil {
		return sh.streams.Get(t.name, name)
	}
	return nil
}

// recoverMember goes on with a copy that was on disk, where the list or its folder says that there
// are others. change is held.
func (t *tenant) recoverMember(s *stream.Stream, l *meta.Listing) error {
	switch {
	case t.engine.shared.Load() == nil:
		return errAlone
	case l == nil:
		return errNotListed
	case l.ID != identity(s):
		return errTaken
	case l.Settings == nil:
		return t.discardStream(s) // it was deleted meanwhile
	case s.Group != "" && s.Group != l.Group:
		return t.setAsideCopy(s)
	case s.Group == "" && l.Holder != t.engine.opts.ServerName:
		return errTaken // it was a stream of its own, or a copy that somebody has made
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
	return nil
}

var (
	errAlone      = errors.New("it has copies on other servers: this one needs cluster_size to share streams with them")
	errNotListed  = errors.New("it is not in the list of streams: its files stay as they are")
	errUnanswered = errors.New("the other servers that are to have it do not answer") // it serves later
)

// reopenInterval is after how long a copy is opened anew that could not go on: the disk may be full.
const reopenInterval = 10 * time.Second

// reopen opens a copy anew, which then gets from others what it lacks.
func (t *tenant) reopen(s *stream.Stream) {
	t.change.Lock()
	defer t.change.Unlock()
	if t.stream(s.Name) != s {
		return
	}
	_ = t.closeStream(s) // what has failed does not close well
	t.reopenLater(s, t.recoverStream(s.Dir))
}

// reopenLater takes a copy offline that could not be opened, if there is a reason, and tries again
// after reopenInterval.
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
		err := t.recoverStream(s.Dir)
		if err == nil {
			t.endOffline(s.Name)
		}
		t.reopenLater(s, err)
	})
}

// maintainCopy looks after a copy on this server and, where that leads, after the others.
func (sh *sharing) maintainCopy(m *member.Member) {
	s := m.Stream
	t := sh.engine.tenant(s.Env.Account.Name())
	l := sh.streams.Live(s.Env.Account.Name(), s.Name)
	if m.Maintain(); t == nil {
		return
	}
	if m.ShouldReportLost() {
		t.publishLost(m)
	}
	if at := m.Failed(); at != nil && time.Since(*at) > reopenInterval {
		t.reopen(m.Stream)
		return
	}
	if l != nil && m.Leadership().Leads && (l.Former != nil && l.Holder != "" || len(l.Members) < l.Settings.Replicas) {
		t.completeCopies(m)
	}
	if l == nil || l.Settings.Replicas > 1 || !slices.Equal(l.Members, []string{sh.engine.opts.ServerName}) || !m.Leadership().Leads || len(m.Copies()) > 0 {
		return // also where it is alone because its move has only begun
	}
	t.change.Lock()
	defer t.change.Unlock()
	if t.stream(s.Name) != s || t.listing(s.Name) != l {
		return
	}
	if err := t.shrinkToOne(m, l); err != nil {
		sh.engine.log.Errorf("JetStream stream '%s > %s': go on with one copy: %v", t.name, s.Name, err)
	}
}

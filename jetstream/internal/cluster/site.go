package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Options are what a site needs. All but Cipher and its keys are required.
type Options struct {
	// Server is the name of this server, System the name of the system account.
	Server, System string
	// Size is how many servers with streams the system should have. If it is 0, Count is asked instead,
	// repeatedly until there is a list, since its answer may improve.
	Size  int
	Count func() int
	// Store gives the site's folder and the keys; the site sets the other fields.
	Store file.Options
	// Unsynced is set if streams with copies may acknowledge what is not synced yet.
	Unsynced bool
	// Place returns what others need for placing streams here.
	Place func() Place
	// Send sends a message to another server's Receive, and Tell to the NoteMember of all others,
	// without waiting. Send borrows the message for the call.
	Send func(server string, message []byte)
	Tell func(message []byte)
	// Agreed is called for each stream that was added, changed or deleted. It runs on the groups'
	// goroutine and must not block.
	Agreed func(k meta.Key, s *meta.Stream)
	// Left is called on the same goroutine when this server leaves its list: what Agreed has reported
	// no longer holds. It may be nil.
	Left func()
	// Led is called on the same goroutine when this server begins to lead the list. It may be nil.
	Led func(*State)
	// Join returns a new machine for a group, other than the list's, that has added this server, or nil
	// if the group must not be here. Join may be nil if there are no such groups.
	Join func(group string) raft.Machine
	// SetBack is called when this server's disk turns out to be an old copy: the site has to be closed
	// and reopened, as a new member. SetBack must not wait for that.
	SetBack func()
	Log     Logger
}

// Logger logs what an operator has to know.
type Logger interface {
	Noticef(format string, v ...any)
	Warnf(format string, v ...any)
	Errorf(format string, v ...any)
}

// Site is this server's part in a system whose servers keep one list of streams. Its methods
// may be called by any goroutine.
type Site struct {
	opt          Options
	journal      *journal.Journal
	driver       *driver
	cameWithList bool // with a list that is in use; immutable after Open
	state        atomic.Pointer[State]

	// Owned by the groups' goroutine.
	self    Member
	others  members
	list    *listMachine // nil without a list
	group   *raft.Group
	ticks   int
	quiet   int             // seconds without a leader of the list
	synced  int             // seconds since the list was put on disk
	differs map[string]bool // servers that expect another size
	waiting []change
	stale   bool // state must be rebuilt
	closing bool // the store of a list that this server has left is still open

	memberships Memberships // as committed
}

// State is a snapshot of what a server knows of the list.
type State struct {
	// Leader is the server that changes the list, "" if none is known.
	Leader string
	// Leads is set if this server is the leader.
	Leads bool
	// Usable is set when a majority of all servers has the list.
	Usable bool
	// CaughtUp is set once this server has had all that is agreed on of the list.
	CaughtUp bool
	// Members are the servers that keep the list, sorted. Present are the servers with streams that are
	// present, sorted, followed by this one.
	Members []string
	Present []Member
	// Memberships has the servers that are or were members. Removed is set if this server was removed.
	Memberships Memberships
	Removed     bool
	// Misnamed is set if this server has the name of a member that joined while it was away.
	Misnamed error
}

// change is a change of the list that a caller waits for.
type change struct {
	do     func(l *meta.List) error
	index  uint64 // 0 while it was not proposed
	result chan error
}

// ErrNoLeader means that nobody can change the list now, or that this server cannot.
var ErrNoLeader = errors.New("this server does not lead the list of streams")

// syncSeconds is how often the list is synced to disk, so that its log can be cut.
const syncSeconds = 30

// patience is how many seconds a list may be without a leader before the server considers
// abandoning it.
const patience = 10

// Open opens this server's part of the site, or makes one that has no list yet.
func Open(opt Options) (*Site, error) {
	s := &Site{
		opt: opt, others: make(members), differs: make(map[string]bool),
		self: Member{Server: opt.Server, Size: max(opt.Size, 1), Compares: true, Level: level},
	}
	s.countServers()
	s.state.Store(&State{})
	if err := s.openJournal(); err != nil {
		return nil, fmt.Errorf("open the list of streams: %w", err)
	}
	for _, name := range s.driver.host.Saved() {
		if !isList(name) {
			continue
		}
		if err := s.restartList(name); err != nil {
			return nil, fmt.Errorf("open the list of streams: %w", errors.Join(err, s.journal.Close()))
		}
	}
	if err := s.checkOwnName(s.isAssigned(opt.Server)); err != nil {
		return nil, errors.Join(err, s.list.Close(), s.journal.Close())
	}
	alone := s.list == nil && s.self.Size == 1
	s.driver.start()
	if alone { // there is nobody to wait for
		return s, s.driver.call(s.attendAll)
	}
	return s, nil
}

// restartList reopens a list that this server has kept. A damaged list is set aside, together with
// the journal: the other servers have both, and add this server again.
func (s *Site) restartList(name string) error {
	l, err := s.openList(name)
	if errors.Is(err, store.ErrLost) {
		s.opt.Log.Errorf("JetStream cluster: %v", err)
		to, err := journal.SetAside(s.opt.Store.FS, path.Join(s.opt.Store.Dir, name))
		if err != nil {
			return err
		}
		s.opt.Log.Errorf("JetStream cluster: the damaged list of streams is kept as %s, the other servers have it too", to)
		return errors.Join(s.journal.Close(), s.markSetBack(), s.openJournal())
	}
	if err == nil {
		s.group, err = s.driver.host.Restart(name, l)
	}
	if err != nil {
		return err
	}
	s.list, s.self.List, s.self.Usable = l, name, s.wasUsable(name)
	s.cameWithList = s.self.Usable
	return nil
}

// countServers updates how many servers to expect, unless that is configured.
func (s *Site) countServers() {
	if s.opt.Size > 0 || s.opt.Count == nil {
		return
	}
	s.self.Counted, s.self.Size = true, max(s.opt.Count(), 1)
	for _, o := range s.others.present(time.Now()) {
		if o.Counted {
			s.self.Size = max(s.self.Size, o.Size) // a server that expects more knows of some that the others do not
		}
	}
}

// usableName is the file that has the name of the list which is in use.
const usableName = "usable"

// wasUsable reports whether a list has been in use. If so it still is, however few servers are present.
func (s *Site) wasUsable(list string) bool {
	m, err := metafile.Read(s.opt.Store.FS, s.opt.Store.Dir, usableName)
	return err == nil && string(m.Data) == list
}

// HasList reports whether the site in a folder has had a list that was in use.
func HasList(fs vfs.FS, dir string) bool {
	_, err := metafile.Read(fs, dir, usableName)
	return err == nil
}

// CameWithList reports whether the site was opened with a list that is in use. If not, it is not
// known yet which streams there are.
func (s *Site) CameWithList() bool { return s.cameWithList }

// noteUsable remembers that the list is in use.
func (s *Site) noteUsable() {
	name, o := s.self.List, s.opt.Store
	s.driver.workers.Go("note list", func() {
		if err := metafile.Write(o.FS, o.Dir, usableName, []byte(name)); err != nil {
			s.opt.Log.Warnf("JetStream cluster: %v", err)
		}
	})
}

// setBackName is the file in the journal's folder which says that the journal is an old copy.
const setBackName = "set-back"

// markSetBack marks the journal to be set aside when it is next opened.
func (s *Site) markSetBack() error {
	o := s.opt.Store
	return metafile.Write(o.FS, path.Join(o.Dir, "journal"), setBackName, []byte(raft.ErrSetBack.Error()))
}

// noteSetBack marks the journal as an old copy, and asks for the site to be reopened without it.
func (s *Site) noteSetBack() {
	if err := s.markSetBack(); err != nil {
		s.opt.Log.Errorf("JetStream cluster: %v", err)
		return
	}
	s.opt.SetBack()
}

// openJournal opens the groups' journal. One that is damaged, or an old copy, is set aside: this
// server comes back as another member.
func (s *Site) openJournal() error {
	o := s.opt.Store
	o.Dir = path.Join(s.opt.Store.Dir, "journal")
	for aside := false; ; aside = true {
		var j *journal.Journal
		_, err := metafile.Read(o.FS, o.Dir, setBackName)
		if err == nil {
			err = raft.ErrSetBack
		} else if !vfs.Short(err) { // then it is not known whether the mark is there
			j, err = journal.Open(journal.Options{Store: o, Unsynced: s.opt.Unsynced})
		}
		if (errors.Is(err, journal.ErrDamaged) || errors.Is(err, raft.ErrSetBack)) && !aside {
			s.opt.Log.Errorf("JetStream cluster: %v", err)
			to, aerr := journal.SetAside(o.FS, o.Dir)
			if aerr != nil {
				return aerr
			}
			s.opt.Log.Errorf("JetStream cluster: the journal is kept as %s, the other servers have what was in it", to)
			continue
		}
		if err != nil {
			return err
		}
		s.journal = j
		s.driver, err = newDriver(driverOptions{
			server: s.opt.Server, journal: j, boot: o.FS.Boot(), unsynced: s.opt.Unsynced, allCurrent: func() bool { return s.State().allCurrent() },
			join: s.joinGroup, send: s.opt.Send, tick: s.tick, after: s.publishState, logf: s.opt.Log.Warnf,
		})
		if err != nil {
			return errors.Join(err, j.Close())
		}
		if s.driver.host.MayHaveForgotten() {
			s.opt.Log.Warnf("JetStream cluster: this server lost power, and may lack what was acknowledged last, because sync_interval is set: its copies have no vote until the other servers have brought them up to date")
		}
		return nil
	}
}

func (s *Site) openList(group string) (*listMachine, error) {
	o := s.opt.Store
	o.Dir = path.Join(o.Dir, group)
	s.memberships = nil
	l, err := meta.Open(meta.Options{Store: o, Agreed: s.noteCommitted})
	if err != nil {
		return nil, err
	}
	return &listMachine{List: l, site: s, agreed: l.Applied()}, nil
}

// Close ends this server's part. If it leads the list, another server takes that over first.
func (s *Site) Close() error {
	_ = s.driver.call(func() {
		s.self.Leaving = true
		s.announceSelf()
		if s.group != nil && s.group.Leads() {
			_ = s.group.HandOver("") // if there is anybody
		}
	})
	deadline := time.After(time.Second)
	for s.State().Leads && len(s.State().Members) > 1 {
		select {
		case <-time.After(raft.TickInterval / 10):
			_ = s.driver.call(func() {})
			continue
		case <-deadline:
		}
		break
	}
	s.driver.close()
	for _, name := range s.driver.host.Saved() { // otherwise a leader would wait for the others forever
		if !isList(name) {
			s.driver.host.Close(name)
		}
	}
	var err error
	if s.list != nil {
		err = s.list.Close()
	}
	return errors.Join(err, s.driver.host.End(), s.journal.Close())
}

// Receive queues a message from another server, and keeps the slice. If later is set, the caller
// calls Work soon, which saves waking another goroutine.
func (s *Site) Receive(message []byte, later bool) error { return s.driver.receive(message, later) }

// Work implements core.Worker: it processes what was received.
func (s *Site) Work() { s.driver.Work() }

// NoteMember handles another server's announcement.
func (s *Site) NoteMember(message []byte) error {
	m := new(Member)
	if err := json.Unmarshal(message, m); err != nil {
		return fmt.Errorf("JetStream cluster: %w", err)
	}
	if m.Server != "" && m.Server != s.opt.Server && !s.driver.isOverrun() {
		s.driver.events.Push(func() {
			if s.others.noteMember(m, time.Now()) {
				s.announceSelf() // it has just started or returned, and should not wait a second for this
			}
			s.stale = true
		})
	}
	return nil
}

// NoteGone records that the connections to another server are closed. The groups that it led elect
// a new leader at once. If it is still running, it is heard again within a second.
func (s *Site) NoteGone(server string) {
	s.driver.events.Push(func() {
		delete(s.others, server)
		s.stale = true
		s.driver.host.NoteGone(server)
	})
}

// Call runs f on the groups' goroutine and waits for it. f must not block.
func (s *Site) Call(f func()) error { return s.driver.call(f) }

// Enqueue runs f on the groups' goroutine, without waiting for it.
func (s *Site) Enqueue(f func()) { s.driver.events.Push(f) }

// Notify wakes a machine with its own goroutine at the end of the groups' turn. Only the groups'
// goroutine may call it.
func (s *Site) Notify(l raft.Listener) { s.driver.notify(l) }

// Host returns the groups of this server. Only the groups' goroutine may use them.
func (s *Site) Host() *raft.Host { return s.driver.host }

// State returns what is known of the list now.
func (s *Site) State() *State { return s.state.Load() }

// Change calls f to change the list, which this server must lead, and returns when the change is
// agreed on. f must change nothing if it returns an error, and must not block.
func (s *Site) Change(f func(l *meta.List) error) error {
	c := change{do: f, result: make(chan error, 1)}
	if err := s.driver.call(func() { s.waiting = append(s.waiting, c); s.proposeWaiting() }); err != nil {
		return err
	}
	select {
	case err := <-c.result:
		return err
	case <-s.driver.stop:
		return errStopped
	}
}

// HandOver transfers the leadership of the list to another server.
func (s *Site) HandOver(server string) error {
	err := ErrNoLeader
	ended := s.driver.call(func() {
		if s.group != nil {
			err = s.group.HandOver(server)
		}
	})
	return cmp.Or(ended, err)
}

// proposeWaiting proposes the waiting changes that have not been proposed yet.
func (s *Site) proposeWaiting() {
	for i := 0; i < len(s.waiting); i++ {
		c := &s.waiting[i]
		if c.index != 0 {
			continue
		}
		err := ErrNoLeader
		if s.group != nil && s.self.Usable && s.group.Leads() {
			err = s.proposeOne(c)
		}
		if errors.Is(err, raft.ErrAhead) {
			return // until others are agreed on
		}
		if err != nil || c.index == 0 {
			c.result <- err
			s.waiting = slices.Delete(s.waiting, i, i+1)
			i--
		}
	}
}

// proposeOne proposes a change and sets its index, which stays 0 if nothing changed.
func (s *Site) proposeOne(c *change) error {
	var failed error
	err := s.group.Propose(func(index uint64) (entry []byte) {
		if failed = c.do(s.list.List); failed != nil {
			return nil
		}
		if entry, failed = s.list.Changes(index); entry != nil {
			c.index = index
		}
		return entry
	})
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrHandingOver) {
		err = ErrNoLeader
	}
	return errors.Join(err, failed)
}

// finishChanges sends err to the callers that wait for changes up to an index.
func (s *Site) finishChanges(index uint64, err error) {
	s.waiting = slices.DeleteFunc(s.waiting, func(c change) bool {
		if c.index == 0 || c.index > index {
			return false
		}
		c.result <- err
		return true
	})
	if len(s.waiting) > 0 {
		s.driver.events.Push(s.proposeWaiting) // the group must not be called now
	}
}

// joinGroup returns the machine for a group that has added this server, nil to refuse.
func (s *Site) joinGroup(group string) raft.Machine {
	if !isList(group) && s.opt.Join != nil {
		return s.opt.Join(group)
	}
	if !isList(group) || s.list != nil || s.closing || !mayJoin(&s.self, s.others.present(time.Now()), group) {
		return nil
	}
	l, err := s.openList(group)
	if err != nil {
		s.opt.Log.Errorf("JetStream cluster: %v", err)
		return nil
	}
	s.list, s.self.List, s.self.Founder, s.quiet = l, group, "", 0
	return l
}

// announceSelf sends this server's Member to the others.
func (s *Site) announceSelf() {
	s.self.Place, s.self.Leaderless = s.opt.Place(), s.group == nil || s.group.Leader() == ""
	text, err := json.Marshal(&s.self)
	if err != nil {
		s.opt.Log.Errorf("JetStream cluster: %v", err)
		return
	}
	s.opt.Tell(text)
}

// publishState rebuilds the State that other goroutines read, if something has changed.
func (s *Site) publishState() {
	if s.list != nil && s.group == nil {
		s.group, s.stale = s.driver.host.Group(s.self.List), true
	}
	old := s.State()
	caughtUp := s.group != nil && (old.CaughtUp || s.group.Current())
	if !s.stale && caughtUp == old.CaughtUp && (s.group == nil || s.group.Leader() == old.Leader && (s.group.Leads() && old.Usable) == old.Leads) {
		return
	}
	s.stale = false
	next := &State{CaughtUp: caughtUp, Memberships: s.memberships, Removed: s.isRemoved() && (caughtUp || old.Removed)}
	if next.Misnamed = s.checkOwnName(false); next.Misnamed != nil && old.Misnamed == nil {
		s.opt.Log.Errorf("JetStream cluster: %v", next.Misnamed)
	}
	if s.group != nil {
		list, others := s.listMembers(), s.listAdmitted()
		// Add all present servers first: a list with two of three could not survive losing one.
		if !s.self.Usable && (isUsable(s.self.Size, list) || isUsedByOthers(&s.self, list, others)) && (s.ticks > fastTicks || isWhole(list, others)) {
			s.self.Usable = true
			s.noteUsable()
		}
		next.Usable = s.self.Usable
		next.Leads, next.Leader = next.Usable && s.group.Leads(), s.group.Leader()
		for _, m := range list {
			next.Members = append(next.Members, m.Server)
		}
		slices.Sort(next.Members)
	}
	for _, o := range s.others.present(time.Now()) {
		next.Present = append(next.Present, s.memberships.excludeRemoved(*o))
	}
	next.Present = append(next.Present, s.memberships.excludeRemoved(s.self))
	if old.Leader != next.Leader && next.Leader != "" {
		s.opt.Log.Noticef("JetStream cluster: server %q leads the list of streams", next.Leader)
	}
	if next.Removed && !old.Removed {
		s.opt.Log.Warnf("JetStream cluster: %s", RemovedText(s.opt.Server))
	}
	if next.Leads != old.Leads || next.Leads && (!maps.Equal(next.Memberships, old.Memberships) || !slices.Equal(next.Members, old.Members)) {
		s.driver.events.Push(s.manageMembers)
	}
	s.state.Store(next)
	if next.Leads && !old.Leads && s.opt.Led != nil {
		s.opt.Led(next)
	}
}

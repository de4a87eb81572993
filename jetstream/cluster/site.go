package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/jetstream/journal"
	"github.com/midge-nats/midge/jetstream/meta"
	"github.com/midge-nats/midge/jetstream/quorum"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Options are what a site needs. All but Cipher and its keys are required.
type Options struct {
	// Server is the name of this one, System that of the system account.
	Server, System string
	// Size is how many servers with streams there are to be in the system, 0 if Count says so: it may
	// know better after a while, and is asked until there is a list.
	Size  int
	Count func() int
	// Store has the folder of the site and the keys; the rest is the site's own.
	Store file.Options
	// Unsynced is set if streams with copies may acknowledge what is not synced yet.
	Unsynced bool
	// Place returns what others need for placing streams here.
	Place func() Place
	// Send sends a message to another server's Receive, and Tell to the Hear of all others,
	// without waiting.
	Send func(server string, message []byte)
	Tell func(message []byte)
	// Agreed is called for each stream that was added, changed or deleted, on the goroutine
	// of the groups, which it must not keep waiting.
	Agreed func(k meta.Key, s *meta.Stream)
	// Left is called on the same goroutine when this server goes over to another list: what Agreed has
	// said does not hold any more. It may be nil.
	Left func()
	// Led is called on the same goroutine when this server begins to lead the list. It may be nil.
	Led func(*State)
	// Join returns a new machine for a group of others that has taken this server in, nil if
	// it must not be here; nil where there are no such groups.
	Join func(group string) quorum.Machine
	// SetBack is called when the disk of this server turns out to be an old copy: the site has to be
	// closed and opened anew, as another member. It must not wait for that.
	SetBack func()
	Log     Logger
}

// Logger takes what an operator has to know.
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
	group   *quorum.Group
	ticks   int
	quiet   int             // seconds without a leader of the list
	synced  int             // seconds since the list was put on disk
	differs map[string]bool // servers that expect another size
	removed map[string]bool // servers that are to leave the list
	waiting []change
	stale   bool // state is to be made anew
}

// State is what a server knows of the list at a time.
type State struct {
	// Leader is the server that changes the list, "" if none is known.
	Leader string
	// Leads is set if that is this one.
	Leads bool
	// Usable is set when a majority of all servers has the list.
	Usable bool
	// Members are the servers that keep the list, Present those with streams that are there,
	// this one included; both sorted.
	Members []string
	Present []Member
}

// change is one that somebody waits for.
type change struct {
	do     func(l *meta.List) error
	index  uint64 // 0 while it was not proposed
	result chan error
}

// ErrNoLeader means that nobody can change the list now, or that this server cannot.
var ErrNoLeader = errors.New("this server does not lead the list of streams")

// seconds between two times that the list is put on disk, so that its log can forget.
const syncSeconds = 30

// patience is for how many seconds a list may have no leader before it is asked whether
// anything will become of it.
const patience = 10

// Open opens this server's part of the site, or makes one that has no list yet.
func Open(opt Options) (*Site, error) {
	s := &Site{
		opt: opt, others: make(members), differs: make(map[string]bool), removed: make(map[string]bool),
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
	alone := s.list == nil && s.self.Size == 1
	s.driver.start()
	if alone { // there is nobody to wait for
		return s, s.driver.call(s.attendAll)
	}
	return s, nil
}

// restartList goes on with a list that this server has kept. One that is damaged is put aside, and
// the journal with it: the other servers have both, and take this one in anew.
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

// countServers finds out how many servers there are to be.
func (s *Site) countServers() {
	if s.opt.Size > 0 || s.opt.Count == nil {
		return
	}
	s.self.Counted, s.self.Size = true, max(s.opt.Count(), 1)
	for _, o := range s.others.present(time.Now()) {
		if o.Counted {
			s.self.Size = max(s.self.Size, o.Size) // who expects more knows of some that others do not
		}
	}
}

// usableName is the file that has the name of the list which is in use.
const usableName = "usable"

// wasUsable reports whether a list has been in use: it is, whoever is there.
func (s *Site) wasUsable(list string) bool {
	m, err := metafile.Read(s.opt.Store.FS, s.opt.Store.Dir, usableName)
	return err == nil && string(m.Data) == list
}

// HasList reports whether a server with a site in a folder has had a list that is in use.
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

// markSetBack has the journal put aside when it is opened next.
func (s *Site) markSetBack() error {
	o := s.opt.Store
	return metafile.Write(o.FS, path.Join(o.Dir, "journal"), setBackName, []byte(quorum.ErrSetBack.Error()))
}

// noteSetBack has the site opened anew, without the journal that is an old copy.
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
			err = quorum.ErrSetBack
		} else {
			j, err = journal.Open(journal.Options{Store: o, Unsynced: s.opt.Unsynced})
		}
		if (errors.Is(err, journal.ErrDamaged) || errors.Is(err, quorum.ErrSetBack)) && !aside {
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
	l, err := meta.Open(meta.Options{Store: o, Agreed: s.opt.Agreed})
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
		case <-time.After(quorum.TickInterval / 10):
			_ = s.driver.call(func() {})
			continue
		case <-deadline:
		}
		break
	}
	s.driver.close()
	for _, name := range s.driver.host.Saved() { // else who leads would wait for the others for ever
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

// Receive takes a message from another server, and keeps it. With later, the caller calls Work soon,
// which saves waking another goroutine.
func (s *Site) Receive(message []byte, later bool) error { return s.driver.receive(message, later) }

// Work implements core.Worker: it works on what was received.
func (s *Site) Work() { s.driver.Work() }

// NoteMember takes what another server tells of itself.
func (s *Site) NoteMember(message []byte) error {
	m := new(Member)
	if err := json.Unmarshal(message, m); err != nil {
		return fmt.Errorf("JetStream cluster: %w", err)
	}
	if m.Server != "" && m.Server != s.opt.Server && !s.driver.isOverrun() {
		s.driver.events.Push(func() { s.others.noteMember(m, time.Now()) })
	}
	return nil
}

// NoteGone notes that the connections to another server are closed. Its groups elect at once; if it is
// there after all, it is heard again within a second.
func (s *Site) NoteGone(server string) {
	s.driver.events.Push(func() {
		delete(s.others, server)
		s.stale = true
		s.driver.host.NoteGone(server)
	})
}

// Call runs f on the goroutine of the groups, which f must not keep waiting, and waits for it; Run
// does not wait.
func (s *Site) Call(f func()) error { return s.driver.call(f) }

// Enqueue runs f on the goroutine of the groups.
func (s *Site) Enqueue(f func()) { s.driver.events.Push(f) }

// Notify has a machine of its own goroutine hear that its group has something for it. Only the groups'
// goroutine calls it.
func (s *Site) Notify(l quorum.Listener) { s.driver.notify(l) }

// Host returns the groups of this server, for that goroutine alone.
func (s *Site) Host() *quorum.Host { return s.driver.host }

// State returns what is known of the list now.
func (s *Site) State() *State { return s.state.Load() }

// View calls f with the list, nil if there is none in use. f must not wait for anything.
func (s *Site) View(f func(l *meta.List)) error {
	return s.driver.call(func() {
		if s.list == nil || !s.self.Usable {
			f(nil)
			return
		}
		f(s.list.List)
	})
}

// Change has this server change the list, which it has to lead, and returns when that is
// agreed on. f changes nothing if it returns an error; it must not wait for anything.
func (s *Site) Change(f func(l *meta.List) error) error {
	c := change{do: f, result: make(chan error, 1)}
	if err := s.driver.call(func() { s.waiting = append(s.waiting, c); s.propose() }); err != nil {
		return err
	}
	select {
	case err := <-c.result:
		return err
	case <-s.driver.stop:
		return errStopped
	}
}

// HandOver has another server lead the list.
func (s *Site) HandOver(server string) error {
	err := ErrNoLeader
	ended := s.driver.call(func() {
		if s.group != nil {
			err = s.group.HandOver(server)
		}
	})
	return cmp.Or(ended, err)
}

// Remove takes a server that is gone for good out of those that keep the list, which this one has to
// lead. It may come back later.
func (s *Site) Remove(server string) error {
	err := ErrNoLeader
	ended := s.driver.call(func() {
		if s.group != nil && s.group.Leads() {
			err = nil
			s.removed[server] = true
			s.attendList(s.others.present(time.Now()))
		}
	})
	return cmp.Or(ended, err)
}

// propose proposes the changes that wait for that.
func (s *Site) propose() {
	for i := 0; i < len(s.waiting); i++ {
		c := &s.waiting[i]
		if c.index != 0 {
			continue
		}
		err := ErrNoLeader
		if s.group != nil && s.self.Usable && s.group.Leads() {
			err = s.proposeOne(c)
		}
		if errors.Is(err, quorum.ErrAhead) {
			return // until others are agreed on
		}
		if err != nil || c.index == 0 {
			c.result <- err
			s.waiting = slices.Delete(s.waiting, i, i+1)
			i--
		}
	}
}

// proposeOne notes the index of a change, 0 if it has changed nothing.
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
	if errors.Is(err, quorum.ErrNotLeader) || errors.Is(err, quorum.ErrHandingOver) {
		err = ErrNoLeader
	}
	return errors.Join(err, failed)
}

// finishChanges tells those who wait for changes up to an index what has become of them.
func (s *Site) finishChanges(index uint64, err error) {
	s.waiting = slices.DeleteFunc(s.waiting, func(c change) bool {
		if c.index == 0 || c.index > index {
			return false
		}
		c.result <- err
		return true
	})
	if len(s.waiting) > 0 {
		s.driver.events.Push(s.propose) // the group must not be called now
	}
}

// joinGroup returns the machine for a list that this server is taken into.
func (s *Site) joinGroup(group string) quorum.Machine {
	if !isList(group) && s.opt.Join != nil {
		return s.opt.Join(group)
	}
	if !isList(group) || s.list != nil || !mayJoin(&s.self, s.others.present(time.Now()), group) {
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

// announceSelf tells the others of this server.
func (s *Site) announceSelf() {
	s.self.Place, s.self.Leaderless = s.opt.Place(), s.group == nil || s.group.Leader() == ""
	text, err := json.Marshal(&s.self)
	if err != nil {
		s.opt.Log.Errorf("JetStream cluster: %v", err)
		return
	}
	s.opt.Tell(text)
}

// publishState lets everybody know what has changed.
func (s *Site) publishState() {
	if s.list != nil && s.group == nil {
		s.group, s.stale = s.driver.host.Group(s.self.List), true
	}
	old := s.State()
	if !s.stale && (s.group == nil || s.group.Leader() == old.Leader && (s.group.Leads() && old.Usable) == old.Leads) {
		return
	}
	s.stale = false
	next := new(State)
	if s.group != nil {
		list := s.group.Members()
		// Others that are there are taken in first: two of three could not lose one.
		if !s.self.Usable && isUsable(s.self.Size, list) && (s.ticks > fastTicks || isWhole(list, s.others.present(time.Now()))) {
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
		next.Present = append(next.Present, *o)
	}
	next.Present = append(next.Present, s.self)
	if old.Leader != next.Leader && next.Leader != "" {
		s.opt.Log.Noticef("JetStream cluster: server %q leads the list of streams", next.Leader)
	}
	s.state.Store(next)
	if next.Leads && !old.Leads && s.opt.Led != nil {
		s.opt.Led(next)
	}
}

package cluster

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// How a server finds the list of streams that it belongs to, and looks after it.

// fastTicks is how long after its start a server looks for others more often.
const fastTicks = 600

// tick is called each tenth of a second.
func (s *Site) tick() {
	s.ticks++
	if s.ticks%10 == 0 || s.ticks%2 == 0 && s.ticks < fastTicks && !s.self.Usable {
		s.attendAll()
	}
}

// attendAll is called each second, and more often at the beginning.
func (s *Site) attendAll() {
	if !s.self.Usable {
		s.countServers()
	}
	others := s.others.present(time.Now())
	if s.list == nil {
		s.findList(others)
	} else {
		s.attendList(others)
	}
	s.announceSelf()
	s.stale = true
}

// findList finds a list, or begins one.
func (s *Site) findList(others []*Member) {
	for _, o := range others {
		if o.Size != s.self.Size && !o.Counted && !s.self.Counted && !s.differs[o.Server] {
			s.differs[o.Server] = true
			s.opt.Log.Errorf("JetStream cluster: server %q has cluster_size %d, this one %d: they form no cluster before that is the same", o.Server, o.Size, s.self.Size)
		}
	}
	s.self.Founder = chooseFounder(&s.self, others)
	if !mayFound(&s.self, others) {
		return
	}
	name := listPrefix + strconv.FormatUint(rand.Uint64(), 36)
	l, err := s.openList(name)
	if err == nil {
		s.group, err = s.driver.host.Found(name, l)
	}
	if err != nil {
		s.opt.Log.Errorf("JetStream cluster: begin the list of streams: %v", err)
		return
	}
	s.list, s.self.List, s.quiet = l, name, 0
	s.attendList(others)
}

// attendList maintains the list. Its leader adds all servers with streams as members.
func (s *Site) attendList(others []*Member) {
	if s.ticks%10 == 0 {
		s.quiet++
		s.synced++
	}
	if s.group != nil && (s.group.Leads() || s.group.Leader() != "") {
		s.quiet = 0
	}
	var belong []raft.Member
	if s.group != nil {
		belong = s.listMembers()
	}
	if s.quiet == patience {
		s.warnOfSilence(others, belong)
	}
	s.self.Members = countVoters(belong)
	if isAbandoned(&s.self, others, belong, s.quiet < patience) {
		why := errAbandoned
		if s.self.Usable {
			why = errReplaced
		}
		s.leaveList(why)
		return
	}
	if isSmaller(&s.self, others) {
		s.leaveList(errSmaller)
		return
	}
	if s.synced >= syncSeconds && s.group != nil {
		s.synced = 0
		s.syncList()
	}
	if s.group != nil && s.group.Leads() && !s.self.Usable {
		s.self.Founder = s.opt.Server // also after a restart
	}
	for _, o := range others {
		if o.List == s.self.List {
			s.driver.host.Meet(o.Server)
		}
	}
	s.manageMembers()
}

// warnOfSilence logs which servers are missing while nobody can lead the list.
func (s *Site) warnOfSilence(others []*Member, belong []raft.Member) {
	var missing []string
	for _, m := range belong {
		if m.Server != s.opt.Server && !slices.ContainsFunc(others, func(o *Member) bool { return o.Server == m.Server }) {
			missing = append(missing, m.Server)
		}
	}
	s.opt.Log.Warnf("JetStream cluster: nobody leads the list of streams: %d of %d servers that keep it are missing: %q: start them with their disks or, if those are lost for good, run midge js rescue", len(missing), len(belong), missing)
}

var (
	errAbandoned = errors.New("the list of streams never came into use")
	errReplaced  = errors.New("most of its servers have another one, and may have lost their disks: streams that they had copies of may need midge js rescue")
	errSmaller   = errors.New("there is a larger one, which takes up its streams")
)

// leaveList gives the list up.
func (s *Site) leaveList(why error) {
	name := s.self.List
	s.opt.Log.Warnf("JetStream cluster: leave %s: %v", name, why)
	s.driver.host.Forget(name) // ends the group, and the machine calls noteEnd
}

// noteEnd is called when the list's group has ended on this server.
func (s *Site) noteEnd(l *listMachine, err error) {
	if s.list != l {
		return
	}
	if !errors.Is(err, raft.ErrRemoved) {
		s.opt.Log.Errorf("JetStream cluster: the list of streams is not kept here any more: %v", err)
	}
	s.finishChanges(^uint64(0), ErrNoLeader)
	name := s.self.List
	s.list, s.group, s.self.List, s.self.Usable, s.self.Members = nil, nil, "", false, 0
	if s.opt.Left != nil {
		s.opt.Left()
	}
	s.closing = true
	s.driver.workers.Go("close list", func() {
		defer s.driver.events.Push(func() { s.closing = false })
		if failed := l.Close(); failed != nil {
			s.opt.Log.Warnf("JetStream cluster: close the list of streams: %v", failed)
		}
		switch {
		case errors.Is(err, raft.ErrLeftOut):
			s.setAsideList(name)
		case errors.Is(err, raft.ErrSetBack):
			s.noteSetBack()
		}
	})
}

// syncList syncs the list to disk, off the groups' goroutine, so that its log can be cut.
func (s *Site) syncList() {
	l, g, at := s.list, s.group, s.list.agreed
	s.driver.workers.Go("sync list", func() {
		if _, err := l.Sync(); err != nil {
			return // it is tried again
		}
		s.driver.events.Push(func() {
			if s.list == l {
				_ = g.Synced(at) // an error has ended the group
			}
		})
		_ = l.Maintain() // likewise
	})
}

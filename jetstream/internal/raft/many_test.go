package raft

import (
	"fmt"
	"slices"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
)

// manyGroups adds many more groups to a simulation. They run on its first three servers.
type manyGroups struct {
	*world
	t               *testing.T
	names           []string
	historiesByName map[string]*commitHistory
}

// newManyGroups bootstraps the given number of groups on N1, and returns when all have three members and are quiesced.
func newManyGroups(t *testing.T, groups int) *manyGroups {
	t.Helper()
	c := &manyGroups{world: newCluster(t), t: t, historiesByName: map[string]*commitHistory{}}
	for _, s := range c.servers[1:3] {
		join := s.host.opt.Join
		s.host.opt.Join = func(name string) StateMachine {
			if c.historiesByName[name] == nil {
				return join(name)
			}
			return c.makeMachine(s, name)
		}
	}
	first := c.servers[0]
	for i := range groups {
		name := fmt.Sprint("stream-", i)
		c.names, c.historiesByName[name] = append(c.names, name), &commitHistory{name: name, lastAckedByTerm: map[uint64]uint64{}}
		g, err := first.host.Bootstrap(name, c.makeMachine(first, name))
		if err != nil {
			t.Fatal(err)
		}
		g.SetDesiredServers([]string{"N1", "N2", "N3"})
		// wait after every second group, because two can catch up at a time
		c.tickUntil(t, "complete", func() bool { return i%2 == 0 || g.members.countVoters() == 3 })
	}
	c.tickUntil(t, "quiesced", func() bool {
		return c.hasConverged() && !slices.ContainsFunc(c.servers, func(s *server) bool { return len(s.host.awake) > 0 })
	})
	return c
}

func (c *manyGroups) makeMachine(s *server, name string) *stateMachine {
	return &stateMachine{world: c.world, history: c.historiesByName[name], label: s.name + " " + name}
}

// findLeader returns the member that leads a group, nil if none does.
func (c *manyGroups) findLeader(name string) *Group {
	for _, s := range c.servers[:3] {
		if s.host != nil && s.host.Group(name).IsLeader() {
			return s.host.Group(name)
		}
	}
	return nil
}

// proposeAll has each group's leader propose one entry.
func (c *manyGroups) proposeAll() {
	c.t.Helper()
	for _, name := range c.names {
		g := c.findLeader(name)
		m := g.stateMachine.(*stateMachine)
		err := g.Propose(func(index uint64) []byte {
			entry := fmt.Append(nil, "entry ", index)
			m.uncommitted = append(m.uncommitted, machineState{index, m.committedState.sum.add(entry)})
			return entry
		})
		if err != nil {
			c.t.Fatal(err)
		}
	}
}

// A server that leads five hundred groups is killed. Like a single group, they all elect another leader within a
// second, and accept proposals again. [JC-43]
func TestFailoverOfManyGroups(t *testing.T) {
	for _, groups := range []int{1, 500} {
		c := newManyGroups(t, groups)
		c.stop(c.servers[0], false)
		for _, s := range c.servers[1:] {
			s.host.MarkUnreachable("N1") // its connections are closed
		}
		for ticks := 0; ; ticks++ {
			c.deliverUntilIdle(t)
			waiting := slices.DeleteFunc(slices.Clone(c.names), func(name string) bool { return c.findLeader(name) != nil })
			if len(waiting) == 0 {
				break
			}
			if ticks == 9 {
				t.Fatalf("%d of %d groups have no leader after a second", len(waiting), groups)
			}
			for _, s := range c.servers[1:] {
				s.host.Tick()
			}
		}
		c.proposeAll()
		c.deliverUntilIdle(t)
		if c.stats.acked != groups || len(c.errs) > 0 {
			t.Errorf("%d groups have acknowledged %d entries: %v", groups, c.stats.acked, c.errs)
		}
	}
}

// countParts returns how many parts of a kind are in frames.
func countParts(t *testing.T, frames [][]byte, kind framePartKind) (n int) {
	t.Helper()
	for _, frame := range frames {
		for v := (store.Varints{Rest: frame[frameHeaderBytes:]}); len(v.Rest) > 0; {
			p, err := readPart(&v)
			if err != nil {
				t.Fatal(err)
			}
			if p.kind == kind {
				n++
			}
		}
	}
	return n
}

// deliverOnce delivers the frames that are in transit now, and has each server write the resulting batches. Frames that
// are sent in response stay in transit.
func (w *world) deliverOnce(t *testing.T) {
	t.Helper()
	links := w.links
	w.links = [simServers][simServers][][]byte{}
	for n, s := range w.servers {
		for from := range links {
			for _, frame := range links[from][n] {
				if err := s.host.Receive(w.servers[from].name, frame); err != nil {
					t.Fatal(err)
				}
			}
		}
		for b := s.host.ProcessReadyGroups(); b != nil; b = s.host.ProcessReadyGroups() {
			s.host.FinishWrite(b, b.Write())
		}
	}
	if len(w.errs) > 0 {
		t.Fatal(w.errs[0])
	}
}

// A server returns over a slow link, and lacks entries that twenty groups have compacted. At most two snapshot parts
// are in flight at a time, and new entries are committed meanwhile without waiting for that server.
func TestSnapshotPartsInFlightAreLimited(t *testing.T) {
	c := newManyGroups(t, 20)
	const back = 2
	c.partitioned[0][back] = true
	c.partitioned[1][back] = true
	c.partitioned[back][0] = true
	c.partitioned[back][1] = true
	ticks := 0
	c.tickUntil(t, "five seconds later", func() bool { ticks++; return ticks > 50 })
	for range 3 {
		c.proposeAll()
		c.deliverUntilIdle(t)
	}
	for _, name := range c.names {
		if g := c.findLeader(name); g.CompactLog(g.applied) != nil || g.log.LastCompacted().Index != g.applied {
			t.Fatalf("the log of %s is not compacted", name)
		}
	}
	c.partitioned = [simServers][simServers]bool{}
	var slow [simServers][][]byte // frames in transit to the returning server, by sender
	c.stats.installed = 0
	most := 0
	for tick := 0; c.stats.installed < len(c.names); tick++ {
		if tick == 3000 {
			t.Fatalf("%d of %d groups have caught up", c.stats.installed, len(c.names))
		}
		for from := range slow { // each frame takes a tick
			c.links[from][back], slow[from] = slow[from], nil
		}
		for _, s := range c.servers {
			s.host.Tick()
		}
		want := c.stats.acked
		if tick%10 == 0 {
			c.proposeAll()
			want += len(c.names)
		}
		for range 4 { // enough for round trips between the other servers
			c.deliverOnce(t)
			for from := range slow {
				slow[from], c.links[from][back] = append(slow[from], c.links[from][back]...), nil
			}
		}
		if c.stats.acked != want {
			t.Fatalf("%d entries wait for the server that catches up", want-c.stats.acked)
		}
		most = max(most, countParts(t, slices.Concat(slow[:]...), partSnapshot))
	}
	if most == 0 || most > 2 {
		t.Errorf("%d snapshot parts were in flight at a time, want 1 or 2", most)
	}
}

package raft

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// newCluster starts the servers of the simulation for a test that says itself what
// happens. The groups are on the first three.
func newCluster(t *testing.T) *world {
	t.Helper()
	cryptotest.SetGlobalRandom(t, 1)
	w, err := newWorld(1, noDefect, false)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// pass has some time pass, in which everything arrives and is written at once. It returns
// when done says so, with the ticks that it took.
func (w *world) pass(t *testing.T, what string, done func() bool) int {
	t.Helper()
	for tick := range 500 {
		if done() {
			return tick
		}
		for _, s := range w.servers {
			if s.host != nil {
				s.host.Tick()
			}
		}
		w.tell()
		w.exchange(t)
		if len(w.errs) > 0 {
			t.Fatal(w.errs[0])
		}
	}
	t.Fatalf("after 50 seconds: not %s:%s", what, w)
	return 0
}

// exchange delivers and writes until nobody has anything to say.
func (w *world) exchange(t *testing.T) {
	t.Helper()
	for busy := true; busy; {
		busy = false
		for n, s := range w.servers {
			if s.host == nil {
				continue
			}
			for from := range w.links {
				frames := w.links[from][n]
				w.links[from][n] = nil
				for _, frame := range frames {
					if err := s.host.Receive(w.servers[from].name, frame); err != nil {
						t.Fatal(err)
					}
				}
			}
			for b := s.host.Work(); b != nil; b = s.host.Work() {
				s.host.Written(b, b.Write())
			}
		}
		for n, s := range w.servers {
			for from := range w.links {
				busy = busy || s.host != nil && len(w.links[from][n]) > 0
			}
		}
	}
}

// leader returns the server that leads a group, nil if none does.
func (w *world) leader(i int) *server {
	for _, s := range w.servers {
		if s.host != nil && s.host.Group(groupName(i)) != nil && s.host.Group(groupName(i)).Leads() {
			return s
		}
	}
	return nil
}

// A group that has lost its leader's server has another leader within a second, and goes on
// with everything that was acknowledged. [JC-43] [JC-44]
func TestKilledLeaderIsReplaced(t *testing.T) {
	w := newCluster(t)
	w.pass(t, "complete", w.healthy)
	first := w.leader(0)
	for range 10 {
		if err := w.propose(first, 0); err != nil {
			t.Fatal(err)
		}
	}
	w.exchange(t)
	acked := w.stats.acked
	w.stop(first, false)
	for _, s := range w.servers {
		if s.host != nil {
			s.host.NoteGone(first.name) // its connections are closed
		}
	}
	ticks := w.pass(t, "led again", func() bool { return w.leader(0) != nil })
	if ticks > 10 {
		t.Errorf("it took %d tenths of a second", ticks)
	}
	if s := w.leader(0).machines[0]; s.now.sum.count != uint64(acked) || acked != 10 {
		t.Errorf("new leader has %d entries, %d were acknowledged", s.now.sum.count, acked)
	}
}

// Copies hear at once what is agreed on if somebody reads them. The others hear it a tick later, or with the
// next entry: telling them costs a message each. [JC-83]
func TestWhenCopiesHearWhatIsAgreed(t *testing.T) {
	w := newCluster(t)
	w.pass(t, "at rest", w.settled)
	for i, read := range []bool{true, false} {
		leader := w.leader(i)
		if err := w.propose(leader, i); err != nil {
			t.Fatal(err)
		}
		w.exchange(t)
		follow := func() bool {
			return !slices.ContainsFunc(w.servers[:3], func(s *server) bool { return s.machines[i].now != leader.machines[i].now })
		}
		if follow() != read {
			t.Errorf("%s: copies have the entry at once: %v, want %v", groupName(i), !read, read)
		}
		if ticks := w.pass(t, "applied by all", follow); ticks > 1 {
			t.Errorf("%s: copies had the entry after %d ticks", groupName(i), ticks)
		}
	}
}

// A copy that asks for the state, and gets an older one than its log goes on from, does not take it: entries would be
// missing between the two.
func TestStateThatIsTooOld(t *testing.T) {
	w := newCluster(t)
	w.pass(t, "at rest", w.settled)
	leader := w.leader(0)
	for range 5 {
		if err := w.propose(leader, 0); err != nil {
			t.Fatal(err)
		}
	}
	w.pass(t, "at rest again", w.settled)
	for _, s := range w.servers[:3] {
		g := s.host.Group(groupName(0))
		if s == leader {
			continue
		}
		g.requestSnapshot(g.findPeer(leader.host.Group(groupName(0)).id), leader.host.Group(groupName(0)).id)
		before := s.machines[0].now
		old := journal.Mark{Index: g.applied - 2, Term: g.log.Last().Term}
		g.catchUp.needed = true // as while it is given one
		g.receiveSnapshot(&part{from: g.catchUp.from, number: g.catchUp.number, at: old, members: g.members, data: make([]byte, 17)})
		if s.machines[0].now != before {
			t.Errorf("%s: it has %v, and was given a state as of entry %d", s.name, s.machines[0].now, old.Index)
		}
	}
}

// Other servers hear how far a journal is that is synced later, also when nothing follows: else they would not notice
// an old copy of the disk.
func TestSyncedPlaceIsTold(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1)
	w, err := newWorld(1, noDefect, true)
	if err != nil {
		t.Fatal(err)
	}
	w.pass(t, "at rest", w.settled)
	s := w.leader(0)
	if err := w.propose(s, 0); err != nil {
		t.Fatal(err)
	}
	w.exchange(t)
	before := s.host.opt.Journal.Place() // the entry is behind that
	w.pass(t, "told", func() bool {
		return s.host.self.place > before && !slices.ContainsFunc(w.servers[:3], func(o *server) bool {
			return o != s && !slices.Contains(o.host.heard, s.host.self)
		})
	})
	told := s.host.self.place
	w.pass(t, "at rest again", w.settled)
	for range 50 {
		w.pass(t, "a tick later", func() bool { s.host.Tick(); return true })
	}
	if s.host.self.place > told+2 {
		t.Errorf("at rest the place went on from %d to %d", told, s.host.self.place)
	}
}

// A group can lose its leader as soon as that says that a new copy is there. Who the members are is told at once, also
// where nobody reads the copies: those that are left would ask the one that has gone for its vote.
func TestLeaderIsLostAfterChange(t *testing.T) {
	for i := range simGroups {
		w := newCluster(t)
		w.pass(t, "at rest", w.settled)
		leader := w.leader(i)
		var lost *server
		for _, s := range w.servers[:3] {
			if s != leader {
				lost = s
			}
		}
		w.lose(lost)
		if err := w.start(slices.Index(w.servers, lost)); err != nil {
			t.Fatal(err)
		}
		if err := w.propose(leader, i); err != nil { // which the lost copy does not have
			t.Fatal(err)
		}
		w.pass(t, "complete again", func() bool {
			copies := leader.host.Group(groupName(i)).Progress()
			return len(copies) == 2 && !slices.ContainsFunc(copies, func(c Progress) bool { return c.Learns() || c.Gone || c.Lag > 0 })
		})
		w.stop(leader, false)
		w.pass(t, "led by another server", func() bool { return w.leader(i) != nil })
	}
}

// Whoever has left is not needed any more, also by servers that were started anew since: a group
// goes on without its founder. [JC-44]
func TestFounderIsNotNeeded(t *testing.T) {
	w := newCluster(t)
	w.pass(t, "at rest", w.settled)
	for _, s := range w.servers[:3] {
		w.stop(s, true)
	}
	for _, n := range []int{1, 2} {
		if err := w.start(n); err != nil {
			t.Fatal(err)
		}
	}
	w.pass(t, "led without N1", func() bool { return w.leader(0) != nil && w.leader(1) != nil })
}

// Handing over takes nothing back, and refuses work for a moment only. [JC-40]
func TestHandOver(t *testing.T) {
	w := newCluster(t)
	w.pass(t, "complete", w.healthy)
	first := w.leader(0)
	for range 5 {
		if err := w.propose(first, 0); err != nil {
			t.Fatal(err)
		}
	}
	if err := first.host.Group(groupName(0)).TransferLeadership(""); err != nil {
		t.Fatal(err)
	}
	if err := w.propose(first, 0); !errors.Is(err, ErrTransferring) {
		t.Errorf("publishing while handing over: %v", err)
	}
	w.exchange(t)
	if next := w.leader(0); next == nil || next == first {
		t.Fatalf("nobody else leads:%s", w)
	}
	if w.stats.takenBack != 0 || w.stats.acked != 5 {
		t.Errorf("%d entries were taken back, %d acknowledged", w.stats.takenBack, w.stats.acked)
	}
}

// Groups that nobody uses have no clock: their servers exchange one heartbeat for all.
func TestRestingGroupsAreSilent(t *testing.T) {
	w := newCluster(t)
	w.pass(t, "at rest", w.settled)
	for range 50 {
		for n, s := range w.servers {
			s.host.Tick()
			if len(s.host.awake) > 0 {
				t.Fatalf("%s has groups with a clock", s.name)
			}
			s.host.Work()
			for to, frames := range w.links[n] {
				if len(frames) > 1 || len(frames) == 1 && len(frames[0]) != frameHead {
					t.Fatalf("%s sends %d frames to %s", s.name, len(frames), w.servers[to].name)
				}
				for _, frame := range frames {
					if err := w.servers[to].host.Receive(s.name, frame); err != nil {
						t.Fatal(err)
					}
				}
				w.links[n][to] = nil
			}
		}
	}
	// The next message wakes them.
	s := w.leader(1)
	if err := w.propose(s, 1); err != nil {
		t.Fatal(err)
	}
	w.exchange(t)
	if w.stats.acked != 1 {
		t.Error("a group at rest did not wake")
	}
}

// A group at rest whose leader closes it, and whose server stays, gets another leader.
func TestLeaderEndsAtRest(t *testing.T) {
	w := newCluster(t)
	w.pass(t, "at rest", w.settled)
	first := w.leader(0)
	first.host.Close(groupName(0))
	w.pass(t, "led again", func() bool { return w.leader(0) != nil })
}

// A server that was removed does not come back on the word of a leader that knows nothing
// of it: it has forgotten its log, and would vote for anybody.
func TestRemovedMemberStaysOut(t *testing.T) {
	w := newCluster(t)
	w.pass(t, "complete", w.healthy)
	var invitation []byte
	for _, frame := range capture(w, t, "N3") {
		invitation = frame
	}
	w.wants[0] = []string{"N1", "N2", "N4"}
	gone := func() bool { return w.healthy() && w.servers[2].host.Group(groupName(0)) == nil }
	w.pass(t, "moved", gone)
	if err := w.servers[2].host.Receive("N1", slices.Clone(invitation)); err != nil {
		t.Fatal(err)
	}
	if g := w.servers[2].host.Group(groupName(0)); g != nil {
		t.Errorf("member %d is back", g.id)
	}
	w.wants[0] = []string{"N1", "N2", "N3"}
	w.pass(t, "moved back", w.healthy)
	if g := w.servers[2].host.Group(groupName(0)); g.id < 5 {
		t.Errorf("it came back as member %d", g.id)
	}
}

// A change of members that another leader has replaced does not keep its server, once that
// leads again, from making the next one.
func TestChangeOfMembersThatWasTakenBack(t *testing.T) {
	w := newCluster(t)
	w.pass(t, "complete", w.healthy)
	first := w.leader(0)
	n := slices.Index(w.servers, first)
	cut := func(yes bool) {
		for i := range w.servers {
			w.cut[n][i], w.cut[i][n] = yes, yes
		}
	}
	before := w.wants[0]
	others := slices.DeleteFunc(slices.Clone(before), func(name string) bool { return name == first.name })
	w.pass(t, "known to N4", func() bool { _, ok := first.host.diskOf("N4"); return ok })
	cut(true)
	for range 20 {
		if err := w.propose(first, 0); err != nil {
			t.Fatal(err)
		}
	}
	w.wants[0] = []string{first.name, others[0], "N4"}
	w.pass(t, "led by another", func() bool { l := w.leader(0); return l != nil && l != first })
	cut(false)
	w.pass(t, "changed", w.healthy)
	if err := w.leader(0).host.Group(groupName(0)).TransferLeadership(first.name); err != nil {
		t.Fatal(err)
	}
	w.pass(t, "led by the first one again", func() bool { return w.leader(0) == first })
	w.wants[0] = before
	w.pass(t, "changed back", w.healthy)
}

// capture returns what N1 sends to a server when something is published.
func capture(w *world, t *testing.T, to string) [][]byte {
	t.Helper()
	s := w.servers[0]
	if w.leader(0) != s {
		t.Fatal("N1 does not lead")
	}
	if err := w.propose(s, 0); err != nil {
		t.Fatal(err)
	}
	if b := s.host.Work(); b != nil {
		s.host.Written(b, b.Write())
	}
	n := slices.IndexFunc(w.servers, func(s *server) bool { return s.name == to })
	return slices.Clone(w.links[0][n])
}

// What another server sends is never trusted to make sense.
func TestHostileFrames(t *testing.T) {
	w := newCluster(t)
	w.pass(t, "complete", w.healthy)
	frames := capture(w, t, "N3")
	rng := rand.New(rand.NewPCG(1, 1))
	host := w.servers[2].host
	refused := 0
	for range 20_000 {
		frame := slices.Clone(frames[rng.IntN(len(frames))])
		for range 1 + rng.IntN(3) {
			// Whoever speaks stays as it is: others are not heard at all.
			frame[frameHead+rng.IntN(len(frame)-frameHead)] = byte(rng.IntN(256))
		}
		if host.Receive("N1", frame[:len(frame)-rng.IntN(2)]) != nil {
			refused++
		}
		host.Work()
		if host.Err() != nil || host.Group(groupName(0)) == nil {
			break // told that it has lost something, or was removed: that is the end of it, and no crash
		}
	}
	if refused == 0 {
		t.Error("nothing was refused")
	}
}

// A journal that is damaged is not used, and the server comes back as another member. [JC-95]
func TestDamagedJournal(t *testing.T) {
	w := newCluster(t)
	w.pass(t, "complete", w.healthy)
	s := w.servers[2]
	w.stop(s, false)
	segment := s.disk.Bytes("journal/0000000000000001.seg")
	segment[bytes.Index(segment, []byte(groupName(0)))] ^= 1
	if err := w.start(2); !errors.Is(err, journal.ErrDamaged) {
		t.Fatalf("damaged journal: %v", err)
	}
	s.disk = s.disk.Kill() // the other process is gone
	if _, err := journal.Quarantine(s.disk, "journal"); err != nil {
		t.Fatal(err)
	}
	s.machines = [simGroups]*machine{}
	if err := w.start(2); err != nil {
		t.Fatal(err)
	}
	w.pass(t, "complete again", w.healthy)
	if g := s.host.Group(groupName(0)); g.id < 4 {
		t.Errorf("it came back as member %d", g.id)
	}
}

// An old copy of a disk has forgotten what its server has said. Nobody listens to it before
// it has become another member. [JC-44] [JC-95]
func TestDiskThatWasSetBack(t *testing.T) {
	for _, trusted := range []bool{false, true} {
		w := newCluster(t)
		w.pass(t, "complete", w.healthy)
		leader, late, old := w.servers[0], w.servers[1], w.servers[2]
		w.save(old)
		w.stop(late, false)
		for range 5 { // the leader and the one with the backup agree on this
			if err := w.propose(leader, 0); err != nil {
				t.Fatal(err)
			}
			w.exchange(t)
		}
		if w.stats.acked != 5 {
			t.Fatalf("%d entries were acknowledged", w.stats.acked)
		}
		w.pass(t, "written down", func() bool { return !leader.host.heardChanged })
		w.stop(leader, false)
		w.stop(old, false)
		old.disk = old.backup.disk.Clone()
		for i := range old.machines {
			w.newMachine(old, i, old.backup.machines[i])
		}
		for _, n := range []int{1, 2} {
			if err := w.start(n); err != nil {
				t.Fatal(err)
			}
		}
		if trusted { // the planted defect: the entries are lost
			w.trust(old.disk)
			for range 50 {
				late.host.Tick()
				old.host.Tick()
				w.exchange(t)
			}
			if len(w.errs) == 0 {
				t.Errorf("nobody noticed that entries were lost:%s", w)
			}
			continue
		}
		if err := w.start(0); err != nil {
			t.Fatal(err)
		}
		w.pass(t, "told", func() bool { return errors.Is(old.host.Err(), ErrSetBack) })
		if s := w.leader(0); s != nil && s.machines[0].now.sum.count != 5 {
			t.Errorf("%s leads with %d entries", s.name, s.machines[0].now.sum.count)
		}
	}
}

// A group whose machine fails ends alone, and can be opened again.
func TestFailedMachine(t *testing.T) {
	w := newCluster(t)
	w.pass(t, "complete", w.healthy)
	s, leader := w.servers[2], w.leader(0)
	s.machines[0].fails = vfs.ErrNoSpace
	if err := w.propose(leader, 0); err != nil {
		t.Fatal(err)
	}
	w.pass(t, "ended", func() bool { return s.machines[0].ended != nil })
	if err := s.machines[0].ended; !errors.Is(err, vfs.ErrNoSpace) {
		t.Errorf("group has ended: %v", err)
	}
	if s.host.Group(groupName(1)) == nil || s.host.Err() != nil {
		t.Error("it did not end alone")
	}
	if _, err := s.host.Restart(groupName(0), w.newMachine(s, 0, s.machines[0].now)); err != nil {
		t.Fatal(err)
	}
	w.pass(t, "at rest with everything", w.settled)
}

func FuzzFrame(f *testing.F) {
	m := members{highestID: 3, list: []Member{{ID: 1, Server: "N1", Disk: 7, Role: Voter}, {ID: 3, Server: "N2", Disk: 8, Role: Learner}}}
	at := journal.Mark{Index: 7, Term: 2}
	app := &pb.Message{
		Type: pb.MsgApp.Enum(), Term: new(uint64(3)), LogTerm: new(uint64(2)), Index: new(uint64(7)),
		Entries: []*pb.Entry{toRaft(&journal.Entry{Mark: journal.Mark{Index: 8, Term: 3}, Data: []byte("entry")})},
	}
	for _, p := range []part{
		{kind: partHeard, mark: mark{7, 8, 9}}, {kind: partQuiesce, group: "g", to: 1, from: 2, at: at}, {kind: partRemoved, group: "g", to: 1, from: 2},
		{kind: partSnapshotRequest, group: "g", to: 1, from: 2, number: 1, at: journal.Mark{Index: 7}, data: []byte("ask")},
		{kind: partRecovering, group: "g", to: 1, from: 2, at: at, committed: at, number: 3, known: true},
		{kind: partLogEnd, group: "g", to: 1, from: 2, at: at, number: 3},
		{kind: partSnapshot, group: "g", to: 1, from: 2, number: 1, at: at, members: m, data: []byte("state")},
		{kind: partMessage, group: "g", to: 1, from: 2, message: app},
	} {
		f.Add(appendPart(nil, &p))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := readPart(&store.Varints{Rest: b})
		if err != nil {
			return
		}
		again, err := readPart(&store.Varints{Rest: appendPart(nil, &p)})
		if err == nil && p.message != nil {
			if !proto.Equal(p.message, again.message) {
				t.Errorf("%v was sent and read as %v", p.message, again.message)
			}
			p.message, again.message = nil, nil
		}
		if err != nil || fmt.Sprintf("%+v", again) != fmt.Sprintf("%+v", p) {
			t.Errorf("%+v was sent and read as %+v: %v", p, again, err)
		}
	})
}

func FuzzSaved(f *testing.F) {
	f.Add(appendSaved(nil, &saved{id: 3, term: 4, vote: 1, commit: 9, members: members{highestID: 3, list: []Member{{ID: 3, Server: "N1", Disk: 7, Role: Voter}}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := parseSaved(b)
		if err != nil {
			return
		}
		again, err := parseSaved(appendSaved(nil, &s))
		if err != nil || fmt.Sprintf("%+v", again) != fmt.Sprintf("%+v", s) {
			t.Errorf("%+v was written and read as %+v: %v", s, again, err)
		}
	})
}

// A log is kept for a copy that can be reached and is behind, which saves sending it the whole state. It is not
// kept for one whose server is gone.
func TestLogIsKeptForCopiesThatAreBehind(t *testing.T) {
	w := newCluster(t)
	w.pass(t, "at rest", w.settled)
	leader := w.leader(0)
	g := leader.host.Group(groupName(0))
	w.pass(t, "done with new copies", func() bool { return g.lastUnneeded() == g.last })
	from := slices.Index(w.servers, leader)
	slow := (from + 1) % 3
	has := g.last
	w.cut[from][slow] = true
	for range 10 {
		if err := w.propose(leader, 0); err != nil {
			t.Fatal(err)
		}
	}
	w.exchange(t)
	if err := g.Synced(g.applied); err != nil || g.applied != has+10 || g.log.Base().Index != has {
		t.Fatalf("the log of %d entries begins behind %d, the copy has %d: %v", g.applied, g.log.Base().Index, has, err)
	}
	leader.host.NoteGone(w.servers[slow].name)
	if err := g.Synced(g.applied); err != nil || g.log.Base().Index != g.applied {
		t.Errorf("the log of %d entries begins behind %d: %v", g.applied, g.log.Base().Index, err)
	}
}

// The leader of a group at rest comes back with an empty disk before anybody has missed it. The others notice
// that it is not the same member, elect, and take it in anew. [JC-95]
func TestLeaderReturnsAtOnceWithoutItsDisk(t *testing.T) {
	w := newCluster(t)
	w.pass(t, "at rest", w.settled)
	leader := w.leader(0)
	w.lose(leader)
	if err := w.start(slices.Index(w.servers, leader)); err != nil {
		t.Fatal(err)
	}
	w.pass(t, "complete again", w.settled)
}

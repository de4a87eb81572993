package raft

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// newCluster starts the simulated servers for a scripted test. The groups are on the first three.
func newCluster(t *testing.T) *world {
	t.Helper()
	cryptotest.SetGlobalRandom(t, 1)
	w, err := newWorld(1, noDefect, false)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// tickUntil ticks all servers, delivering and writing everything at once, until done reports true. It returns
// the number of ticks.
func (w *world) tickUntil(t *testing.T, what string, done func() bool) int {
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
		w.applyDesiredServers()
		w.deliverUntilIdle(t)
		if len(w.errs) > 0 {
			t.Fatal(w.errs[0])
		}
	}
	t.Fatalf("after 50 seconds: not %s:%s", what, w)
	return 0
}

// deliverUntilIdle delivers frames and writes batches until none are left.
func (w *world) deliverUntilIdle(t *testing.T) {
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
			for b := s.host.ProcessReadyGroups(); b != nil; b = s.host.ProcessReadyGroups() {
				s.host.FinishWrite(b, b.Write())
			}
		}
		for n, s := range w.servers {
			for from := range w.links {
				busy = busy || (s.host != nil && len(w.links[from][n]) > 0)
			}
		}
	}
}

// deliverAtOnce delivers only the frames that are under way, as links with equal delays do.
func (w *world) deliverAtOnce(t *testing.T) {
	t.Helper()
	links := w.links
	clear(w.links[:])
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
}

// leader returns the server that leads a group, nil if none does.
func (w *world) leader(i int) *server {
	for _, s := range w.servers {
		if s.host != nil && s.host.Group(groupName(i)) != nil && s.host.Group(groupName(i)).IsLeader() {
			return s
		}
	}
	return nil
}

// A group that has lost its leader's server has another leader within a second, and continues with everything
// that was acknowledged. [JC-43] [JC-44]
func TestKilledLeaderIsReplaced(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "complete", w.healthy)
	first := w.leader(0)
	for range 10 {
		if err := w.propose(first, 0); err != nil {
			t.Fatal(err)
		}
	}
	w.deliverUntilIdle(t)
	acked := w.stats.acked
	w.stop(first, false)
	for _, s := range w.servers {
		if s.host != nil {
			s.host.MarkUnreachable(first.name) // its connections are closed
		}
	}
	ticks := w.tickUntil(t, "led again", func() bool { return w.leader(0) != nil })
	if ticks > 10 {
		t.Errorf("it took %d tenths of a second", ticks)
	}
	if s := w.leader(0).machines[0]; s.committedState.sum.count != uint64(acked) || acked != 10 {
		t.Errorf("new leader has %d entries, %d were acknowledged", s.committedState.sum.count, acked)
	}
}

// Three members that campaign at the same moment all lose. The next election does not wait for a timeout. [JC-43]
func TestSplitVoteIsRepeatedAtOnce(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "complete", w.healthy)
	for n, s := range w.servers {
		w.stop(s, false)
		if err := w.start(n); err != nil {
			t.Fatal(err)
		}
	}
	ticks := 0
	w.tickUntil(t, "connected", func() bool {
		ticks++
		return ticks > electionTicks/2
	})
	for _, s := range w.servers {
		if g := s.host.Group(groupName(0)); g != nil {
			g.callRaftRecoveringPanic(g.node.Campaign)
			g.queueForProcessing()
		}
	}
	for range 5 { // the requests and responses of the pre-vote and the vote
		w.deliverAtOnce(t)
	}
	if s := w.leader(0); s != nil {
		t.Fatalf("%s has won, so the vote was not split", s.name)
	}
	if ticks := w.tickUntil(t, "led again", func() bool { return w.leader(0) != nil }); ticks > 1 {
		t.Errorf("it took %d tenths of a second", ticks)
	}
}

// Followers that serve reads learn the commit index at once. Other followers learn it a tick later or with the next
// entry, which saves one message per follower. [JC-83]
func TestWhenFollowersLearnTheCommitIndex(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	for i, read := range []bool{true, false} {
		leader := w.leader(i)
		if err := w.propose(leader, i); err != nil {
			t.Fatal(err)
		}
		w.deliverUntilIdle(t)
		follow := func() bool {
			return !slices.ContainsFunc(w.servers[:3], func(s *server) bool { return s.machines[i].committedState != leader.machines[i].committedState })
		}
		if follow() != read {
			t.Errorf("%s: replicas have the entry at once: %v, want %v", groupName(i), !read, read)
		}
		if ticks := w.tickUntil(t, "applied by all", follow); ticks > 1 {
			t.Errorf("%s: replicas had the entry after %d ticks", groupName(i), ticks)
		}
	}
}

// A replica rejects a snapshot that is older than its log: entries would be missing between the two.
func TestStaleSnapshotIsRejected(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	leader := w.leader(0)
	for range 5 {
		if err := w.propose(leader, 0); err != nil {
			t.Fatal(err)
		}
	}
	w.tickUntil(t, "quiesced again", w.hasConverged)
	for _, s := range w.servers[:3] {
		g := s.host.Group(groupName(0))
		if s == leader {
			continue
		}
		g.requestSnapshot(g.findPeer(leader.host.Group(groupName(0)).id), leader.host.Group(groupName(0)).id)
		before := s.machines[0].committedState
		old := journal.LogPosition{Index: g.applied - 2, Term: g.log.LastPosition().Term}
		g.catchUp.needed = true // as during an install
		g.receiveSnapshot(&framePart{
			from: g.catchUp.sourceMemberID, number: g.catchUp.lastRequestID, logPosition: old, members: g.members, data: make([]byte, 17),
		})
		if s.machines[0].committedState != before {
			t.Errorf("%s: it has %v, and was given a snapshot at entry %d", s.name, s.machines[0].committedState, old.Index)
		}
	}
}

// When a journal is synced some time after a write, the other servers learn its new position even if no further entry
// follows. Otherwise they would not notice if the disk were restored from a backup.
func TestSyncedJournalPositionIsAnnounced(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1)
	w, err := newWorld(1, noDefect, true)
	if err != nil {
		t.Fatal(err)
	}
	w.tickUntil(t, "quiesced", w.hasConverged)
	s := w.leader(0)
	if err := w.propose(s, 0); err != nil {
		t.Fatal(err)
	}
	w.deliverUntilIdle(t)
	before := s.host.opt.Journal.SyncedSeq() // the entry is not synced yet, so it comes after this sequence
	w.tickUntil(t, "told", func() bool {
		return s.host.self.seq > before && !slices.ContainsFunc(w.servers[:3], func(o *server) bool {
			return o != s && !slices.Contains(o.host.peerPositions, s.host.self)
		})
	})
	told := s.host.self.seq
	w.tickUntil(t, "quiesced again", w.hasConverged)
	for range 50 {
		w.tickUntil(t, "a tick later", func() bool { s.host.Tick(); return true })
	}
	if s.host.self.seq > told+2 {
		t.Errorf("quiesced the place went on from %d to %d", told, s.host.self.seq)
	}
}

// A group may lose its leader right after the leader reports that a new replica is complete. So the leader announces a
// committed membership change at once, even if followers serve no reads. Otherwise the remaining members would ask the
// removed member for its vote.
func TestLeaderIsLostAfterChange(t *testing.T) {
	for i := range simGroups {
		w := newCluster(t)
		w.tickUntil(t, "quiesced", w.hasConverged)
		leader := w.leader(i)
		var lost *server
		for _, s := range w.servers[:3] {
			if s != leader {
				lost = s
			}
		}
		w.loseDisk(lost)
		if err := w.start(slices.Index(w.servers, lost)); err != nil {
			t.Fatal(err)
		}
		if err := w.propose(leader, i); err != nil { // an entry that the lost replica does not have
			t.Fatal(err)
		}
		w.tickUntil(t, "complete again", func() bool {
			replicas := leader.host.Group(groupName(i)).Progress()
			return len(replicas) == 2 && !slices.ContainsFunc(replicas, func(c Progress) bool { return c.IsLearner() || c.Unreachable || c.Lag > 0 })
		})
		w.stop(leader, false)
		w.tickUntil(t, "led by another server", func() bool { return w.leader(i) != nil })
	}
}

// A group elects a leader without its bootstrap server, also after the other servers have restarted. [JC-44]
func TestBootstrapServerIsNotNeeded(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	for _, s := range w.servers[:3] {
		w.stop(s, true)
	}
	for _, n := range []int{1, 2} {
		if err := w.start(n); err != nil {
			t.Fatal(err)
		}
	}
	w.tickUntil(t, "led without N1", func() bool { return w.leader(0) != nil && w.leader(1) != nil })
}

// A leadership transfer rolls nothing back, and refuses proposals only briefly. [JC-40]
func TestTransferLeadership(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "complete", w.healthy)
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
		t.Errorf("publishing while transferring leadership: %v", err)
	}
	w.deliverUntilIdle(t)
	if next := w.leader(0); next == nil || next == first {
		t.Fatalf("nobody else leads:%s", w)
	}
	if w.stats.rolledBack != 0 || w.stats.acked != 5 {
		t.Errorf("%d entries were rolled back, %d acknowledged", w.stats.rolledBack, w.stats.acked)
	}
}

// A leader transfers leadership only after its read index requests are confirmed, because the responses to reads and to
// refused publishes wait for that confirmation. [JC-40]
func TestTransferWaitsForReads(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "complete", w.healthy)
	first := w.leader(0)
	w.read(first, 0)
	if err := first.host.Group(groupName(0)).TransferLeadership(""); err != nil {
		t.Fatal(err)
	}
	w.deliverUntilIdle(t)
	if next := w.leader(0); next == nil || next == first {
		t.Fatalf("nobody else leads:%s", w)
	}
	if w.stats.reads != 1 {
		t.Errorf("%d reads were served, want 1", w.stats.reads)
	}
}

// A large batch must not be written on the host's goroutine, even if it needs no sync, because no group could send
// heartbeats during the write.
func TestLargeBatchIsNotQuick(t *testing.T) {
	w, err := newWorld(1, noDefect, true)
	if err != nil {
		t.Fatal(err)
	}
	w.tickUntil(t, "quiesced", w.hasConverged)
	h := w.leader(0).host
	for _, size := range []int{100, 2 * maxQuickBatchBytes} {
		if err := h.Group(groupName(0)).Propose(func(uint64) []byte { return make([]byte, size) }); err != nil {
			t.Fatal(err)
		}
		b := h.ProcessReadyGroups()
		if want := size < maxQuickBatchBytes; b.CanWriteInline() != want {
			t.Errorf("CanWriteInline with an entry of %d bytes = %v, want %v", size, !want, want)
		}
		h.FinishWrite(b, b.Write())
	}
}

// Idle groups stop ticking and send no messages. Their servers exchange a single heartbeat for all groups.
func TestQuiescedGroupsAreSilent(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	for range 50 {
		for n, s := range w.servers {
			s.host.Tick()
			if len(s.host.awake) > 0 {
				t.Fatalf("%s has groups with a clock", s.name)
			}
			s.host.ProcessReadyGroups()
			for to, frames := range w.links[n] {
				if len(frames) > 1 || (len(frames) == 1 && len(frames[0]) != frameHeaderBytes) {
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
	// The next proposal wakes the group.
	s := w.leader(1)
	if err := w.propose(s, 1); err != nil {
		t.Fatal(err)
	}
	w.deliverUntilIdle(t)
	if w.stats.acked != 1 {
		t.Error("a quiesced group did not wake")
	}
}

// If the leader closes a quiesced group while its server keeps running, the group elects another leader.
func TestLeaderEndsWhileQuiesced(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	first := w.leader(0)
	first.host.CloseGroup(groupName(0))
	w.tickUntil(t, "led again", func() bool { return w.leader(0) != nil })
}

// A removed server does not rejoin under its old member ID when it gets a message from a leader that does not know of
// the removal. The server has discarded its log, and would vote for any candidate.
func TestRemovedMemberStaysOut(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "complete", w.healthy)
	var invitation []byte
	for _, frame := range captureFrames(w, t, "N3") {
		invitation = frame
	}
	w.desiredServers[0] = []string{"N1", "N2", "N4"}
	gone := func() bool { return w.healthy() && w.servers[2].host.Group(groupName(0)) == nil }
	w.tickUntil(t, "moved", gone)
	if err := w.servers[2].host.Receive("N1", slices.Clone(invitation)); err != nil {
		t.Fatal(err)
	}
	if g := w.servers[2].host.Group(groupName(0)); g != nil {
		t.Errorf("member %d is back", g.id)
	}
	w.desiredServers[0] = []string{"N1", "N2", "N3"}
	w.tickUntil(t, "moved back", w.healthy)
	if g := w.servers[2].host.Group(groupName(0)); g.id < 5 {
		t.Errorf("it came back as member %d", g.id)
	}
}

// A leader proposes a membership change, and the next leader overwrites it. When the first server leads again, the
// overwritten change does not keep it from making another one.
func TestMembershipChangeAfterRollback(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "complete", w.healthy)
	first := w.leader(0)
	n := slices.Index(w.servers, first)
	cut := func(yes bool) {
		for i := range w.servers {
			w.partitioned[n][i], w.partitioned[i][n] = yes, yes
		}
	}
	before := w.desiredServers[0]
	others := slices.DeleteFunc(slices.Clone(before), func(name string) bool { return name == first.name })
	w.tickUntil(t, "known to N4", func() bool { _, ok := first.host.diskIDOf("N4"); return ok })
	cut(true)
	for range 20 {
		if err := w.propose(first, 0); err != nil {
			t.Fatal(err)
		}
	}
	w.desiredServers[0] = []string{first.name, others[0], "N4"}
	w.tickUntil(t, "led by another", func() bool { l := w.leader(0); return l != nil && l != first })
	cut(false)
	w.tickUntil(t, "changed", w.healthy)
	if err := w.leader(0).host.Group(groupName(0)).TransferLeadership(first.name); err != nil {
		t.Fatal(err)
	}
	w.tickUntil(t, "led by the first one again", func() bool { return w.leader(0) == first })
	w.desiredServers[0] = before
	w.tickUntil(t, "changed back", w.healthy)
}

// captureFrames proposes an entry on N1, which must be the leader, and returns the frames that N1 sends to the named
// server.
func captureFrames(w *world, t *testing.T, to string) [][]byte {
	t.Helper()
	s := w.servers[0]
	if w.leader(0) != s {
		t.Fatal("N1 does not lead")
	}
	if err := w.propose(s, 0); err != nil {
		t.Fatal(err)
	}
	if b := s.host.ProcessReadyGroups(); b != nil {
		s.host.FinishWrite(b, b.Write())
	}
	n := slices.IndexFunc(w.servers, func(s *server) bool { return s.name == to })
	return slices.Clone(w.links[0][n])
}

// Randomly corrupted frames from another server never crash the host.
func TestHostileFrames(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "complete", w.healthy)
	frames := captureFrames(w, t, "N3")
	rng := rand.New(rand.NewPCG(1, 1))
	host := w.servers[2].host
	refused := 0
	for range 20_000 {
		frame := slices.Clone(frames[rng.IntN(len(frames))])
		for range 1 + rng.IntN(3) {
			// The frame header stays intact: frames of an unknown sender are ignored.
			frame[frameHeaderBytes+rng.IntN(len(frame)-frameHeaderBytes)] = byte(rng.IntN(256))
		}
		if host.Receive("N1", frame[:len(frame)-rng.IntN(2)]) != nil {
			refused++
		}
		host.ProcessReadyGroups()
		if host.Err() != nil || host.Group(groupName(0)) == nil {
			break // the frame reported a reverted journal or a removal, which ends the group without a crash
		}
	}
	if refused == 0 {
		t.Error("nothing was refused")
	}
}

// A journal that is damaged is not used, and the server comes back as another member. [JC-95]
func TestDamagedJournal(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "complete", w.healthy)
	s := w.servers[2]
	w.stop(s, false)
	segment := s.disk.Bytes("journal/0000000000000001.seg")
	segment[bytes.Index(segment, []byte(groupName(0)))] ^= 1
	if err := w.start(2); !errors.Is(err, journal.ErrDamaged) {
		t.Fatalf("damaged journal: %v", err)
	}
	s.disk = s.disk.Kill() // release what the failed start has left open, as the exit of its process would
	if _, err := journal.Quarantine(s.disk, "journal"); err != nil {
		t.Fatal(err)
	}
	s.machines = [simGroups]*stateMachine{}
	if err := w.start(2); err != nil {
		t.Fatal(err)
	}
	w.tickUntil(t, "complete again", w.healthy)
	if g := s.host.Group(groupName(0)); g.id < 4 {
		t.Errorf("it came back as member %d", g.id)
	}
}

// A disk that is restored from a backup lacks entries that its server has acknowledged. The other servers ignore that
// server until it has rejoined as a new member. [JC-44] [JC-95]
func TestDiskRestoredFromBackup(t *testing.T) {
	for _, trusted := range []bool{false, true} {
		w := newCluster(t)
		w.tickUntil(t, "complete", w.healthy)
		leader := w.servers[0]
		late := w.servers[1]
		old := w.servers[2]
		w.takeBackup(old)
		w.stop(late, false)
		for range 5 { // only the leader and the server with the backup have these entries
			if err := w.propose(leader, 0); err != nil {
				t.Fatal(err)
			}
			w.deliverUntilIdle(t)
		}
		if w.stats.acked != 5 {
			t.Fatalf("%d entries were acknowledged", w.stats.acked)
		}
		w.tickUntil(t, "written down", func() bool { return !leader.host.peerPositionsChanged })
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
		if trusted { // disable the detection on purpose: the test must notice that entries are lost
			w.forgetDiskPosition(old.disk)
			for range 50 {
				late.host.Tick()
				old.host.Tick()
				w.deliverUntilIdle(t)
			}
			if len(w.errs) == 0 {
				t.Errorf("nobody noticed that entries were lost:%s", w)
			}
			continue
		}
		if err := w.start(0); err != nil {
			t.Fatal(err)
		}
		w.tickUntil(t, "told", func() bool { return errors.Is(old.host.Err(), ErrJournalReverted) })
		if s := w.leader(0); s != nil && s.machines[0].committedState.sum.count != 5 {
			t.Errorf("%s leads with %d entries", s.name, s.machines[0].committedState.sum.count)
		}
	}
}

// When a group's state machine fails, only that group ends, and it can be opened again.
func TestFailedStateMachine(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "complete", w.healthy)
	s, leader := w.servers[2], w.leader(0)
	s.machines[0].applyErr = vfs.ErrNoSpace
	if err := w.propose(leader, 0); err != nil {
		t.Fatal(err)
	}
	w.tickUntil(t, "ended", func() bool { return s.machines[0].endErr != nil })
	if err := s.machines[0].endErr; !errors.Is(err, vfs.ErrNoSpace) {
		t.Errorf("group has ended: %v", err)
	}
	if s.host.Group(groupName(1)) == nil || s.host.Err() != nil {
		t.Error("it did not end alone")
	}
	if _, err := s.host.RestartGroup(groupName(0), w.newMachine(s, 0, s.machines[0].committedState)); err != nil {
		t.Fatal(err)
	}
	w.tickUntil(t, "quiesced with everything", w.hasConverged)
}

// The leader keeps log entries for a replica that is behind but reachable, which saves sending it a snapshot. It does
// not keep them for a replica whose server is unreachable.
func TestLogIsKeptForLaggingReplicas(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	leader := w.leader(0)
	g := leader.host.Group(groupName(0))
	w.tickUntil(t, "done with new replicas", func() bool { return g.compactableIndex() == g.lastIndex })
	from := slices.Index(w.servers, leader)
	slow := (from + 1) % 3
	has := g.lastIndex
	w.partitioned[from][slow] = true
	for range 10 {
		if err := w.propose(leader, 0); err != nil {
			t.Fatal(err)
		}
	}
	w.deliverUntilIdle(t)
	if err := g.CompactLog(g.applied); err != nil || g.applied != has+10 || g.log.LastCompacted().Index != has {
		t.Fatalf("the log of %d entries begins behind %d, the replica has %d: %v", g.applied, g.log.LastCompacted().Index, has, err)
	}
	leader.host.MarkUnreachable(w.servers[slow].name)
	if err := g.CompactLog(g.applied); err != nil || g.log.LastCompacted().Index != g.applied {
		t.Errorf("the log of %d entries begins behind %d: %v", g.applied, g.log.LastCompacted().Index, err)
	}
}

// The leader of a quiesced group restarts with an empty disk before the other servers notice that it was down. They
// detect that it is not the same member, elect a leader, and add the server as a new member. [JC-95]
func TestLeaderReturnsAtOnceWithoutItsDisk(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	leader := w.leader(0)
	w.loseDisk(leader)
	if err := w.start(slices.Index(w.servers, leader)); err != nil {
		t.Fatal(err)
	}
	w.tickUntil(t, "complete again", w.hasConverged)
}

// A follower that cannot reach the leader campaigns again and again. That must not unseat the leader of a quiesced
// group.
func TestQuiescedLeaderOutlastsAPartitionedFollower(t *testing.T) {
	for seed := range uint64(20) {
		w := newCluster(t)
		cryptotest.SetGlobalRandom(t, seed) // the outcome depends on the randomized election timeouts
		w.tickUntil(t, "quiesced", w.hasConverged)
		leader := w.leader(0)
		a := slices.Index(w.servers, leader)
		b := (a + 1) % 3
		w.partitioned[a][b], w.partitioned[b][a] = true, true
		ticks := 0
		w.tickUntil(t, "done", func() bool { ticks++; return ticks == 400 || w.leader(0) != leader })
		if w.leader(0) != leader {
			t.Fatalf("seed %d: %s has lost the leadership after %d ticks", seed, leader.name, ticks)
		}
	}
}

// The members of a new group need a snapshot only if their state machines may differ from the bootstrap member's.
func TestJoinWithoutSnapshot(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	for i, want := range []bool{true, false} { // see stateMachine.HasInitialState
		if got := w.leader(i).host.Group(groupName(i)).snapshotSentIndex > 0; got != want {
			t.Errorf("group %d has sent a snapshot: %v, want %v", i, got, want)
		}
	}
}

// The need for a snapshot is reported as durable only once a power failure can no longer lose it.
func TestRequiredSnapshotSurvivesAPowerFailure(t *testing.T) {
	w := newCluster(t)
	w.tickUntil(t, "quiesced", w.hasConverged)
	w.deliverUntilIdle(t)
	s := w.leader(0)
	name := groupName(0)
	isDurable := false
	s.host.CloseGroup(name)
	if isMember, err := s.host.RequireSnapshot(name, func() { isDurable = true }); !isMember || err != nil {
		t.Fatal(isMember, err)
	}
	b := s.host.ProcessReadyGroups()
	if isDurable {
		t.Fatal("the record is called durable before it is written")
	}
	s.host.FinishWrite(b, b.Write())
	if !isDurable {
		t.Fatal("the written record is not called durable")
	}
	j, err := journal.Open(w.journalOptions(s.disk.Crash(w.rng)))
	if err != nil {
		t.Fatal(err)
	}
	if state, err := parsePersistentState(j.Log(name).State()); err != nil || !state.unusable {
		t.Errorf("after the power failure the state is %+v, %v", state, err)
	}
}

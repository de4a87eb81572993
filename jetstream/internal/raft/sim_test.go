package raft

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The simulation runs several servers with their groups on one goroutine. It uses real journals, disks that lose
// unsynced data, and a network that drops frames. A seeded random generator chooses each event, so a seed always
// reproduces the same run.

const (
	simServers = 4 // each group runs on three of them
	simGroups  = 2
	simSteps   = 20_000
)

// server is one server of the simulation.
type server struct {
	name         string
	disk         *vfs.Mem
	faults       *vfs.Faults // wraps disk for the running server, to inject errors
	machines     [simGroups]*stateMachine
	host         *Host // nil while it is down
	batch        *Batch
	pausedSteps  int // how many more of its steps the server skips
	backup       *backup
	diskReverted bool // the server runs on a restored backup, and has not detected that yet
}

// backup is a backup of a server's disk and state machines.
type backup struct {
	disk     *vfs.Mem
	machines [simGroups]machineState
}

// defect is a bug that is introduced on purpose, to check that the simulation detects it.
type defect int

const (
	noDefect              defect = iota
	syncDoesNothing              // a sync returns before the data is on disk
	keepsUncommitted             // a leader does not roll back what was not committed
	compactsTooMuch              // the log is compacted before the state machines have it on disk
	keepsMemberIDs               // an empty disk keeps the member IDs of the lost one
	votesWhileRecovering         // a server that may have lost entries votes without recovering first
	readsWithoutReadIndex        // a leader serves reads without confirming that it still leads
)

type world struct {
	rng            *rand.Rand
	servers        []*server
	links          [simServers][simServers][][]byte
	partitioned    [simServers][simServers]bool
	histories      [simGroups]*commitHistory
	desiredServers [simGroups][]string
	plantedDefect  defect
	acksBeforeSync bool // entries are acknowledged before they are synced
	faultsPaused   bool // no faults are injected, and no random proposals are made
	slowMachines   bool // state machines sometimes return ErrPending
	isPaced        bool // the servers have a pacedTransport
	splitLimits    splitLimits
	errs           []error
	steps          int
	log            []string
	stats          struct {
		acked, reads, leaders, rolledBack, installed, kills, powerCuts, blackouts, lostDisks, oldDisks, pauses, moves int
	}
}

// logf records an event, when a single seed is being debugged.
func (w *world) logf(format string, args ...any) {
	if os.Getenv("MIDGE_SEED") != "" && os.Getenv("MIDGE_SEEDS") == "" {
		w.log = append(w.log, fmt.Sprintf("\nstep %d: "+format, append([]any{w.steps}, args...)...))
	}
}

func (w *world) recordError(err error) { w.errs = append(w.errs, err) }

// groupName returns the name of group i. It avoids allocating for the first simGroups names, which every step uses.
func groupName(i int) string {
	if i < simGroups {
		return [simGroups]string{"group-0", "group-1"}[i]
	}
	return fmt.Sprint("group-", i)
}

// simTransport is a server's transport.
type simTransport struct {
	w    *world
	from int
}

func (x simTransport) Send(to string, frame []byte) {
	i := slices.IndexFunc(x.w.servers, func(s *server) bool { return s.name == to })
	if i == x.from {
		x.w.recordError(fmt.Errorf("%s sends to itself", to))
	}
	if x.w.partitioned[x.from][i] || (!x.w.faultsPaused && x.w.rng.IntN(40) == 0) {
		return
	}
	x.w.links[x.from][i] = append(x.w.links[x.from][i], slices.Clone(frame))
}

// noSyncFS is a disk whose Sync does nothing.
type noSyncFS struct{ vfs.FS }

type noSyncFile struct{ vfs.File }

func (u noSyncFS) Open(name string) (vfs.File, error) {
	f, err := u.FS.Open(name)
	return noSyncFile{f}, err
}

func (u noSyncFS) Create(name string) (vfs.File, error) {
	f, err := u.FS.Create(name)
	return noSyncFile{f}, err
}

func (noSyncFile) Sync() error { return nil }

func (w *world) journalOptions(fs vfs.FS) journal.Options {
	return journal.Options{
		Unsynced:    w.acksBeforeSync,
		Store:       file.Options{FS: fs, Dir: "journal", SegmentBytes: 16 << 10, TailBytes: 2048, CacheBytes: 1, CheckpointBytes: 60000},
		RecentBytes: 4000,
	}
}

func (w *world) newMachine(s *server, i int, holds machineState) *stateMachine {
	m := &stateMachine{
		world: w, history: w.histories[i], label: s.name + " " + groupName(i), committedState: holds, onDisk: holds,
		skipsRollback: w.plantedDefect == keepsUncommitted,
	}
	s.machines[i] = m
	return m
}

// start starts a server on what is on its disk.
func (w *world) start(n int) error {
	s := w.servers[n]
	s.faults = &vfs.Faults{FS: s.disk}
	fs := vfs.FS(s.faults)
	if w.plantedDefect == syncDoesNothing {
		fs = noSyncFS{fs}
	}
	j, err := journal.Open(w.journalOptions(fs))
	if err != nil {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	join := func(group string) StateMachine {
		for i := range simGroups {
			if group == groupName(i) {
				return w.newMachine(s, i, machineState{})
			}
		}
		return nil
	}
	transport := Transport(simTransport{w, n})
	if w.isPaced {
		transport = pacedTransport{simTransport{w, n}}
	}
	s.host, err = Open(Options{
		Server: s.name, Journal: j, Transport: transport, Join: join, Boot: s.disk.Boot(), Unsynced: w.acksBeforeSync,
		KeepsLog: func(string) bool { return true },
	})
	if err != nil {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	s.host.splitLimits = w.splitLimits
	w.logf("start %s disk %d run %d", s.name, s.host.self.disk%1000, len(s.host.runs))
	for _, name := range s.host.SavedGroups() {
		for i := range simGroups {
			if name == groupName(i) {
				holds := machineState{}
				if m := s.machines[i]; m != nil {
					holds = m.committedState
				}
				g, err := s.host.RestartGroup(name, w.newMachine(s, i, holds))
				if err != nil {
					return fmt.Errorf("%s: %w", s.name, err)
				}
				if w.plantedDefect == votesWhileRecovering {
					g.recovery = nil
				}
			}
		}
	}
	return nil
}

// stop simulates kill -9 or, if power is set, a power loss. Either may interrupt a write.
func (w *world) stop(s *server, power bool) {
	w.logf("stop %s power %v", s.name, power)
	wreck := (*vfs.Mem)(nil)
	if s.batch != nil && w.rng.IntN(2) == 0 {
		left := w.rng.IntN(8)
		s.faults.SetHook(func(int, vfs.Op, string) error {
			left--
			if left >= 0 {
				return nil
			}
			if wreck == nil && power {
				wreck = s.disk.Crash(w.rng)
			} else if wreck == nil {
				wreck = s.disk.Kill()
			}
			return errors.New("it is off")
		})
		_ = s.batch.Write()
	}
	switch {
	case wreck != nil:
		s.disk = wreck
	case power:
		s.disk = s.disk.Crash(w.rng)
	default:
		s.disk = s.disk.Kill()
	}
	s.host, s.batch = nil, nil
	for i, m := range s.machines {
		if m == nil {
			continue
		}
		holds := m.committedState
		if power {
			holds = m.onDisk
		}
		w.newMachine(s, i, holds)
	}
	w.dropFrames(s)
}

// dropFrames drops the frames that are in transit to and from a server.
func (w *world) dropFrames(s *server) {
	n := slices.Index(w.servers, s)
	for i := range w.servers {
		w.links[n][i], w.links[i][n] = nil, nil
	}
}

// healthy reports whether each group has a running, voting replica on each of its desired servers, and all replicas
// agree on the membership. Only then may the simulation destroy a disk.
func (w *world) healthy() bool {
	for i, want := range w.desiredServers {
		var list []Member
		for _, name := range want {
			s := w.servers[slices.IndexFunc(w.servers, func(s *server) bool { return s.name == name })]
			if s.host == nil || s.diskReverted || s.host.Group(groupName(i)) == nil {
				return false
			}
			g := s.host.Group(groupName(i))
			m := g.members.findByServerAndDiskID(name, s.host.self.disk)
			if m == nil || m.Role != Voter || g.recovery != nil || len(g.members.list) != len(want) ||
				g.catchUp.needed || (list != nil && !slices.Equal(list, g.members.list)) {
				return false
			}
			list = g.members.list
		}
	}
	return true
}

// loseDisk stops a server and replaces its disk with an empty one. It does nothing unless all groups are healthy.
func (w *world) loseDisk(s *server) {
	if !w.healthy() {
		return
	}
	w.stats.lostDisks++
	w.logf("%s loses its disk", s.name)
	w.stop(s, false)
	was := s.disk
	s.disk = vfs.NewMem()
	s.machines = [simGroups]*stateMachine{}
	s.backup = nil
	s.diskReverted = false
	if w.plantedDefect == keepsMemberIDs {
		w.copyDiskIdentity(s, was)
	}
}

// copyDiskIdentity gives the empty disk of s the disk ID and the member IDs of the lost disk was. It implements the
// defect keepsMemberIDs.
func (w *world) copyDiskIdentity(s *server, was *vfs.Mem) {
	old, oerr := journal.Open(w.journalOptions(was))
	j, err := journal.Open(w.journalOptions(s.disk))
	if err := errors.Join(oerr, err); err != nil {
		w.recordError(err)
		return
	}
	for _, name := range old.LogNames() {
		l, err := j.Create(name)
		state, base := old.Log(name).State(), journal.LogPosition{}
		if validGroupName(name) {
			base = journal.LogPosition{Index: 1, Term: 1}
			known, perr := parsePersistentState(state)
			state = appendPersistentState(nil, &persistentState{id: known.id, term: 1, members: known.members, removed: known.removed})
			err = errors.Join(err, perr)
		}
		if err := errors.Join(err, l.Reset(base, state)); err != nil {
			w.recordError(err)
		}
	}
	if err := errors.Join(j.TakeBatch().Write(), j.Close()); err != nil {
		w.recordError(err)
	}
	w.forgetDiskPosition(s.disk)
}

// forgetDiskPosition makes all running servers forget the journal position that they have recorded for a disk, so that
// they cannot detect that the disk was reverted.
func (w *world) forgetDiskPosition(disk *vfs.Mem) {
	old, err := w.readJournalPositions(disk.Clone())
	if err != nil {
		w.recordError(err)
		return
	}
	for _, o := range w.servers {
		if o.host != nil {
			o.host.peerPositions = slices.DeleteFunc(o.host.peerPositions, func(m journalPosition) bool { return m.disk == old.self.disk })
		}
	}
}

// readJournalPositions reads the journal on a disk. It returns a Host that contains only the journal's own position and
// runs, and the positions that it has recorded for other servers.
func (w *world) readJournalPositions(disk *vfs.Mem) (*Host, error) {
	j, err := journal.Open(w.journalOptions(disk))
	if err != nil {
		return nil, err
	}
	h := &Host{self: journalPosition{seq: j.SyncedSeq()}}
	own, oerr := j.Create(diskLogName)
	others, herr := j.Create(peerPositionsLogName)
	if err := errors.Join(oerr, herr); err != nil {
		return nil, err
	}
	if len(own.State()) == 0 {
		return h, nil // no server has ever run on this disk
	}
	return h, errors.Join(h.readIdentity(own.State()), h.readPeerPositions(others.State()))
}

// restoreBackup replaces a server's disk with its backup. It does so only if the other servers have persisted a journal
// position for that disk that is later than the backup, because the restore could not be detected otherwise.
func (w *world) restoreBackup(s *server) error {
	if s.backup == nil || !w.healthy() {
		return nil
	}
	old, err := w.readJournalPositions(s.backup.disk.Clone())
	if err != nil {
		return err
	}
	for _, o := range w.servers {
		if o == s || !slices.ContainsFunc(w.desiredServers[:], func(want []string) bool { return slices.Contains(want, o.name) }) {
			continue // it has no vote
		}
		other, err := w.readJournalPositions(o.disk.Crash(w.rng))
		if err != nil {
			return err
		}
		i := slices.IndexFunc(other.peerPositions, func(m journalPosition) bool { return m.disk == old.self.disk })
		if i < 0 || old.journalContainsPosition(other.peerPositions[i]) {
			return nil
		}
	}
	w.stats.oldDisks++
	w.logf("%s gets an old disk", s.name)
	w.stop(s, false)
	s.disk, s.diskReverted = s.backup.disk.Clone(), true
	for i := range s.machines {
		w.newMachine(s, i, s.backup.machines[i])
	}
	return nil
}

func (w *world) takeBackup(s *server) {
	s.backup = &backup{disk: s.disk.Clone()}
	for i, m := range s.machines {
		if m != nil {
			s.backup.machines[i] = m.committedState
		}
	}
}

// work calls ProcessReadyGroups on a server, and handles the groups that have ended.
func (w *world) work(s *server) error {
	if s.host == nil {
		return nil
	}
	if b := s.host.ProcessReadyGroups(); b != nil {
		s.batch = b
	}
	if err := s.host.Err(); errors.Is(err, ErrJournalReverted) {
		// The server rejoins as a new member, with an empty journal.
		w.stop(s, false)
		s.machines, s.diskReverted = [simGroups]*stateMachine{}, false
		_, err := journal.Quarantine(s.disk, "journal")
		return err
	} else if err != nil {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	for i, m := range s.machines {
		if m != nil && m.endErr != nil {
			if !errors.Is(m.endErr, ErrRemoved) {
				return fmt.Errorf("%s: group %d has ended: %w", s.name, i, m.endErr)
			}
			s.machines[i] = nil
		}
	}
	return nil
}

// publish proposes an entry, if the server leads.
func (w *world) publish(s *server) error {
	err := w.propose(s, w.rng.IntN(simGroups))
	if errors.Is(err, ErrNotLeader) || errors.Is(err, ErrTooManyUncommitted) || errors.Is(err, ErrTransferring) {
		return nil
	}
	return err
}

func (w *world) propose(s *server, i int) error {
	g := s.host.Group(groupName(i))
	if g == nil {
		return ErrNotLeader
	}
	return g.Propose(func(index uint64) []byte { return w.applyNewEntry(s, i, index) })
}

// applyNewEntry makes up an entry for group i, and applies it on s.
func (w *world) applyNewEntry(s *server, i int, index uint64) []byte {
	m := s.machines[i]
	entry := fmt.Appendf(nil, "%d by %s, %d", index, s.name, w.rng.IntN(1000))
	entry = append(entry, make([]byte, w.rng.IntN(200))...)
	before := m.committedState.sum
	if n := len(m.uncommitted); n > 0 {
		before = m.uncommitted[n-1].sum
	}
	m.uncommitted = append(m.uncommitted, machineState{index, before.add(entry)})
	return entry
}

// read starts a read on a server that believes it is the leader.
func (w *world) read(s *server, i int) {
	g, m := s.host.Group(groupName(i)), s.machines[i]
	if g == nil {
		return
	}
	request, err := g.ReadIndex()
	if err != nil {
		return
	}
	r := pendingRead{request: request, appliedIndex: m.committedState.applied}
	for _, index := range m.history.lastAckedByTerm {
		r.ackedIndex = max(r.ackedIndex, index)
	}
	m.reads = append(m.reads, r)
	if w.plantedDefect == readsWithoutReadIndex {
		m.ReadIndexConfirmed(request)
	}
}

// sync puts the state machines on disk, and compacts the log.
func (w *world) sync(s *server) error {
	for i, m := range s.machines {
		g := s.host.Group(groupName(i))
		if m == nil || g == nil || g.catchUp.needed {
			continue
		}
		if w.plantedDefect != compactsTooMuch {
			m.onDisk = m.committedState
		}
		if w.rng.IntN(2) == 0 {
			if err := g.CompactLog(m.committedState.applied); err != nil {
				return err
			}
		}
	}
	return nil
}

// deliver delivers the next frame of a random link.
func (w *world) deliver(n int) error {
	s := w.servers[n]
	from := w.rng.IntN(simServers)
	if len(w.links[from][n]) == 0 {
		return nil
	}
	frame := w.links[from][n][0]
	w.links[from][n] = w.links[from][n][1:]
	if w.partitioned[from][n] {
		return nil
	}
	return s.host.Receive(w.servers[from].name, frame)
}

func (w *world) step() error {
	n := w.rng.IntN(simServers)
	s := w.servers[n]
	if s.pausedSteps > 0 && !w.faultsPaused {
		s.pausedSteps--
		return nil
	}
	if s.host == nil {
		if w.faultsPaused || w.rng.IntN(100) == 0 {
			return w.start(n)
		}
		return nil
	}
	var err error
	switch k := w.rng.IntN(1000); {
	case k < 40:
		s.host.Tick()
	case k < 700:
		err = w.deliver(n)
	case k < 850:
		if b := s.batch; b != nil {
			s.batch = nil
			s.host.FinishWrite(b, b.Write())
		}
	case k < 930:
		if !w.faultsPaused {
			err = w.publish(s)
		}
		if !w.faultsPaused && k%8 == 0 {
			w.read(s, k/8%simGroups)
		}
	case k < 940:
		err = w.sync(s)
	case k < 941:
		err = s.host.opt.Journal.Maintain()
	case k < 950:
		for _, g := range slices.Clone(s.host.groups) {
			g.RetryStateMachineCalls()
		}
	case w.faultsPaused:
	case k < 954:
		if w.rng.IntN(4) == 0 {
			err = w.injectFault(n)
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	return w.work(s)
}

// injectFault injects a random fault.
func (w *world) injectFault(n int) error {
	s := w.servers[n]
	k := w.rng.IntN(100)
	if w.plantedDefect == keepsMemberIDs && w.rng.IntN(3) == 0 {
		k = 56 // lose the disk more often, because that triggers the defect
	}
	switch {
	case k < 8:
		w.stats.kills++
		w.stop(s, false)
	case k < 14:
		if w.acksBeforeSync && !w.healthy() {
			return nil // this server may have the only copy of an acknowledged entry
		}
		if w.acksBeforeSync && w.rng.IntN(3) == 0 { // it shuts down cleanly first
			if err := s.host.RecordCleanShutdown(); err != nil {
				return err
			}
		}
		w.stats.powerCuts++
		w.stop(s, true)
	case k < 16:
		w.stats.blackouts++
		for _, o := range w.servers {
			if o.host != nil {
				w.stop(o, true)
			}
		}
		for _, t := range w.histories {
			t.lossAllowed = w.acksBeforeSync
		}
	case k < 36: // cut or restore a link, in one or both directions
		to := w.rng.IntN(simServers)
		w.partitioned[n][to] = !w.partitioned[n][to]
		if w.rng.IntN(2) == 0 {
			w.partitioned[to][n] = w.partitioned[n][to]
		}
	case k < 50:
		w.partitioned = [simServers][simServers]bool{}
	case k < 56:
		w.stats.pauses++
		s.pausedSteps = w.rng.IntN(2000)
	case k < 60:
		w.loseDisk(s)
	case k < 70:
		w.takeBackup(s)
	case k < 78:
		return w.restoreBackup(s)
	case k < 84:
		w.stats.moves++
		w.chooseDesiredServers(w.rng.IntN(simGroups))
	case k < 90:
		if g := s.host.Group(groupName(w.rng.IntN(simGroups))); g != nil {
			_ = g.TransferLeadership("") // without a successor it keeps leading
		}
	case k < 94:
		s.host.MarkUnreachable(w.servers[w.rng.IntN(simServers)].name)
	}
	return nil
}

// chooseDesiredServers chooses three random servers as the desired servers of group i. It does nothing unless all
// groups are healthy.
func (w *world) chooseDesiredServers(i int) {
	if !w.healthy() {
		return
	}
	w.desiredServers[i] = nil
	for _, n := range w.rng.Perm(simServers)[:3] {
		w.desiredServers[i] = append(w.desiredServers[i], w.servers[n].name)
	}
}

// applyDesiredServers passes each group's desired servers to all its replicas, as the meta group does.
func (w *world) applyDesiredServers() {
	for _, s := range w.servers {
		for i := range simGroups {
			if s.host == nil {
				continue
			}
			if g := s.host.Group(groupName(i)); g != nil && !slices.Equal(g.desiredServers, w.desiredServers[i]) {
				g.SetDesiredServers(w.desiredServers[i])
			}
		}
	}
}

// hasConverged reports whether all groups have quiesced with equal replicas.
func (w *world) hasConverged() bool {
	if !w.healthy() || slices.ContainsFunc(w.servers, func(s *server) bool { return s.host == nil }) {
		return false
	}
	for i, want := range w.desiredServers {
		for _, s := range w.servers {
			g := s.host.Group(groupName(i))
			if !slices.Contains(want, s.name) {
				if g != nil {
					return false
				}
				continue
			}
			if !g.quiesced || s.machines[i].committedState.sum != w.histories[i].checksumAt(w.histories[i].lastIndex()) {
				return false
			}
		}
	}
	return true
}

// String describes the state of every member.
func (w *world) String() string {
	var b strings.Builder
	for _, s := range w.servers {
		for i := range simGroups {
			if s.host == nil {
				fmt.Fprintf(&b, "\n%s is down", s.name)
				break
			}
			g := s.host.Group(groupName(i))
			if g == nil {
				fmt.Fprintf(&b, "\n%s %s: none", s.name, groupName(i))
				continue
			}
			st := g.node.Status()
			fmt.Fprintf(&b,
				"\n%s %s: member %d, %v, term %d, leader %d, leads %v, quiesced %v; log %d to %d, commit %d, applied %d, "+
					"state machine %d; want %v, members %v; %+v; recovery %+v",
				s.name, g.name, g.id, st.RaftState, st.GetTerm(), st.Lead, g.leads, g.quiesced, g.log.LastCompacted().Index,
				g.lastIndex, st.GetCommit(), g.applied,
				g.stateMachineIndex, g.desiredServers, g.members.list, g.catchUp, g.recovery)
		}
	}
	return b.String()
}

// newWorld starts all servers, and bootstraps the groups.
func newWorld(seed uint64, plant defect, forgets bool) (*world, error) {
	w := &world{rng: rand.New(rand.NewPCG(seed, 3)), plantedDefect: plant, acksBeforeSync: forgets, faultsPaused: true, splitLimits: defaultSplitLimits}
	for i := range simServers {
		w.servers = append(w.servers, &server{name: fmt.Sprint("N", i+1), disk: vfs.NewMem()})
	}
	for i := range w.histories {
		w.histories[i] = &commitHistory{name: groupName(i), lastAckedByTerm: map[uint64]uint64{}}
		for _, s := range w.servers[:3] {
			w.desiredServers[i] = append(w.desiredServers[i], s.name)
		}
	}
	for i := range w.servers {
		if err := w.start(i); err != nil {
			return w, err
		}
	}
	for i := range simGroups {
		if _, err := w.servers[i].host.Bootstrap(groupName(i), w.newMachine(w.servers[i], i, machineState{})); err != nil {
			return w, err
		}
	}
	return w, nil
}

// simulate runs the simulation for one seed. Faults begin once the groups have all their members, and end after the
// given number of steps. The groups must then converge and quiesce.
func simulate(seed uint64, steps int, plant defect, forgets bool) (*world, error) {
	w, err := newWorld(seed, plant, forgets)
	if err != nil {
		return w, err
	}
	return w, w.run(steps)
}

func (w *world) run(steps int) error {
	w.slowMachines = true
	for n := 0; n < steps || !w.hasConverged(); n++ {
		if w.faultsPaused && w.healthy() && n < steps {
			w.faultsPaused = false
		}
		if n == steps {
			w.faultsPaused, w.partitioned = true, [simServers][simServers]bool{}
		}
		if n > steps+300_000 {
			return fmt.Errorf("does not settle:%s", w)
		}
		if n%50 == 0 {
			w.applyDesiredServers()
		}
		w.steps = n
		if err := w.step(); err != nil {
			return fmt.Errorf("step %d: %w", n, err)
		}
		if len(w.errs) > 0 {
			return fmt.Errorf("step %d: %w", n, w.errs[0])
		}
	}
	return w.verify()
}

// verify checks that everything acknowledged is in all replicas.
func (w *world) verify() error {
	for i, want := range w.desiredServers {
		t := w.histories[i]
		for _, index := range t.lastAckedByTerm {
			if index > t.lastIndex() {
				return fmt.Errorf("entry %d was acknowledged, and %s ends at %d", index, t.name, t.lastIndex())
			}
		}
		for _, s := range w.servers {
			if slices.Contains(want, s.name) && s.machines[i].committedState.sum != t.checksumAt(t.lastIndex()) {
				return fmt.Errorf("%s: %s has %v in the end, want %v", s.name, t.name, s.machines[i].committedState, t.checksumAt(t.lastIndex()))
			}
		}
	}
	return nil
}

// Whatever happens to servers, disks and the network, no acknowledged entry is lost, all replicas converge, and idle
// groups quiesce. [JC-44] [JC-80] [JC-97]
func TestNothingAcknowledgedIsLost(t *testing.T) {
	from, to := testutil.SeedRange(20)
	runSeeds(t, from, to, false)
}

// Even if entries are acknowledged before they are synced, a power loss on a single server loses nothing. If all
// servers lose power at once, they agree on the entries that remain.
func TestPowerLossWithUnsyncedAcks(t *testing.T) {
	from, to := testutil.SeedRange(10)
	runSeeds(t, from, to, true)
}

func runSeeds(t *testing.T, from, to uint64, forgets bool) {
	t.Helper()
	seeds := []uint64{}
	for seed := from; seed < to; seed++ {
		seeds = append(seeds, seed)
	}
	if from == 0 && to == 20 && !forgets { // regression seeds: each found a bug that thousands of other seeds missed
		seeds = append(seeds, 50013279, 50020272, 50034191, 50019328, 64044245, 71022395)
	} else if from == 0 && to == 10 && forgets {
		seeds = append(seeds, 64026151)
	}
	total := &world{}
	for _, seed := range seeds {
		cryptotest.SetGlobalRandom(t, seed) // etcd/raft takes its election timeouts from crypto/rand
		w, err := simulate(seed, simSteps, noDefect, forgets)
		if err != nil {
			t.Fatalf("seed %d: %v (MIDGE_SEED=%d tells how it came to this)%s", seed, err, seed, strings.Join(w.log, ""))
		}
		a, b := &total.stats, &w.stats
		a.acked = a.acked + b.acked
		a.leaders = a.leaders + b.leaders
		a.rolledBack = a.rolledBack + b.rolledBack
		a.installed = a.installed + b.installed
		a.kills = a.kills + b.kills
		a.powerCuts = a.powerCuts + b.powerCuts
		a.blackouts = a.blackouts + b.blackouts
		a.pauses = a.pauses + b.pauses
		a.lostDisks = a.lostDisks + b.lostDisks
		a.oldDisks = a.oldDisks + b.oldDisks
		a.moves = a.moves + b.moves
		a.reads = a.reads + b.reads
	}
	t.Logf("seeds %d to %d: %+v", from, to-1, total.stats)
}

// This test checks the simulation itself: it must detect each of these deliberate defects within a few seeds.
func TestPlantedDefectsAreFound(t *testing.T) {
	if testing.Short() {
		t.Skip("takes a while with the race detector")
	}
	for _, x := range []struct {
		plant defect
		what  string
	}{
		{syncDoesNothing, "a disk that has not synced what it says"},
		{keepsUncommitted, "a former leader that keeps what was not committed"},
		{readsWithoutReadIndex, "a former leader that serves reads"},
		{compactsTooMuch, "a log that is compacted before the state machine is on disk"},
		{keepsMemberIDs, "a server that has lost its disk, and votes as who it was"},
		{votesWhileRecovering, "a server that has lost power, and votes for whoever has more than is left to it"},
	} {
		err := error(nil)
		seed := uint64(0)
		for ; seed < 60 && err == nil; seed++ {
			cryptotest.SetGlobalRandom(t, seed)
			_, err = simulate(seed, simSteps, x.plant, x.plant == votesWhileRecovering)
		}
		if err == nil {
			t.Errorf("%s was not found", x.what)
			continue
		}
		first, _, _ := strings.Cut(err.Error(), "\n")
		t.Logf("%s: found with seed %d: %s", x.what, seed-1, first)
	}
}

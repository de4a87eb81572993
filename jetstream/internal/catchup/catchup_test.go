package catchup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"

	"github.com/midge-nats/midge/internal/store/storetest"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// world simulates a stream that is replicated on three servers. It runs on one goroutine, and a seeded random generator
// chooses each step.
type world struct {
	rng          *rand.Rand
	servers      [replicas]*server
	links        [replicas][replicas][][]byte // frames in transit, indexed by sender and then by receiver
	partitioned  [replicas][replicas]bool
	faultsPaused bool
	leaderBusy   bool  // the leader is too busy to serve snapshots
	err          error // the first error that a state machine found

	proposals []*storetest.Model // the expected content of the stream after each proposal of any leader
	committed []committedTurn    // in order of log index

	// damagedServer is the server whose disk damages files of the stream, nil for none.
	damagedServer    *server
	damageAllFiles   bool  // damage checkpoints and indexes as well as segments
	lastStoreFailure error // the last error with which the damaged server's store failed

	snapshotsInstalled, snapshotsFromFollowers, turnsRolledBack, serverStops, filesDamaged, piecesFetched int
}

const replicas = 3

// committedTurn is a proposal that was committed at an index.
type committedTurn struct{ index, proposal uint64 }

type server struct {
	world   *world
	index   int
	name    string
	disk    *vfs.Mem
	host    *raft.Host
	batch   *raft.Batch
	machine *machine
}

// Send implements [raft.Transport].
func (s *server) Send(to string, frame []byte) {
	for i, o := range s.world.servers {
		if o.name == to && !s.world.partitioned[s.index][i] {
			s.world.links[s.index][i] = append(s.world.links[s.index][i], slices.Clone(frame))
		}
	}
}

// machine is a replica of the stream. It implements [raft.StateMachine].
type machine struct {
	world    *world
	store    *file.Store
	sender   SnapshotSender
	receiver SnapshotReceiver

	runner           *storetest.Runner // makes random changes; nil unless this replica leads
	uncommitted      []uint64          // this leader's uncommitted proposals, as indexes into world.proposals
	hasStagedChanges bool              // the store has changes that have not been proposed yet
	// comparableFromIndex is the log index from which the store can be compared with the model. Before that index, an
	// installed snapshot may already include the removals of later entries.
	comparableFromIndex uint64
	failed              bool
}

// lastCommittedIndex returns the last index that any replica has applied.
func (w *world) lastCommittedIndex() uint64 {
	if len(w.committed) == 0 {
		return 0
	}
	return w.committed[len(w.committed)-1].index
}

// modelAt returns the stream as of an index.
func (w *world) modelAt(index uint64) *storetest.Model {
	for i := len(w.committed) - 1; i >= 0; i-- {
		if w.committed[i].index <= index {
			return w.proposals[w.committed[i].proposal].Clone()
		}
	}
	return storetest.NewModel(1, store.FileMsgBytes)
}

// recordError records err, if it is not nil, as the error of the simulation. A failed store on the damaged server is
// expected, and only makes that server restart.
func (m *machine) recordError(err error) {
	if d := m.world.damagedServer; err != nil && d != nil && d.machine == m && errors.Is(errors.Join(err, m.store.Sync()), store.ErrFailed) {
		m.failed, m.world.lastStoreFailure = true, err // step restarts the server
		return
	}
	if err != nil && m.world.err == nil {
		m.world.err = err
	}
}

// recordCommit records that a proposal was committed at index, and checks that no other replica has a different
// proposal at that index.
func (m *machine) recordCommit(index, proposal uint64) {
	w := m.world
	if index > w.lastCommittedIndex() {
		w.committed = append(w.committed, committedTurn{index, proposal})
	}
	for i := len(w.committed) - 1; i >= 0 && w.committed[i].index >= index; i-- {
		if w.committed[i].index == index && w.committed[i].proposal != proposal {
			m.recordError(fmt.Errorf("entry %d is turn %d here, and %d elsewhere", index, proposal, w.committed[i].proposal))
		}
	}
}

func (m *machine) compareWithModel() {
	at := m.store.State().Applied
	if m.failed || at == 0 || at < m.comparableFromIndex || len(m.uncommitted) > 0 || m.hasStagedChanges {
		return
	}
	if d := m.world.damagedServer; d != nil && d.machine == m && !m.repair(m.world.modelAt(at)) {
		return
	}
	if err := m.world.modelAt(at).Check(m.store); err != nil {
		m.recordError(fmt.Errorf("after entry %d: %w", at, err))
	}
}

// repair reads all messages of the damaged replica, lets it repair itself from the other replicas, and reports whether
// it is then intact.
func (m *machine) repair(model *storetest.Model) bool {
	err := m.readAll(model)
	for more := true; more && err == nil; {
		more, err = m.store.Maintain(0)
	}
	if err == nil { // read again: messages that were in memory before may now come from the disk
		err = m.readAll(model)
	}
	if errors.Is(err, store.ErrReplicasUnavailable) {
		return false
	}
	m.recordError(err)
	return m.store.State().Lost.Count == 0
}

// readAll reads a damaged replica as a consumer does. Every message of the model must be readable, unless the other
// replicas have removed it in the meantime.
func (m *machine) readAll(model *storetest.Model) error {
	s, later := m.store, map[uint64]bool{}
	for _, x := range m.world.modelAt(m.world.lastCommittedIndex()).Msgs {
		later[x.Seq] = true
	}
	if st := s.State(); st.Messages != uint64(len(model.Msgs)) {
		return fmt.Errorf("it counts %d messages, want %d", st.Messages, len(model.Msgs))
	}
	var r store.Record
	for _, want := range model.Msgs {
		from := want.Seq
		if !later[from] {
			_ = s.Load(from, &r) // read only so that the store detects any damage
			continue
		}
		seq, err := s.Next(nil, from, &r)
		if err != nil || seq != want.Seq || string(r.Payload) != want.Payload || string(r.Subject) != want.Subject || r.Time != want.Time || r.TTL != want.TTL {
			return fmt.Errorf("message %d is %d, %q: %w", want.Seq, seq, r.Payload, err)
		}
	}
	return nil
}

// damageRandomFile damages one of the stream's files on a server. It either flips a few bits or truncates the file.
func (s *server) damageRandomFile() {
	var names []string
	for _, name := range s.disk.Files() {
		if strings.HasPrefix(name, "stream/") && (strings.HasSuffix(name, ".seg") || s.world.damageAllFiles) && len(s.disk.Bytes(name)) > 0 {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return
	}
	rng := s.world.rng
	name := names[rng.IntN(len(names))]
	b := s.disk.Bytes(name)
	s.world.filesDamaged++
	switch rng.IntN(10) {
	case 0:
		s.disk.Cut(name, int64(rng.IntN(len(b))))
	default:
		for range 1 + rng.IntN(3) {
			b[rng.IntN(len(b))] ^= 1 << rng.IntN(8)
		}
	}
}

// isIntact reports whether no replica is damaged any more.
func (w *world) isIntact() bool {
	return w.damagedServer == nil || (w.damagedServer.machine.repair(w.modelAt(w.lastCommittedIndex())) && !w.damagedServer.machine.failed)
}

func (m *machine) Applied() uint64 { return m.store.State().Applied }

func (m *machine) Apply(index uint64, entry []byte) error {
	m.recordCommit(index, binary.LittleEndian.Uint64(entry))
	if err := m.store.Apply(index, entry[8:], func(*store.Record) {}); err != nil {
		return err
	}
	m.compareWithModel()
	return nil
}

func (m *machine) Committed(index uint64) error {
	proposal := m.uncommitted[0]
	m.uncommitted = m.uncommitted[1:]
	m.recordCommit(index, proposal)
	if err := m.store.WriteCommitted(index); err != nil {
		return err
	}
	m.compareWithModel()
	return nil
}

func (m *machine) Lead(uint64) {
	model := m.world.modelAt(m.store.State().Applied)
	m.runner = storetest.NewRunner(m.world.rng.Uint64(), m.store, model)
	m.runner.Clock = max(m.runner.Clock, model.LastTime)
	m.recordError(m.store.SetLimits(model.Limits))
}

func (m *machine) Follow(string) {
	m.world.turnsRolledBack += len(m.uncommitted)
	m.runner = nil
	m.uncommitted = nil
	m.hasStagedChanges = false
	m.recordError(m.store.Rollback())
	m.compareWithModel()
}

func (m *machine) Snapshot(index uint64, ask []byte) ([]byte, error) {
	if m.world.leaderBusy && m.runner != nil {
		return nil, store.ErrUncommitted
	}
	return m.sender.Snapshot(m.store, index, ask)
}

func (m *machine) InstallSnapshot(index uint64, part []byte, first bool) ([]byte, error) {
	ask, err := m.receiver.InstallSnapshot(m.store, index, part, first, func(*store.Record) {})
	if ask == nil && err == nil {
		m.world.snapshotsInstalled++
		if m.world.leaderBusy {
			m.world.snapshotsFromFollowers++
		}
		m.comparableFromIndex = m.world.lastCommittedIndex()
	}
	return ask, err
}

func (m *machine) GroupEnded(err error) { m.recordError(fmt.Errorf("the group has ended: %w", err)) }

// proposeRandomChange makes a random change on a leader and proposes it.
func (s *server) proposeRandomChange(g *raft.Group) error {
	m := s.machine
	if m.runner == nil || len(m.uncommitted) > 2 {
		return nil
	}
	damaged := s == s.world.damagedServer && !m.repair(m.runner.Model)
	if damaged && !m.hasStagedChanges { // make no changes: the store can only estimate the sizes of damaged messages
		return nil
	}
	m.hasStagedChanges = true
	for range 1 + s.world.rng.IntN(3) {
		if s.world.faultsPaused || damaged { // propose only the staged changes, which repairs have to wait for
			break
		}
		err := m.runner.Step()
		if st, want := m.store.State(), m.runner.Model.Totals(); s == s.world.damagedServer && (st.Messages != want.Messages || st.Bytes != want.Bytes) {
			return store.ErrUncommitted // a limit removed messages based on the estimated size of newly found damage
		}
		if err != nil {
			return err
		}
	}
	var err error
	perr := g.Propose(func(index uint64) (changes []byte) {
		changes, err = m.store.Changes(index)
		m.hasStagedChanges = false
		if err != nil || changes == nil {
			return nil
		}
		proposal := uint64(len(s.world.proposals))
		m.uncommitted = append(m.uncommitted, proposal)
		s.world.proposals = append(s.world.proposals, m.runner.Model.Clone())
		return append(binary.LittleEndian.AppendUint64(nil, proposal), changes...)
	})
	return errors.Join(err, perr)
}

const group = "ORDERS"

var _ [raft.MaxPartBytes - maxPieceBytes]struct{} // compile-time check that a piece fits into a Raft snapshot part

// newMachine opens the replica on a server's disk.
func (s *server) newMachine() (*machine, error) {
	st, err := file.Open(file.Options{
		FS: s.disk, Dir: "stream", Identity: 7, Sync: file.SyncInterval, Replicated: true,
		SegmentBytes: 16 << 10, TailBytes: 2048, CacheBytes: 1, CheckpointBytes: 60_000, Compress: s.index == 1,
	})
	if err != nil {
		return nil, err
	}
	if d := st.Recovery().Damage; len(d) > 0 && s.world.damagedServer != s {
		return nil, fmt.Errorf("damage: %v", d)
	}
	st.SetRepairSource(s.fetcher().Fetch)
	unsure := uint64(0)
	if s.machine != nil {
		unsure = s.machine.comparableFromIndex
	}
	if s == s.world.damagedServer { // its applied index may be older than removals that a compaction has already made
		unsure = s.world.lastCommittedIndex()
	}
	s.machine = &machine{world: s.world, store: st, comparableFromIndex: unsure}
	s.machine.compareWithModel()
	return s.machine, nil
}

// fetcher returns a MessageFetcher that reads messages directly from the stores of the other reachable replicas.
func (s *server) fetcher() *MessageFetcher {
	return &MessageFetcher{
		Group: group,
		Servers: func() (list []string, _ error) {
			for _, o := range s.world.servers {
				if o != s {
					list = append(list, o.name)
				}
			}
			return list, nil
		},
		SendRequest: func(name string, q *Request, a *Response) error {
			for i, o := range s.world.servers {
				if o.name == name && o.host != nil && !s.world.partitioned[s.index][i] {
					*a = *ServeMessageRequest(o.machine.store, q)
					s.world.piecesFetched += min(1, len(a.Piece))
					return nil
				}
			}
			return errors.New("it does not respond")
		},
	}
}

// start starts a server on what is on its disk.
func (s *server) start() error {
	j, err := journal.Open(journal.Options{
		Store:       file.Options{FS: s.disk, Dir: "journal", SegmentBytes: 16 << 10, TailBytes: 2048, CacheBytes: 1, CheckpointBytes: 60_000},
		RecentBytes: 4000,
	})
	if err != nil {
		return err
	}
	m, err := s.newMachine()
	if err != nil {
		return err
	}
	s.host, err = raft.Open(raft.Options{Server: s.name, Journal: j, Transport: s, Join: func(string) raft.StateMachine { return m }})
	if err != nil || len(s.host.SavedGroups()) == 0 {
		return err
	}
	_, err = s.host.RestartGroup(group, m)
	return err
}

// stop simulates kill -9 or, if power is set, a power loss.
func (s *server) stop(power bool) {
	w := s.world
	w.serverStops++
	if power {
		s.disk = s.disk.Crash(w.rng)
	} else {
		s.disk = s.disk.Kill()
	}
	s.host, s.batch = nil, nil
	for i := range w.servers {
		w.links[s.index][i], w.links[i][s.index] = nil, nil
	}
}

// step performs one random action on a random server.
func (w *world) step() error {
	s := w.servers[w.rng.IntN(replicas)]
	if s.host == nil {
		if w.faultsPaused || w.rng.IntN(100) == 0 {
			return s.start()
		}
		return nil
	}
	if s.machine.failed {
		s.stop(false)
		return nil
	}
	g := s.host.Group(group)
	var err error
	switch k := w.rng.IntN(1000); {
	case k < 40:
		s.host.Tick()
	case k < 700:
		from := w.rng.IntN(replicas)
		if q := w.links[from][s.index]; len(q) > 0 {
			w.links[from][s.index] = q[1:]
			err = s.host.Receive(w.servers[from].name, q[0])
		}
	case k < 850:
		if b := s.batch; b != nil {
			s.batch = nil
			s.host.FinishWrite(b, b.Write())
		}
	case k < 900:
		if g != nil && g.IsLeader() && (!w.faultsPaused || s.machine.hasStagedChanges) {
			err = s.proposeRandomChange(g)
		}
	case k < 920: // compact the log up to the entry that the store has applied
		if g != nil && len(s.machine.uncommitted) == 0 {
			err = s.machine.store.Sync()
			if err == nil {
				err = g.CompactLog(s.machine.store.State().Applied)
			}
		}
	case k < 925:
		_, merr := s.machine.store.Maintain(0)
		s.machine.recordError(merr)
	case k < 930 && !w.faultsPaused:
		w.injectFault(s)
		return nil
	}
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrTooManyUncommitted), errors.Is(err, raft.ErrTransferring):
		err = nil
	case errors.Is(err, store.ErrUncommitted), // the model has the change, the store does not
		s == w.damagedServer && errors.Is(err, store.ErrFailed): // once reopened, the store ends before the damage
		s.stop(false)
		return nil
	}
	if err == nil {
		err = s.host.Err()
	}
	if b := s.host.ProcessReadyGroups(); b != nil {
		s.batch = b
	}
	return err
}

func (w *world) injectFault(s *server) {
	switch k := w.rng.IntN(30); {
	case k == 0:
		s.stop(false)
	case k == 1:
		s.stop(true)
	case k < 6:
		to := w.rng.IntN(replicas)
		w.partitioned[s.index][to] = !w.partitioned[s.index][to]
		w.partitioned[to][s.index] = w.partitioned[s.index][to]
	case k < 9:
		w.partitioned = [replicas][replicas]bool{}
	case k == 9:
		if g := s.host.Group(group); g != nil {
			_ = g.TransferLeadership("") // without a successor it keeps leading
		}
	case k < 20 && s == w.damagedServer:
		g := s.host.Group(group)
		if g != nil && !slices.ContainsFunc(g.Members(), func(m raft.Member) bool { return m.Role&raft.Voter == 0 }) {
			s.damageRandomFile() // all members are voters, so the others have every committed entry
		}
	}
}

// String describes the state of every replica.
func (w *world) String() (text string) {
	for _, s := range w.servers {
		text += fmt.Sprintf("; %s: applied %d of %d, %d uncommitted",
			s.name, s.machine.store.State().Applied, w.lastCommittedIndex(), len(s.machine.uncommitted))
		if s.host != nil && s.host.Group(group) != nil {
			text += fmt.Sprintf(", leader %q, members %v", s.host.Group(group).Leader(), s.host.Group(group).Members())
		}
	}
	return text
}

// hasConverged reports whether all servers are running members, have applied every committed entry, and have no
// uncommitted changes.
func (w *world) hasConverged() bool {
	for _, s := range w.servers {
		if s.host == nil || s.host.Group(group) == nil || len(s.host.Group(group).Members()) != replicas ||
			s.machine.store.State().Applied < w.lastCommittedIndex() || len(s.machine.uncommitted) > 0 || s.machine.hasStagedChanges {
			return false
		}
	}
	return true
}

// simulate runs the simulation for one seed. It begins to inject faults once the group has three replicas.
func simulate(seed uint64, steps int, busy, damaged bool) (*world, error) {
	w := &world{rng: rand.New(rand.NewPCG(seed, 4)), faultsPaused: true}
	names := []string{}
	for i := range w.servers {
		w.servers[i] = &server{world: w, index: i, name: fmt.Sprint("N", i+1), disk: vfs.NewMem()}
		names = append(names, w.servers[i].name)
	}
	if damaged {
		w.damagedServer, w.damageAllFiles = w.servers[seed%replicas], seed%2 == 0
	}
	for _, s := range w.servers {
		if err := s.start(); err != nil {
			return w, err
		}
	}
	if _, err := w.servers[0].host.Bootstrap(group, w.servers[0].machine); err != nil {
		return w, err
	}
	for n := 0; n < steps || !w.hasConverged() || !w.isIntact(); n++ {
		switch {
		case n == steps:
			w.faultsPaused = true
			w.leaderBusy = false
			w.partitioned = [replicas][replicas]bool{}
		case n > steps+500_000:
			return w, fmt.Errorf("it does not settle: %v%s", w.lastStoreFailure, w)
		case w.faultsPaused && n < steps && w.hasConverged():
			w.faultsPaused, w.leaderBusy = false, busy
		}
		if n%50 == 0 {
			for _, s := range w.servers {
				if s.host != nil && s.host.Group(group) != nil {
					s.host.Group(group).SetDesiredServers(names)
				}
			}
		}
		if err := errors.Join(w.step(), w.err); err != nil {
			return w, fmt.Errorf("step %d: %w", n, err)
		}
	}
	for _, s := range w.servers {
		s.machine.store.SetRepairSource(nil) // check only what is on the server's own disk
		if err := w.modelAt(w.lastCommittedIndex()).Check(s.machine.store); err != nil {
			return w, fmt.Errorf("%s in the end: %w", s.name, err)
		}
	}
	return w, nil
}

// A stream's replicas stay equal on three servers that are killed, lose power and are partitioned, whether
// they catch up from the log or from a snapshot. [JC-44] [JC-80] [JC-97]
func TestReplicasStayEqual(t *testing.T) {
	from, to := testutil.SeedRange(4)
	var total world
	turns := 0
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed) // etcd/raft takes its election timeouts from crypto/rand
		w, err := simulate(seed, 30_000, seed%2 == 0, false)
		if err != nil {
			t.Fatalf("seed %d: %v (MIDGE_SEED=%d runs it alone)", seed, err, seed)
		}
		turns += len(w.committed)
		total.snapshotsInstalled, total.snapshotsFromFollowers = total.snapshotsInstalled+
			w.snapshotsInstalled, total.snapshotsFromFollowers+w.snapshotsFromFollowers
		total.turnsRolledBack, total.serverStops = total.turnsRolledBack+w.turnsRolledBack, total.serverStops+w.serverStops
	}
	t.Logf("seeds %d to %d: %d turns committed, %d rolled back; %d snapshots installed, %d of them from followers; %d stops",
		from, to-1, turns, total.turnsRolledBack, total.snapshotsInstalled, total.snapshotsFromFollowers, total.serverStops)
	if to-from >= 10 && total.snapshotsFromFollowers == 0 {
		t.Error("nobody got a snapshot while the leader was busy")
	}
}

// One of three disks keeps damaging the stream's files. Readers of that replica still get every message, and its totals
// match those of the other replicas, even while it leads. In the end the replica is intact on its own disk. [JC-114]
func TestDamagedReplicaIsRepaired(t *testing.T) {
	from, to := testutil.SeedRange(2)
	seeds := []uint64{}
	for seed := from; seed < to; seed++ {
		seeds = append(seeds, seed)
	}
	if from == 0 && to == 5 { // regression seeds: damaged messages were mistaken for removed, or miscounted
		seeds = append(seeds, 30, 96, 146, 291, 308, 5536)
	}
	flipped, fetched := 0, 0
	for _, seed := range seeds {
		cryptotest.SetGlobalRandom(t, seed)
		w, err := simulate(seed, 20_000, false, true)
		if err != nil {
			t.Fatalf("seed %d: %v (MIDGE_SEED=%d runs it alone)", seed, err, seed)
		}
		flipped, fetched = flipped+w.filesDamaged, fetched+w.piecesFetched
	}
	t.Logf("seeds %d to %d: %d files damaged, %d responses from other replicas", from, to-1, flipped, fetched)
	if to-from >= 5 && fetched == 0 {
		t.Error("nobody has asked another replica")
	}
}

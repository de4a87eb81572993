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

	"github.com/midge-nats/midge/internal/dev/testutil"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/store/storetest"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// world simulates a stream that is replicated on three servers. It runs on one goroutine, and a seeded random generator
// chooses each step.
type world struct {
	rng     *rand.Rand
	servers [replicas]*server
	links   [replicas][replicas][][]byte // frames in transit, indexed by sender and then by receiver
	cut     [replicas][replicas]bool
	calm    bool
	busy    bool  // the leader is too busy to serve snapshots
	err     error // the first error that a state machine found

	proposals []*storetest.Model // the expected content of the stream after each proposal of any leader
	committed []committedTurn    // in order of log index

	// damaged is the server whose disk damages files of the stream, nil for none.
	damaged *server
	all     bool  // damage checkpoints and indexes as well as segments
	failure error // the last error with which the damaged server's store failed

	installed, fromFollowers, rolledBack, stopped, flipped, fetched int
}

const replicas = 3

// committedTurn is a proposal that was committed at an index.
type committedTurn struct{ index, proposal uint64 }

type server struct {
	world   *world
	n       int
	name    string
	disk    *vfs.Mem
	host    *raft.Host
	batch   *raft.Batch
	machine *machine
}

// Send implements [raft.Transport].
func (s *server) Send(to string, frame []byte) {
	for i, o := range s.world.servers {
		if o.name == to && !s.world.cut[s.n][i] {
			s.world.links[s.n][i] = append(s.world.links[s.n][i], slices.Clone(frame))
		}
	}
}

// machine is a replica of the stream. It implements [raft.StateMachine].
type machine struct {
	world    *world
	store    *file.Store
	sender   Sender
	receiver Receiver

	runner      *storetest.Runner // makes random changes; nil unless this replica leads
	uncommitted []uint64          // this leader's uncommitted proposals, as indexes into world.proposals
	staged      bool              // the store has changes that have not been proposed yet
	// unsure is the log index from which the store can be compared with the model. Before that index, an installed
	// snapshot may already include the removals of later entries.
	unsure uint64
	failed bool
}

// top returns the last index that any replica has applied.
func (w *world) top() uint64 {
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

// problem records err, if it is not nil, as the error of the simulation. A failed store on the damaged server is
// expected, and only makes that server restart.
func (m *machine) problem(err error) {
	if d := m.world.damaged; err != nil && d != nil && d.machine == m && errors.Is(errors.Join(err, m.store.Sync()), store.ErrFailed) {
		m.failed, m.world.failure = true, err // step restarts the server
		return
	}
	if err != nil && m.world.err == nil {
		m.world.err = err
	}
}

// commit records that a proposal was committed at index, and checks that no other replica has a different proposal at
// that index.
func (m *machine) commit(index, proposal uint64) {
	w := m.world
	if index > w.top() {
		w.committed = append(w.committed, committedTurn{index, proposal})
	}
	for i := len(w.committed) - 1; i >= 0 && w.committed[i].index >= index; i-- {
		if w.committed[i].index == index && w.committed[i].proposal != proposal {
			m.problem(fmt.Errorf("entry %d is turn %d here, and %d elsewhere", index, proposal, w.committed[i].proposal))
		}
	}
}

func (m *machine) compare() {
	at := m.store.State().Applied
	if m.failed || at == 0 || at < m.unsure || len(m.uncommitted) > 0 || m.staged {
		return
	}
	if d := m.world.damaged; d != nil && d.machine == m && !m.repair(m.world.modelAt(at)) {
		return
	}
	if err := m.world.modelAt(at).Check(m.store); err != nil {
		m.problem(fmt.Errorf("after entry %d: %w", at, err))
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
	m.problem(err)
	return m.store.State().Lost.Count == 0
}

// readAll reads a damaged replica as a consumer does. Every message of the model must be readable, unless the other
// replicas have removed it in the meantime.
func (m *machine) readAll(model *storetest.Model) error {
	s, later := m.store, map[uint64]bool{}
	for _, x := range m.world.modelAt(m.world.top()).Msgs {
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

// flip damages one of the stream's files on a server. It either flips a few bits or truncates the file.
func (s *server) flip() {
	var names []string
	for _, name := range s.disk.Files() {
		if strings.HasPrefix(name, "stream/") && (strings.HasSuffix(name, ".seg") || s.world.all) && len(s.disk.Bytes(name)) > 0 {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return
	}
	rng := s.world.rng
	name := names[rng.IntN(len(names))]
	b := s.disk.Bytes(name)
	s.world.flipped++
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
	return w.damaged == nil || w.damaged.machine.repair(w.modelAt(w.top())) && !w.damaged.machine.failed
}

func (m *machine) Applied() uint64 { return m.store.State().Applied }

func (m *machine) Apply(index uint64, entry []byte) error {
	m.commit(index, binary.LittleEndian.Uint64(entry))
	if err := m.store.Apply(index, entry[8:], func(*store.Record) {}); err != nil {
		return err
	}
	m.compare()
	return nil
}

func (m *machine) Committed(index uint64) error {
	proposal := m.uncommitted[0]
	m.uncommitted = m.uncommitted[1:]
	m.commit(index, proposal)
	if err := m.store.WriteCommitted(index); err != nil {
		return err
	}
	m.compare()
	return nil
}

func (m *machine) Lead(uint64) {
	model := m.world.modelAt(m.store.State().Applied)
	m.runner = storetest.NewRunner(m.world.rng.Uint64(), m.store, model)
	m.runner.Clock = max(m.runner.Clock, model.LastTime)
	m.problem(m.store.SetLimits(model.Limits))
}

func (m *machine) Follow(string) {
	m.world.rolledBack += len(m.uncommitted)
	m.runner, m.uncommitted, m.staged = nil, nil, false
	m.problem(m.store.Rollback())
	m.compare()
}

func (m *machine) Snapshot(index uint64, ask []byte) ([]byte, error) {
	if m.world.busy && m.runner != nil {
		return nil, store.ErrUncommitted
	}
	return m.sender.Snapshot(m.store, index, ask)
}

func (m *machine) InstallSnapshot(index uint64, part []byte, first bool) ([]byte, error) {
	ask, err := m.receiver.InstallSnapshot(m.store, index, part, first, func(*store.Record) {})
	if ask == nil && err == nil {
		m.world.installed++
		if m.world.busy {
			m.world.fromFollowers++
		}
		m.unsure = m.world.top()
	}
	return ask, err
}

func (m *machine) End(err error) { m.problem(fmt.Errorf("the group has ended: %w", err)) }

// turn makes a random change on a leader and proposes it.
func (s *server) turn(g *raft.Group) error {
	m := s.machine
	if m.runner == nil || len(m.uncommitted) > 2 {
		return nil
	}
	damaged := s == s.world.damaged && !m.repair(m.runner.Model)
	if damaged && !m.staged { // make no changes: the store can only estimate the sizes of damaged messages
		return nil
	}
	m.staged = true
	for range 1 + s.world.rng.IntN(3) {
		if s.world.calm || damaged { // propose only the staged changes, which repairs have to wait for
			break
		}
		err := m.runner.Step()
		if st, want := m.store.State(), m.runner.Model.Totals(); s == s.world.damaged && (st.Messages != want.Messages || st.Bytes != want.Bytes) {
			return store.ErrUncommitted // a limit removed messages based on the estimated size of newly found damage
		}
		if err != nil {
			return err
		}
	}
	var err error
	perr := g.Propose(func(index uint64) (changes []byte) {
		changes, err = m.store.Changes(index)
		m.staged = false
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
		SegmentBytes: 16 << 10, TailBytes: 2048, CacheBytes: 1, CheckpointBytes: 60_000, Compress: s.n == 1,
	})
	if err != nil {
		return nil, err
	}
	if d := st.Recovery().Damage; len(d) > 0 && s.world.damaged != s {
		return nil, fmt.Errorf("damage: %v", d)
	}
	st.RepairFrom(s.fetcher().Fetch)
	unsure := uint64(0)
	if s.machine != nil {
		unsure = s.machine.unsure
	}
	if s == s.world.damaged { // its applied index may be older than removals that a compaction has already made
		unsure = s.world.top()
	}
	s.machine = &machine{world: s.world, store: st, unsure: unsure}
	s.machine.compare()
	return s.machine, nil
}

// fetcher returns a Fetcher that reads messages directly from the stores of the other reachable replicas.
func (s *server) fetcher() *Fetcher {
	return &Fetcher{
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
				if o.name == name && o.host != nil && !s.world.cut[s.n][i] {
					*a = *Serve(o.machine.store, q)
					s.world.fetched += min(1, len(a.Piece))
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
	_, err = s.host.Restart(group, m)
	return err
}

// stop simulates kill -9 or, if power is set, a power loss.
func (s *server) stop(power bool) {
	w := s.world
	w.stopped++
	if power {
		s.disk = s.disk.Crash(w.rng)
	} else {
		s.disk = s.disk.Kill()
	}
	s.host, s.batch = nil, nil
	for i := range w.servers {
		w.links[s.n][i], w.links[i][s.n] = nil, nil
	}
}

// step performs one random action on a random server.
func (w *world) step() error {
	s := w.servers[w.rng.IntN(replicas)]
	if s.host == nil {
		if w.calm || w.rng.IntN(100) == 0 {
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
		if q := w.links[from][s.n]; len(q) > 0 {
			w.links[from][s.n] = q[1:]
			err = s.host.Receive(w.servers[from].name, q[0])
		}
	case k < 850:
		if b := s.batch; b != nil {
			s.batch = nil
			s.host.FinishWrite(b, b.Write())
		}
	case k < 900:
		if g != nil && g.Leads() && (!w.calm || s.machine.staged) {
			err = s.turn(g)
		}
	case k < 920: // compact the log up to the entry that the store has applied
		if g != nil && len(s.machine.uncommitted) == 0 {
			if err = s.machine.store.Sync(); err == nil {
				err = g.CompactLog(s.machine.store.State().Applied)
			}
		}
	case k < 925:
		_, merr := s.machine.store.Maintain(0)
		s.machine.problem(merr)
	case k < 930 && !w.calm:
		w.injectFault(s)
		return nil
	}
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrTooManyUncommitted), errors.Is(err, raft.ErrTransferring):
		err = nil
	case errors.Is(err, store.ErrUncommitted), // the model has the change, the store does not
		s == w.damaged && errors.Is(err, store.ErrFailed): // once reopened, the store ends before the damage
		s.stop(false)
		return nil
	}
	if err == nil {
		err = s.host.Err()
	}
	if b := s.host.Work(); b != nil {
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
		w.cut[s.n][to] = !w.cut[s.n][to]
		w.cut[to][s.n] = w.cut[s.n][to]
	case k < 9:
		w.cut = [replicas][replicas]bool{}
	case k == 9:
		if g := s.host.Group(group); g != nil {
			_ = g.TransferLeadership("") // without a successor it keeps leading
		}
	case k < 20 && s == w.damaged:
		g := s.host.Group(group)
		if g != nil && !slices.ContainsFunc(g.Members(), func(m raft.Member) bool { return m.Role&raft.Voter == 0 }) {
			s.flip() // all members are voters, so the others have every committed entry
		}
	}
}

// String describes the state of every replica.
func (w *world) String() (text string) {
	for _, s := range w.servers {
		text += fmt.Sprintf("; %s: applied %d of %d, %d uncommitted", s.name, s.machine.store.State().Applied, w.top(), len(s.machine.uncommitted))
		if s.host != nil && s.host.Group(group) != nil {
			text += fmt.Sprintf(", leader %q, members %v", s.host.Group(group).Leader(), s.host.Group(group).Members())
		}
	}
	return text
}

// settled reports whether all servers are running members, have applied every committed entry, and have no uncommitted
// changes.
func (w *world) settled() bool {
	for _, s := range w.servers {
		if s.host == nil || s.host.Group(group) == nil || len(s.host.Group(group).Members()) != replicas ||
			s.machine.store.State().Applied < w.top() || len(s.machine.uncommitted) > 0 || s.machine.staged {
			return false
		}
	}
	return true
}

// simulate runs the simulation for one seed. It begins to inject faults once the group has three replicas.
func simulate(seed uint64, steps int, busy, damaged bool) (*world, error) {
	w := &world{rng: rand.New(rand.NewPCG(seed, 4)), calm: true}
	names := []string{}
	for i := range w.servers {
		w.servers[i] = &server{world: w, n: i, name: fmt.Sprint("N", i+1), disk: vfs.NewMem()}
		names = append(names, w.servers[i].name)
	}
	if damaged {
		w.damaged, w.all = w.servers[seed%replicas], seed%2 == 0
	}
	for _, s := range w.servers {
		if err := s.start(); err != nil {
			return w, err
		}
	}
	if _, err := w.servers[0].host.Bootstrap(group, w.servers[0].machine); err != nil {
		return w, err
	}
	for n := 0; n < steps || !w.settled() || !w.isIntact(); n++ {
		switch {
		case n == steps:
			w.calm, w.busy, w.cut = true, false, [replicas][replicas]bool{}
		case n > steps+500_000:
			return w, fmt.Errorf("it does not settle: %v%s", w.failure, w)
		case w.calm && n < steps && w.settled():
			w.calm, w.busy = false, busy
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
		s.machine.store.RepairFrom(nil) // check only what is on the server's own disk
		if err := w.modelAt(w.top()).Check(s.machine.store); err != nil {
			return w, fmt.Errorf("%s in the end: %w", s.name, err)
		}
	}
	return w, nil
}

// A stream's replicas stay equal on three servers that are killed, lose power and are partitioned, whether
// they catch up from the log or from a snapshot. [JC-44] [JC-80] [JC-97]
func TestReplicasStayEqual(t *testing.T) {
	from, to := testutil.Seeds(10)
	var total world
	turns := 0
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed) // etcd/raft takes its election timeouts from crypto/rand
		w, err := simulate(seed, 30_000, seed%2 == 0, false)
		if err != nil {
			t.Fatalf("seed %d: %v (MIDGE_SEED=%d runs it alone)", seed, err, seed)
		}
		turns += len(w.committed)
		total.installed, total.fromFollowers = total.installed+w.installed, total.fromFollowers+w.fromFollowers
		total.rolledBack, total.stopped = total.rolledBack+w.rolledBack, total.stopped+w.stopped
	}
	t.Logf("seeds %d to %d: %d turns committed, %d rolled back; %d snapshots installed, %d of them from followers; %d stops",
		from, to-1, turns, total.rolledBack, total.installed, total.fromFollowers, total.stopped)
	if to-from >= 10 && total.fromFollowers == 0 {
		t.Error("nobody got a snapshot while the leader was busy")
	}
}

// One of three disks keeps damaging the stream's files. Readers of that replica still get every message, and its totals
// match those of the other replicas, even while it leads. In the end the replica is intact on its own disk. [JC-114]
func TestDamagedReplicaIsRepaired(t *testing.T) {
	from, to := testutil.Seeds(5)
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
		flipped, fetched = flipped+w.flipped, fetched+w.fetched
	}
	t.Logf("seeds %d to %d: %d files damaged, %d responses from other replicas", from, to-1, flipped, fetched)
	if to-from >= 5 && fetched == 0 {
		t.Error("nobody has asked another replica")
	}
}

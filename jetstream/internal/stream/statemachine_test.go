package stream

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// simCluster simulates a stream with three replicas, each on its own server, and clients that send their requests to
// the leader. The simulation runs on one goroutine, and a seed determines all its choices.
type simCluster struct {
	t                   *testing.T
	rng                 *rand.Rand
	servers             [3]*member
	links               [3][3][][]byte // Raft frames in flight, indexed by sender and receiver
	partitioned         [3][3]bool
	faultsAndLoadPaused bool
	err                 error // an unexpected error or violated invariant, which fails the run

	sent          []string          // payloads of the published messages, by message number
	stored        map[string]uint64 // sequences from the publish acknowledgements, by payload
	ackSubjects   map[uint64]string // ack subjects of the delivered messages, by sequence
	confirmedAcks map[uint64]bool   // sequences whose consumer acknowledgement was confirmed

	numSnapshotsInstalled, leaders, stops int
}

type member struct {
	cluster *simCluster
	n       int
	name    string
	disk    *vfs.Mem
	bench   *bench
	sm      *StateMachine
	host    *raft.Host
	batch   *raft.Batch

	hadDiskError bool // an injected disk error has occurred since the server started
	broken       bool // the replica has failed after such a disk error, and is stopped soon
}

const groupName = "S"

func newSimCluster(t *testing.T, seed uint64) *simCluster {
	return &simCluster{
		t: t, rng: rand.New(rand.NewPCG(seed, 5)), faultsAndLoadPaused: true,
		stored: map[string]uint64{}, ackSubjects: map[uint64]string{}, confirmedAcks: map[uint64]bool{},
	}
}

func (all *simCluster) stopAll() {
	for _, m := range all.servers {
		if m != nil && m.host != nil {
			m.stop(false)
		}
	}
}

// Send implements raft.Transport.
func (m *member) Send(to string, frame []byte) {
	for i, o := range m.cluster.servers {
		if o.name == to && !m.cluster.partitioned[m.n][i] {
			m.cluster.links[m.n][i] = append(m.cluster.links[m.n][i], slices.Clone(frame))
		}
	}
}

// machine adapts a StateMachine to raft.StateMachine.
type machine struct {
	*StateMachine
	member *member
}

func (m machine) recordError(err error) { m.member.recordError(err) }

// recordError records err, if it is not nil. After an injected disk error it marks the replica as broken. Otherwise the
// error is unexpected, and fails the run.
func (m *member) recordError(err error) {
	if err != nil && m.hadDiskError {
		m.broken = true
	} else if err != nil && m.cluster.err == nil {
		m.cluster.err = fmt.Errorf("%s: %w", m.name, err)
	}
}

// failDisk makes a few consecutive disk operations fail soon.
func (m *member) failDisk() {
	rng := m.cluster.rng
	cause := []error{vfs.ErrIO, vfs.ErrNoSpace, syscall.EMFILE}[rng.IntN(3)]
	from, lasts := m.bench.disk.Calls()+1+rng.IntN(30), 1+rng.IntN(8)
	m.bench.disk.SetHook(func(n int, _ vfs.Op, _ string) error {
		if n < from || n >= from+lasts {
			return nil
		}
		m.hadDiskError = true
		return cause
	})
}

func (m machine) Lead(uint64) {
	m.member.cluster.leaders++
	m.recordError(m.StateMachine.Lead())
}
func (m machine) Follow(string)        { m.recordError(m.StateMachine.Follow()) }
func (m machine) GroupEnded(err error) { m.recordError(err) }

// Apply and Committed do not return their errors to the Raft group, because in a real server the group learns of them
// only later.
func (m machine) Apply(index uint64, text []byte) error {
	m.recordError(m.StateMachine.Apply(index, text))
	return nil
}

func (m machine) Committed(index uint64) error {
	m.recordError(m.StateMachine.Committed(index))
	return nil
}

func (m machine) InstallSnapshot(index uint64, part []byte, first bool) ([]byte, error) {
	request, err := m.StateMachine.InstallSnapshot(index, part, first)
	if request == nil && err == nil {
		m.member.cluster.numSnapshotsInstalled++
	}
	return request, err
}

// Propose implements Proposer.
func (m *member) Propose(entry func(index uint64) []byte) error {
	if m.host == nil || m.host.Group(groupName) == nil {
		return raft.ErrNotLeader
	}
	return m.host.Group(groupName).Propose(entry)
}

// TrackCommitTiming implements Proposer.
func (m *member) TrackCommitTiming(index uint64, report func(written, committed time.Time, majority []string)) {
	m.host.Group(groupName).TrackCommitTiming(index, report)
}

// ReadIndex implements Proposer.
func (m *member) ReadIndex() uint64 {
	if m.host != nil && m.host.Group(groupName) != nil {
		if request, err := m.host.Group(groupName).ReadIndex(); err == nil {
			return request
		}
	}
	return math.MaxUint64
}

// start starts the server, recovering its state from its disk.
func (m *member) start() error {
	cfg := &api.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Storage: api.FileStorage, Duplicates: time.Hour, Replicas: 3}
	if err := cfg.Prepare(&api.StreamEnv{Account: api.Unlimited, MaxPayload: 1 << 20}, false); err != nil {
		return err
	}
	m.bench = newBenchOn(m.cluster.t, m.disk, cfg)
	m.bench.watch = m.recordReceived
	var err error
	m.sm, err = m.bench.stream.ConvertToReplica(m, m.recordError)
	if err != nil {
		return err
	}
	j, err := journal.Open(journal.Options{
		Store:       file.Options{FS: m.bench.disk, Dir: "journal", SegmentBytes: 16 << 10, TailBytes: 2048, CacheBytes: 1, CheckpointBytes: 60_000},
		RecentBytes: 4000,
	})
	if err != nil {
		return err
	}
	x := machine{m.sm, m}
	m.host, err = raft.Open(raft.Options{Server: m.name, Journal: j, Transport: m, Join: func(string) raft.StateMachine { return x }})
	if err != nil || len(m.host.SavedGroups()) == 0 {
		return err
	}
	_, err = m.host.RestartGroup(groupName, x)
	return err
}

// stop simulates a power loss if power is true, and kill -9 otherwise.
func (m *member) stop(power bool) {
	m.cluster.stops++
	if power {
		m.disk = m.disk.Crash(m.cluster.rng)
	} else {
		m.disk = m.disk.Kill()
	}
	m.bench.watch = func(*core.Msg) {}
	m.bench.stop()
	m.host = nil
	m.batch = nil
	m.hadDiskError = false
	m.broken = false
	for i := range m.cluster.servers {
		m.cluster.links[m.n][i], m.cluster.links[i][m.n] = nil, nil
	}
}

// recordReceived records what clients receive.
func (m *member) recordReceived(x *core.Msg) {
	all := m.cluster
	if t, ok := acksubject.Parse(x.Reply); ok {
		if all.confirmedAcks[t.StreamSeq] {
			all.err = fmt.Errorf("message %d is delivered again, after its acknowledgement was confirmed", t.StreamSeq)
		}
		all.ackSubjects[t.StreamSeq] = string(x.Reply)
		return
	}
	what, n := "", 0
	if _, err := fmt.Sscanf(strings.ReplaceAll(string(x.Subject), ".", " "), "_INBOX %s", &what); err != nil {
		return
	}
	if _, err := fmt.Sscanf(what[1:], "%d", &n); err != nil {
		return // a status message for a pull request
	}
	if what[0] == 'a' {
		if !strings.HasPrefix(string(x.Header()), api.HeaderVersion+" 503 ") { // clients take that status for an error
			all.confirmedAcks[uint64(n)] = true
		}
		return
	}
	var a struct {
		Seq   uint64
		Error *api.Error
	}
	if err := json.Unmarshal(x.Payload(), &a); err == nil && a.Error != nil && m.hadDiskError {
		return
	} else if err != nil || a.Error != nil {
		all.err = fmt.Errorf("message %d got the response %q", n, x.Payload())
		return
	}
	if before := all.stored[all.sent[n]]; before != 0 && before != a.Seq {
		all.err = fmt.Errorf("message %d was stored as %d, and now as %d", n, before, a.Seq)
	}
	all.stored[all.sent[n]] = a.Seq
}

// runClientAction performs a random client action on a leader, and lets its consumers deliver.
func (m *member) runClientAction() {
	all, b := m.cluster, m.bench
	a := action{do: func(*bench) {}}
	switch k := all.rng.IntN(10); {
	case all.faultsAndLoadPaused:
	case k < 6:
		n := len(all.sent)
		if n > 0 && all.rng.IntN(4) == 0 { // a retry, or a duplicate from another client
			n = all.rng.IntN(n)
		} else {
			all.sent = append(all.sent, fmt.Sprint("text ", n))
		}
		a.do = func(b *bench) { all.publish(b, n) }
	case k < 8:
		a.do = func(b *bench) {
			b.publish(api.Prefix+api.PullPrefix+"S.EACH", "_INBOX.m", "", `{"batch":5,"no_wait":true}`)
		}
	default:
		for seq, reply := range all.ackSubjects {
			if !all.confirmedAcks[seq] {
				a.do = func(b *bench) { b.publish(reply, fmt.Sprint("_INBOX.a", seq), "", "+ACK") }
				break
			}
		}
	}
	b.turn(a)
	b.deliver()
	b.stream.commitDeliveries()
	b.stream.publisher.EndBatch()
}

// publish publishes test message number n, with n as its Nats-Msg-Id.
func (all *simCluster) publish(b *bench, n int) {
	b.publish(fmt.Sprint("s.", n%5), fmt.Sprint("_INBOX.p", n), fmt.Sprintf("%s\r\nNats-Msg-Id: %d\r\n\r\n", api.HeaderVersion, n), all.sent[n])
}

// addConsumer creates the consumer EACH that the clients pull from, unless it exists.
func (m *member) addConsumer() error {
	s := m.bench.stream
	cfg := &api.ConsumerConfig{Durable: "EACH", AckPolicy: api.AckExplicit, AckWait: 200 * time.Millisecond, MaxDeliver: -1}
	if s.Consumer("EACH") != nil || s.ConsumerOfflineReason("EACH") != "" {
		return nil
	}
	if err := cfg.Prepare(&api.ConsumerEnv{Stream: s.Config()}, false); err != nil {
		return err
	}
	_, err := s.AddConsumer("EACH", cfg)
	return err
}

func (all *simCluster) step() error {
	m := all.servers[all.rng.IntN(3)]
	if m.host == nil {
		if all.faultsAndLoadPaused || all.rng.IntN(100) == 0 {
			return m.start()
		}
		return nil
	}
	g := m.host.Group(groupName)
	var err error
	switch k := all.rng.IntN(1000); {
	case k < 40:
		<-time.After(10 * time.Millisecond)
		m.host.Tick()
	case k < 700:
		from := all.rng.IntN(3)
		if q := all.links[from][m.n]; len(q) > 0 {
			all.links[from][m.n] = q[1:]
			err = m.host.Receive(all.servers[from].name, q[0])
		}
	case k < 850:
		if b := m.batch; b != nil {
			m.batch = nil
			m.host.FinishWrite(b, b.Write())
		}
	case k < 910:
		if g != nil && g.IsLeader() && m.sm.stream.IsLeader() && (!m.broken || !m.sm.stream.mustDelayTurn(m.sm.stream.commitBeforeTurn())) {
			err = m.addConsumer()
			if err == nil {
				m.runClientAction()
			}
		}
	case k < 925: // truncate the log up to what the store has saved
		if g != nil {
			mark := m.sm.Checkpoint()
			err = m.sm.Save(&mark)
			if err == nil {
				err = g.CompactLog(mark.Index)
			}
		}
	case k < 930 && !all.faultsAndLoadPaused:
		all.injectFault(m)
		return nil
	}
	if b := m.host.ProcessReadyGroups(); b != nil {
		m.batch = b
	}
	m.recordError(errors.Join(err, m.host.Err()))
	if m.broken && (err != nil || m.host.Err() != nil || all.rng.IntN(30) == 0) {
		m.stop(all.rng.IntN(2) == 0)
	}
	return all.err
}

func (all *simCluster) injectFault(m *member) {
	switch k := all.rng.IntN(30); {
	case k == 0:
		m.stop(false)
	case k == 1:
		m.stop(true)
	case k < 6:
		to := all.rng.IntN(3)
		all.partitioned[m.n][to] = !all.partitioned[m.n][to]
		all.partitioned[to][m.n] = all.partitioned[m.n][to]
	case k < 9:
		all.partitioned = [3][3]bool{}
	case k == 9:
		if g := m.host.Group(groupName); g != nil {
			_ = g.TransferLeadership("") // without a successor it remains the leader
		}
	case k < 13:
		m.failDisk()
	}
}

// allCaughtUp reports whether all replicas are running and have applied everything.
func (all *simCluster) allCaughtUp() bool {
	var leader *Stream
	for _, m := range all.servers {
		if m.host == nil || m.broken || m.host.Group(groupName) == nil || len(m.host.Group(groupName).Members()) != 3 ||
			m.bench.stream.hasUncommittedChanges() {
			return false
		}
		if m.sm.stream.IsLeader() && m.host.Group(groupName).IsLeader() {
			leader = m.bench.stream
		}
	}
	return leader != nil && !slices.ContainsFunc(all.servers[:], func(m *member) bool { return m.sm.Applied() < leader.index })
}

// String describes the state of each server.
func (all *simCluster) String() string {
	var b strings.Builder
	for _, m := range all.servers {
		if m.host == nil || m.host.Group(groupName) == nil {
			fmt.Fprintf(&b, "\n%s has no replica", m.name)
			continue
		}
		g, s := m.host.Group(groupName), m.bench.stream
		fmt.Fprintf(&b, "\n%s: leader %q, replica leads %v, members %v; applied %d, turn %d, committed %d, %d wait, changed %v, must %v, %d notes",
			m.name, g.Leader(), m.sm.stream.IsLeader(), g.Members(), m.sm.Applied(), s.index, s.committed,
			len(s.waitingTurns), s.hasStagedChanges, s.mustCommit, len(s.metadataChanges))
	}
	return b.String()
}

// contents lists what a replica has.
func (m *member) contents() (list []string) {
	s := m.bench.stream
	var r store.Record
	for seq := uint64(1); ; seq = r.Seq + 1 {
		if _, err := s.Messages.Next(nil, seq, &r); err != nil {
			break
		}
		list = append(list, fmt.Sprintf("%d %s %q %s", r.Seq, r.Subject, r.Header, r.Payload))
	}
	return append(list, fmt.Sprintf("%d ids, the last one %s", len(listMsgIDs(s)), s.dedupe.Last()))
}

// run runs one simulation. Once the group has three replicas, it injects faults until the given number of steps has
// passed. It then lets the replicas catch up, and verifies them.
func (all *simCluster) run(steps int) error {
	for i := range all.servers {
		all.servers[i] = &member{cluster: all, n: i, name: fmt.Sprint("N", i+1), disk: vfs.NewMem()}
	}
	for _, m := range all.servers {
		if err := m.start(); err != nil {
			return err
		}
	}
	first := all.servers[0]
	if _, err := first.host.Bootstrap(groupName, machine{first.sm, first}); err != nil {
		return err
	}
	for n := 0; n < steps || !all.allCaughtUp(); n++ {
		switch {
		case n == steps:
			all.faultsAndLoadPaused, all.partitioned = true, [3][3]bool{}
			all.repairDisks()
		case n > steps+500_000:
			return fmt.Errorf("it does not settle:%s", all)
		case all.faultsAndLoadPaused && n < steps && all.allCaughtUp():
			all.faultsAndLoadPaused = false
		}
		if n%50 == 0 {
			all.assignAllServers()
		}
		if err := all.step(); err != nil {
			return fmt.Errorf("step %d: %w", n, err)
		}
	}
	all.repairDisks()
	return all.verify()
}

// assignAllServers assigns a replica to each server, as the meta group does.
func (all *simCluster) assignAllServers() {
	for _, m := range all.servers {
		if m.host != nil && m.host.Group(groupName) != nil {
			m.host.Group(groupName).SetDesiredServers([]string{"N1", "N2", "N3"})
		}
	}
}

func (all *simCluster) repairDisks() {
	for _, m := range all.servers {
		m.bench.disk.SetHook(nil)
	}
}

// verify checks that all replicas are the same, and have what was acknowledged.
func (all *simCluster) verify() error {
	want := all.servers[0].contents()
	for _, m := range all.servers[1:] {
		if got := m.contents(); !slices.Equal(got, want) {
			return fmt.Errorf("%s has\n%s\nand N1\n%s", m.name, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
	for text, seq := range all.stored {
		var r store.Record
		if err := all.servers[0].bench.stream.Messages.Load(seq, &r); err != nil || string(r.Payload) != text {
			return fmt.Errorf("%q was stored as %d, which is %q now: %v", text, seq, r.Payload, err)
		}
	}
	return nil
}

// Three servers with a replicated stream suffer kills, power loss, disk errors and partitions. Every response to a
// client remains true: each acknowledged message is stored once, under the sequence in its acknowledgement, and a
// message whose consumer acknowledgement was confirmed is not redelivered. All replicas are identical in the end.
// [JC-44] [JC-80] [JC-97]
func TestReplicatedStream(t *testing.T) {
	from, to := testutil.SeedRange(10)
	var stored, done, installed, leaders, stops int
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed) // etcd/raft draws its election timeouts from it
		synctest.Test(t, func(t *testing.T) {
			all := newSimCluster(t, seed)
			defer all.stopAll()
			if err := all.run(20_000); err != nil {
				t.Fatalf("seed %d: %v (MIDGE_SEED=%d runs it alone)", seed, err, seed)
			}
			stored = stored + len(all.stored)
			done = done + len(all.confirmedAcks)
			installed = installed + all.numSnapshotsInstalled
			leaders, stops = leaders+all.leaders, stops+all.stops
		})
	}
	t.Logf("seeds %d to %d: %d messages stored, %d acknowledgements confirmed, %d leaders, %d stops, %d snapshots installed",
		from, to-1, stored, done, leaders, stops, installed)
}

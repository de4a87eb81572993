package raft

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
)

// sum is a checksum over all entries that a state machine has applied, in order.
type sum struct {
	count uint64
	hash  uint64
}

// add returns the checksum after one more entry.
func (s sum) add(entry []byte) sum {
	h := fnv.New64a()
	_, _ = h.Write(binary.LittleEndian.AppendUint64(nil, s.hash)) // never fails
	_, _ = h.Write(entry)
	return sum{s.count + 1, h.Sum64()}
}

// machineState is the content of a simulated state machine.
type machineState struct {
	applied uint64
	sum     sum
}

// machine is the state machine of the simulation. It checks everything that it applies against the other replicas.
type machine struct {
	world *world
	truth *truth
	at    string // the names of the server and the group, for error messages

	now         machineState // the state after the last committed entry
	onDisk      machineState // the state that survives a power loss
	uncommitted []machineState
	reads       []read
	leads       bool
	term        uint64 // the term in which this replica leads or last led
	// forgetful makes the state machine keep uncommitted entries instead of rolling them back. It is a deliberate
	// defect, which the simulation must detect.
	forgetful bool
	fails     error // returned by every later Apply

	serving    machineState // the snapshot that another replica is reading
	installing machineState // the snapshot being installed
	parts      byte
	ended      error
	asked      bool // the last Snapshot or InstallSnapshot call returned ErrPending
}

// truth records what has been committed in one group. Every replica is checked against it.
type truth struct {
	name  string
	sums  []machineState    // the state after each entry that any replica has applied
	acked map[uint64]uint64 // by term: the index of the last entry that its leader acknowledged
	// forgiven is set when all servers have lost power in a simulation that acknowledges entries before they are
	// synced. Acknowledged entries may then be lost.
	forgiven bool
}

// rewind forgets the entries that were committed after index.
func (t *truth) rewind(index uint64) {
	t.sums = slices.DeleteFunc(t.sums, func(a machineState) bool { return a.applied > index })
	for term, acked := range t.acked {
		t.acked[term] = min(acked, index)
	}
}

// at returns the sum after all entries up to an index.
func (t *truth) at(index uint64) sum {
	i, ok := slices.BinarySearchFunc(t.sums, index, func(a machineState, index uint64) int { return cmp.Compare(a.applied, index) })
	switch {
	case ok:
		return t.sums[i].sum
	case i > 0:
		return t.sums[i-1].sum
	}
	return sum{}
}

func (t *truth) top() uint64 {
	if len(t.sums) == 0 {
		return 0
	}
	return t.sums[len(t.sums)-1].applied
}

// snapshotParts is the number of parts in which a snapshot is sent.
const snapshotParts = 3

func (m *machine) Applied() uint64 { return m.now.applied }

// AcksBeforeSync implements UnsyncedAcker.
func (m *machine) AcksBeforeSync() bool { return true }

// ServesReads implements FollowerReader: only the replicas of the first group serve reads.
func (m *machine) ServesReads() bool { return m.truth.name == groupName(0) }

// commit records the new state, and reports a problem if it differs from that of other replicas.
func (m *machine) commit(now machineState) error {
	if m.truth.forgiven && now.applied <= m.truth.top() && now.sum != m.truth.at(now.applied) {
		m.truth.rewind(m.now.applied) // older entries that were uncommitted have replaced the lost ones
	}
	if now.applied > m.truth.top() {
		m.truth.sums = append(m.truth.sums, now)
	}
	if want := m.truth.at(now.applied); now.sum != want {
		m.world.problem(fmt.Errorf("%s: has %v after entry %d, others have %v", m.at, now.sum, now.applied, want))
	}
	m.now = now
	return nil
}

func (m *machine) Apply(index uint64, entry []byte) error {
	if m.fails != nil {
		return m.fails
	}
	if m.leads {
		m.world.problem(fmt.Errorf("%s: entry %d of another one while it leads", m.at, index))
	}
	return m.commit(machineState{index, m.now.sum.add(entry)})
}

func (m *machine) Committed(index uint64) error {
	if len(m.uncommitted) == 0 || m.uncommitted[0].applied != index {
		return fmt.Errorf("commit of %d with %v uncommitted", index, m.uncommitted)
	}
	now := m.uncommitted[0]
	m.uncommitted = m.uncommitted[1:]
	m.truth.acked[m.term] = index // the entry now counts as acknowledged to the client
	m.world.stats.acked++
	return m.commit(now)
}

func (m *machine) Lead(term uint64) {
	m.leads, m.term = true, term
	m.world.logf("%s leads with %v", m.at, m.now)
	m.world.stats.leaders++
	if m.truth.forgiven { // all servers lost power, so only this leader's entries survive
		m.truth.rewind(m.now.applied)
		m.truth.forgiven = false
	}
	for before, index := range m.truth.acked {
		if before < term && index > m.now.applied {
			m.world.problem(fmt.Errorf("%s: leads in term %d with %d, %d was acknowledged before", m.at, term, m.now.applied, index))
		}
	}
}

// read is a pending read on a leader. It is served when its read index request is confirmed.
type read struct {
	request uint64
	has     uint64 // the state machine's applied index when the read began
	acked   uint64 // the highest index that any leader had acknowledged when the read began
}

// ReadIndexConfirmed implements ReadIndexer. It serves the confirmed reads, and checks that each sees every entry that
// was acknowledged before the read began.
func (m *machine) ReadIndexConfirmed(request uint64) {
	for ; len(m.reads) > 0 && m.reads[0].request <= request; m.reads = m.reads[1:] {
		m.world.stats.reads++
		if r := m.reads[0]; r.has < r.acked {
			m.world.problem(fmt.Errorf("%s: serves a read as of entry %d, %d was acknowledged before", m.at, r.has, r.acked))
		}
	}
}

func (m *machine) Follow(string) {
	m.leads, m.reads = false, nil
	m.world.stats.rolledBack += len(m.uncommitted)
	if m.forgetful && len(m.uncommitted) > 0 {
		m.now.sum = m.uncommitted[len(m.uncommitted)-1].sum
	}
	m.uncommitted = nil
}

// later reports whether to return ErrPending, as if the work ran on another goroutine. The retry succeeds.
func (m *machine) later() bool {
	m.asked = m.world.slow && !m.asked && m.world.rng.IntN(3) == 0
	return m.asked
}

func (m *machine) Snapshot(index uint64, ask []byte) ([]byte, error) {
	if ask == nil { // take the snapshot now, even if it is returned only by a retry
		m.serving = machineState{index, m.now.sum}
	}
	if m.later() {
		return nil, ErrPending
	}
	if len(ask) == 0 {
		ask = []byte{0}
	}
	if m.serving.applied != index {
		return nil, errors.New("no such state")
	}
	b := binary.LittleEndian.AppendUint64(slices.Clone(ask), m.serving.sum.count)
	return binary.LittleEndian.AppendUint64(b, m.serving.sum.hash), nil
}

func (m *machine) InstallSnapshot(index uint64, part []byte, first bool) ([]byte, error) {
	if m.later() {
		return nil, ErrPending
	}
	taking := machineState{index, sum{binary.LittleEndian.Uint64(part[1:]), binary.LittleEndian.Uint64(part[9:])}}
	if first {
		m.now, m.onDisk, m.parts, m.installing = machineState{}, machineState{}, 0, taking
	}
	if part[0] != m.parts || taking != m.installing {
		m.world.problem(fmt.Errorf("%s: part %d of %v, want %d of %v", m.at, part[0], taking, m.parts, m.installing))
	}
	if m.parts++; m.parts < snapshotParts {
		return []byte{m.parts}, nil
	}
	m.world.stats.installed++
	m.world.logf("%s was given %v", m.at, taking)
	m.onDisk = m.installing
	return nil, m.commit(m.installing)
}

func (m *machine) End(err error) {
	m.ended = err
	m.world.logf("%s ends: %v", m.at, err)
}

package raft

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
)

// entryChecksum is a checksum over all entries that a state machine has applied, in order.
type entryChecksum struct {
	count uint64
	hash  uint64
}

// add returns the checksum after one more entry.
func (s entryChecksum) add(entry []byte) entryChecksum {
	h := fnv.New64a()
	_, _ = h.Write(binary.LittleEndian.AppendUint64(nil, s.hash)) // never fails
	_, _ = h.Write(entry)
	return entryChecksum{s.count + 1, h.Sum64()}
}

// machineState is the content of a simulated state machine.
type machineState struct {
	applied uint64
	sum     entryChecksum
}

// stateMachine is the state machine of the simulation. It checks everything that it applies against the other replicas.
type stateMachine struct {
	world   *world
	history *commitHistory
	label   string // the names of the server and the group, for error messages

	committedState machineState // the state after the last committed entry
	onDisk         machineState // the state that survives a power loss
	uncommitted    []machineState
	reads          []pendingRead
	leads          bool
	term           uint64 // the term in which this replica leads or last led
	// skipsRollback makes the state machine keep uncommitted entries instead of rolling them back. It is a deliberate
	// defect, which the simulation must detect.
	skipsRollback bool
	applyErr      error // returned by every later Apply

	servedSnapshot   machineState // the snapshot that another replica is reading
	incomingSnapshot machineState // the snapshot being installed
	partsInstalled   byte
	endErr           error
	returnedPending  bool // the last Snapshot or InstallSnapshot call returned ErrPending
	isEncoding       bool // Snapshot returns ErrPending
}

// commitHistory records what has been committed in one group. Every replica is checked against it.
type commitHistory struct {
	name            string
	states          []machineState    // the state after each entry that any replica has applied
	lastAckedByTerm map[uint64]uint64 // by term: the index of the last entry that its leader acknowledged
	// lossAllowed is set when all servers have lost power in a simulation that acknowledges entries before they are
	// synced. Acknowledged entries may then be lost.
	lossAllowed bool
}

// rewind forgets the entries that were committed after index.
func (t *commitHistory) rewind(index uint64) {
	t.states = slices.DeleteFunc(t.states, func(a machineState) bool { return a.applied > index })
	for term, acked := range t.lastAckedByTerm {
		t.lastAckedByTerm[term] = min(acked, index)
	}
}

// checksumAt returns the sum after all entries up to an index.
func (t *commitHistory) checksumAt(index uint64) entryChecksum {
	i, ok := slices.BinarySearchFunc(t.states, index, func(a machineState, index uint64) int { return cmp.Compare(a.applied, index) })
	switch {
	case ok:
		return t.states[i].sum
	case i > 0:
		return t.states[i-1].sum
	}
	return entryChecksum{}
}

func (t *commitHistory) lastIndex() uint64 {
	if len(t.states) == 0 {
		return 0
	}
	return t.states[len(t.states)-1].applied
}

// snapshotParts is the number of parts in which a snapshot is sent.
const snapshotParts = 3

func (m *stateMachine) Applied() uint64 { return m.committedState.applied }

// AcksBeforeSync implements UnsyncedAcker.
func (m *stateMachine) AcksBeforeSync() bool { return true }

// ServesReads implements FollowerReader: only the replicas of the first group serve reads.
func (m *stateMachine) ServesReads() bool { return m.history.name == groupName(0) }

// commit records the new state, and reports a problem if it differs from that of other replicas.
func (m *stateMachine) commit(now machineState) error {
	if m.history.lossAllowed && now.applied <= m.history.lastIndex() && now.sum != m.history.checksumAt(now.applied) {
		m.history.rewind(m.committedState.applied) // older entries that were uncommitted have replaced the lost ones
	}
	if now.applied > m.history.lastIndex() {
		m.history.states = append(m.history.states, now)
	}
	if want := m.history.checksumAt(now.applied); now.sum != want {
		m.world.recordError(fmt.Errorf("%s: has %v after entry %d, others have %v", m.label, now.sum, now.applied, want))
	}
	m.committedState = now
	return nil
}

func (m *stateMachine) Apply(index uint64, entry []byte) error {
	if m.applyErr != nil {
		return m.applyErr
	}
	if m.leads {
		m.world.recordError(fmt.Errorf("%s: entry %d of another one while it leads", m.label, index))
	}
	return m.commit(machineState{index, m.committedState.sum.add(entry)})
}

func (m *stateMachine) Committed(index uint64) error {
	if len(m.uncommitted) == 0 || m.uncommitted[0].applied != index {
		return fmt.Errorf("commit of %d with %v uncommitted", index, m.uncommitted)
	}
	now := m.uncommitted[0]
	m.uncommitted = m.uncommitted[1:]
	m.history.lastAckedByTerm[m.term] = index // the entry now counts as acknowledged to the client
	m.world.stats.acked++
	return m.commit(now)
}

func (m *stateMachine) Lead(term uint64) {
	m.leads, m.term = true, term
	m.world.logf("%s leads with %v", m.label, m.committedState)
	m.world.stats.leaders++
	if m.history.lossAllowed { // all servers lost power, so only this leader's entries survive
		m.history.rewind(m.committedState.applied)
		m.history.lossAllowed = false
	}
	for before, index := range m.history.lastAckedByTerm {
		if before < term && index > m.committedState.applied {
			m.world.recordError(fmt.Errorf("%s: leads in term %d with %d, %d was acknowledged before", m.label, term, m.committedState.applied, index))
		}
	}
}

// pendingRead is a pending read on a leader. It is served when its read index request is confirmed.
type pendingRead struct {
	request      uint64
	appliedIndex uint64 // the state machine's applied index when the read began
	ackedIndex   uint64 // the highest index that any leader had acknowledged when the read began
}

// ReadIndexConfirmed implements ReadIndexer. It serves the confirmed reads, and checks that each sees every entry that
// was acknowledged before the read began.
func (m *stateMachine) ReadIndexConfirmed(request uint64) {
	for ; len(m.reads) > 0 && m.reads[0].request <= request; m.reads = m.reads[1:] {
		m.world.stats.reads++
		if r := m.reads[0]; r.appliedIndex < r.ackedIndex {
			m.world.recordError(fmt.Errorf("%s: serves a read as of entry %d, %d was acknowledged before", m.label, r.appliedIndex, r.ackedIndex))
		}
	}
}

func (m *stateMachine) Follow(string) {
	m.leads, m.reads = false, nil
	m.world.stats.rolledBack += len(m.uncommitted)
	if m.skipsRollback && len(m.uncommitted) > 0 {
		m.committedState.sum = m.uncommitted[len(m.uncommitted)-1].sum
	}
	m.uncommitted = nil
}

// shouldReturnPending reports whether to return ErrPending, as if the work ran on another goroutine. The retry
// succeeds.
func (m *stateMachine) shouldReturnPending() bool {
	m.returnedPending = m.world.slowMachines && !m.returnedPending && m.world.rng.IntN(3) == 0
	return m.returnedPending
}

func (m *stateMachine) Snapshot(index uint64, ask []byte) ([]byte, error) {
	if ask == nil { // take the snapshot now, even if it is returned only by a retry
		m.servedSnapshot = machineState{index, m.committedState.sum}
	}
	if m.isEncoding || m.shouldReturnPending() {
		return nil, ErrPending
	}
	if len(ask) == 0 {
		ask = []byte{0}
	}
	if m.servedSnapshot.applied != index {
		return nil, errors.New("no such state")
	}
	b := binary.LittleEndian.AppendUint64(slices.Clone(ask), m.servedSnapshot.sum.count)
	return binary.LittleEndian.AppendUint64(b, m.servedSnapshot.sum.hash), nil
}

func (m *stateMachine) InstallSnapshot(index uint64, part []byte, first bool) ([]byte, error) {
	if m.shouldReturnPending() {
		return nil, ErrPending
	}
	taking := machineState{index, entryChecksum{binary.LittleEndian.Uint64(part[1:]), binary.LittleEndian.Uint64(part[9:])}}
	if first {
		m.committedState = machineState{}
		m.onDisk = machineState{}
		m.partsInstalled = 0
		m.incomingSnapshot = taking
	}
	if part[0] != m.partsInstalled || taking != m.incomingSnapshot {
		m.world.recordError(fmt.Errorf("%s: part %d of %v, want %d of %v", m.label, part[0], taking, m.partsInstalled, m.incomingSnapshot))
	}
	m.partsInstalled++
	if m.partsInstalled < snapshotParts {
		return []byte{m.partsInstalled}, nil
	}
	m.world.stats.installed++
	m.world.logf("%s was given %v", m.label, taking)
	m.onDisk = m.incomingSnapshot
	return nil, m.commit(m.incomingSnapshot)
}

func (m *stateMachine) GroupEnded(err error) {
	m.endErr = err
	m.world.logf("%s ends: %v", m.label, err)
}

// HasInitialState lets the members of one group join without a snapshot, so that the simulation covers both ways to
// join.
func (m *stateMachine) HasInitialState() bool {
	return m.history.name == groupName(1) && m.Applied() == 0
}

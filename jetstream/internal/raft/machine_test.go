package raft

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
)

// sum is over all entries that a machine has had, in their order. Two machines with one
// sum have had the same.
type sum struct {
	count uint64
	hash  uint64
}

// add adds an entry.
func (s sum) add(entry []byte) sum {
	h := fnv.New64a()
	_, _ = h.Write(binary.LittleEndian.AppendUint64(nil, s.hash)) // never fails
	_, _ = h.Write(entry)
	return sum{s.count + 1, h.Sum64()}
}

// amount is what a machine of the simulation holds.
type amount struct {
	applied uint64
	sum     sum
}

// machine is a machine of the simulation. It compares all that it does with what others
// have done.
type machine struct {
	world *world
	truth *truth
	at    string // for messages

	now    amount // agreed on
	onDisk amount // what a loss of power leaves
	ahead  []amount
	reads  []read
	leads  bool
	term   uint64 // in which it leads, or did
	// forgetful does not take anything back: a planted defect.
	forgetful bool
	fails     error // of everything from now on

	shown  amount // that another copy is reading
	taking amount // that it is given
	parts  byte
	ended  error
	asked  bool // see later
}

// truth is what has been agreed on in one group.
type truth struct {
	name  string
	sums  []amount          // after each entry that anybody has applied
	acked map[uint64]uint64 // the last entry that was acknowledged, by its leader's term
	// forgiven is set when all servers have lost power that confirm entries which are not synced.
	forgiven bool
}

// rewind forgets what was agreed on behind an index.
func (t *truth) rewind(index uint64) {
	t.sums = slices.DeleteFunc(t.sums, func(a amount) bool { return a.applied > index })
	for term, acked := range t.acked {
		t.acked[term] = min(acked, index)
	}
}

// at returns what a machine amounts to that has applied everything up to an index.
func (t *truth) at(index uint64) sum {
	i, ok := slices.BinarySearchFunc(t.sums, index, func(a amount, index uint64) int { return cmp.Compare(a.applied, index) })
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

// stateParts is how many parts a state has.
const stateParts = 3

func (m *machine) Applied() uint64 { return m.now.applied }

// AcksBeforeSync implements Forgiver.
func (m *machine) AcksBeforeSync() bool { return true }

// IsRead implements Reader: of one group the copies are.
func (m *machine) IsRead() bool { return m.truth.name == groupName(0) }

// agree notes what the machine holds, and that it differs from others.
func (m *machine) agree(now amount) error {
	if m.truth.forgiven && now.applied <= m.truth.top() && now.sum != m.truth.at(now.applied) {
		m.truth.rewind(m.now.applied) // it has older entries that were never agreed on, and are now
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
	return m.agree(amount{index, m.now.sum.add(entry)})
}

func (m *machine) Committed(index uint64) error {
	if len(m.ahead) == 0 || m.ahead[0].applied != index {
		return fmt.Errorf("release of %d with %v ahead", index, m.ahead)
	}
	now := m.ahead[0]
	m.ahead = m.ahead[1:]
	m.truth.acked[m.term] = index // the acknowledgement leaves
	m.world.stats.acked++
	return m.agree(now)
}

func (m *machine) Lead(term uint64) {
	m.leads, m.term = true, term
	m.world.logf("%s leads with %v", m.at, m.now)
	m.world.stats.leaders++
	if m.truth.forgiven { // all have lost power: what this one has is what there is
		m.truth.rewind(m.now.applied)
		m.truth.forgiven = false
	}
	for before, index := range m.truth.acked {
		if before < term && index > m.now.applied {
			m.world.problem(fmt.Errorf("%s: leads in term %d with %d, %d was acknowledged before", m.at, term, m.now.applied, index))
		}
	}
}

// read is a read on a leader, which is answered when the question is confirmed.
type read struct {
	question uint64
	has      uint64 // the last entry that the machine had then
	acked    uint64 // the last entry that had been acknowledged then, by anybody
}

// ReadIndexConfirmed implements Confirmer: the reads are answered, and must not miss what was acknowledged before them.
func (m *machine) ReadIndexConfirmed(question uint64) {
	for ; len(m.reads) > 0 && m.reads[0].question <= question; m.reads = m.reads[1:] {
		m.world.stats.reads++
		if r := m.reads[0]; r.has < r.acked {
			m.world.problem(fmt.Errorf("%s: answers a read as of entry %d, %d was acknowledged before", m.at, r.has, r.acked))
		}
	}
}

func (m *machine) Follow(string) {
	m.leads, m.reads = false, nil
	m.world.stats.takenBack += len(m.ahead)
	if m.forgetful && len(m.ahead) > 0 {
		m.now.sum = m.ahead[len(m.ahead)-1].sum
	}
	m.ahead = nil
}

// later reports whether the machine does something elsewhere, and has the result when it is
// asked again.
func (m *machine) later() bool {
	m.asked = m.world.slow && !m.asked && m.world.rng.IntN(3) == 0
	return m.asked
}

func (m *machine) Snapshot(index uint64, ask []byte) ([]byte, error) {
	if ask == nil { // as it is now, whenever the answer comes
		m.shown = amount{index, m.now.sum}
	}
	if m.later() {
		return nil, ErrLater
	}
	if len(ask) == 0 {
		ask = []byte{0}
	}
	if m.shown.applied != index {
		return nil, errors.New("no such state")
	}
	b := binary.LittleEndian.AppendUint64(slices.Clone(ask), m.shown.sum.count)
	return binary.LittleEndian.AppendUint64(b, m.shown.sum.hash), nil
}

func (m *machine) InstallSnapshot(index uint64, part []byte, first bool) ([]byte, error) {
	if m.later() {
		return nil, ErrLater
	}
	taking := amount{index, sum{binary.LittleEndian.Uint64(part[1:]), binary.LittleEndian.Uint64(part[9:])}}
	if first {
		m.now, m.onDisk, m.parts, m.taking = amount{}, amount{}, 0, taking
	}
	if part[0] != m.parts || taking != m.taking {
		m.world.problem(fmt.Errorf("%s: part %d of %v, want %d of %v", m.at, part[0], taking, m.parts, m.taking))
	}
	if m.parts++; m.parts < stateParts {
		return []byte{m.parts}, nil
	}
	m.world.stats.installed++
	m.world.logf("%s was given %v", m.at, taking)
	m.onDisk = m.taking
	return nil, m.agree(m.taking)
}

func (m *machine) End(err error) {
	m.ended = err
	m.world.logf("%s ends: %v", m.at, err)
}

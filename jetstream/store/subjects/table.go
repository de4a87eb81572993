// Package subjects is the index of a stream by subject: a table of the subjects with their message counts
// and sequences, their order by name, and compiled filters over both.
// The memory store and the file store both use it.
//
// Memory is proportional to the number of subjects, not of messages [J-75]. The names are in one byte slice and the
// entries in one slice without pointers, so the garbage collector has little to scan, even with a million subjects.
// The package has no locks; a store guards its table with its own mutex.
package subjects

import (
	"bytes"
	"math/bits"
	"slices"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// lastEpoch is the highest Table.epoch so far.
var lastEpoch atomic.Uint64

// ID identifies a subject within one Table. IDs are assigned consecutively from 0, and remain valid until Compact.
type ID uint32

// None is the ID that stands for no subject.
const None ID = 1<<32 - 1

// Entry is the state of one subject. Messages is 0 once the subject's last message has been removed; such an entry
// keeps its ID until Compact.
type Entry struct {
	Hash     uint64
	Messages uint64
	// First is the subject's lowest sequence. If FirstStale is set, First is only a lower bound: after the first
	// message is removed, finding its successor costs an index lookup, which is deferred until the exact value is
	// needed.
	First uint64
	Last  uint64

	nameOffset uint32 // position of the subject in Table.names
	nameBytes  uint16
	FirstStale bool
}

// FirstFrom returns a lower bound on the subject's first sequence at or after seq, and reports whether a message has
// the sequence returned. The subject's last sequence must be at least seq.
func (e *Entry) FirstFrom(seq uint64) (first uint64, isExact bool) {
	hasOnlyLast := e.Messages == 1 || seq == e.Last || (e.Messages == 2 && !e.FirstStale && e.First < seq)
	if hasOnlyLast {
		return e.Last, true
	}
	return max(e.First, seq), e.First >= seq && !e.FirstStale
}

// Table holds the subjects of one stream. The zero Table is empty.
type Table struct {
	// Seed makes the hashes specific to this stream, so that nobody can choose subjects that collide. It is
	// set before the first Intern.
	Seed uint64

	names   []byte  // all subjects, concatenated
	entries []Entry // indexed by ID
	// slots is an open-addressing hash table. Each slot holds an ID plus 1, or 0 if it is free. The length is a power
	// of two, and at most 3/4 of the slots are in use.
	slots   []uint32
	numLive int // number of subjects with at least one message
	// epoch identifies the numbering of the subjects. It is 0 in an empty table, and otherwise unique in the process,
	// because a store that reloads its state replaces its table under the Matchers of its consumers.
	epoch uint64

	notes         []uint32 // indexed by ID, and possibly shorter than entries; see SetNote
	order         order
	isLoading     bool // new subjects are not added to order; see Load
	hasEmptyToken bool // some subject has an empty token, and so matches no filter
}

// NumLive returns the number of subjects with at least one message.
func (t *Table) NumLive() int { return t.numLive }

// Len returns the number of assigned IDs. Every valid ID is less than Len.
func (t *Table) Len() int { return len(t.entries) }

// Epoch returns a number that changes whenever the IDs become invalid.
func (t *Table) Epoch() uint64 { return t.epoch }

// Entry returns the entry of an ID. The pointer is valid until the next Intern.
func (t *Table) Entry(id ID) *Entry { return &t.entries[id] }

// Name returns the subject of an ID. The caller must not modify the returned slice.
func (t *Table) Name(id ID) []byte {
	e := &t.entries[id]
	return t.names[e.nameOffset : e.nameOffset+uint32(e.nameBytes)]
}

// Get returns the ID of a subject, and reports whether the subject is in the table.
func (t *Table) Get(name []byte) (ID, bool) {
	id, _ := t.find(Hash(t.Seed, name), name)
	return id, id != None
}

// find returns the ID of a subject and its slot. If the subject is not in the table, find returns None and the free
// slot in which to insert it.
func (t *Table) find(hash uint64, name []byte) (ID, int) {
	if len(t.slots) == 0 {
		return None, 0
	}
	mask := len(t.slots) - 1
	for i := int(hash) & mask; ; i = (i + 1) & mask {
		slot := t.slots[i]
		if slot == 0 {
			return None, i
		}
		if id := ID(slot - 1); t.entries[id].Hash == hash && bytes.Equal(t.Name(id), name) {
			return id, i
		}
	}
}

// EachWithHash calls yield for each subject with the given hash, until yield returns false. In practice at most one
// subject has a given hash.
func (t *Table) EachWithHash(hash uint64, yield func(ID) bool) {
	if len(t.slots) == 0 {
		return
	}
	mask := len(t.slots) - 1
	for i := int(hash) & mask; t.slots[i] != 0; i = (i + 1) & mask {
		if id := ID(t.slots[i] - 1); t.entries[id].Hash == hash && !yield(id) {
			return
		}
	}
}

// Intern returns the ID of a subject, and assigns the next ID if the subject is new. A new subject takes about 60
// bytes of memory plus the length of its name.
func (t *Table) Intern(name []byte) ID {
	t.reserveSlots(len(t.entries) + 1)
	hash := Hash(t.Seed, name)
	id, slot := t.find(hash, name)
	if id != None {
		return id
	}
	id = ID(len(t.entries))
	t.entries = append(t.entries, Entry{Hash: hash, nameOffset: uint32(len(t.names)), nameBytes: uint16(len(name))})
	t.names = append(t.names, name...)
	t.slots[slot] = uint32(id) + 1
	if id == 0 {
		t.epoch = lastEpoch.Add(1)
	}
	t.hasEmptyToken = t.hasEmptyToken || !subject.Matches(name, ">")
	if !t.isLoading {
		t.insertInOrder(id)
	}
	return id
}

// Load calls restore, which adds about n subjects with RestoreEntry and must not use a Matcher. That is faster than
// adding them outside of Load.
func (t *Table) Load(n int, restore func()) {
	t.beginLoad(n)
	restore()
	t.isLoading = false
	t.rebuildOrder()
}

// beginLoad makes space for n more subjects, and stops maintaining t.order.
func (t *Table) beginLoad(n int) {
	t.isLoading = true
	if n > 0 {
		t.entries = slices.Grow(t.entries, n+n/16) // with some to spare, or the next new subject would copy them all
		t.reserveSlots(len(t.entries) + n)
	}
}

// reserveSlots makes the hash table large enough for n subjects.
func (t *Table) reserveSlots(n int) {
	if 4*n <= 3*len(t.slots) {
		return
	}
	size := 64
	for 4*n > 3*size {
		size *= 2
	}
	t.slots = make([]uint32, size)
	mask := len(t.slots) - 1
	for id := range t.entries {
		i := int(t.entries[id].Hash) & mask
		for t.slots[i] != 0 {
			i = (i + 1) & mask
		}
		t.slots[i] = uint32(id) + 1
	}
}

// AddMessage records a new message on a subject. Its sequence must be higher than the subject's earlier sequences.
func (t *Table) AddMessage(id ID, seq uint64) {
	e := &t.entries[id]
	if e.Messages == 0 {
		e.First, e.FirstStale = seq, false
		t.numLive++
	}
	t.dropNote(id)
	e.Messages++
	e.Last = seq
}

// SubtractMessages subtracts n removed messages from a subject's count, and reports whether the subject still has
// messages. If the subject's first message was removed, the caller must update First or set FirstStale. If its last
// message was removed, the caller must update Last.
func (t *Table) SubtractMessages(id ID, n uint64) bool {
	e := &t.entries[id]
	if e.Messages == 0 {
		return false
	}
	e.Messages -= min(n, e.Messages)
	if e.Messages == 0 {
		e.First = 0
		e.Last = 0
		e.FirstStale = false
		t.numLive--
		return false
	}
	return true
}

// NeedsCompaction reports whether Compact, which rebuilds the whole table, is worthwhile: the table is large, and most
// of its subjects have no messages.
func (t *Table) NeedsCompaction() bool {
	return len(t.entries) > 1024 && len(t.entries) > 2*t.numLive
}

// Compact removes the subjects that have no messages, and renumbers the rest. It returns a slice that maps each old
// ID to its new ID, or to None if the subject was removed.
func (t *Table) Compact() []ID {
	next := Table{Seed: t.Seed}
	next.beginLoad(t.numLive)
	ids := make([]ID, len(t.entries))
	for id := range t.entries {
		e := t.entries[id]
		if e.Messages == 0 {
			ids[id] = None
			continue
		}
		ids[id] = next.Intern(t.Name(ID(id)))
		n := &next.entries[ids[id]]
		e.nameOffset, e.nameBytes = n.nameOffset, n.nameBytes
		*n = e
	}
	for _, leaf := range t.order.leaves {
		for _, k := range leaf.keys {
			if id := ids[k.id()]; id != None {
				next.appendInOrder(id)
			}
		}
	}
	next.numLive, next.isLoading = t.numLive, false
	*t = next
	return ids
}

// RestoreEntry sets a subject's message count and its first and last sequence to the values read from a checkpoint. If
// stale is set, the first sequence is only a lower bound.
func (t *Table) RestoreEntry(name []byte, messages, first, last uint64, stale bool) {
	id := t.Intern(name)
	e := &t.entries[id]
	if e.Messages == 0 && messages > 0 {
		t.numLive++
	}
	t.dropNote(id)
	e.Messages = messages
	e.First = first
	e.Last = last
	e.FirstStale = stale
}

// Reset removes all subjects from the table.
func (t *Table) Reset() { *t = Table{Seed: t.Seed} }

// Hash returns the hash of a subject. Index files store these hashes, so the function is part of their format and
// must never change.
func Hash(seed uint64, name []byte) uint64 {
	const (
		k0 = 0xa0761d6478bd642f
		k1 = 0xe7037ed1a0b428db
	)
	h := seed ^ uint64(len(name))*k1
	for len(name) >= 8 {
		v := uint64(name[0]) | uint64(name[1])<<8 | uint64(name[2])<<16 | uint64(name[3])<<24 |
			uint64(name[4])<<32 | uint64(name[5])<<40 | uint64(name[6])<<48 | uint64(name[7])<<56
		hi, lo := bits.Mul64(h^v^k0, k1)
		h = hi ^ lo
		name = name[8:]
	}
	var v uint64
	for i, b := range name {
		v |= uint64(b) << (8 * i)
	}
	hi, lo := bits.Mul64(h^v^k1, k0)
	h = hi ^ lo
	hi, lo = bits.Mul64(h^k1, k0)
	return hi ^ lo
}

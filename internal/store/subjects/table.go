// Package subjects is the index of a stream by subject: a table of the subjects with their message counts
// and sequences, their order by name, and compiled filters over both.
// The memory store and the file store both use it.
//
// Memory is proportional to the number of subjects, not of messages [J-75]. The names and the entries are in large
// slices without pointers, so the garbage collector has little to scan, even with a million subjects. The package has
// no locks; a store guards its table with its own mutex.
package subjects

import (
	"math/bits"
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

	nameOffset uint32 // position of the subject in page.names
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

	pages     []page
	numIDs    int
	nameBytes int64
	slots     slots
	growth    growth
	numLive   int // number of subjects with at least one message
	// epoch identifies the numbering of the subjects. It is 0 in an empty table, and otherwise unique in the process,
	// because a store that reloads its state replaces its table under the Matchers of its consumers.
	epoch uint64

	notes         []uint32 // indexed by ID, and possibly shorter than entries; see SetNote
	order         order
	isLoading     bool // new subjects are not added to order; see Load
	hasEmptyToken bool // some subject has an empty token, and so matches no filter

	snapshot   *Snapshot // the latest one, or nil
	prefetched uint32    // keeps the compiler from dropping the reads of Prefetch
}

// pageSubjects is the number of subjects in a full page.
const pageSubjects = 4096

// page has the subjects with consecutive IDs. A table grows by pages, because copying one slice with millions of
// entries would stop the stream.
type page struct {
	entries []Entry
	names   []byte // the subjects, concatenated
}

func (p *page) name(e *Entry) []byte { return p.names[e.nameOffset : e.nameOffset+uint32(e.nameBytes)] }

// NumLive returns the number of subjects with at least one message.
func (t *Table) NumLive() int { return t.numLive }

// MeanNameBytes returns the mean length of the subjects, rounded up.
func (t *Table) MeanNameBytes() int { return int(t.nameBytes/int64(max(t.numIDs, 1))) + 1 }

// NameBytes returns the total length of the subjects, including those without messages.
func (t *Table) NameBytes() int64 { return t.nameBytes }

// Len returns the number of assigned IDs. Every valid ID is less than Len.
func (t *Table) Len() int { return t.numIDs }

// Epoch returns a number that changes whenever the IDs become invalid.
func (t *Table) Epoch() uint64 { return t.epoch }

// Entry returns the entry of an ID. The pointer is valid until the next Intern. While a Snapshot is read, the caller
// may change the entry only after SubtractMessages.
func (t *Table) Entry(id ID) *Entry { return &t.pages[id/pageSubjects].entries[id%pageSubjects] }

// Name returns the subject of an ID. The caller must not modify the returned slice.
func (t *Table) Name(id ID) []byte {
	p := &t.pages[id/pageSubjects]
	return p.name(&p.entries[id%pageSubjects])
}

// Get returns the ID of a subject, and reports whether the subject is in the table.
func (t *Table) Get(name []byte) (ID, bool) {
	id := t.find(Hash(t.Seed, name), name)
	return id, id != None
}

// Intern returns the ID of a subject, and assigns the next ID if the subject is new. A new subject takes about 60
// bytes of memory plus the length of its name.
func (t *Table) Intern(name []byte) ID {
	hash := Hash(t.Seed, name)
	id := t.find(hash, name)
	if id != None {
		return id
	}
	t.growSlots()
	id = t.appendEntry(hash, name)
	t.slots.insert(hash, id)
	t.hasEmptyToken = t.hasEmptyToken || hasEmptyToken(name)
	if !t.isLoading {
		t.insertInOrder(id)
	}
	return id
}

// Load calls restore, which adds about n subjects with RestoreEntry and must not use a Matcher. That is faster than
// adding them outside of Load.
func (t *Table) Load(n int, restore func()) {
	t.isLoading = true
	t.reserveSlots(t.Len() + n)
	restore()
	t.isLoading = false
	t.rebuildOrder()
}

// appendEntry assigns the next ID to a subject.
func (t *Table) appendEntry(hash uint64, name []byte) ID {
	switch {
	case t.numIDs == 0:
		t.epoch = lastEpoch.Add(1)
		t.pages = []page{{}} // most streams have few subjects, so the first page grows as needed
	case t.numIDs%pageSubjects == 0:
		nameBytes := len(t.pages[len(t.pages)-1].names)
		t.pages = append(t.pages, page{make([]Entry, 0, pageSubjects), make([]byte, 0, nameBytes+nameBytes/32)})
	}
	p := &t.pages[len(t.pages)-1]
	p.entries = append(p.entries, Entry{Hash: hash, nameOffset: uint32(len(p.names)), nameBytes: uint16(len(name))})
	p.names = append(p.names, name...)
	t.nameBytes += int64(len(name))
	t.numIDs++
	return ID(t.numIDs - 1)
}

// AddMessage records a new message on a subject. Its sequence must be higher than the subject's earlier sequences.
func (t *Table) AddMessage(id ID, seq uint64) {
	t.saveForSnapshot(id)
	e := t.Entry(id)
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
	t.saveForSnapshot(id)
	e := t.Entry(id)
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

// SetFirst records the exact first sequence of a subject.
func (t *Table) SetFirst(id ID, seq uint64) {
	t.saveForSnapshot(id)
	e := t.Entry(id)
	e.First, e.FirstStale = seq, false
}

// hasEmptyToken reports whether name is like "a..b". The filter ">" matches every other subject.
func hasEmptyToken(name []byte) bool { return !subject.Matches(name, ">") }

// NeedsCompaction reports whether Compact, which rebuilds the whole table, is worthwhile: the table is large, and most
// of its subjects have no messages.
func (t *Table) NeedsCompaction() bool {
	return t.Len() > 1024 && t.Len() > 2*t.numLive
}

// Compact removes the subjects that have no messages, and renumbers the rest. It returns a slice that maps each old
// ID to its new ID, or to None if the subject was removed.
func (t *Table) Compact() []ID {
	next := Table{Seed: t.Seed}
	ids := make([]ID, t.Len())
	isShared := t.snapshot != nil && t.snapshot.pages != nil
	for id := range ID(t.Len()) {
		if id > 0 && id%pageSubjects == 0 && !isShared {
			t.pages[id/pageSubjects-1] = page{} // there may be no memory for both tables
		}
		e := *t.Entry(id)
		if e.Messages == 0 {
			ids[id] = None
			continue
		}
		ids[id] = next.appendEntry(e.Hash, t.Name(id))
		if t.hasEmptyToken && hasEmptyToken(t.Name(id)) {
			next.hasEmptyToken = true
		}
		n := next.Entry(ids[id])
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
	next.reserveSlots(next.Len())
	next.numLive = t.numLive
	*t = next
	return ids
}

// RestoreEntry sets a subject's message count and its first and last sequence to the values read from a checkpoint. If
// stale is set, the first sequence is only a lower bound.
func (t *Table) RestoreEntry(name []byte, messages, first, last uint64, stale bool) {
	id := t.Intern(name)
	t.saveForSnapshot(id)
	e := t.Entry(id)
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

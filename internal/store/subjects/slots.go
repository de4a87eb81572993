package subjects

import "bytes"

// This file is on the hot path of message handling.

// slots is an open-addressing hash table, whose length is a power of two. A free slot is 0. The others have an ID
// plus 1 in the bits below the length, and a part of the subject's hash in the remaining bits. A search thus rarely
// reads the entry of another subject, which would be a cache miss.
type slots []uint32

// tag returns the part of a hash that its slot holds.
func (s slots) tag(hash uint64) uint32 { return uint32(hash>>32) &^ uint32(len(s)-1) }

// insert adds a subject that s does not have.
func (s slots) insert(hash uint64, id ID) {
	mask := len(s) - 1
	i := int(hash) & mask
	for s[i] != 0 {
		i = (i + 1) & mask
	}
	s[i] = s.tag(hash) | uint32(id+1)
}

// probe returns the first subject from slot i on that may have the given hash, or None, and the slot at which to
// continue. A search begins with int(hash). s must not be empty.
func (s slots) probe(hash uint64, i int) (id ID, next int) {
	mask, tag := len(s)-1, s.tag(hash)
	for ; s[i&mask] != 0; i++ {
		if rest := s[i&mask] ^ tag; rest <= uint32(mask) {
			return ID(rest - 1), i + 1
		}
	}
	return None, i
}

// find returns the ID of a subject, or None.
func (t *Table) find(hash uint64, name []byte) ID {
	if len(t.slots) == 0 {
		return None
	}
	id, next := t.slots.probe(hash, int(hash))
	for id != None && !bytes.Equal(t.Name(id), name) {
		id, next = t.slots.probe(hash, next)
	}
	return id
}

// EachWithHash calls yield for each subject with the given hash, until yield returns false. In practice at most one
// subject has a given hash.
func (t *Table) EachWithHash(hash uint64, yield func(ID) bool) {
	if len(t.slots) == 0 {
		return
	}
	for id, next := t.slots.probe(hash, int(hash)); id != None; id, next = t.slots.probe(hash, next) {
		if t.Entry(id).Hash == hash && !yield(id) {
			return
		}
	}
}

// IsLarge reports whether the table has so many subjects that a lookup usually misses the processor's caches.
func (t *Table) IsLarge() bool { return t.Len() > 4*StepSubjects }

// Prefetch brings what the lookups of the given hashes will read into the processor's caches. Its reads do not depend
// on each other, so their misses overlap. Like a change, it needs exclusive access to t, which must not be empty.
func (t *Table) Prefetch(hashes []uint64) {
	sum := uint32(0)
	for _, hash := range hashes {
		sum += t.slots[int(hash)&(len(t.slots)-1)]
	}
	for _, hash := range hashes {
		if id, _ := t.slots.probe(hash, int(hash)); id != None {
			sum += t.Entry(id).nameOffset
		}
	}
	t.prefetched = sum
}

// reserveSlots makes the hash table large enough for n subjects, at once.
func (t *Table) reserveSlots(n int) {
	if 4*n <= 3*len(t.slots) {
		return
	}
	size := 64
	for 4*n > 3*size {
		size *= 2
	}
	t.slots, t.growth = make(slots, size), growth{}
	for id := range ID(t.Len()) {
		t.slots.insert(t.Entry(id).Hash, id)
	}
}

// growth is a hash table that is being built to replace one of half its size.
type growth struct {
	slots     slots // its capacity is the final length
	numCopied int   // the IDs below this value are in slots
}

// The work that each new subject does for a growth. That ends before 4/5 of the old slots are in use.
const (
	growthClearedSlots = 128
	growthCopiedIDs    = 32
)

// growSlots makes room for one more subject. A large table grows a little with each call, because moving millions of
// subjects at once would stop the stream.
func (t *Table) growSlots() {
	switch g := &t.growth; {
	case 4*t.Len() < 3*len(t.slots):
	case !t.IsLarge():
		t.reserveSlots(t.Len() + 1)
	case g.slots == nil:
		g.slots = make(slots, 0, 2*len(t.slots))
	case len(g.slots) < cap(g.slots):
		// Touch the memory in order. Otherwise the first few insertions would take all of its page faults.
		g.slots = append(g.slots, make(slots, growthClearedSlots)...)
	default:
		for end := min(g.numCopied+growthCopiedIDs, t.Len()); g.numCopied < end; g.numCopied++ {
			g.slots.insert(t.Entry(ID(g.numCopied)).Hash, ID(g.numCopied))
		}
		if g.numCopied == t.Len() {
			t.slots, t.growth = g.slots, growth{}
		}
	}
}

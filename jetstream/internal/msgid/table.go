package msgid

// This file is on the hot path of message handling.

import (
	"bytes"
	"hash/maphash"
	"math"
	"math/bits"

	"github.com/midge-nats/midge/trace"
)

const (
	entriesPerChunk = 64
	minBuckets      = 16
)

// hashSeed is random, so that no publisher can choose ids that share a bucket.
var hashSeed = maphash.MakeSeed()

func hashOf(id []byte) uint32 { return uint32(maphash.Bytes(hashSeed, id)) }

// table is a queue of ids with a hash index. Each id has a position, which is never used again. The entries of a bucket
// are linked from the newest to the oldest, so one that leaves the queue need not be unlinked. Neither the entries nor
// the index have pointers for the garbage collector to follow.
type table struct {
	chunks     []chunk
	first, end uint64            // the positions of the oldest entry and of the next one
	inWindow   uint64            // the entries before this position have left the window, and are only kept
	saved      uint64            // the entries before this position are on disk
	buckets    []uint32          // the low bits of the position of each bucket's newest entry; its length is a power of 2
	erased     map[string]uint64 // the positions of the digests, which the buckets do not lead to
	spare      chunk             // has expired, and becomes the next one
}

// chunk holds the entries of entriesPerChunk consecutive positions.
type chunk struct {
	entries *[entriesPerChunk]entry
	text    []byte // the first id, and then the rest of each other
	// traceIDs is nil until one of the messages has one; see Set.SetTraceID.
	traceIDs *[entriesPerChunk]trace.TraceID
}

type entry struct {
	seq       uint64 // 0 if the id has been removed
	at        int64  // Unix nanoseconds
	hash      uint32
	back      uint32 // the distance to the preceding entry of the bucket, or 0
	textEnd   uint32 // where its part of chunk.text ends
	numShared uint16 // how many bytes of the id are the beginning of chunk.text
}

// setText stores the id of entry i, which must follow the last one that has an id.
func (c *chunk) setText(i uint64, id []byte) {
	n := 0
	if i > 0 {
		n = min(countShared(c.text[:c.entries[0].textEnd], id), math.MaxUint16)
	}
	c.text = append(c.text, id[n:]...)
	c.entries[i].numShared, c.entries[i].textEnd = uint16(n), uint32(len(c.text))
}

// textOf returns the two parts of the id of entry i.
func (c *chunk) textOf(i uint64) (shared, rest []byte) {
	start := uint32(0)
	if i > 0 {
		start = c.entries[i-1].textEnd
	}
	e := &c.entries[i]
	return c.text[:e.numShared], c.text[start:e.textEnd]
}

// countShared returns the length of the longest common prefix.
func countShared(a, b []byte) (n int) {
	const step = 16
	limit := min(len(a), len(b))
	for n+step <= limit && [step]byte(a[n:]) == [step]byte(b[n:]) {
		n += step
	}
	for n < limit && a[n] == b[n] {
		n++
	}
	return n
}

func (t *table) len() uint64 { return t.end - t.first }

func (t *table) has(position uint64) bool { return position-t.first < t.len() }

func (t *table) chunkOf(position uint64) *chunk {
	return &t.chunks[position/entriesPerChunk-t.first/entriesPerChunk]
}

func (t *table) entryAt(position uint64) *entry {
	return &t.chunkOf(position).entries[position%entriesPerChunk]
}

func (t *table) traceIDAt(position uint64) trace.TraceID {
	if ids := t.chunkOf(position).traceIDs; ids != nil {
		return ids[position%entriesPerChunk]
	}
	return trace.TraceID{}
}

// appendID appends the id at a position to b.
func (t *table) appendID(b []byte, position uint64) []byte {
	shared, rest := t.chunkOf(position).textOf(position % entriesPerChunk)
	return append(append(b, shared...), rest...)
}

func (t *table) bucketOf(hash uint32) *uint32 { return &t.buckets[hash&uint32(len(t.buckets)-1)] }

// find returns the position of the newest entry with an id, which is not a digest. A bucket whose entries have all
// expired may lead to those of another, which does no harm.
func (t *table) find(id []byte) (position uint64, ok bool) {
	if t.len() == 0 {
		return 0, false
	}
	hash := hashOf(id)
	for position = t.end - uint64(uint32(t.end)-*t.bucketOf(hash)); t.has(position); {
		e := t.entryAt(position)
		if e.hash == hash && e.seq != 0 {
			shared, rest := t.chunkOf(position).textOf(position % entriesPerChunk)
			if bytes.HasPrefix(id, shared) && bytes.Equal(id[len(shared):], rest) {
				return position, true
			}
		}
		if e.back == 0 {
			break
		}
		position -= uint64(e.back)
	}
	return 0, false
}

// add appends an entry, and returns its position.
func (t *table) add(id []byte, seq uint64, at int64) uint64 {
	if t.len() >= uint64(len(t.buckets)) {
		t.reindex()
	}
	position := t.end
	if position%entriesPerChunk == 0 {
		t.addChunk()
	}
	t.end++
	e := t.entryAt(position)
	*e = entry{seq: seq, at: at, hash: hashOf(id)}
	t.chunkOf(position).setText(position%entriesPerChunk, id)
	t.link(e, position)
	if IsDigest(id) {
		t.addDigest(id, position)
	}
	return position
}

// addChunk takes over the text buffer of the preceding chunk, which gets a copy without spare capacity.
func (t *table) addChunk() {
	c := t.spare
	t.spare = chunk{}
	if c.entries == nil {
		c.entries = new([entriesPerChunk]entry)
	}
	if c.traceIDs != nil {
		clear(c.traceIDs[:])
	}
	if n := len(t.chunks); n > 0 {
		full := &t.chunks[n-1]
		if size := len(full.text); cap(c.text) < size || cap(c.text) > size+size/4 {
			c.text = nil
		}
		c.text, full.text = full.text, append(c.text[:0], full.text...)
	}
	c.text = c.text[:0]
	t.chunks = append(t.chunks, c)
}

// link makes an entry the newest of its bucket.
func (t *table) link(e *entry, position uint64) {
	bucket := t.bucketOf(e.hash)
	e.back = uint32(position) - *bucket
	*bucket = uint32(position)
}

// reindex builds an index with more buckets than there are entries.
func (t *table) reindex() {
	t.buckets = make([]uint32, max(1<<bits.Len64(t.len()), minBuckets))
	for i := range t.buckets {
		t.buckets[i] = uint32(t.first - 1)
	}
	for position := t.first; position < t.end; position++ {
		t.link(t.entryAt(position), position)
	}
}

func (t *table) addDigest(digest []byte, position uint64) {
	if t.erased == nil {
		t.erased = make(map[string]uint64)
	}
	t.erased[string(digest)] = position
}

// replaceByDigest replaces the id at a position. It encodes the whole chunk again, because the others may share a part.
func (t *table) replaceByDigest(position uint64, digest []byte) {
	c := t.chunkOf(position)
	if c.traceIDs != nil {
		c.traceIDs[position%entriesPerChunk] = trace.TraceID{}
	}
	old := chunk{entries: new(*c.entries), text: c.text}
	c.text = make([]byte, 0, len(old.text))
	start := position - position%entriesPerChunk
	var id []byte
	for i := range min(t.end-start, entriesPerChunk) {
		shared, rest := old.textOf(i)
		id = append(append(id[:0], shared...), rest...)
		if start+i == position {
			id = append(id[:0], digest...)
		}
		c.setText(i, id)
	}
	if newer, ok := t.erased[string(digest)]; !ok || newer < position {
		t.addDigest(digest, position)
	}
}

// expiry says which entries a table holds.
type expiry struct {
	windowStart int64  // an entry from this time or before has left the window
	keptFrom    int64  // and is then kept if it is later than this,
	maxKept     uint64 // and among so many newest of those
	maxLen      uint64
}

func (t *table) numKept() uint64 { return max(t.inWindow, t.first) - t.first }

func (t *table) hasLeftWindow(x *expiry) bool {
	position := max(t.inWindow, t.first)
	return position < t.end && t.entryAt(position).at <= x.windowStart
}

func (t *table) isFirstDue(x *expiry) bool {
	return t.len() > x.maxLen || t.numKept() > x.maxKept || (t.numKept() > 0 && t.entryAt(t.first).at <= x.keptFrom)
}

// expire drops the entries that x does not allow, and frees their memory.
func (t *table) expire(x *expiry) {
	for t.hasLeftWindow(x) {
		t.inWindow = max(t.inWindow, t.first) + 1
	}
	for t.isFirstDue(x) {
		t.dropFirst()
	}
	if t.len() == 0 {
		t.clear()
	} else if len(t.buckets) > minBuckets && t.len() < uint64(len(t.buckets))/8 {
		t.reindex()
	}
}

func (t *table) dropFirst() {
	if len(t.erased) > 0 {
		var buf [maxDigestBytes]byte
		id := t.appendID(buf[:0], t.first)
		if position, ok := t.erased[string(id)]; ok && position == t.first {
			delete(t.erased, string(id))
		}
	}
	t.first++
	if t.first%entriesPerChunk == 0 {
		t.spare = t.chunks[0]
		t.chunks[0] = chunk{}
		t.chunks = t.chunks[1:]
	}
}

// clear drops all entries.
func (t *table) clear() {
	next := (t.end + entriesPerChunk - 1) / entriesPerChunk * entriesPerChunk
	*t = table{first: next, end: next}
}

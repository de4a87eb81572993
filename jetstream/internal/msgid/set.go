package msgid

// This file is on the hot path of message handling.

import (
	"bytes"
	"math"
	"sync"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Record is a message id with the sequence and time of its message.
type Record struct {
	ID  string `json:"id"`
	Seq uint64 `json:"seq"`
	At  int64  `json:"at"` // Unix nanoseconds
	// TraceID is set only in the record of a message. Snapshots do not have it.
	TraceID trace.TraceID `json:"-"`
}

// The tables of a Set.
const (
	clientTable = iota
	writeTable  // for the servers' own writes to the streams of MQTT
	numTables
)

// maxWriteIDs limits the writeTable. In a cluster every MQTT message has such an id. It is needed only for seconds, and
// a whole window of them could take gigabytes.
const maxWriteIDs = 1 << 18

var maxTableLen = [numTables]uint64{clientTable: math.MaxUint32 / 2, writeTable: maxWriteIDs}

// Positions has a position for each table of a Set.
type Positions [numTables]uint64

// Set holds the message ids in a stream's duplicate window. Their times are by this server's clock, also on a follower.
// Only the stream's goroutine may call its methods, unless they say otherwise. The zero value has no window.
type Set struct {
	// Window is how long an id makes another message a duplicate.
	Window time.Duration
	// After that, the newest MaxKept ids of clients are kept for searches, until they are KeptFor old.
	MaxKept uint64
	KeptFor time.Duration

	last   []byte // id of the message with the stream's last sequence; empty if it has none
	latest int64  // no id has a later time, in Unix nanoseconds
	maxSeq uint64 // no id has a higher sequence

	// mu is for Files.Save and ListByTraceID, which run on other goroutines. The stream's goroutine reads the ids
	// without it.
	mu          sync.Mutex
	tables      [numTables]table
	maxSavedSeq uint64   // no id on disk has a higher sequence
	erasedSeqs  []uint64 // the erased messages whose ids may be on disk
	isStale     bool     // all files must be replaced
}

func (s *Set) tableOf(id []byte) *table {
	if isWriteID(id) {
		return &s.tables[writeTable]
	}
	return &s.tables[clientTable]
}

// isWriteID reports whether id has the form of a server's write, which ends with a number in base 36.
func isWriteID(id []byte) bool {
	const maxDigits = 13
	number, ok := bytes.CutPrefix(id, []byte(protocol.WriteIDPrefix))
	if !ok || len(number) == 0 || len(number) > maxDigits {
		return false
	}
	for _, c := range number {
		if (c < '0' || c > '9') && (c < 'a' || c > 'z') {
			return false
		}
	}
	return true
}

// Last returns the id of the message with the stream's last sequence. It is valid until the Set changes.
func (s *Set) Last() []byte { return s.last }

// SetLast copies id, which may be empty, for Last.
func (s *Set) SetLast(id []byte) { s.last = append(s.last[:0], id...) }

// Add records the id of the message at seq, and returns its position for Settle. The time is in Unix nanoseconds.
func (s *Set) Add(id []byte, seq uint64, at int64) (position uint64) {
	if s.Window <= 0 || len(id) == 0 {
		return math.MaxUint64
	}
	s.latest, s.maxSeq = max(s.latest, at), max(s.maxSeq, seq)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tableOf(id).add(id, seq, at)
}

// Restore is Add for an id that may be known already, because files, messages, log entries and snapshots overlap. It
// reports whether the id is known as that of an erased message.
func (s *Set) Restore(id []byte, seq uint64, at int64, traceID trace.TraceID) (isErased bool) {
	e, isErased := s.findEntry(id)
	if e == nil || e.seq < seq {
		s.SetTraceID(id, s.Add(id, seq, at), traceID)
		return false
	}
	return isErased
}

// Settle gives the id that Add has put at a position the sequence that the store has assigned. It forgets the id if
// seq is 0, for a message that the store has refused.
func (s *Set) Settle(id []byte, position, seq uint64) {
	if t := s.tableOf(id); t.has(position) && t.entryAt(position).seq != seq {
		s.maxSeq = max(s.maxSeq, seq)
		s.mu.Lock()
		defer s.mu.Unlock()
		t.entryAt(position).seq = seq
	}
}

// SetTraceID keeps a trace id, which may be zero, with the id that Add has put at a position.
func (s *Set) SetTraceID(id []byte, position uint64, traceID trace.TraceID) {
	if traceID == (trace.TraceID{}) {
		return
	}
	t := s.tableOf(id)
	if !t.has(position) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := t.chunkOf(position)
	if c.traceIDs == nil {
		c.traceIDs = new([entriesPerChunk]trace.TraceID)
	}
	c.traceIDs[position%entriesPerChunk] = traceID
}

// FindTraceID returns the trace id that is kept with an id, or zero.
func (s *Set) FindTraceID(id []byte) trace.TraceID {
	t := s.tableOf(id)
	if position, ok := t.find(id); ok {
		return t.traceIDAt(position)
	}
	return trace.TraceID{}
}

// ListByTraceID returns the newest ids that are kept with a trace id, which must not be zero, and whose sequences are
// from first to last. It returns at most limit, the newest first. Some may have left the window. Any goroutine may call
// it.
func (s *Set) ListByTraceID(traceID trace.TraceID, first, last uint64, limit int) (list []Record) {
	t := &s.tables[clientTable]
	// searchChunk returns where the chunk before end begins, or 0 if there is none. The stream's goroutine waits for
	// the lock, so that is held for one chunk at a time.
	searchChunk := func(end uint64) (start uint64) {
		s.mu.Lock()
		defer s.mu.Unlock()
		end = min(end, t.end)
		if end <= t.first {
			return 0
		}
		start = max((end-1)/entriesPerChunk*entriesPerChunk, t.first)
		c := t.chunkOf(start)
		for position := end; position > start && c.traceIDs != nil && len(list) < limit; {
			position--
			i := position % entriesPerChunk
			if e := &c.entries[i]; c.traceIDs[i] == traceID && e.seq >= max(first, 1) && e.seq <= last {
				list = append(list, Record{ID: string(t.appendID(nil, position)), Seq: e.seq, At: e.at})
			}
		}
		return start
	}
	for end := uint64(math.MaxUint64); end > 0 && len(list) < limit; {
		end = searchChunk(end)
	}
	return list
}

// Find returns the sequence and time of the message with an id. The sequence is 0 unless the id is in the window.
func (s *Set) Find(id []byte, now int64) (seq uint64, at int64) {
	e, _ := s.findEntry(id)
	if e == nil || now-e.at >= int64(s.Window) {
		return 0, 0
	}
	return e.seq, e.at
}

// FindKept is like Find, but also for an id that has left the window.
func (s *Set) FindKept(id []byte) (seq uint64, at int64) {
	if e, _ := s.findEntry(id); e != nil {
		return e.seq, e.at
	}
	return 0, 0
}

// findEntry returns the newest entry with an id or its digest, or nil.
func (s *Set) findEntry(id []byte) (e *entry, isErased bool) {
	t := s.tableOf(id)
	if position, ok := t.find(id); ok {
		return t.entryAt(position), false
	}
	for i := range s.tables {
		t := &s.tables[i]
		if len(t.erased) == 0 {
			continue
		}
		var buf [maxDigestBytes]byte
		digest := id
		if !IsDigest(id) {
			digest = AppendDigest(buf[:0], id)
		}
		if position, ok := t.erased[string(digest)]; ok && t.entryAt(position).seq != 0 {
			return t.entryAt(position), true
		}
	}
	return nil, false
}

// FindID returns the id of the message at seq, or nil if it is not known.
func (s *Set) FindID(seq uint64) []byte {
	if seq == 0 || seq > s.maxSeq {
		return nil
	}
	for i := range s.tables {
		t := &s.tables[i]
		for position := t.end - 1; t.has(position); position-- {
			if t.entryAt(position).seq == seq {
				return t.appendID(nil, position)
			}
		}
	}
	return nil
}

// Expire forgets the ids that have left the window, unless they are kept.
func (s *Set) Expire(now int64) {
	x := expiry{windowStart: now - int64(s.Window), keptFrom: now - int64(s.KeptFor), maxKept: s.MaxKept}
	for i := range s.tables {
		x.maxLen = maxTableLen[i]
		if t := &s.tables[i]; t.hasLeftWindow(&x) || t.isFirstDue(&x) {
			s.mu.Lock()
			t.expire(&x)
			s.mu.Unlock()
		}
		x.maxKept = 0
	}
}

// Holds reports whether the Set would have an id of the given age.
func (s *Set) Holds(age int64) bool {
	return age < int64(s.Window) || (s.MaxKept > 0 && age < int64(s.KeptFor))
}

// KeptBytes returns about how much memory the ids take that have left the window.
func (s *Set) KeptBytes() int64 {
	const idBytes = 80 // with a trace id
	return int64(s.tables[clientTable].numKept()) * idBytes
}

// Shed forgets the oldest ids that have left the window, and keeps the given share of them.
func (s *Set) Shed(share float64) {
	t := &s.tables[clientTable]
	s.mu.Lock()
	defer s.mu.Unlock()
	t.expire(&expiry{windowStart: math.MinInt64, keptFrom: math.MinInt64, maxKept: uint64(float64(t.numKept()) * share), maxLen: math.MaxUint64})
}

// RemoveAfter forgets the ids of the messages after sequence seq, which were rolled back.
func (s *Set) RemoveAfter(seq uint64) {
	if s.maxSeq <= seq {
		return
	}
	s.maxSeq = seq
	s.changeEntries(func(e *entry) {
		if e.seq > seq {
			e.seq = 0
		}
	})
}

func (s *Set) changeEntries(change func(*entry)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.tables {
		t := &s.tables[i]
		for position := t.first; position < t.end; position++ {
			change(t.entryAt(position))
		}
	}
}

// LimitTimes dates the ids from the future to now. They would otherwise outlast the window, and keep all later ids in
// memory. [J-171]
func (s *Set) LimitTimes(now int64) {
	if s.latest > now+int64(clock.Tolerance) {
		s.ChangeTimes(func(at int64) int64 { return min(at, now) })
	}
}

// ChangeTimes replaces the time of each id. The function must keep their order.
func (s *Set) ChangeTimes(change func(int64) int64) {
	s.latest = change(s.latest)
	s.changeEntries(func(e *entry) { e.at = change(e.at) })
	s.markStale()
}

// markStale makes the next save replace all files. Any goroutine may call it.
func (s *Set) markStale() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isStale = s.isStale || s.maxSavedSeq > 0
}

// Erase replaces the id of the message at seq by its digest, and makes the next save do so on disk. id may be empty if
// it is not known. [J-14]
func (s *Set) Erase(id []byte, seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if seq <= s.maxSavedSeq {
		s.erasedSeqs = append(s.erasedSeqs, seq)
	}
	if len(id) == 0 || IsDigest(id) {
		return
	}
	digest := AppendDigest(nil, id)
	t := s.tableOf(id)
	for position, ok := t.find(id); ok; position, ok = t.find(id) {
		t.replaceByDigest(position, digest)
		if other := t.entryAt(position).seq; other != seq && other <= s.maxSavedSeq {
			s.erasedSeqs = append(s.erasedSeqs, other)
		}
	}
	if bytes.Equal(s.last, id) {
		s.last = digest
	}
}

// Clear forgets all ids.
func (s *Set) Clear() {
	s.last = nil
	s.latest, s.maxSeq = 0, 0
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.tables {
		s.tables[i].clear()
	}
	s.isStale = s.isStale || s.maxSavedSeq > 0
}

// Ends returns the positions that the next ids will get.
func (s *Set) Ends() (ends Positions) {
	for i := range s.tables {
		ends[i] = s.tables[i].end
	}
	return ends
}

// Page returns about maxBytes of the ids before ends: first those of clients, then those of the servers' writes, each
// oldest first. from is 0 for the first page, and otherwise the preceding next, which is 0 after the last page. The Set
// may change between the calls.
func (s *Set) Page(from uint64, ends Positions, maxBytes int) (page []Record, next uint64) {
	const numberBytes = 32
	var id []byte
	size := 0
	position := from / numTables
	for i := from % numTables; i < numTables; i++ {
		t := &s.tables[i]
		for position = max(position, t.first); position < min(ends[i], t.end); position++ {
			if size >= maxBytes {
				return page, position*numTables + i
			}
			if e := t.entryAt(position); e.seq != 0 {
				id = t.appendID(id[:0], position)
				page = append(page, Record{ID: string(id), Seq: e.seq, At: e.at})
				size += len(id) + numberBytes
			}
		}
		position = 0
	}
	return page, 0
}

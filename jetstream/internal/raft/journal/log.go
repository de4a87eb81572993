package journal

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrCompacted is returned for entries that were compacted from the log.
var ErrCompacted = errors.New("entries were compacted from the log")

// Log is one log of a journal. Only the goroutine that owns the journal may use it.
type Log struct {
	journal      *Journal
	name         string
	state        []byte      // opaque data of the log's owner; see SetState
	base         LogPosition // the last entry that was compacted
	resetPending bool        // the next record must carry the reset flag, which discards all earlier records
	records      []*record
	firstSeq     uint64 // no record of this log has ever had a lower sequence in the store

	restartState func(state []byte) []byte // nil unless the log is volatile; see MakeVolatile
}

// record is the in-memory form of a journal record with at least one entry. Its entries have consecutive indexes, and
// the log's next record starts at the following index.
type record struct {
	entries      []Entry // their Data is nil once it has been evicted from memory
	bytes        int     // the memory size of the entries, including their data
	isCached     bool    // the data is in memory, and not only on disk
	isVolatile   bool    // the data is only in memory, and stays there
	older, newer *record // the neighbors among the cached records
	seq          uint64  // the sequence in the store, 0 until the record is written
	// firstOnDisk is the index of the first entry in the record on disk. It is lower than the index of entries[0] once
	// compaction has dropped entries from memory.
	firstOnDisk uint64
}

// entryOverheadBytes is the memory overhead of an entry, in bytes, in addition to its data.
const entryOverheadBytes = 64

func newRecord(entries []Entry) *record {
	r := &record{entries: entries, firstOnDisk: entries[0].Index}
	for i := range entries {
		r.bytes += len(entries[i].Data) + entryOverheadBytes
	}
	return r
}

func (r *record) firstIndex() uint64        { return r.entries[0].Index }
func (r *record) lastPosition() LogPosition { return r.entries[len(r.entries)-1].LogPosition }

// State returns the last state that was set.
func (l *Log) State() []byte { return l.state }

// LastCompacted returns the position of the last compacted entry, or the zero LogPosition if nothing was compacted.
func (l *Log) LastCompacted() LogPosition { return l.base }

// LastPosition returns the position of the last entry. For an empty log, it returns that of the last compacted entry.
func (l *Log) LastPosition() LogPosition {
	if n := len(l.records); n > 0 {
		return l.records[n-1].lastPosition()
	}
	return l.base
}

// ApproximateSize returns the approximate size of the log's entries.
func (l *Log) ApproximateSize() (n int) {
	for _, r := range l.records {
		n += r.bytes
	}
	return n
}

// Term returns the term of the entry at an index, and whether that term is known. It is known for the entries in the
// log, and for the last compacted entry.
func (l *Log) Term(index uint64) (uint64, bool) {
	if index == l.base.Index {
		return l.base.Term, true
	}
	r := l.findRecord(index)
	if r == len(l.records) || index < l.records[r].firstIndex() {
		return 0, false
	}
	return l.records[r].entries[index-l.records[r].firstIndex()].Term, true
}

// findRecord returns the position in l.records of the first record whose last entry is at index or later.
func (l *Log) findRecord(index uint64) int {
	// Nearly all lookups are for the newest entries. A binary search would miss the CPU's cache at each step.
	for i := len(l.records); i > max(len(l.records)-4, 0); i-- {
		if l.records[i-1].lastPosition().Index < index {
			return i
		}
	}
	i, _ := slices.BinarySearchFunc(l.records, index, func(r *record, index uint64) int {
		if r.lastPosition().Index < index {
			return -1
		}
		return 1
	})
	return i
}

// Entries returns the entries from index first through index last. It stops early at maxBytes, but returns at least
// one entry. The caller must not modify their data.
func (l *Log) Entries(first, last, maxBytes uint64) ([]Entry, error) {
	if first <= l.base.Index {
		return nil, ErrCompacted
	}
	if last > l.LastPosition().Index || first > last {
		return nil, fmt.Errorf("log %s has no entries %d to %d", l.name, first, last)
	}
	var list []Entry
	size := uint64(0)
	for _, r := range l.records[l.findRecord(first):] {
		if r.firstIndex() > last {
			break
		}
		entries, err := l.journal.readEntries(r)
		if err != nil {
			return nil, fmt.Errorf("log %s: %w", l.name, err)
		}
		for _, e := range entries {
			if e.Index < first {
				continue
			}
			size += uint64(len(e.Data)) + entryOverheadBytes
			if e.Index > last || (len(list) > 0 && size > maxBytes) {
				return list, nil
			}
			list = append(list, e)
		}
	}
	return list, nil
}

// SetState sets the log's state. The state is written to disk with the next append.
func (l *Log) SetState(state []byte) { l.state = state }

// Append adds entries to the log, replacing any existing entries from the first new index on. If entries is empty,
// only the state is written. The log takes ownership of the slice.
func (l *Log) Append(entries []Entry) error { return l.appendEntries(entries, true) }

// AppendUnsynced is like Append, but does not require a sync if the journal has the Unsynced option. A power failure
// may then lose the entries, together with everything appended after them.
func (l *Log) AppendUnsynced(entries []Entry) error { return l.appendEntries(entries, false) }

func (l *Log) appendEntries(entries []Entry, sync bool) error {
	if len(l.state) > maxStateBytes {
		return fmt.Errorf("log %s: state of %d bytes", l.name, len(l.state))
	}
	for i := range entries {
		if len(entries[i].Data) > MaxEntryBytes {
			return fmt.Errorf("log %s: entry of %d bytes", l.name, len(entries[i].Data))
		}
		if i > 0 && entries[i].Index != entries[i-1].Index+1 {
			return fmt.Errorf("log %s: entry %d behind %d", l.name, entries[i].Index, entries[i-1].Index)
		}
	}
	if len(entries) == 0 {
		l.journal.stageWrite(l, nil, sync)
		return nil
	}
	if first := entries[0].Index; first <= l.base.Index || first > l.LastPosition().Index+1 {
		return fmt.Errorf("log %s: entry %d does not follow %d to %d", l.name, first, l.base.Index, l.LastPosition().Index)
	}
	for len(entries) > 0 {
		n, size := 0, 0
		for n < len(entries) && (n == 0 || size+len(entries[n].Data) <= recordSplitBytes) {
			size += len(entries[n].Data)
			n++
		}
		r := newRecord(entries[:n:n])
		l.addRecord(r)
		l.journal.stageWrite(l, r, sync)
		entries = entries[n:]
	}
	return nil
}

// addRecord appends a record to the log, replacing the entries from its first index on.
func (l *Log) addRecord(r *record) {
	l.dropFrom(r.firstIndex())
	l.records = append(l.records, r)
	r.isVolatile = l.IsVolatile()
	if !r.isVolatile {
		l.journal.cacheRecord(r)
	}
}

// dropFrom drops the entries from an index on.
func (l *Log) dropFrom(from uint64) {
	i := l.findRecord(from)
	if i == len(l.records) {
		return
	}
	if r := l.records[i]; r.firstIndex() < from {
		r.entries = r.entries[:from-r.firstIndex()]
		i++
	}
	l.dropRecords(i, len(l.records))
}

// dropRecords drops l.records[i:j].
func (l *Log) dropRecords(i, j int) {
	for _, r := range l.records[i:j] {
		l.journal.uncacheRecord(r)
	}
	l.records = slices.Delete(l.records, i, j)
}

// Compact drops the entries up to and including index, and sets the state.
func (l *Log) Compact(index uint64, state []byte) error { return l.compact(index, state, true) }

// CompactUnsynced is to Compact what AppendUnsynced is to Append.
func (l *Log) CompactUnsynced(index uint64, state []byte) error {
	return l.compact(index, state, false)
}

func (l *Log) compact(index uint64, state []byte, sync bool) error {
	term, ok := l.Term(index)
	if !ok {
		return fmt.Errorf("log %s: cut at %d, which it does not have", l.name, index)
	}
	l.state = state
	steps := l.listPurgeSteps(index)
	l.dropThrough(LogPosition{index, term})
	l.journal.stagePurge(l, steps)
	return l.appendEntries(nil, sync)
}

// listPurgeSteps returns the bounds by which the records up to index are purged from the store. Each is the sequence of
// a record in the log, so no later record replaces an earlier entry, and the log can be replayed from there.
func (l *Log) listPurgeSteps(index uint64) (steps []uint64) {
	end := l.findRecord(index + 1)
	for i := recordsPerPurgeStep; i < end && l.records[i].seq > 0; i += recordsPerPurgeStep {
		steps = append(steps, l.records[i].seq)
	}
	return steps
}

// dropThrough drops the entries up to and including base, which becomes the log's new base.
func (l *Log) dropThrough(base LogPosition) {
	l.dropRecords(0, l.findRecord(base.Index+1))
	l.base = base
	if len(l.records) > 0 && l.records[0].firstIndex() <= base.Index {
		r := l.records[0]
		r.entries = r.entries[base.Index+1-r.firstIndex():]
	}
}

// TruncateAfter drops the entries after index, and sets the state.
func (l *Log) TruncateAfter(index uint64, state []byte) error {
	if index == l.base.Index {
		return l.Reset(l.base, state)
	}
	last, err := l.Entries(index, index, MaxEntryBytes)
	if err != nil {
		return err
	}
	l.state = state
	return l.Append(last)
}

// Reset drops all entries, makes the log continue after base, and sets the state.
func (l *Log) Reset(base LogPosition, state []byte) error {
	if l.LastPosition().Index > 0 && !l.IsVolatile() {
		// The dropped entries may contain messages that a client has since erased. After the reset this log will never
		// see the entries that record those erasures, so remove the dropped entries from the files now.
		l.stageErasureSweep()
	}
	l.dropRecords(0, len(l.records))
	l.base, l.state = base, state
	l.journal.stagePurge(l, nil)
	l.resetPending = true
	return l.Append(nil)
}

// replayRecord applies a record that was read from disk.
func (l *Log) replayRecord(c *recordContent, seq uint64) error {
	l.state = c.state
	first := l.LastPosition().Index + 1
	if len(c.entries) > 0 {
		first = c.entries[0].Index
	}
	numRecords := len(l.records)
	switch {
	case c.reset:
		l.dropRecords(0, len(l.records))
		l.base = c.base
	case c.base.Index > l.base.Index, c.base.Index == l.base.Index && l.base.Term == 0:
		l.dropThrough(c.base)
	}
	if len(l.records) < numRecords {
		// The purge of the dropped records was interrupted, and they may contain a message that has been erased.
		l.resumePurge(seq)
	}
	if len(l.records) == 0 && first > l.base.Index+1 {
		// The records before this one are gone, because the log was compacted after this record was written. Use a
		// provisional base without a term; a later record contains the complete base.
		l.base = LogPosition{Index: first - 1}
	}
	if len(c.entries) == 0 {
		return nil
	}
	if first <= l.base.Index || first > l.LastPosition().Index+1 {
		return fmt.Errorf("%w: entry %d does not follow %d to %d", errMalformedRecord, first, l.base.Index, l.LastPosition().Index)
	}
	r := newRecord(c.entries)
	r.seq = seq
	l.addRecord(r)
	return nil
}

// resumePurge stages the removal of the records that the replayed record at seq has dropped.
func (l *Log) resumePurge(seq uint64) {
	if len(l.records) > 0 {
		seq = l.records[0].seq
	}
	b := &l.journal.nextBatch
	b.purges = append(b.purges, purgeRequest{log: l.name, earlierBound: seq})
}

// validName reports whether name is valid for a log: it must be one token of a subject.
func validName(name string) bool {
	if name == "" || len(name) > MaxNameBytes {
		return false
	}
	return !strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r >= 0x7f || r == '*' || r == '>' || r == '.' })
}

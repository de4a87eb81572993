package journal

import (
	"container/list"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrCut is the answer to whoever asks for entries that were cut.
var ErrCut = errors.New("entries were cut from the log")

// Log is one log of a journal. It belongs to the journal's goroutine.
type Log struct {
	journal *Journal
	name    string
	state   []byte
	base    Mark // the last entry that was cut
	anew    bool // the next record says that nothing before it counts
	records []*record
}

// record is where some entries of a log are. They are consecutive, also with those of
// the next record, and there is at least one.
type record struct {
	entries []Entry       // without data, if that is only on disk
	bytes   int           // what they take in memory
	recent  *list.Element // in Journal.recent, nil if the data is only on disk
	seq     uint64        // in the store, 0 until it is written
}

// entryCost is what an entry takes in memory besides its data.
const entryCost = 64

func newRecord(entries []Entry) *record {
	r := &record{entries: entries}
	for i := range entries {
		r.bytes += len(entries[i].Data) + entryCost
	}
	return r
}

func (r *record) first() uint64 { return r.entries[0].Index }
func (r *record) last() Mark    { return r.entries[len(r.entries)-1].Mark }

// Name returns the name of the log.
func (l *Log) Name() string { return l.name }

// State returns the last state that was set.
func (l *Log) State() []byte { return l.state }

// Base returns the last entry that was cut, zero if none was.
func (l *Log) Base() Mark { return l.base }

// Last returns the last entry, which is the base of a log without any.
func (l *Log) Last() Mark {
	if n := len(l.records); n > 0 {
		return l.records[n-1].last()
	}
	return l.base
}

// Bytes returns about how much its entries take.
func (l *Log) Bytes() (n int) {
	for _, r := range l.records {
		n += r.bytes
	}
	return n
}

// Term returns the term of the entry at an index, and whether it is known: that of
// the base still is.
func (l *Log) Term(index uint64) (uint64, bool) {
	if index == l.base.Index {
		return l.base.Term, true
	}
	r := l.find(index)
	if r == len(l.records) || index < l.records[r].first() {
		return 0, false
	}
	return l.records[r].entries[index-l.records[r].first()].Term, true
}

// find returns the first record that ends at index or later.
func (l *Log) find(index uint64) int {
	i, _ := slices.BinarySearchFunc(l.records, index, func(r *record, index uint64) int {
		if r.last().Index < index {
			return -1
		}
		return 1
	})
	return i
}

// Entries returns the entries from first to last, as many as fit into maxBytes and at
// least one. Their data must not be changed.
func (l *Log) Entries(first, last, maxBytes uint64) ([]Entry, error) {
	if first <= l.base.Index {
		return nil, ErrCut
	}
	if last > l.Last().Index || first > last {
		return nil, fmt.Errorf("log %s has no entries %d to %d", l.name, first, last)
	}
	var list []Entry
	size := uint64(0)
	for _, r := range l.records[l.find(first):] {
		entries, err := l.journal.read(r)
		if err != nil {
			return nil, fmt.Errorf("log %s: %w", l.name, err)
		}
		for _, e := range entries {
			if e.Index < first {
				continue
			}
			size += uint64(len(e.Data)) + entryCost
			if e.Index > last || len(list) > 0 && size > maxBytes {
				return list, nil
			}
			list = append(list, e)
		}
	}
	return list, nil
}

// SetState changes the state. It is written with what is appended next.
func (l *Log) SetState(state []byte) { l.state = state }

// Append adds entries, which take the place of all from the index of the first one on.
// Without any only the state is written. The log keeps the slice.
func (l *Log) Append(entries []Entry) error { return l.append(entries, true) }

// AppendUnsynced is Append for what may be lost with the power, in a journal that allows it. Whatever is
// appended later is lost before.
func (l *Log) AppendUnsynced(entries []Entry) error { return l.append(entries, false) }

func (l *Log) append(entries []Entry, sync bool) error {
	if len(l.state) > MaxStateBytes {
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
		l.journal.stage(l, nil, sync)
		return nil
	}
	if first := entries[0].Index; first <= l.base.Index || first > l.Last().Index+1 {
		return fmt.Errorf("log %s: entry %d does not follow %d to %d", l.name, first, l.base.Index, l.Last().Index)
	}
	for len(entries) > 0 {
		n, size := 0, 0
		for n < len(entries) && (n == 0 || size+len(entries[n].Data) <= splitBytes) {
			size += len(entries[n].Data)
			n++
		}
		r := newRecord(entries[:n:n])
		l.add(r)
		l.journal.stage(l, r, sync)
		entries = entries[n:]
	}
	return nil
}

// add puts a record behind the log, in the place of what is there.
func (l *Log) add(r *record) {
	l.trim(r.first())
	l.records = append(l.records, r)
	l.journal.remember(r)
}

// trim forgets the entries from an index on.
func (l *Log) trim(from uint64) {
	i := l.find(from)
	if i == len(l.records) {
		return
	}
	if r := l.records[i]; r.first() < from {
		r.entries = r.entries[:from-r.first()]
		i++
	}
	l.drop(i, len(l.records))
}

// drop forgets some records.
func (l *Log) drop(i, j int) {
	for _, r := range l.records[i:j] {
		l.journal.release(r)
	}
	l.records = slices.Delete(l.records, i, j)
}

// Cut forgets the entries up to an index, and sets the state.
func (l *Log) Cut(index uint64, state []byte) error {
	term, ok := l.Term(index)
	if !ok {
		return fmt.Errorf("log %s: cut at %d, which it does not have", l.name, index)
	}
	l.state = state
	l.shorten(Mark{index, term})
	l.journal.purge(l)
	return l.Append(nil)
}

// shorten forgets the entries up to a mark.
func (l *Log) shorten(base Mark) {
	l.drop(0, l.find(base.Index+1))
	l.base = base
	if len(l.records) > 0 && l.records[0].first() <= base.Index {
		r := l.records[0]
		r.entries = r.entries[base.Index+1-r.first():]
	}
}

// Reset forgets all entries, has the log begin behind a mark, and sets the state.
func (l *Log) Reset(base Mark, state []byte) error {
	l.drop(0, len(l.records))
	l.base, l.state = base, state
	l.journal.purge(l)
	l.anew = true
	return l.Append(nil)
}

// replay does once more what a record says that was written before.
func (l *Log) replay(c *content, seq uint64) error {
	l.state = c.state
	first := l.Last().Index + 1
	if len(c.entries) > 0 {
		first = c.entries[0].Index
	}
	switch {
	case c.anew:
		l.drop(0, len(l.records))
		l.base = c.base
	case c.base.Index > l.base.Index, c.base.Index == l.base.Index && l.base.Term == 0:
		l.shorten(c.base)
	}
	if len(l.records) == 0 && first > l.base.Index+1 {
		// What was between has been cut since. A later record says so, with the term.
		l.base = Mark{Index: first - 1}
	}
	if len(c.entries) == 0 {
		return nil
	}
	if first <= l.base.Index || first > l.Last().Index+1 {
		return fmt.Errorf("%w: entry %d does not follow %d to %d", errRecord, first, l.base.Index, l.Last().Index)
	}
	r := newRecord(c.entries)
	r.seq = seq
	l.add(r)
	return nil
}

// validName reports whether a log can have a name: it is one token of a subject.
func validName(name string) bool {
	if name == "" || len(name) > MaxNameBytes {
		return false
	}
	return !strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r >= 0x7f || r == '*' || r == '>' || r == '.' })
}

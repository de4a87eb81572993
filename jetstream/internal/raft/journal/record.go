package journal

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/midge-nats/midge/jetstream/store"
)

// The format of a journal record, which is the payload of one message in the store. The fields marked with a 1 are one
// byte long; all other numbers are uvarints.
//
//	version 1 | reset 1 | base: index, term | state: length, bytes | first index |
//	entries: n, (term, kind 1, length, bytes)...
//
// The base is the last compacted entry. If reset is set, all earlier records of the log are discarded. The entries
// have consecutive indexes.
const (
	recordVersion = 1

	// maxStateBytes is the maximum size of a log's state.
	maxStateBytes = 64 << 10
	// MaxEntryBytes is the maximum size of an entry's data. It leaves enough space in a store record for the log's
	// state and the other fields.
	MaxEntryBytes = store.MaxRecordBytes - maxStateBytes - 4<<10

	// recordSplitBytes is the size above which the entries of one append are split across several records.
	recordSplitBytes = 4 << 20
	// minEntryBytes is the encoded size of an entry that has no data.
	minEntryBytes = 3
)

var errMalformedRecord = errors.New("record is malformed")

// LogPosition is a position in a log: an index, and the term of the entry at that index.
type LogPosition struct{ Index, Term uint64 }

// Entry is one entry of a log. Its data is never changed.
type Entry struct {
	LogPosition
	Kind byte
	Data []byte
}

// recordContent is a decoded record.
type recordContent struct {
	reset   bool        // the record discards all earlier records of its log
	base    LogPosition // the last entry that was compacted
	state   []byte      // opaque data of the log's owner; see Log.SetState
	entries []Entry
}

// maxRecordBytes returns an upper bound on the encoded size of c.
func maxRecordBytes(c *recordContent) int {
	size := 2 + 5*binary.MaxVarintLen64 + len(c.state)
	for i := range c.entries {
		size += 1 + 2*binary.MaxVarintLen64 + len(c.entries[i].Data)
	}
	return size
}

// appendRecord appends the encoding of c to b.
func appendRecord(b []byte, c *recordContent) []byte {
	u := binary.AppendUvarint
	b = append(b, recordVersion, 0)
	if c.reset {
		b[len(b)-1] = 1
	}
	b = u(u(b, c.base.Index), c.base.Term)
	b = append(u(b, uint64(len(c.state))), c.state...)
	first := uint64(0)
	if len(c.entries) > 0 {
		first = c.entries[0].Index
	}
	b = u(u(b, first), uint64(len(c.entries)))
	for i := range c.entries {
		e := &c.entries[i]
		b = append(u(b, e.Term), e.Kind)
		b = append(u(b, uint64(len(e.Data))), e.Data...)
	}
	return b
}

// parseRecord decodes a record that was encoded by appendRecord. The state and the entries' data alias b.
func parseRecord(b []byte) (recordContent, error) {
	if len(b) == 0 || b[0] != recordVersion {
		return recordContent{}, errMalformedRecord
	}
	v := store.Varints{Rest: b[1:]}
	c := recordContent{reset: v.Byte() != 0, base: LogPosition{v.Uint(), v.Uint()}}
	c.state = v.Bytes(v.Count(1))
	first := v.Uint()
	n := v.Count(minEntryBytes)
	invalidIndexes := n > 0 && (first == 0 || first > math.MaxUint64-uint64(n))
	if v.Bad || len(c.state) > maxStateBytes || invalidIndexes {
		return recordContent{}, errMalformedRecord
	}
	if n > 0 {
		c.entries = make([]Entry, n)
	}
	for i := range c.entries {
		e := &c.entries[i]
		e.LogPosition = LogPosition{first + uint64(i), v.Uint()}
		e.Kind = v.Byte()
		e.Data = v.Bytes(v.Count(1))
	}
	if v.Bad || len(v.Rest) > 0 {
		return recordContent{}, errMalformedRecord
	}
	return c, nil
}

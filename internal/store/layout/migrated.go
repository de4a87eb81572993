package layout

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/token"
)

// StreamID returns an ID that distinguishes a stream from streams of the same name that existed earlier or are in
// other accounts.
func StreamID(account, stream string, created time.Time) string {
	return token.HashName(account+" "+stream+" "+strconv.FormatInt(created.UnixNano(), 10), 8)
}

// Migrated describes how up to date a replica was in its former nats-server cluster. After the migration, the stream's
// replicas compare these records to choose the replica whose data they all adopt. The record stays in the replica's
// metadata until that choice is made.
type Migrated struct {
	// Replicas is how many replicas the stream had.
	Replicas int `json:"replicas"`
	// Term and Index identify the newest entry in this replica's Raft log. They are 0 if the log could not be read.
	Term  uint64 `json:"term,omitempty"`
	Index uint64 `json:"index,omitempty"`
	// Last is the last stream sequence in this replica.
	Last uint64 `json:"last"`
	// Missing is the approximate number of messages that the replica lacks because its files were damaged or
	// truncated.
	Missing uint64 `json:"missing,omitempty"`
}

// Compare returns a positive number if m is more up to date than o, a negative number if it is less up to date, and 0
// otherwise. In any majority of the replicas, the most up-to-date replica has all committed entries.
func (m *Migrated) Compare(o *Migrated) int {
	return cmp.Or(cmp.Compare(m.Term, o.Term), cmp.Compare(m.Index, o.Index), cmp.Compare(m.Last, o.Last))
}

// quarantineMark is the substring that marks the name of a quarantined directory.
const quarantineMark = ".aside-"

// IsQuarantined reports whether dir has the name of a quarantined directory. A stream in such a directory is never
// served.
func IsQuarantined(dir string) bool { return strings.Contains(dir, quarantineMark) }

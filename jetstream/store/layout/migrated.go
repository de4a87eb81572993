package layout

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/token"
)

// Identity returns an ID that distinguishes a stream from earlier ones of the same name, and from those in
// other accounts.
func Identity(account, stream string, created time.Time) string {
	return token.ShortName(account+" "+stream+" "+strconv.FormatInt(created.UnixNano(), 10), 8)
}

// Migrated describes a replica as it was in the nats-server cluster that it was migrated from. A replica
// that has it in its configuration waits until one of the stream's replicas has been chosen.
type Migrated struct {
	// Replicas is how many replicas the stream had.
	Replicas int `json:"replicas"`
	// Term and Index are those of the newest entry in this replica's Raft log, 0 if that could not be read.
	Term  uint64 `json:"term,omitempty"`
	Index uint64 `json:"index,omitempty"`
	// Last is the last sequence of the replica.
	Last uint64 `json:"last"`
	// Missing is about how many messages the replica lacks because its files were damaged or cut short.
	Missing uint64 `json:"missing,omitempty"`
}

// Compare returns a positive number if m is more up to date than o, and a negative one if it is less. Among
// a majority of replicas, the one with the newest log entry has all committed entries.
func (m *Migrated) Compare(o *Migrated) int {
	return cmp.Or(cmp.Compare(m.Term, o.Term), cmp.Compare(m.Index, o.Index), cmp.Compare(m.Last, o.Last))
}

// quarantineMark is in the name of a quarantined directory.
const quarantineMark = ".aside-"

// IsQuarantined reports whether a directory is quarantined: it is not served, whatever it holds.
func IsQuarantined(dir string) bool { return strings.Contains(dir, quarantineMark) }

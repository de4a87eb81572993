package layout

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/token"
)

// Identity tells a stream from others that had its name before, or have it in another account.
func Identity(account, stream string, created time.Time) string {
	return token.ShortName(account+" "+stream+" "+strconv.FormatInt(created.UnixNano(), 10), 8)
}

// Migrated is what a copy of a stream was in the cluster of nats-servers that it was taken over from.
// A copy with this in its configuration waits until one of all copies was chosen.
type Migrated struct {
	// Replicas is how many copies the stream had.
	Replicas int `json:"replicas"`
	// Term and Index are those of the newest entry that the copy's group had in its log here, 0 if
	// that could not be read.
	Term  uint64 `json:"term,omitempty"`
	Index uint64 `json:"index,omitempty"`
	// Last is the last sequence of the copy.
	Last uint64 `json:"last"`
	// Missing is about how many messages the copy lacks because its files were damaged or cut short.
	Missing uint64 `json:"missing,omitempty"`
}

// Compare returns a number above 0 if a copy has what the other one may lack, and below 0 if it is
// the other way round. What was agreed on is in the log with the newest entry of more than half.
func (f *Migrated) Compare(o *Migrated) int {
	return cmp.Or(cmp.Compare(f.Term, o.Term), cmp.Compare(f.Index, o.Index), cmp.Compare(f.Last, o.Last))
}

// quarantineMark is in the name of a folder that was set aside.
const quarantineMark = ".aside-"

// IsQuarantined reports whether a folder was set aside: it is not served, whatever is in it.
func IsQuarantined(folder string) bool { return strings.Contains(folder, quarantineMark) }

package format

import (
	"fmt"
	"strconv"
	"strings"
)

// Suffixes of file names.
const (
	SegmentSuffix = ".seg"
	IndexSuffix   = ".idx"
	MetaSuffix    = ".meta"
	MetaOldSuffix = ".meta.old" // writes alternate between .meta and .meta.old, so either file may be the newer
	TempSuffix    = ".tmp"      // a file that is still being written
)

// File names in a store's directory.
const (
	CheckpointName = "checkpoint"
	LostPrefix     = "lost-" // prefix of the file name of a damaged segment that was quarantined
	// GuardName is the file that a store has while it may depend on the redo log. It looks like a segment of an unknown
	// format version. Versions of midge that would not find the redo log therefore refuse to open the store.
	GuardName = "fffffffffffffffe" + SegmentSuffix
	// FormerGuardName is the guard of store formats 5 and 6. Their versions accept it, and look for the redo log in its
	// former place.
	FormerGuardName = "ffffffffffffffff" + SegmentSuffix
)

// IsGuardName reports whether a file is a guard of any store format.
func IsGuardName(name string) bool { return name == GuardName || name == FormerGuardName }

// SegmentName returns the name of a segment's file.
func SegmentName(id uint64) string { return fmt.Sprintf("%016x%s", id, SegmentSuffix) }

// IndexName returns the name of the file with a segment's index.
func IndexName(id uint64) string { return fmt.Sprintf("%016x%s", id, IndexSuffix) }

// ParseName returns the segment number in the name of a segment or index file, and reports whether the name is valid.
func ParseName(name, suffix string) (uint64, bool) {
	hex, ok := strings.CutSuffix(name, suffix)
	if !ok || len(hex) != 16 {
		return 0, false
	}
	id, err := strconv.ParseUint(hex, 16, 64)
	return id, err == nil && id > 0
}

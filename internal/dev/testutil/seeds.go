// Package seedtest says which seeds random tests run with.
package testutil

import (
	"os"
	"strconv"
	"testing"
)

// Seeds returns the seeds of a test that usually has n random runs, to excluded.
// MIDGE_CRASH_SEEDS changes their number, MIDGE_CRASH_FROM takes others, and
// MIDGE_CRASH_SEED runs a single one.
func Seeds(n int) (from, to uint64) {
	if one, err := strconv.ParseUint(os.Getenv("MIDGE_CRASH_SEED"), 10, 64); err == nil {
		return one, one + 1
	}
	if other, err := strconv.Atoi(os.Getenv("MIDGE_CRASH_SEEDS")); err == nil {
		n = other
	}
	if testing.Short() {
		n = max(n/10, 1)
	}
	from, _ = strconv.ParseUint(os.Getenv("MIDGE_CRASH_FROM"), 10, 64) // 0 without it
	return from, from + uint64(n)
}

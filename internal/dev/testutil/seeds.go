package testutil

import (
	"os"
	"strconv"
	"testing"
)

// Seeds returns the seeds [from, to) of a random test that usually has n runs. MIDGE_SEED is the first seed and
// MIDGE_SEEDS their number; MIDGE_SEED alone selects a single one. With -short a tenth of them is left.
func Seeds(n int) (from, to uint64) {
	from, err := strconv.ParseUint(os.Getenv("MIDGE_SEED"), 10, 64) // 0 without it
	if err == nil {
		n = 1
	}
	if count, err := strconv.Atoi(os.Getenv("MIDGE_SEEDS")); err == nil {
		n = count
	}
	if testing.Short() {
		n = max(n/10, 1)
	}
	return from, from + uint64(n)
}

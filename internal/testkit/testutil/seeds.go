package testutil

import (
	"os"
	"strconv"
	"testing"
)

// SeedRange returns the range of seeds [from, to) for a randomized test that runs n times by default. The environment
// variable MIDGE_SEED sets the first seed, and MIDGE_SEEDS the number of seeds. MIDGE_SEED alone selects a single
// seed. With -short, only a tenth of the seeds is used.
func SeedRange(n int) (from, to uint64) {
	from, err := strconv.ParseUint(os.Getenv("MIDGE_SEED"), 10, 64) // 0 if the variable is not set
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

// Seed returns the seed for a randomized test that runs once: that of MIDGE_SEED, or else 0. It logs the seed.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed, _ := SeedRange(1)
	t.Logf("MIDGE_SEED=%d", seed)
	return seed
}

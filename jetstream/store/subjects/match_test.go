package subjects

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// A Match finds the same subjects as testing each subject individually would. This holds for any number of matching
// subjects, and for subjects that are added between calls of MatchNewSubjects.
func TestMatchOfAnySize(t *testing.T) {
	seed := rand.Uint64()
	r := rand.New(rand.NewPCG(seed, 0))
	for round := range 200 {
		var table Table
		share := r.IntN(101) // percent that match
		if round%4 == 0 {
			share = 100
		}
		m := NewMatcher([]string{"a.*"})
		var want []ID
		for range 1 + r.IntN(5) {
			for range r.IntN(3000) {
				first := "b"
				if r.IntN(100) < share {
					first = "a"
				}
				id := table.Intern(fmt.Appendf(nil, "%s.%d", first, table.Len()))
				if first == "a" {
					want = append(want, id)
				}
			}
			if n := m.MatchNewSubjects(&table); n != len(want) || !slices.Equal(slices.Collect(m.Each), want) {
				t.Fatalf("seed %d, round %d: %d of %d subjects match, want %d", seed, round, n, table.Len(), len(want))
			}
			if every := len(want) == table.Len(); m.MatchesAllKnownSubjects() != (every && len(want) > 0) {
				t.Fatalf("seed %d, round %d: Every says %v of %d of %d", seed, round, m.MatchesAllKnownSubjects(), len(want), table.Len())
			}
			for id := range ID(table.Len()) {
				if _, ok := slices.BinarySearch(want, id); m.HasID(id) != ok {
					t.Fatalf("seed %d, round %d: HasID(%d) is not %v", seed, round, id, ok)
				}
			}
		}
	}
}

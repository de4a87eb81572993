package subjects

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// A Match finds the same subjects as testing each subject individually would. This holds for any number of matching
// subjects, and for subjects that are added between calls of MatchNewSubjects.
func TestMatchOfAnySize(t *testing.T) {
	seed := testutil.Seed(t)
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

// The difference of two counts is exact whenever it is given, and it is given for filters that share most subjects.
func TestCountDifference(t *testing.T) {
	seed := testutil.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	sets := [][]string{nil, {"*.*"}, {"0.*"}, {"0.*", "*.7"}, {"0.*", "1.8", "x.>"}, {"0.*", "1.*"}, {"1.*"}, {"*.7"}, {"x"}}
	var table Table
	matchers := make([]*Matcher, len(sets))
	for i := range sets {
		matchers[i] = NewMatcher(sets[i])
	}
	count := func(m *Matcher) (n int64) {
		for id := range ID(table.Len()) {
			if m.MatchesSubject(table.Name(id)) {
				n += int64(table.Entry(id).Messages)
			}
		}
		return n
	}
	for round := range 20 {
		for i, m := range matchers {
			for j, other := range matchers {
				n, ok := m.CountDifference(other, &table)
				if want := count(m) - count(other); ok && n != want {
					t.Fatalf("seed %d, round %d: %q minus %q is %d, want %d", seed, round, sets[i], sets[j], n, want)
				}
				if isAlike := i >= 2 && i <= 4 && j >= 2 && j <= 4; isAlike && round > 5 && !ok {
					t.Fatalf("seed %d, round %d: %q minus %q is not given", seed, round, sets[i], sets[j])
				}
			}
		}
		for range 200 {
			table.Entry(table.Intern(fmt.Appendf(nil, "%d.%d", r.IntN(3), r.IntN(2000)))).Messages = r.Uint64N(5)
		}
	}
}

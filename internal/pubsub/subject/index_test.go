package subject

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestIndexAgreesWithOverlaps(t *testing.T) {
	// Some tokens begin with others, and continue with bytes that sort before or after the separator.
	tokens := []string{"a", "a!", "a-", "ab", "b", "*", "*x", ">x", ">", ""}
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 0))
		random := func() string {
			parts := make([]string, 1+r.IntN(3))
			for i := range parts {
				parts[i] = tokens[r.IntN(len(tokens))]
			}
			return strings.Join(parts, ".")
		}
		var index Index
		model := make(map[string][]string)
		for range 300 {
			var patterns []string
			for range r.IntN(5) {
				if p := random(); Valid(p) && !slices.Contains(patterns, p) {
					patterns = append(patterns, p)
				}
			}
			owner := fmt.Sprint(r.IntN(30))
			index.Set(owner, patterns)
			model[owner] = patterns

			wanted := random() // a request's filter may be invalid
			var want []string
			for owner, patterns := range model {
				for _, p := range patterns {
					if Overlaps(p, wanted) {
						want = append(want, owner)
					}
				}
			}
			slices.Sort(want)
			if got := slices.Sorted(index.Overlapping(wanted)); !slices.Equal(got, want) {
				t.Fatalf("seed %d: %q overlaps %v, want %v of %v", seed, wanted, got, want, model)
			}
			for range index.Overlapping(wanted) {
				break // the runtime panics if the iterator goes on
			}
		}
		for owner := range model {
			index.Set(owner, nil)
		}
		if len(index.entries) > 0 || len(index.byOwner) > 0 {
			t.Errorf("seed %d: the empty index keeps %+v", seed, index)
		}
	}
}

package subject

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestListAgreesWithSinglePatterns(t *testing.T) {
	// Some tokens begin with others, and continue with bytes that sort before or after the separator.
	tokens := []string{"a", "a!", "a-", "ab", "b", "c", "d", "*", "*x", ">x", ">", ""}
	for seed := range uint64(30) {
		r := rand.New(rand.NewPCG(seed, 0))
		random := func(minTokens int) string {
			parts := make([]string, minTokens+r.IntN(5-minTokens))
			for i := range parts {
				parts[i] = tokens[r.IntN(len(tokens))]
			}
			return strings.Join(parts, ".")
		}
		var patterns []string // none is a subset of another
		for range 400 {
			p := random(2 + int(seed%2))
			list := NewList(patterns)
			literal := random(1)
			want := slices.ContainsFunc(patterns, func(o string) bool { return Matches(literal, o) })
			if list.Matches([]byte(literal)) != want {
				t.Fatalf("%q matches %q: want %v", literal, patterns, want)
			}
			if !Valid(p) {
				continue
			}
			isCovered := slices.ContainsFunc(patterns, func(o string) bool { return IsSubset(p, o) })
			covers := slices.ContainsFunc(patterns, func(o string) bool { return IsSubset(o, p) })
			if list.Covers(p) != isCovered || NewList(append(patterns, p)).HasSubset() != (isCovered || covers) {
				t.Fatalf("%q beside %q: want covered %v, covering %v", p, patterns, isCovered, covers)
			}
			if !isCovered && !covers {
				patterns = append(patterns, p)
			}
		}
	}
}

func TestLongListTestsFewPatterns(t *testing.T) {
	for _, format := range []string{"s.%d.x", "s.%d.*", "s.*.%d", "*.%d.>"} {
		var patterns []string
		for i := range 10_000 {
			patterns = append(patterns, fmt.Sprintf(format, i))
		}
		list, numTested := NewList(patterns), 0
		findCovering(list.sorted, 0, patterns[1], func(string) bool {
			numTested++
			return false
		})
		if numTested == 0 || numTested > 2*maxScannedPatterns {
			t.Errorf("%s: a lookup tests %d patterns", format, numTested)
		}
		literal := []byte("s.7." + strings.Repeat("x", 100))
		if n := testing.AllocsPerRun(10, func() { list.Matches(literal) }); n != 0 {
			t.Errorf("%s: a lookup allocates %v times", format, n)
		}
	}
}

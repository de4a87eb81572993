package wording

import (
	"strings"
	"unicode/utf8"

	"github.com/hbollon/go-edlib"
)

// Nearest returns the first of the candidates that are most similar to word, or "" if each needs more edits than half
// of its length. One edit is always allowed.
func Nearest(word string, candidates []string) string {
	return findNearest(candidates, max(len(word)/2, 1), func(c string, limit int) int { return Distance(word, c, limit) })
}

// CorrectTypo is a stricter Nearest, for what is typed on a command line: only a third may differ. It ignores case, and
// counts a swap of adjacent characters as one edit.
func CorrectTypo(word string, candidates []string) string {
	return findNearest(candidates, max(len(word)/3, 1), func(c string, _ int) int {
		return edlib.OSADamerauLevenshteinDistance(strings.ToLower(word), strings.ToLower(c))
	})
}

func findNearest(candidates []string, maxEdits int, measure func(candidate string, limit int) int) string {
	best, bestEdits := "", maxEdits+1
	for _, c := range candidates {
		if n := measure(c, bestEdits); n < bestEdits {
			best, bestEdits = c, n
		}
	}
	return best
}

// Distance returns the number of characters that must be inserted, removed or replaced to turn a into b. If their
// lengths differ by limit or more, it returns limit without computing the distance.
func Distance(a, b string, limit int) int {
	if n := utf8.RuneCountInString(a) - utf8.RuneCountInString(b); max(n, -n) >= limit {
		return limit
	}
	return edlib.LevenshteinDistance(a, b)
}

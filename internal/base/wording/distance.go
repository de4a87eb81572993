package wording

import "strings"

// Nearest returns the first of the candidates that are most similar to word, or "" if each differs in more than half of
// its bytes. One edit is always allowed.
func Nearest(word string, candidates []string) string {
	return findNearest(candidates, max(len(word)/2, 1), func(c string, limit int) int { return Distance(word, c, limit) })
}

// CorrectTypo is a stricter Nearest, for what is typed on a command line: only a third of the bytes may differ. It
// ignores case, and counts a swap of adjacent bytes as one edit.
func CorrectTypo(word string, candidates []string) string {
	word = strings.ToLower(word)
	return findNearest(candidates, max(len(word)/3, 1), func(c string, limit int) int {
		return countEdits(word, strings.ToLower(c), limit, 1)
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

// Distance returns the edit distance between a and b: the number of bytes that must be inserted, removed or replaced to
// turn a into b. If their lengths differ by limit or more, it returns limit without computing the distance.
func Distance(a, b string, limit int) int { return countEdits(a, b, limit, 2) }

// countEdits is Distance with the given cost for a swap of adjacent bytes. At 2, a swap is the same as two
// replacements.
func countEdits(a, b string, limit, swapCost int) int {
	if len(a)-len(b) >= limit || len(b)-len(a) >= limit {
		return limit
	}
	width := len(b) + 1
	rows := make([]int, 3*width)
	before := rows[:width]
	last := rows[width : 2*width]
	row := rows[2*width:]
	for j := range last {
		last[j] = j
	}
	for i := range len(a) {
		row[0] = i + 1
		for j := range len(b) {
			change := last[j]
			if a[i] != b[j] {
				change++
				isSwap := i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j]
				if isSwap {
					change = min(change, before[j-1]+swapCost)
				}
			}
			row[j+1] = min(last[j+1]+1, row[j]+1, change)
		}
		before, last, row = last, row, before
	}
	return last[len(b)]
}

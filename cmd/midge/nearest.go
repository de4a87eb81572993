package main

import "strings"

// closestMatch returns the candidate with the smallest edit distance from word. It returns "" if no candidate is close
// enough. The maximum distance is a third of the word's length, but at least 1.
func closestMatch(word string, candidates []string) string {
	word = strings.ToLower(word)
	best, bestEdits := "", max(1, len(word)/3)+1
	for _, c := range candidates {
		if n := editDistance(word, strings.ToLower(c)); n < bestEdits {
			best, bestEdits = c, n
		}
	}
	return best
}

// editDistance returns the edit distance between a and b: the number of insertions, deletions, substitutions and swaps
// of adjacent characters that turn a into b.
func editDistance(a, b string) int {
	before, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			change := last[j-1]
			if a[i-1] != b[j-1] {
				change++
			}
			row[j] = min(last[j]+1, row[j-1]+1, change)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
		before, last, row = last, row, before
	}
	return last[len(b)]
}

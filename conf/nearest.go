package conf

import "strings"

// nearestWord returns the element of known that is most similar to word, or "" if none is similar enough.
func nearestWord(word string, known []string) string {
	word = strings.ToLower(word)
	best, bestCost := "", max(len(word)/2, 1)+1
	for _, k := range known {
		if c := Distance(word, k, bestCost); c < bestCost {
			best, bestCost = k, c
		}
	}
	return best
}

// Distance returns the edit distance between a and b: the number of bytes that must be inserted, removed or replaced
// to turn a into b. If the lengths of a and b differ by limit or more, it returns limit without computing the
// distance.
func Distance(a, b string, limit int) int {
	if len(a)-len(b) >= limit || len(b)-len(a) >= limit {
		return limit
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

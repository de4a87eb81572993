package conf

import (
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
)

// nearestWord returns the element of known that is most similar to word, or "" if none is similar enough.
func nearestWord(word string, known []string) string {
	return wording.Nearest(strings.ToLower(word), known)
}

// Distance returns the edit distance between a and b: the number of bytes that must be inserted, removed or replaced
// to turn a into b. If the lengths of a and b differ by limit or more, it returns limit without computing the
// distance.
func Distance(a, b string, limit int) int { return wording.Distance(a, b, limit) }

package conf

import (
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
)

// nearestWord returns the element of known that is most similar to word, or "" if none is similar enough.
func nearestWord(word string, known []string) string {
	return wording.Nearest(strings.ToLower(word), known)
}

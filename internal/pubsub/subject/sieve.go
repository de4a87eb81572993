package subject

import "strings"

// Sieve rules out most subjects that match none of some patterns, at the same small cost for any number of patterns.
type Sieve struct {
	// Bit i%32 of first[b] is set if pattern i may match a subject whose first byte is b. Likewise, inner is for the
	// byte at innerIndex, and last is for the final byte.
	first, inner, last [256]uint32
	// innerIndex is the position of the last character of the patterns' shortest literal prefix, such as the "u" of
	// "orders.eu.>". Related subjects begin alike, and tend to differ there.
	innerIndex uint
}

// NewSieve returns the sieve for one or more patterns.
func NewSieve(patterns ...string) (s Sieve) {
	shortest, _ := Affixes(patterns[0])
	for _, pattern := range patterns {
		if prefix, _ := Affixes(pattern); len(prefix) < len(shortest) {
			shortest = prefix
		}
	}
	s.innerIndex = uint(max(len(strings.TrimSuffix(shortest, "."))-1, 0))
	for i, pattern := range patterns {
		prefix, suffix := Affixes(pattern)
		for b := range s.first {
			if prefix == "" || int(prefix[0]) == b {
				s.first[b] |= 1 << (i % 32)
			}
			if prefix == "" || int(prefix[s.innerIndex]) == b {
				s.inner[b] |= 1 << (i % 32)
			}
			if suffix == "" || int(suffix[len(suffix)-1]) == b {
				s.last[b] |= 1 << (i % 32)
			}
		}
	}
	return s
}

// MayMatch reports whether one of the patterns could match subj. Hot path: it is inlined.
func (s *Sieve) MayMatch(subj []byte) bool {
	return s.innerIndex < uint(len(subj)) && s.first[subj[0]]&s.inner[subj[s.innerIndex]]&s.last[subj[len(subj)-1]] != 0
}

// Affixes returns the text of a pattern before its first "*" or ">", and after its last. Both are the whole pattern if
// it has none.
func Affixes(pattern string) (prefix, suffix string) {
	i := strings.IndexAny(pattern, "*>")
	if i < 0 {
		return pattern, pattern
	}
	return pattern[:i], pattern[strings.LastIndexAny(pattern, "*>")+1:]
}

package access

// This file is on the hot path of message handling.

import (
	"fmt"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// maxScannedPatterns is the length of the longest list that is searched entry by entry. A longer one needs an index,
// whose lookup costs about as much as comparing that many entries.
const maxScannedPatterns = 24

// patternSet holds the subjects of an allow or deny list. A nil *patternSet matches nothing.
//
// A check of the first byte rules out most subjects without a search: the subjects in the deny lists of links
// between servers begin with a dollar sign, and most other subjects do not.
type patternSet struct {
	scanned    []pattern
	index      *sublist.Sublist[int] // nil if the list is short, and in scanned
	firstBytes [256]bool             // firstBytes[b] reports whether a subject that begins with byte b can match
}

// pattern is a subject that is split before its first wildcard.
type pattern struct {
	prefix, rest string
	// suffix is the end of rest, after its last wildcard. Comparing it first spares most subjects the walk over their
	// tokens for an entry such as "orders.*.*.audit".
	suffix string
}

// newPatternSet compiles the subjects in list. It returns nil if list is empty.
func newPatternSet(list []string) (*patternSet, error) {
	if len(list) == 0 {
		return nil, nil
	}
	p := new(patternSet)
	index := sublist.New[int]()
	for i, s := range list {
		if err := index.Insert(s, "", i); err != nil {
			return nil, fmt.Errorf("subject %q is not a valid subject", s)
		}
		p.firstBytes[s[0]] = true
		if s[0] == subject.Wildcard || s[0] == subject.FullWildcard {
			for b := range p.firstBytes {
				p.firstBytes[b] = true
			}
		}
	}
	if len(list) > maxScannedPatterns {
		p.index = index
		return p, nil
	}
	for _, s := range list {
		p.scanned = append(p.scanned, splitPattern(s))
	}
	return p, nil
}

func splitPattern(s string) pattern {
	start := 0
	for token := range strings.SplitSeq(s, ".") {
		if token == "*" || token == ">" {
			return pattern{prefix: s[:start], rest: s[start:], suffix: s[strings.LastIndexAny(s, "*>")+1:]}
		}
		start += len(token) + 1
	}
	return pattern{prefix: s}
}

// match reports whether any pattern in p matches subj.
func (p *patternSet) match(subj []byte) bool {
	return p != nil && len(subj) > 0 && p.firstBytes[subj[0]] && p.search(subj)
}

func (p *patternSet) search(subj []byte) bool {
	if p.index != nil {
		return p.index.HasInterest(subj)
	}
	for i := range p.scanned {
		entry := &p.scanned[i]
		if (entry.prefix == "" || entry.prefix[0] == subj[0]) && entry.match(subj) {
			return true
		}
	}
	return false
}

func (p *pattern) match(subj []byte) bool {
	if p.rest == "" {
		return string(subj) == p.prefix
	}
	if start := len(subj) - len(p.suffix); start < 0 || string(subj[start:]) != p.suffix {
		return false
	}
	return subject.HasPrefix(subj, p.prefix) && subject.Matches(subj[len(p.prefix):], p.rest)
}

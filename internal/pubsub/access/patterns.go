package access

// This file is on the hot path of message handling.

import (
	"fmt"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// patternSet is an index of the subjects in an allow or deny list. A nil *patternSet matches nothing.
//
// A check of the first byte rules out most subjects without an index lookup: the subjects in the deny lists of links
// between servers begin with a dollar sign, and most other subjects do not.
type patternSet struct {
	index      *sublist.Sublist[int]
	firstBytes [256]bool // firstBytes[b] reports whether a subject that begins with byte b can match
}

// newPatternSet builds an index of the subjects in list. It returns nil if list is empty.
func newPatternSet(list []string) (*patternSet, error) {
	if len(list) == 0 {
		return nil, nil
	}
	p := &patternSet{index: sublist.New[int]()}
	for i, s := range list {
		if err := p.index.Insert(s, "", i); err != nil {
			return nil, fmt.Errorf("subject %q is not a valid subject", s)
		}
		p.firstBytes[s[0]] = true
		if s[0] == subject.Wildcard || s[0] == subject.FullWildcard {
			for b := range p.firstBytes {
				p.firstBytes[b] = true
			}
		}
	}
	return p, nil
}

// match reports whether any pattern in p matches subj.
func (p *patternSet) match(subj []byte) bool {
	return p != nil && (len(subj) == 0 || p.firstBytes[subj[0]]) && p.index.HasInterest(subj)
}

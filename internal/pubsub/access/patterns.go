package access

// Hot path.

import (
	"fmt"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// patterns are the subjects of a list of rules. Nil matches nothing.
//
// The first byte of a subject nearly always decides: those that servers deny each other
// begin with a dollar sign, and most others do not.
type patterns struct {
	index *sublist.Sublist[int]
	first [256]bool // by the first byte of a subject: whether it can match
}

// newPatterns indexes a list, nil if it is empty.
func newPatterns(list []string) (*patterns, error) {
	if len(list) == 0 {
		return nil, nil
	}
	p := &patterns{index: sublist.New[int]()}
	for i, s := range list {
		if err := p.index.Insert(s, "", i); err != nil {
			return nil, fmt.Errorf("subject %q is not a valid subject", s)
		}
		p.first[s[0]] = true
		if s[0] == subject.Wildcard || s[0] == subject.FullWildcard {
			for b := range p.first {
				p.first[b] = true
			}
		}
	}
	return p, nil
}

// match reports whether one of them matches a subject.
func (p *patterns) match(subj []byte) bool {
	return p != nil && (len(subj) == 0 || p.first[subj[0]]) && p.index.HasInterest(subj)
}

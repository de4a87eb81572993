package sublist

import "bytes"

// This file is on the hot path of message handling.

// inlineLeaves is the number of matching leaves that a lookup can collect without allocating.
const inlineLeaves = 16

// Match returns the subscriptions that match subj. The Result is never nil, is immutable and does not refer to subj.
// Wildcard characters in subj have no special meaning, and a subject with an empty token matches nothing, not even
// `>`. [client protocol: PUB]
//
// Match allocates if several leaves match. If only one leaf matches, it allocates only the first time after that leaf
// has changed.
func (s *Sublist[T]) Match(subj []byte) *Result[T] {
	r := s.match(subj, nil)
	s.counters.addMatches(1, 0, r.fanout(), r.fanout())
	return r
}

// MatchUncounted is like Match, but does not update the statistics.
func (s *Sublist[T]) MatchUncounted(subj []byte) *Result[T] { return s.match(subj, nil) }

// match is like MatchUncounted. recent may be nil.
func (s *Sublist[T]) match(subj []byte, recent *recentMerge[T]) *Result[T] {
	var buf [inlineLeaves]*leaf[T]
	s.mu.RLock()
	defer s.mu.RUnlock()
	switch leaves := s.appendMatchesLocked(subj, buf[:0]); len(leaves) {
	case 0:
		return s.empty
	case 1:
		return leaves[0].cachedResult()
	default:
		return recent.merge(leaves)
	}
}

// AppendMatches appends one Result to dst for each subject with subscriptions that match subj. It allocates only for
// those whose subscriptions have changed, and does not update the statistics.
func (s *Sublist[T]) AppendMatches(dst []*Result[T], subj []byte) []*Result[T] {
	var buf [inlineLeaves]*leaf[T]
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, l := range s.appendMatchesLocked(subj, buf[:0]) {
		dst = append(dst, l.cachedResult())
	}
	return dst
}

// MatchSole returns the subscription that matches subj, if exactly one does. It allocates only when Match does so for a
// single leaf, and does not update the statistics.
func (s *Sublist[T]) MatchSole(subj []byte) (sub T, ok bool) {
	var buf [inlineLeaves]*leaf[T]
	s.mu.RLock()
	defer s.mu.RUnlock()
	leaves := s.appendMatchesLocked(subj, buf[:0])
	if len(leaves) != 1 {
		return sub, false
	}
	r := leaves[0].cachedResult()
	if r.fanout() != 1 {
		return sub, false
	}
	switch {
	case len(r.Plain) == 1:
		return r.Plain[0], true
	case len(r.Queues[0].Members) == 1:
		return r.Queues[0].Members[0], true
	}
	return sub, false
}

// HasInterest reports whether any subscription matches subj. Unlike Match, it builds no Result and does not allocate.
func (s *Sublist[T]) HasInterest(subj []byte) bool {
	var buf [inlineLeaves]*leaf[T]
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.appendMatchesLocked(subj, buf[:0])) > 0
}

// HasSubscription reports whether the named queue group has a subscription to exactly subj. If queue is empty, it
// looks for a subscription outside any queue group. subj may have wildcards. Subscriptions that merely match subj are
// ignored.
func (s *Sublist[T]) HasSubscription(subj []byte, queue string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	l := s.literals[string(subj)]
	if l == nil && bytes.ContainsAny(subj, "*>") {
		l = s.patterns.find(string(subj))
	}
	return l != nil && l.hasSubscription(queue)
}

// CountPlain returns the number of subscriptions to exactly this pattern, outside any queue group. The pattern must
// have a wildcard.
func (s *Sublist[T]) CountPlain(pattern string) int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if l := s.patterns.find(pattern); l != nil {
		return len(l.plainSubscriptions())
	}
	return 0
}

// appendMatchesLocked appends the leaves that match subj to out. The leaf for the literal subject, if any, comes first.
func (s *Sublist[T]) appendMatchesLocked(subj []byte, out []*leaf[T]) []*leaf[T] {
	var ends [maxPrefixTokens]int
	tokens := scanTokens(subj, &ends)
	if tokens == 0 {
		return out
	}
	if l := s.literals[string(subj)]; l != nil {
		out = append(out, l)
	}
	p := &s.patterns
	if !p.root.isEmpty() {
		out = p.root.appendMatchingLeaves(subj, 0, out)
	}
	prefixCounts := &p.prefixCounts[classify(subj[0])]
	for n := 1; n < tokens && n <= maxPrefixTokens; n++ {
		if prefixCounts[n] == 0 {
			continue
		}
		end := ends[n-1]
		if tree, found := p.byPrefix[string(subj[:end])]; found {
			out = tree.appendMatchingLeaves(subj, end+1, out)
		}
	}
	return out
}

// scanTokens returns the number of tokens in subj, or 0 if any token is empty. It stores the offsets of the first
// maxPrefixTokens separators in ends.
func scanTokens(subj []byte, ends *[maxPrefixTokens]int) (tokens int) {
	start := 0
	for i, b := range subj {
		if b != '.' {
			continue
		}
		if i == start {
			return 0
		}
		if tokens < maxPrefixTokens {
			ends[tokens] = i
		}
		tokens++
		start = i + 1
	}
	if start == len(subj) {
		return 0
	}
	return tokens + 1
}

// appendMatchingLeaves appends to out the leaves below n that match subj[start:], which must contain at least one
// token. It visits no node twice, because the depth of a node determines which token it is compared with.
func (n *node[T]) appendMatchingLeaves(subj []byte, start int, out []*leaf[T]) []*leaf[T] {
	for {
		if n.fullWildcard != nil {
			out = append(out, n.fullWildcard)
		}
		if n.star == nil && n.children == nil {
			return out
		}
		end := start
		for end < len(subj) && subj[end] != '.' {
			end++
		}
		last := end == len(subj)
		if last && n.star != nil {
			out = append(out, n.star)
		}
		if n.children == nil {
			return out
		}
		c, star := n.children.findLiteralChild(subj[start:end]), n.children.star
		if last {
			if c != nil && c.leaf != nil {
				out = append(out, c.leaf)
			}
			return out
		}
		start = end + 1
		switch {
		case c == nil && star == nil:
			return out
		case c == nil:
			n = star
			continue
		case star != nil:
			out = star.appendMatchingLeaves(subj, start, out)
		}
		n = &c.node
	}
}

// findLiteralChild returns the child for a token of a published subject, or nil if there is none. A `*` in a published
// subject is not a wildcard and matches no child.
func (b *branches[T]) findLiteralChild(token []byte) *child[T] {
	if b.byName != nil {
		return b.byName[string(token)]
	}
	for i := range b.list {
		if b.list[i].token == string(token) {
			return &b.list[i]
		}
	}
	return nil
}

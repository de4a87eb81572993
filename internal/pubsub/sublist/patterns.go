package sublist

import (
	"slices"
	"strings"
)

// maxPrefixTokens is the maximum number of tokens in the literal prefix of a pattern, which also bounds the number of
// map lookups per match. Any further literal tokens are stored in the token tree.
const maxPrefixTokens = 8

// patternIndex indexes the subscriptions whose subjects contain wildcards. It maps each literal prefix to a token tree
// of the remaining tokens. For example, `a.b.*.c` is stored as `*.c` in the tree for the prefix `a.b`.
type patternIndex[T comparable] struct {
	// root is the tree for patterns that begin with a wildcard, and so have no literal prefix.
	root node[T]
	// byPrefix maps each literal prefix to its tree, which is never empty. The keys are substrings of subscription
	// subjects. The nodes are stored by value to save a memory access.
	byPrefix map[string]node[T]
	// prefixCounts counts the prefixes by their class and number of tokens, so that a match looks only for lengths
	// that are in use.
	prefixCounts [classCount][maxPrefixTokens + 1]int32
}

// Subjects fall into classes by their first byte. JetStream and inboxes have prefixes of many lengths, each of which
// would otherwise cost a lookup for the subjects of applications too.
const (
	applicationClass = iota
	systemClass
	inboxClass
	classCount
)

func classify(firstByte byte) int {
	switch firstByte {
	case '$':
		return systemClass
	case '_':
		return inboxClass
	}
	return applicationClass
}

// splitPrefix splits a pattern after its literal prefix. It returns the length of the prefix in bytes and in tokens,
// and the rest of the pattern without the leading separator.
func splitPrefix(pattern string) (size, tokens int, rest string) {
	for start := 0; tokens < maxPrefixTokens; tokens++ {
		token, _, more := strings.Cut(pattern[start:], ".")
		if token == "*" || token == ">" || !more {
			break
		}
		size = start + len(token)
		start = size + 1
	}
	if tokens == 0 {
		return 0, 0, pattern
	}
	return size, tokens, pattern[size+1:]
}

// insert adds v as a subscription to pattern and reports whether it was not already present.
func (p *patternIndex[T]) insert(pattern, queue string, v T) bool {
	size, tokens, rest := splitPrefix(pattern)
	if tokens == 0 {
		return p.root.insert(rest, queue, v)
	}
	n, found := p.byPrefix[pattern[:size]]
	added := n.insert(rest, queue, v)
	if !found {
		p.prefixCounts[classify(pattern[0])][tokens]++
		if p.byPrefix == nil {
			p.byPrefix = make(map[string]node[T])
		}
	}
	p.byPrefix[pattern[:size]] = n
	return added
}

// remove removes the subscription v from pattern and reports whether it was present. It also deletes any tree nodes
// that become empty.
func (p *patternIndex[T]) remove(pattern, queue string, v T) bool {
	size, tokens, rest := splitPrefix(pattern)
	if tokens == 0 {
		return p.root.remove(rest, queue, v)
	}
	n, found := p.byPrefix[pattern[:size]]
	if !found || !n.remove(rest, queue, v) {
		return false
	}
	if !n.isEmpty() {
		p.byPrefix[pattern[:size]] = n
		return true
	}
	p.prefixCounts[classify(pattern[0])][tokens]--
	delete(p.byPrefix, pattern[:size])
	if len(p.byPrefix) == 0 {
		p.byPrefix = nil
	}
	return true
}

// find returns the subscriptions to exactly this pattern, or nil if there are none.
func (p *patternIndex[T]) find(pattern string) *leaf[T] {
	size, tokens, rest := splitPrefix(pattern)
	n := p.root
	if tokens > 0 {
		n = p.byPrefix[pattern[:size]]
	}
	for {
		token, next, more := strings.Cut(rest, ".")
		rest = next
		switch {
		case token == ">" && !more:
			return n.fullWildcard
		case token == "*" && !more:
			return n.star
		case n.children == nil:
			return nil
		case token == "*" && n.children.star != nil:
			n = *n.children.star
			continue
		}
		c := n.children.find(token)
		if c == nil {
			return nil
		}
		if !more {
			return c.leaf
		}
		n = c.node
	}
}

// maxListChildren is the maximum number of children that a node keeps in a slice. With more children it switches to a
// map.
const maxListChildren = 8

// node is a node of the token tree. The path to the node spells the first tokens of some patterns, and the node holds
// the remaining tokens of those patterns. In most nodes only one of the three fields is set.
type node[T comparable] struct {
	fullWildcard *leaf[T] // subscriptions whose pattern ends with `>` at this node
	star         *leaf[T] // subscriptions whose pattern ends with `*` at this node
	children     *branches[T]
}

// branches holds the children of a node: the patterns that continue with a literal token, or with a `*` that is not
// their last token. It is never empty.
type branches[T comparable] struct {
	star *node[T] // patterns that continue with `*` followed by more tokens
	// The children for literal tokens are stored in list, or in byName once there are too many for a linear search.
	list   []child[T]
	byName map[string]*child[T]
}

// child holds the patterns that continue with a particular literal token. It is never empty.
type child[T comparable] struct {
	token string
	leaf  *leaf[T] // subscriptions whose pattern ends with this token
	node  node[T]  // patterns that have more tokens after this token
}

func (n *node[T]) insert(rest, queue string, v T) bool {
	at := n.leafSlot(rest)
	if *at != nil {
		return (*at).add(queue, v)
	}
	*at = newLeaf(queue, v)
	return true
}

// leafSlot returns the address of the leaf pointer for a pattern, creating nodes as needed. The rest argument holds the
// tokens of the pattern that lie below n. If the leaf pointer is nil, the caller must set it.
func (n *node[T]) leafSlot(rest string) **leaf[T] {
	for {
		token, next, more := strings.Cut(rest, ".")
		switch {
		case token == ">":
			return &n.fullWildcard
		case token == "*" && !more:
			return &n.star
		}
		if n.children == nil {
			n.children = &branches[T]{}
		}
		if token == "*" {
			if n.children.star == nil {
				n.children.star = &node[T]{}
			}
			n, rest = n.children.star, next
			continue
		}
		c := n.children.find(token)
		if c == nil {
			c = n.children.addChild(token)
		}
		if !more {
			return &c.leaf
		}
		n, rest = &c.node, next
	}
}

// remove removes the subscription v from a pattern, and reports whether v was present. The rest argument holds the
// tokens of the pattern that lie below n.
func (n *node[T]) remove(rest, queue string, v T) (removed bool) {
	token, rest, more := strings.Cut(rest, ".")
	switch {
	case token == ">":
		return removeFromLeaf(&n.fullWildcard, queue, v)
	case token == "*" && !more:
		return removeFromLeaf(&n.star, queue, v)
	case n.children == nil:
		return false
	case token == "*":
		if n.children.star == nil || !n.children.star.remove(rest, queue, v) {
			return false
		}
		if n.children.star.isEmpty() {
			n.children.star = nil
		}
	default:
		c := n.children.find(token)
		if c == nil {
			return false
		}
		if more {
			removed = c.node.remove(rest, queue, v)
		} else {
			removed = removeFromLeaf(&c.leaf, queue, v)
		}
		if !removed {
			return false
		}
		if c.leaf == nil && c.node.isEmpty() {
			n.children.removeChild(token)
		}
	}
	if n.children.isEmpty() {
		n.children = nil
	}
	return true
}

// removeFromLeaf removes the subscription v from the leaf *at, and sets *at to nil if no subscription remains. It
// reports whether v was present.
func removeFromLeaf[T comparable](at **leaf[T], queue string, v T) bool {
	if *at == nil {
		return false
	}
	removed, last := (*at).remove(queue, v)
	if last {
		*at = nil
	}
	return removed
}

func (n *node[T]) isEmpty() bool { return n.fullWildcard == nil && n.star == nil && n.children == nil }

func (b *branches[T]) isEmpty() bool {
	return b.star == nil && len(b.list) == 0 && len(b.byName) == 0
}

// find returns the child for token, or nil if there is none. The pointer is valid only until a child is added to or
// removed from b.
func (b *branches[T]) find(token string) *child[T] {
	if b.byName != nil {
		return b.byName[token]
	}
	for i := range b.list {
		if b.list[i].token == token {
			return &b.list[i]
		}
	}
	return nil
}

// addChild adds a child for token and returns it.
func (b *branches[T]) addChild(token string) *child[T] {
	if b.byName == nil && len(b.list) == maxListChildren {
		b.byName = make(map[string]*child[T], 2*maxListChildren)
		for i := range b.list {
			b.byName[b.list[i].token] = new(b.list[i])
		}
		b.list = nil
	}
	if b.byName != nil {
		c := &child[T]{token: token}
		b.byName[token] = c
		return c
	}
	b.list = append(b.list, child[T]{token: token})
	return &b.list[len(b.list)-1]
}

// removeChild removes the child for token. Once the children are stored in a map, they stay there until the last child
// is removed.
func (b *branches[T]) removeChild(token string) {
	if b.byName != nil {
		delete(b.byName, token)
		if len(b.byName) == 0 {
			b.byName = nil
		}
		return
	}
	i := slices.IndexFunc(b.list, func(c child[T]) bool { return c.token == token })
	b.list = slices.Delete(b.list, i, i+1)
}

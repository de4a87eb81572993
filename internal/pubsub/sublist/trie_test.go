package sublist

import (
	"bytes"
	"strings"
	"sync"
)

// cachedTrie is the baseline for the benchmarks: a token tree with a result cache in front of it, both shared under one
// lock. It is used only to measure matching.
type cachedTrie struct {
	mu      sync.RWMutex
	root    trieNode
	results map[string][]*subscription
}

type trieNode struct {
	next map[string]*trieNode
	subs []*subscription
}

// maxTrieCachedResults is the capacity of the result cache. Above that number, some results are evicted.
const maxTrieCachedResults = 1024

func newCachedTrie() *cachedTrie {
	return &cachedTrie{results: make(map[string][]*subscription)}
}

func (t *cachedTrie) insert(sub *subscription) {
	n := &t.root
	for token := range strings.SplitSeq(sub.subject, ".") {
		if n.next == nil {
			n.next = make(map[string]*trieNode)
		}
		if n.next[token] == nil {
			n.next[token] = &trieNode{}
		}
		n = n.next[token]
	}
	n.subs = append(n.subs, sub)
}

func (t *cachedTrie) match(subj []byte) []*subscription {
	t.mu.RLock()
	result, ok := t.results[string(subj)]
	t.mu.RUnlock()
	if ok {
		return result
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	result = t.root.match(bytes.Split(subj, []byte(".")), nil)
	if len(t.results) > maxTrieCachedResults {
		for subj := range t.results {
			delete(t.results, subj)
			if len(t.results) < maxTrieCachedResults*3/4 {
				break
			}
		}
	}
	t.results[string(subj)] = result
	return result
}

func (n *trieNode) match(tokens [][]byte, result []*subscription) []*subscription {
	if len(tokens) == 0 {
		return append(result, n.subs...)
	}
	if full := n.next[">"]; full != nil {
		result = append(result, full.subs...)
	}
	if star := n.next["*"]; star != nil {
		result = star.match(tokens[1:], result)
	}
	if next := n.next[string(tokens[0])]; next != nil {
		result = next.match(tokens[1:], result)
	}
	return result
}

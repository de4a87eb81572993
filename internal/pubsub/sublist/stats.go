package sublist

import (
	"iter"
	"math"
	"sync/atomic"
)

// Stats holds the statistics of a Sublist, as shown by /subsz.
type Stats struct {
	// Subscriptions is the current number of subscriptions. Inserts and Removes are cumulative counts.
	Subscriptions    int
	Inserts, Removes uint64
	// Matches counts all matches, and CacheHits counts the matches that a Cache served. Caches report in batches, so
	// a few dozen matches per Cache may not be included yet.
	Matches, CacheHits uint64
	// MaxFanout and AvgFanout are the maximum and average number of deliveries per match, not counting cache hits.
	// Each plain subscription and each queue group counts as one delivery.
	MaxFanout int
	AvgFanout float64
}

// counters holds the statistics of a Sublist. All fields are atomic, so they can be updated without the Sublist's
// mutex.
type counters struct {
	inserts, removes atomic.Uint64
	matches, hits    atomic.Uint64
	fanout           atomic.Uint64 // total fanout of the matches that were not cache hits
	maxFanout        atomic.Int64
}

// addMatches adds the statistics of one or more matches to the counters.
func (c *counters) addMatches(matches, hits uint64, fanout, maxFanout int) {
	c.matches.Add(matches)
	if hits > 0 {
		c.hits.Add(hits)
	}
	if fanout > 0 {
		c.fanout.Add(uint64(fanout))
	}
	for old := c.maxFanout.Load(); int64(maxFanout) > old; old = c.maxFanout.Load() {
		if c.maxFanout.CompareAndSwap(old, int64(maxFanout)) {
			return
		}
	}
}

// Stats returns the current statistics of the index.
func (s *Sublist[T]) Stats() Stats {
	c := &s.counters
	stats := Stats{
		Subscriptions: s.Len(),
		Inserts:       c.inserts.Load(),
		Removes:       c.removes.Load(),
		CacheHits:     c.hits.Load(),
		MaxFanout:     int(c.maxFanout.Load()),
	}
	fanout := c.fanout.Load()
	// Load c.matches after c.hits. A match is counted before its cache hit, so this order ensures that the hit rate
	// never exceeds 1.
	stats.Matches = c.matches.Load()
	if asked := stats.Matches - stats.CacheHits; asked > 0 {
		stats.AvgFanout = float64(fanout) / float64(asked)
	}
	return stats
}

// All returns an iterator over all subscriptions, in no particular order. It takes a snapshot before yielding the
// first subscription, so the loop body may modify the index. The snapshot needs memory for every subscription, so All
// is meant for monitoring, reloads and setting up a connection to another server.
func (s *Sublist[T]) All() iter.Seq2[Key, T] { return s.AtMost(math.MaxInt) }

// AtMost is like All, but its snapshot ends after n subscriptions.
func (s *Sublist[T]) AtMost(n int) iter.Seq2[Key, T] {
	return func(yield func(Key, T) bool) {
		for _, e := range s.snapshot(n) {
			if !yield(e.key, e.v) {
				return
			}
		}
	}
}

// entry is one subscription in a snapshot.
type entry[T comparable] struct {
	key Key
	v   T
}

// snapshot returns up to limit subscriptions. The functions that it calls stop when the slice has reached its capacity.
func (s *Sublist[T]) snapshot(limit int) []entry[T] {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := make([]entry[T], 0, min(s.count, limit))
	for subj, l := range s.literals {
		all = l.snapshot(subj, all)
		if len(all) == cap(all) {
			return all
		}
	}
	all = s.patterns.root.snapshot("", all)
	for prefix, tree := range s.patterns.byPrefix {
		all = tree.snapshot(prefix+".", all)
		if len(all) == cap(all) {
			break
		}
	}
	return all
}

// snapshot appends the subscriptions in the tree below n to the given slice. path is the part of the pattern that
// leads to n, including the trailing separator.
func (n *node[T]) snapshot(path string, all []entry[T]) []entry[T] {
	if n.fullWildcard != nil {
		all = n.fullWildcard.snapshot(path+">", all)
	}
	if n.star != nil {
		all = n.star.snapshot(path+"*", all)
	}
	if n.children == nil {
		return all
	}
	if n.children.star != nil {
		all = n.children.star.snapshot(path+"*.", all)
	}
	for i := range n.children.list {
		all = n.children.list[i].snapshot(path, all)
	}
	for _, c := range n.children.byName {
		all = c.snapshot(path, all)
		if len(all) == cap(all) {
			break
		}
	}
	return all
}

func (c *child[T]) snapshot(path string, all []entry[T]) []entry[T] {
	path += c.token
	if c.leaf != nil {
		all = c.leaf.snapshot(path, all)
	}
	return c.node.snapshot(path+".", all)
}

func (l *leaf[T]) snapshot(subj string, all []entry[T]) []entry[T] {
	plain := l.plainSubscriptions()
	for _, v := range plain[:min(len(plain), cap(all)-len(all))] {
		all = append(all, entry[T]{Key{Subject: subj}, v})
	}
	if l.many == nil {
		return all
	}
	for _, g := range l.many.groups {
		for _, v := range g.members.list[:min(len(g.members.list), cap(all)-len(all))] {
			all = append(all, entry[T]{Key{subj, g.name}, v})
		}
	}
	return all
}

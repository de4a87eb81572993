package sublist

// This file is on the hot path of message handling.

import (
	"hash/maphash"
	"math/rand/v2"
)

const (
	// cacheWays is the associativity of the cache: the number of slots that can hold a given subject. Two ways proved
	// too few: 10% of the active subjects kept being evicted, even when the table had four times as many slots as
	// subjects.
	cacheWays = 4
	// A Cache with fewer than unconditionalGrowthSlots slots grows whenever it misses often. A larger one grows only if
	// its statistics suggest more hits, and never beyond maxCacheSlots.
	unconditionalGrowthSlots = 512
	maxCacheSlots            = 8192
	// maxCachedSubscriptions is an approximate limit on the total number of subscriptions in all results of a Cache.
	// That is 8 MiB of pointers if no two results share a slice.
	maxCachedSubscriptions = 1 << 20
	// maxCachedSubjectBytes is the length in bytes of the longest subject that is cached. It ensures that a hostile
	// publisher cannot make a Cache hold more than 2 MiB of subjects.
	maxCachedSubjectBytes = 256
	// While most lookups miss, a Cache stores only one in sparseAdmissionOneIn new subjects.
	sparseAdmissionOneIn = 32
	// After maxMissesInARow, a Cache does not even search its table for the subjects that it would not store.
	maxMissesInARow = 1024
	// matchesPerStatsFlush is the number of matches after which a Cache adds its statistics to the Sublist's counters.
	matchesPerStatsFlush = 64
	// maxMuteNanos is the longest time for which a subject stays muted.
	maxMuteNanos = 1e9
)

// Cache caches the match results of one publisher for one account's Sublist. It takes no lock and must be used by one
// goroutine at a time. The zero Cache is empty and ready to use.
//
// It is a set-associative table: the hash of a subject selects a set of a few slots, which are kept in approximate
// LRU order. A slot reuses its subject buffer, so admitting a new subject allocates nothing once the table has
// stopped growing. A Go map would be the obvious choice, but it allocates a key for each new subject, so a publisher
// that uses a new reply subject for each message would allocate every time.
//
// Hits in the second half of a set would have been misses in a table of half the size. The table grows as long as
// such hits are frequent, since that suggests that a larger table would gain more hits. When most subjects are new,
// the Cache admits only a few of them. That is cheaper, and it lets recurring subjects stay long enough to be hit,
// even if they recur in a long cycle. When all are new, as the subjects of a responder are, it also searches for only
// those few, until one of them is a hit.
type Cache[T comparable] struct {
	sublist *Sublist[T]
	last    *slot[T]  // the slot of the last subject that was matched; nil if that subject is not cached
	slots   []slot[T] // the table; each set is a run of consecutive slots (see cacheWays)

	recentMerge recentMerge[T]

	// Counters from which resize decides whether to grow the table; resize also resets them. lateHits counts the hits
	// in the less recently used half of a set, which a table of half the size would have missed.
	lookups, hits, lateHits, evictions int
	sparseAdmission                    bool // most lookups miss, so only a sample of new subjects is stored
	missesInARow                       int  // since the last hit in the table, up to maxMissesInARow

	// Match statistics are added to the Sublist's counters in batches.
	pendingStats matchCounts // not added yet
	flushStatsAt uint64      // number of pending matches at which they are added
}

// slot holds one cached result. The slot is free if result is nil.
type slot[T comparable] struct {
	hash    uint64
	version uint64 // value of Sublist.version when result was computed
	result  *Result[T]
	subject []byte
	tag     uint64 // see Cache.TagLastSubject
	// mutedUntil is a time, whose lowest bit is set if it applies to messages with headers; see Cache.MuteLastSubject.
	mutedUntil int64
}

// matchCounts holds match statistics that a Cache has not yet added to the Sublist's counters.
type matchCounts struct {
	matches, hits     uint64
	fanout, maxFanout int
}

// Match returns the same result as s.Match(subj), from the cache if the cached result is still current. It does not
// retain subj. A cache hit allocates nothing and takes no lock.
func (c *Cache[T]) Match(s *Sublist[T], subj []byte) *Result[T] {
	m := c.last
	if m == nil || c.sublist != s || string(m.subject) != string(subj) || m.version != s.version(m.hash) {
		return c.lookup(s, subj)
	}
	c.countMatch(1)
	return m.result
}

// TagLastSubject attaches a nonzero value to the subject of the last Match, for as long as that subject is cached.
func (c *Cache[T]) TagLastSubject(tag uint64) {
	if c.last != nil {
		c.last.tag = tag
	}
}

// LastSubjectHasTag reports whether tag is attached to the subject of the last Match.
func (c *Cache[T]) LastSubjectHasTag(tag uint64) bool { return c.last != nil && c.last.tag == tag }

// MuteLastSubject notes that the messages on subj, either those with headers or those without, need no attention before
// the given time in nanoseconds. It does nothing unless subj is the subject of the last Match, and is cached.
func (c *Cache[T]) MuteLastSubject(subj []byte, hasHeader bool, until int64) {
	if m := c.last; m != nil && string(m.subject) == string(subj) {
		m.mutedUntil = until &^ 1
		if hasHeader {
			m.mutedUntil++
		}
	}
}

// IsLastSubjectMuted reports whether the subject of the last Match has the given length, and is muted at the time now.
func (c *Cache[T]) IsLastSubjectMuted(length int, hasHeader bool, now int64) bool {
	m := c.last
	return m != nil && uint64(m.mutedUntil-now) < maxMuteNanos && (m.mutedUntil&1 != 0) == hasHeader && len(m.subject) == length
}

// lookup is the slow path of Match. It searches the table when the most recently used slot has no current result for
// subj.
func (c *Cache[T]) lookup(s *Sublist[T], subj []byte) *Result[T] {
	if c.sublist != s {
		c.Reset()
		c.sublist = s
		c.slots = make([]slot[T], cacheWays)
		c.flushStatsAt = 1
	}
	mayEvict := !c.sparseAdmission || rand.Uint32()%sparseAdmissionOneIn == 0
	if len(subj) > maxCachedSubjectBytes || (!mayEvict && c.missesInARow == maxMissesInARow) {
		c.last = nil
		return c.match(subj)
	}
	hash := maphash.Bytes(seed, subj)
	version := s.version(hash)
	set := c.slotsFor(hash)
	c.lookups++
	for i := range set {
		if set[i].hash == hash && set[i].result != nil && string(set[i].subject) == string(subj) {
			if i > 0 {
				set[0], set[i] = set[i], set[0]
			}
			return c.handleHit(&set[0], i, version)
		}
	}
	return c.handleMiss(set, hash, version, subj, mayEvict)
}

// handleHit handles a cache hit in slot m, which was at position i of its set. It returns the slot's result, and
// recomputes the result first if it is stale.
func (c *Cache[T]) handleHit(m *slot[T], i int, version uint64) *Result[T] {
	c.last, c.missesInARow = m, 0
	c.hits++
	if i >= cacheWays/2 {
		c.lateHits++
	}
	if m.version == version {
		c.countMatch(1)
		return m.result
	}
	m.result, m.version = c.match(m.subject), version
	return m.result
}

// handleMiss looks subj up in the Sublist and caches the result in one of the given slots. Unless mayEvict is set, it
// leaves the result uncached rather than evict a valid entry.
func (c *Cache[T]) handleMiss(set []slot[T], hash, version uint64, subj []byte, mayEvict bool) *Result[T] {
	c.missesInARow = min(c.missesInARow+1, maxMissesInARow)
	r := c.match(subj)
	if last := &set[cacheWays-1]; last.result != nil && last.version == c.sublist.version(last.hash) {
		if !mayEvict {
			c.last = nil
			return r
		}
		c.evictions++
		if c.evictions >= len(c.slots) {
			c.adaptToMissRate(r)
			set = c.slotsFor(hash)
		}
	}
	buffer := set[cacheWays-1].subject
	copy(set[1:], set)
	set[0] = slot[T]{hash, version, r, append(buffer[:0], subj...), 0, 0}
	c.last = &set[0]
	return r
}

// adaptToMissRate decides whether to grow the table, and whether to cache only a sample of new subjects. It is called
// whenever the number of evictions reaches the number of slots. The table does not grow if few lookups have missed
// since the last call, because such misses are only hash collisions. r serves as an estimate of the size of a typical
// result.
func (c *Cache[T]) adaptToMissRate(r *Result[T]) {
	few := (c.lookups-c.hits)*16 < c.lookups
	pays := !few && (len(c.slots) < unconditionalGrowthSlots || c.lateHits*64 >= c.lookups)
	if pays && len(c.slots) < maxCacheSlots && len(c.slots)*r.subscriptionCount() <= maxCachedSubscriptions {
		c.grow()
		c.sparseAdmission = false
	} else {
		c.sparseAdmission = c.hits*2 < c.lookups
	}
	c.lookups = 0
	c.hits = 0
	c.lateHits = 0
	c.evictions = 0
}

// grow doubles the size of the table. Each set splits into two, so no entry has to be evicted.
func (c *Cache[T]) grow() {
	old := c.slots
	c.slots = make([]slot[T], 2*len(old))
	for i := range old {
		if old[i].result == nil {
			continue
		}
		set := c.slotsFor(old[i].hash)
		for free := range set {
			if set[free].result == nil {
				set[free] = old[i]
				break
			}
		}
	}
}

// slotsFor returns the slots that can hold a subject with the given hash. It uses the high bits of the hash, because
// the low bits already select the counter in Sublist.shardVersions.
func (c *Cache[T]) slotsFor(hash uint64) []slot[T] {
	i := int(hash>>32) & (len(c.slots) - cacheWays)
	return c.slots[i : i+cacheWays : i+cacheWays]
}

// match queries the index and counts the match.
func (c *Cache[T]) match(subj []byte) *Result[T] {
	r := c.sublist.match(subj, &c.recentMerge)
	fanout := r.fanout()
	c.pendingStats.fanout += fanout
	c.pendingStats.maxFanout = max(c.pendingStats.maxFanout, fanout)
	c.countMatch(0)
	return r
}

// countMatch counts one match; hit is 1 for a cache hit and 0 for a miss. The counts are added to the Sublist's
// counters in batches. The first batches are small, so that the statistics of a server with little traffic are exact.
func (c *Cache[T]) countMatch(hit uint64) {
	c.pendingStats.hits += hit
	c.pendingStats.matches++
	if c.pendingStats.matches >= c.flushStatsAt {
		c.flushStats()
	}
}

// CountRepeatedMatches counts n more matches of the last subject, for a publisher that reuses the result without
// calling Match.
func (c *Cache[T]) CountRepeatedMatches(n uint64) {
	c.pendingStats.hits += n
	c.pendingStats.matches += n
	if c.pendingStats.matches >= c.flushStatsAt {
		c.flushStats()
	}
}

func (c *Cache[T]) flushStats() {
	u := &c.pendingStats
	c.sublist.counters.addMatches(u.matches, u.hits, u.fanout, u.maxFanout)
	*u = matchCounts{}
	c.flushStatsAt = min(2*c.flushStatsAt, matchesPerStatsFlush)
}

// Reset clears the cache and adds any unreported statistics to the Sublist's counters. Reset a Cache that becomes
// idle, so that it does not keep removed subscriptions in memory.
func (c *Cache[T]) Reset() {
	if c.sublist != nil && c.pendingStats.matches > 0 {
		c.flushStats()
	}
	*c = Cache[T]{}
}

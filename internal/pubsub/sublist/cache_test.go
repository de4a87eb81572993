package sublist

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// numberedSubjects returns n subjects that all match `*`.
func numberedSubjects(n int) [][]byte {
	subjects := make([][]byte, n)
	for i := range subjects {
		subjects[i] = fmt.Append(nil, "s", i)
	}
	return subjects
}

// countCacheHits matches as many subjects as the list has, in the order that next selects, and returns the number of
// cache hits.
func countCacheHits(c *Cache[*int], s *Sublist[*int], subjects [][]byte, next func(i int) int) uint64 {
	c.flushStats()
	before := s.Stats().CacheHits
	for i := range subjects {
		c.Match(s, subjects[next(i)])
	}
	c.flushStats()
	return s.Stats().CacheHits - before
}

func sequentialOrder(i int) int { return i }

// TestInboxChurnKeepsOtherResults checks that adding a literal subscription invalidates only a small part of the cached
// results, whereas adding a wildcard subscription invalidates all of them.
func TestInboxChurnKeepsOtherResults(t *testing.T) {
	s, v := New[*int](), new(int)
	mustInsert(t, s, v, "*")
	var c Cache[*int]
	subjects := numberedSubjects(1000)
	for range 100 { // until the table has stopped growing
		for _, subj := range subjects {
			c.Match(s, subj)
		}
	}
	settled := countCacheHits(&c, s, subjects, sequentialOrder)
	if settled < 900 {
		t.Fatalf("%d hits of 1000 before any change", settled)
	}
	mustInsert(t, s, v, "_INBOX.1")
	if got := countCacheHits(&c, s, subjects, sequentialOrder); got < settled-100 {
		t.Errorf("%d hits of 1000 after an inbox came, %d before", got, settled)
	}
	mustInsert(t, s, v, "_INBOX.2.*")
	if got := countCacheHits(&c, s, subjects, sequentialOrder); got != 0 {
		t.Errorf("%d hits of 1000 after a pattern came, want none", got)
	}
}

// TestCacheGrowsOnlyForRecurringSubjects checks that the cache grows if subjects recur, either cyclically or at random,
// and that it stays small if they do not recur.
func TestCacheGrowsOnlyForRecurringSubjects(t *testing.T) {
	seed := testutil.Seed(t)
	r := rand.New(rand.NewPCG(seed, 1))
	for _, w := range []struct {
		subjects, rounds   int
		slotsMin, slotsMax int
		hitsMin            float64
	}{
		{1, 10, cacheWays, cacheWays, 1},
		{3, 10, cacheWays, 64, 0.9},
		{300, 100, 256, 4096, 0.9},
		{3000, 100, 2048, maxCacheSlots, 0.8},
		{100_000, 3, unconditionalGrowthSlots, unconditionalGrowthSlots, 0},
	} {
		for _, random := range []bool{false, true} {
			s := New[*int]()
			mustInsert(t, s, new(int), "*")
			var c Cache[*int]
			subjects := numberedSubjects(w.subjects)
			next := sequentialOrder
			if random {
				next = func(int) int { return r.IntN(w.subjects) }
			}
			c.Match(s, subjects[0])
			var got float64
			for range w.rounds {
				got = float64(countCacheHits(&c, s, subjects, next)) / float64(w.subjects)
			}
			if n := len(c.slots); n < w.slotsMin || n > w.slotsMax {
				t.Errorf("%d subjects, random %v: %d slots, want %d to %d", w.subjects, random, n, w.slotsMin, w.slotsMax)
			}
			if got < w.hitsMin {
				t.Errorf("%d subjects, random %v: %.2f hits, want %.2f", w.subjects, random, got, w.hitsMin)
			}
		}
	}
}

// TestCacheRecoversFromUniqueSubjects checks that a cache that has stopped searching its table returns current results,
// and gets its hits back once subjects recur.
func TestCacheRecoversFromUniqueSubjects(t *testing.T) {
	for _, recurring := range []int{1, 10, 300, 3000} {
		s := New[*int]()
		mustInsert(t, s, new(int), "*")
		var c Cache[*int]
		all := numberedSubjects(recurring + 20*maxMissesInARow)
		subjects, unique := all[:recurring], all[recurring:]
		for _, subj := range unique[maxMissesInARow:] {
			c.Match(s, subj)
		}
		searches := 0
		for _, subj := range unique[:maxMissesInARow] {
			before := c.lookups
			c.Match(s, subj)
			if c.lookups != before {
				searches++
			}
		}
		if searches > maxMissesInARow/4 {
			t.Fatalf("the table was searched for %d of %d unique subjects", searches, maxMissesInARow)
		}
		mustInsert(t, s, new(int), ">")
		for i := range 300_000 {
			if n := len(c.Match(s, subjects[i%recurring]).Plain); n != 2 {
				t.Fatalf("%d subjects: match %d has %d subscriptions, want 2", recurring, i, n)
			}
		}
		if hits := countCacheHits(&c, s, subjects, sequentialOrder); int(hits)*10 < recurring*8 {
			t.Errorf("%d hits of %d recurring subjects", hits, recurring)
		}
	}
}

// TestCacheStaysSmallForLongResults checks that the cache keeps only a few results if each has thousands of
// subscriptions.
func TestCacheStaysSmallForLongResults(t *testing.T) {
	s := New[*int]()
	for _, v := range pointers(10_000) {
		mustInsert(t, s, v, "*")
	}
	var c Cache[*int]
	for range 20 {
		for _, subj := range numberedSubjects(1000) {
			c.Match(s, subj)
		}
	}
	if n := len(c.slots); n > 256 {
		t.Errorf("%d slots for results of 10000 members", n)
	}
}

func TestLongSubjectsAreNotKept(t *testing.T) {
	s := New[*int]()
	mustInsert(t, s, new(int), ">")
	var c Cache[*int]
	long := []byte(strings.Repeat("a", maxCachedSubjectBytes+1))
	for range 3 {
		if len(c.Match(s, long).Plain) != 1 {
			t.Error("a long subject is not matched")
		}
	}
	for i := range c.slots {
		if cap(c.slots[i].subject) > 0 {
			t.Error("a long subject is kept")
		}
	}
}

// TestCacheDoesNotMixSublists checks that results cached for one account's Sublist are not returned for another
// Sublist.
func TestCacheDoesNotMixSublists(t *testing.T) {
	one, two := New[*int](), New[*int]()
	mustInsert(t, one, new(int), "a")
	var c Cache[*int]
	for range 3 {
		if c.Match(one, []byte("a")).IsEmpty() || !c.Match(two, []byte("a")).IsEmpty() {
			t.Fatal("the Cache returns a result for the wrong index")
		}
	}
}

// TestMatchAllocs checks the number of allocations of a match, both for cache hits and for the slower paths.
func TestMatchAllocs(t *testing.T) {
	s, v := New[*int](), new(int)
	var subjects [][]byte
	for i := range 4096 {
		mustInsert(t, s, v, fmt.Sprintf("perf.%d.%06d.*", i%10, i))
		subjects = append(subjects, fmt.Appendf(nil, "perf.%d.%06d.x", i%10, i))
	}
	mustInsert(t, s, v, "hot", "warm")
	hot := []byte("hot")
	warm := []byte("warm")
	nobody := []byte("no.body")
	var c, small Cache[*int]
	for _, subj := range subjects {
		s.Match(subj) // each leaf makes its result once
		small.Match(s, subj)
	}
	i := 0
	for _, p := range []struct {
		name string
		run  func()
		max  float64
	}{
		{"one subject", func() { c.Match(s, hot) }, 0},
		{"two subjects", func() { c.Match(s, hot); c.Match(s, warm) }, 0},
		{"nobody", func() { c.Match(s, nobody); c.Match(s, warm) }, 0},
		{"no cache", func() { s.Match(hot); s.Match(nobody); s.HasInterest(warm) }, 0},
		{"random, no cache", func() { i++; s.Match(subjects[i*61%len(subjects)]) }, 0},
		// A table that grows or sees a longer subject allocates, rarely.
		{"random", func() { i++; small.Match(s, subjects[i*61%len(subjects)]) }, 0.1},
		// Two allocations are expected: the new leaf of the index, and its result.
		{"inbox", func() {
			if err := s.Insert("_INBOX.1", "", v); err != nil {
				t.Error(err)
			}
			c.Match(s, []byte("_INBOX.1"))
			s.Remove("_INBOX.1", "", v)
		}, 2},
	} {
		if n := testing.AllocsPerRun(2000, p.run); n > p.max {
			t.Errorf("%s: %v allocations, want at most %v", p.name, n, p.max)
		}
	}
}

package sublist

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
)

// subscription stands in for the subscriptions of package core. It is small, so that it does not dominate the
// measurements.
type subscription struct{ subject string }

const (
	benchLiterals = 300_000
	benchPatterns = 100_000
)

func literals(n int) []*subscription {
	subs := make([]*subscription, n)
	for i := range subs {
		subs[i] = &subscription{fmt.Sprintf("perf.subs.%d.%d", i%100, i)}
	}
	return subs
}

// BenchmarkInsertLiterals inserts 300,000 literal subscriptions and reports the
// memory the index needs for each, without subscription and subject.
func BenchmarkInsertLiterals(b *testing.B) {
	subs := literals(benchLiterals)
	var s *Sublist[*subscription]
	before := liveHeapBytes()
	for b.Loop() {
		s = New[*subscription]()
		for _, sub := range subs {
			if err := s.Insert(sub.subject, "", sub); err != nil {
				b.Fatal(err)
			}
		}
	}
	after := liveHeapBytes()
	b.ReportMetric(float64(after-before)/benchLiterals, "bytes/sub")
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/benchLiterals, "ns/sub")
	runtime.KeepAlive(s)
	runtime.KeepAlive(subs)
}

// BenchmarkInsertPatterns is like BenchmarkInsertLiterals, but inserts 100,000 wildcard subscriptions.
func BenchmarkInsertPatterns(b *testing.B) {
	subs := make([]*subscription, benchPatterns)
	for i := range subs {
		subs[i] = &subscription{fmt.Sprintf("perf.%d.%06d.*", i%100, i)}
	}
	var s *Sublist[*subscription]
	before := liveHeapBytes()
	for b.Loop() {
		s = New[*subscription]()
		for _, sub := range subs {
			if err := s.Insert(sub.subject, "", sub); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(float64(liveHeapBytes()-before)/benchPatterns, "bytes/sub")
	runtime.KeepAlive(s)
	runtime.KeepAlive(subs)
}

func liveHeapBytes() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// withPatterns returns an index of 100,000 patterns and a subject for each.
func withPatterns(extra ...string) (*Sublist[*subscription], [][]byte) {
	s := New[*subscription]()
	subjects := make([][]byte, benchPatterns)
	for i := range subjects {
		pattern := fmt.Sprintf("perf.%d.%06d.*", i%100, i)
		if err := s.Insert(pattern, "", &subscription{pattern}); err != nil {
			panic(err)
		}
		subjects[i] = fmt.Appendf(nil, "perf.%d.%06d.x", i%100, i)
	}
	for _, pattern := range extra {
		if err := s.Insert(pattern, "", &subscription{pattern}); err != nil {
			panic(err)
		}
	}
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(subjects), func(i, j int) {
		subjects[i], subjects[j] = subjects[j], subjects[i]
	})
	return s, subjects
}

// BenchmarkMatchRandom matches 100,000 subjects in random order, each of which matches one pattern. It runs without a
// Cache, with a Cache, and with a Cache and an additional subscription to `>`.
func BenchmarkMatchRandom(b *testing.B) {
	for _, c := range []struct {
		name   string
		cached bool
		extra  []string
	}{{"index", false, nil}, {"cache", true, nil}, {"wiretap", true, []string{">"}}} {
		b.Run(c.name, func(b *testing.B) {
			s, subjects := withPatterns(c.extra...)
			var cache Cache[*subscription]
			for _, subj := range subjects {
				s.Match(subj) // warm up: each leaf builds its result on the first match
			}
			b.ReportAllocs()
			i := 0
			for b.Loop() {
				var r *Result[*subscription]
				if c.cached {
					r = cache.Match(s, subjects[i])
				} else {
					r = s.Match(subjects[i])
				}
				if r.IsEmpty() {
					b.Fatal("no match")
				}
				i++
				if i == len(subjects) {
					i = 0
				}
			}
		})
	}
}

// BenchmarkMatchRandomTrie runs the workload of BenchmarkMatchRandom against a token trie with a cache, for comparison.
func BenchmarkMatchRandomTrie(b *testing.B) {
	s, subjects := withPatterns()
	t := newCachedTrie()
	for _, sub := range s.All() {
		t.insert(sub)
	}
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		if len(t.match(subjects[i])) != 1 {
			b.Fatal("no match")
		}
		i++
		if i == len(subjects) {
			i = 0
		}
	}
}

// BenchmarkMatchHot publishes to few subjects through a Cache.
func BenchmarkMatchHot(b *testing.B) {
	for _, n := range []int{1, 2, 512, 5000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			s, subjects := withPatterns()
			var cache Cache[*subscription]
			for i := range 20 * n {
				cache.Match(s, subjects[i%n])
			}
			b.ReportAllocs()
			i := 0
			for b.Loop() {
				cache.Match(s, subjects[i])
				i++
				if i == n {
					i = 0
				}
			}
		})
	}
}

// BenchmarkInboxChurn subscribes, matches and unsubscribes an inbox between two
// messages on a subject that has nothing to do with it.
func BenchmarkInboxChurn(b *testing.B) {
	s, subjects := withPatterns()
	var cache Cache[*subscription]
	inboxes := make([]*subscription, 4096)
	for i := range inboxes {
		inboxes[i] = &subscription{fmt.Sprintf("_INBOX.%022d", i)}
	}
	var reply []byte
	i := 0
	b.ReportAllocs()
	for b.Loop() {
		inbox := inboxes[i%len(inboxes)]
		i++
		if err := s.Insert(inbox.subject, "", inbox); err != nil {
			b.Fatal(err)
		}
		cache.Match(s, subjects[0])
		reply = append(reply[:0], inbox.subject...)
		if cache.Match(s, reply).IsEmpty() {
			b.Fatal("reply to nobody")
		}
		s.Remove(inbox.subject, "", inbox)
	}
}

// BenchmarkRemoveOneOfMany removes one of 10,000 subscriptions to the same subject and inserts it again. One variant
// also calls Match each time, so that the list of subscriptions is shared with a result.
func BenchmarkRemoveOneOfMany(b *testing.B) {
	s := New[*subscription]()
	subs := make([]*subscription, 10_000)
	for i := range subs {
		subs[i] = &subscription{"many"}
		if err := s.Insert("many", "", subs[i]); err != nil {
			b.Fatal(err)
		}
	}
	for _, matched := range []bool{false, true} {
		b.Run(fmt.Sprintf("matched=%v", matched), func(b *testing.B) {
			i := 0
			for b.Loop() {
				sub := subs[i%len(subs)]
				i++
				s.Remove("many", "", sub)
				if err := s.Insert("many", "", sub); err != nil {
					b.Fatal(err)
				}
				if matched {
					s.Match([]byte("many"))
				}
			}
		})
	}
}

package sublist

import (
	"errors"
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// ErrInvalidSubject is returned by Insert if the subject is not valid. [client protocol: SUB]
var ErrInvalidSubject = errors.New("invalid subject")

// shardCount is the number of version counters for literal subjects. Adding or removing a literal subscription, such as
// an inbox, increments one counter and so invalidates only a fraction, 1/shardCount, of the cached results. The number
// is a power of two; the counters take 1 KiB per account.
const shardCount = 128

// seed is the seed for hashing literal subjects. Sublist and Cache share it so that they assign a subject to the same
// shard. It is chosen at random for each process, so that an attacker cannot compute colliding subjects.
var seed = maphash.MakeSeed()

// Key is the subject and queue group of a subscription. Queue is empty if the subscription is not in a queue group.
type Key struct{ Subject, Queue string }

// Sublist is the subject index of one account. Its methods are safe for
// concurrent use. T is typically a pointer to a subscription.
type Sublist[T comparable] struct {
	// Immutable after construction.
	empty *Result[T] // returned for every subject that matches nothing

	// Guarded by mu. The keys in literals and patterns are not copies: they share memory with the subject string of
	// the first subscription that was inserted under them.
	mu           sync.RWMutex
	_            [64]byte // a cache line, against false sharing: readers write to mu
	literals     map[string]*leaf[T]
	patterns     patternIndex[T]
	count        int // number of subscriptions
	peakLiterals int // most entries that the literals map has had since it was allocated

	// Version counters. They are incremented with mu held and read without locking.
	generation      atomic.Uint64             // counts all changes
	wildcardVersion atomic.Uint64             // counts changes to wildcard subscriptions
	shardVersions   [shardCount]atomic.Uint64 // changes to literal subscriptions; a subject's hash selects its counter

	counters counters
}

// New returns an empty index.
func New[T comparable]() *Sublist[T] {
	return &Sublist[T]{empty: &Result[T]{}, literals: make(map[string]*leaf[T])}
}

// Insert adds v as a subscription to subj. If queue is not empty, v joins that queue group. The index retains subj,
// whose bytes must not change. Inserting the same v again with the same subject and queue has no effect. The only
// possible error is ErrInvalidSubject.
func (s *Sublist[T]) Insert(subj, queue string, v T) error {
	if !subject.Valid(subj) {
		return ErrInvalidSubject
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.insertLocked(subj, queue, v)
	return nil
}

// Replace removes some subscriptions and inserts others in one step, so that no match sees both kinds or neither. key
// returns the subject and queue group of a subscription. The subjects must be valid.
func (s *Sublist[T]) Replace(remove, insert []T, key func(T) Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range insert {
		k := key(v)
		s.insertLocked(k.Subject, k.Queue, v)
	}
	for _, v := range remove {
		k := key(v)
		s.removeLocked(k.Subject, k.Queue, v)
	}
}

func (s *Sublist[T]) insertLocked(subj, queue string, v T) {
	wild := subject.HasWildcard(subj)
	if s.addLocked(subj, queue, v, wild) {
		s.count++
		s.counters.inserts.Add(1)
		s.invalidateLocked(subj, wild)
	}
}

// addLocked adds v to the index and reports whether it was not already present.
func (s *Sublist[T]) addLocked(subj, queue string, v T, wild bool) bool {
	if wild {
		return s.patterns.insert(subj, queue, v)
	}
	if l := s.literals[subj]; l != nil {
		return l.add(queue, v)
	}
	s.literals[subj] = newLeaf(queue, v)
	s.peakLiterals = max(s.peakLiterals, len(s.literals))
	return true
}

// Remove removes a subscription and reports whether it was present.
func (s *Sublist[T]) Remove(subj, queue string, v T) bool {
	if !subject.Valid(subj) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.removeLocked(subj, queue, v)
}

func (s *Sublist[T]) removeLocked(subj, queue string, v T) (removed bool) {
	wild := subject.HasWildcard(subj)
	if wild {
		removed = s.patterns.remove(subj, queue, v)
	} else if l := s.literals[subj]; l != nil {
		var last bool
		removed, last = l.remove(queue, v)
		if last {
			delete(s.literals, subj)
			s.shrinkLocked()
		}
	}
	if removed {
		s.count--
		s.counters.removes.Add(1)
		s.invalidateLocked(subj, wild)
	}
	return removed
}

// shrinkLocked replaces s.literals with a smaller map once most of its entries have been removed, because a Go map
// never releases memory. The cost of the copy is amortized over the preceding removals.
func (s *Sublist[T]) shrinkLocked() {
	const small = 1024
	if s.peakLiterals <= small || len(s.literals) > s.peakLiterals/8 {
		return
	}
	literals := make(map[string]*leaf[T], 2*len(s.literals))
	for subj, l := range s.literals {
		literals[subj] = l
	}
	s.literals, s.peakLiterals = literals, max(small, len(literals))
}

// invalidateLocked invalidates the cached results that adding or removing a subscription to subj may affect. A literal
// matches a single subject, so it invalidates only that subject's shard. A wildcard pattern invalidates all cached
// results.
func (s *Sublist[T]) invalidateLocked(subj string, wild bool) {
	if wild {
		s.wildcardVersion.Add(1)
	} else {
		s.shardVersions[maphash.String(seed, subj)%shardCount].Add(1)
	}
	s.generation.Add(1)
}

// version returns a number that changes whenever the matches for subjects with the given hash may have changed. It is
// the sum of two counters that only grow, so an unchanged sum means that neither counter has changed.
//
// Callers must load the version before they run the match whose result they cache. A change between the two steps
// then makes the cached result look stale, and never makes a stale result look current.
func (s *Sublist[T]) version(hash uint64) uint64 {
	return s.wildcardVersion.Load() + s.shardVersions[hash%shardCount].Load()
}

// Generation returns a counter that changes whenever a subscription is inserted or removed. It costs one atomic load.
func (s *Sublist[T]) Generation() uint64 { return s.generation.Load() }

// Len returns the number of subscriptions.
func (s *Sublist[T]) Len() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.count
}

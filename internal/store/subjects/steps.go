package subjects

// This file has the reads that may touch millions of subjects. Each holds the store's read lock for one step at a time,
// so that the stream can store messages in between.

import (
	"math/bits"
	"slices"
	"sync"
)

// StepSubjects is the number of subjects that one step of a long read visits. A step takes about a millisecond. It is
// that short because a turn of a stream locks its store several times, and may wait for a step each time.
const StepSubjects = 8192

// runSteps calls step with the lock held, until it returns true.
func runSteps(lock sync.Locker, step func() (done bool)) {
	for done := false; !done; {
		func() {
			lock.Lock()
			defer lock.Unlock()
			done = step()
		}()
	}
}

// MatchInSteps is like MatchNewSubjects, for a caller that does not hold the lock that guards t.
func (m *Matcher) MatchInSteps(t *Table, lock sync.Locker) int {
	runSteps(lock, func() bool { return m.MatchSome(t) })
	return m.numMatching
}

// EachInSteps is like Each, for a caller that does not hold the lock that guards t. It calls yield with the lock held.
// It returns false if yield has, or if the IDs have changed since MatchInSteps.
func (m *Matcher) EachInSteps(t *Table, lock sync.Locker, yield func(ID) bool) (isComplete bool) {
	next := ID(0)
	runSteps(lock, func() bool {
		isComplete = m.epoch == t.epoch
		if !isComplete {
			return true
		}
		visited := 0
		m.eachFrom(next, func(id ID) bool {
			visited++
			if visited > StepSubjects {
				next = id
				return false
			}
			isComplete = yield(id)
			return isComplete
		})
		return visited <= StepSubjects
	})
	return isComplete
}

// lastSeqs is the result of Matcher.PrepareLastSeqs.
type lastSeqs struct {
	epoch uint64
	upTo  uint64
	seqs  []uint64
}

// PrepareLastSeqs collects the last sequence at or below upTo of each matching subject, for TakeLastSeqs. The table
// must already have all messages up to that sequence. lastOf is called with the lock held, and returns 0 if a subject
// has no such message. If it fails, or if the IDs change meanwhile, nothing is prepared.
func (m *Matcher) PrepareLastSeqs(t *Table, lock sync.Locker, upTo uint64, lastOf func(id ID, upTo uint64) (uint64, error)) {
	seqs := make([]uint64, 0, m.MatchInSteps(t, lock))
	isComplete := m.EachInSteps(t, lock, func(id ID) bool {
		seq, err := lastOf(id, upTo)
		if seq != 0 {
			seqs = append(seqs, seq)
		}
		return err == nil
	})
	if isComplete {
		m.prepared = &lastSeqs{epoch: m.epoch, upTo: upTo, seqs: SortSeqs(seqs)}
	}
}

// TakeLastSeqs returns the sorted sequences that PrepareLastSeqs has collected for upTo, if they still apply to t. Some
// of their messages may have been removed since.
func (m *Matcher) TakeLastSeqs(t *Table, upTo uint64) ([]uint64, bool) {
	p := m.prepared
	m.prepared = nil
	if p == nil || p.epoch != t.epoch || p.upTo != upTo {
		return nil, false
	}
	return p.seqs, true
}

// SortSeqs sorts distinct sequences in place, and returns them. It takes linear time unless they are sparse.
func SortSeqs(seqs []uint64) []uint64 {
	if len(seqs) < 256 {
		slices.Sort(seqs)
		return seqs
	}
	lowest := slices.Min(seqs)
	words := (slices.Max(seqs)-lowest)/64 + 1
	if words > uint64(len(seqs)) {
		slices.Sort(seqs)
		return seqs
	}
	present := make([]uint64, words)
	for _, seq := range seqs {
		present[(seq-lowest)/64] |= 1 << ((seq - lowest) % 64)
	}
	seqs = seqs[:0]
	for i, word := range present {
		for ; word != 0; word &= word - 1 {
			seqs = append(seqs, lowest+uint64(i)*64+uint64(bits.TrailingZeros64(word)))
		}
	}
	return seqs
}

// Page is a part of the sorted list of the subjects that match a filter and have messages. It is read in steps. A
// subject that has messages during all of them is counted exactly once.
type Page struct {
	// Subjects is the part of the list that was asked for.
	Subjects []Count
	// Total is the length of the whole list.
	Total int

	offset, limit int
	walk          walk
}

// Count is a subject and its number of messages.
type Count struct {
	Subject  string
	Messages uint64
}

// NewPage returns an unread page that skips offset subjects, and has at most limit.
func NewPage(filter string, offset, limit int) *Page {
	return &Page{offset: max(offset, 0), limit: limit, walk: walk{pattern: filter}}
}

// ReadStep reads the next part of the page from t, and reports whether the page is complete.
func (p *Page) ReadStep(t *Table) (done bool) {
	_, done = p.walk.advance(t, StepSubjects, func(id ID) {
		messages := t.Entry(id).Messages
		if messages == 0 {
			return
		}
		p.Total++
		if p.Total > p.offset && len(p.Subjects) < p.limit {
			p.Subjects = append(p.Subjects, Count{string(t.Name(id)), messages})
		}
	})
	if !done && len(p.Subjects) == p.limit && t.isCoveredBy(p.walk.pattern) {
		p.Total = max(p.Total, t.numLive) // the rest need not be counted
		return true
	}
	return done
}

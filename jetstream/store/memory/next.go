package memory

import (
	"slices"

	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// filterCursor is the state that this store caches in a store.Filter.
type filterCursor struct {
	match *subjects.Matcher

	// upcoming is a min-heap with the next message of each matching subject. It serves the reads that start in [from,
	// end).
	upcoming  []upcomingMessage
	from, end uint64
	epoch     uint64 // of the subject table, when upcoming was built
}

// upcomingMessage is a lower bound on the next sequence of a subject.
type upcomingMessage struct {
	seq uint64
	id  subjects.ID
}

// cursorFor returns the cursor of a filter. The caller must not hold mu.
func (s *Store) cursorFor(f *store.Filter) *filterCursor {
	if f == nil {
		return &filterCursor{match: subjects.NewMatcher(nil)}
	}
	c, ok := f.Cache.(*filterCursor)
	if !ok {
		c = &filterCursor{match: subjects.NewMatcher(f.Subjects())}
		c.match.MatchInSteps(&s.subjectTable, s.mu.RLocker())
		f.Cache = c
	}
	return c
}

// Next implements store.Stream.
func (s *Store) Next(f *store.Filter, from uint64, into *store.Record) (uint64, error) {
	c := s.cursorFor(f)
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return 0, store.ErrClosed
	}
	seq := s.nextMatchingSeq(c, max(from, s.firstLiveSeq))
	if seq >= s.next {
		return 0, store.ErrNotFound
	}
	s.fillRecord(s.messageAt(seq), seq, into)
	return seq, nil
}

// nextMatchingSeq returns the sequence of the first matching message at or after from, or s.next if there is none. It
// looks at the messages in order while a match is likely to be near, and otherwise merges the sequences of the matching
// subjects.
func (s *Store) nextMatchingSeq(c *filterCursor, from uint64) uint64 {
	numMatching := c.match.MatchNewSubjects(&s.subjectTable)
	if c.match.MatchesAllKnownSubjects() {
		return s.firstLive(from)
	}
	if c.epoch == s.subjectTable.Epoch() && c.from <= from && from < c.end {
		from = s.popUpcoming(c, from)
		if from < c.end {
			return from
		}
	}
	span := uint64(numMatching) // looking at more would cost more than building the heap
	if numMatching < s.subjectTable.Len()/16 && s.next-min(from, s.next) > span {
		span = min(span, 16)
	}
	for end := min(from, s.next) + span; from < min(end, s.next); from++ {
		if m := s.messageAt(from); m != nil && c.match.HasID(m.subjectID) {
			return from
		}
	}
	if from >= s.next {
		return s.next
	}
	s.buildUpcoming(c, from)
	return s.popUpcoming(c, from)
}

// seqsFrom returns a subject's sequences that are at least from.
func (s *Store) seqsFrom(id subjects.ID, from uint64) []uint64 {
	if e := s.subjectTable.Entry(id); e.Messages == 0 || e.Last < from {
		return nil
	}
	p := &s.seqsBySubject[id]
	i, _ := slices.BinarySearch(p.seqs[p.head:], from)
	return p.seqs[p.head+i:]
}

func (s *Store) buildUpcoming(c *filterCursor, from uint64) {
	c.upcoming = c.upcoming[:0]
	c.from = from
	c.end = s.next
	c.epoch = s.subjectTable.Epoch()
	for id := range c.match.Each {
		if seqs := s.seqsFrom(id, from); len(seqs) > 0 {
			c.upcoming = append(c.upcoming, upcomingMessage{seqs[0], id})
		}
	}
	for i := len(c.upcoming)/2 - 1; i >= 0; i-- {
		siftDown(c.upcoming, i)
	}
}

// popUpcoming returns the first matching sequence in [from, c.end), or c.end if there is none.
func (s *Store) popUpcoming(c *filterCursor, from uint64) uint64 {
	for c.from = from; len(c.upcoming) > 0; siftDown(c.upcoming, 0) {
		top := &c.upcoming[0]
		if top.seq >= from && s.messageAt(top.seq) != nil {
			return top.seq
		}
		if seqs := s.seqsFrom(top.id, from); len(seqs) > 0 && seqs[0] < c.end {
			top.seq = seqs[0]
		} else {
			last := len(c.upcoming) - 1
			*top, c.upcoming = c.upcoming[last], c.upcoming[:last]
		}
	}
	return c.end
}

// siftDown restores the heap order below index i. Package container/heap would allocate for each removed element.
func siftDown(heap []upcomingMessage, i int) {
	for child := 2*i + 1; child < len(heap); i, child = child, 2*child+1 {
		if child+1 < len(heap) && heap[child+1].seq < heap[child].seq {
			child++
		}
		if heap[i].seq <= heap[child].seq {
			return
		}
		heap[i], heap[child] = heap[child], heap[i]
	}
}

// CountDifference implements store.IncrementalStream.
func (s *Store) CountDifference(f, g *store.Filter) (n int64, ok bool) {
	m, other := s.cursorFor(f).match, s.cursorFor(g).match
	s.mu.RLock()
	defer s.mu.RUnlock()
	return m.CountDifference(other, &s.subjectTable)
}

// NumPending implements store.Stream. It visits the matching subjects or the remaining messages, whichever are fewer.
func (s *Store) NumPending(f *store.Filter, from uint64) (n uint64) {
	m := s.cursorFor(f).match
	s.mu.RLock()
	defer s.mu.RUnlock()
	from = min(max(from, s.firstLiveSeq), s.next)
	numMatching := m.MatchNewSubjects(&s.subjectTable)
	cost, matchesAll := s.next-from, m.MatchesAllKnownSubjects()
	if matchesAll {
		if from == s.firstLiveSeq {
			return s.totals.Messages
		}
		cost = min(cost, cost/messagesPerBlock+messagesPerBlock) // whole blocks are counted at once
	}
	if uint64(numMatching) <= cost {
		for id := range m.Each {
			n += uint64(len(s.seqsFrom(id, from)))
		}
		return n
	}
	for from < s.next {
		b, start := s.blocks[from/messagesPerBlock], from%messagesPerBlock
		rest := b.from(from)
		from += messagesPerBlock - start
		if b != nil && matchesAll && start == 0 {
			n += uint64(b.numLive)
			continue
		}
		for i := range rest {
			if rest[i].data != nil && m.HasID(rest[i].subjectID) {
				n++
			}
		}
	}
	return n
}

package file

import (
	"errors"
	"iter"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// withIndexRetry runs query under the read lock. If the query fails because of a damaged index, withIndexRetry rebuilds
// all damaged indexes and runs the query once more.
func (s *Store) withIndexRetry(query func() error) error {
	var err error
	s.withReadLock(func() { err = query() })
	if !errors.Is(err, format.ErrIndex) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.reindexAllLocked(); err != nil {
		return err
	}
	return query()
}

// LastFor implements store.Stream.
func (s *Store) LastFor(filter string, upTo uint64, into *store.Record) error {
	var m *subjects.Matcher
	if subject.HasWildcard(filter) {
		m = subjects.NewMatcher([]string{filter})
		m.MatchInSteps(&s.subjects, s.mu.RLocker())
	}
	for {
		best := uint64(0)
		err := s.withIndexRetry(func() (err error) {
			best = s.lostNewestBySubject[filter]
			if upTo == 0 && s.lost.Has(best) {
				return nil
			}
			best = 0
			if m != nil {
				best, err = s.lastMatchingSeqLocked(m, upTo)
			} else if id, ok := s.subjects.GetString(filter); ok {
				best, err = s.lastSeqUpToLocked(id, upTo)
			}
			return err
		})
		if err != nil {
			return err
		}
		if best == 0 {
			return store.ErrNotFound
		}
		if err := s.Load(best, into); !errors.Is(err, store.ErrDeleted) {
			return err
		}
	}
}

// lastMatchingSeqLocked is like lastSeqUpToLocked, for all subjects that m matches.
func (s *Store) lastMatchingSeqLocked(m *subjects.Matcher, upTo uint64) (last uint64, err error) {
	m.MatchNewSubjects(&s.subjects)
	if upTo == 0 && m.MatchesAllKnownSubjects() {
		if _, _, err := s.findLocked(s.nextSeq - 1); err == nil {
			return s.nextSeq - 1, nil
		}
	}
	for id := range m.Each {
		seq, err := s.lastSeqUpToLocked(id, upTo)
		if err != nil {
			return 0, err
		}
		last = max(last, seq)
	}
	return last, nil
}

// lastSeqUpToLocked returns the subject's last sequence at or below upTo, or 0 if there is none. An upTo of 0 means no
// limit.
func (s *Store) lastSeqUpToLocked(id subjects.ID, upTo uint64) (uint64, error) {
	e := s.subjects.Entry(id)
	switch {
	case e.Messages == 0 || (upTo > 0 && e.First > upTo):
		return 0, nil
	case upTo == 0 || e.Last <= upTo:
		return e.Last, nil
	}
	seq, err := s.lastOfSubjectLocked(id, upTo)
	if errors.Is(err, store.ErrNotFound) {
		return 0, nil
	}
	return seq, err
}

// Prepare implements store.Stream.
func (s *Store) Prepare(f *store.Filter, lastSeqsUpTo uint64) int {
	m := s.cursorFor(f).match
	if lastSeqsUpTo > 0 {
		m.PrepareLastSeqs(&s.subjects, s.mu.RLocker(), lastSeqsUpTo, s.lastSeqUpToLocked)
	}
	return m.MatchInSteps(&s.subjects, s.mu.RLocker())
}

// DropRemoved implements store.Stream.
func (s *Store) DropRemoved(seqs []uint64) []uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.dropRemovedSeqsLocked(seqs)
}

// ReadSubjectPage implements store.Stream.
func (s *Store) ReadSubjectPage(p *subjects.Page) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return p.ReadStep(&s.subjects)
}

// LastSeqs implements store.Stream.
func (s *Store) LastSeqs(f *store.Filter, upTo uint64, limit int) ([]uint64, bool) {
	m := s.cursorInSteps(f).match
	var seqs []uint64
	var isPrepared bool
	err := s.withIndexRetry(func() (err error) {
		seqs, isPrepared = m.TakeLastSeqs(&s.subjects, upTo)
		if isPrepared {
			seqs = s.dropRemovedSeqsLocked(seqs)
			return nil
		}
		seqs, err = s.lastSeqsLocked(m, upTo, limit)
		return err
	})
	if err != nil || len(seqs) > limit {
		return nil, false
	}
	if !isPrepared {
		seqs = subjects.SortSeqs(seqs)
	}
	return seqs, true
}

// HasLostLastMessage reports whether the last message of a subject that matches f was lost to damage. For such a
// subject, LastSeqs returns an older sequence or none. Messages above upTo do not count, unless upTo is 0.
func (s *Store) HasLostLastMessage(f *store.Filter, upTo uint64) bool {
	match := s.cursorFor(f).match
	s.mu.RLock()
	defer s.mu.RUnlock()
	for name, seq := range s.lostNewestBySubject {
		if (upTo == 0 || seq <= upTo) && s.lost.Has(seq) && match.MatchesSubject([]byte(name)) {
			return true
		}
	}
	return false
}

// CountDifference implements store.IncrementalStream.
func (s *Store) CountDifference(f, g *store.Filter) (n int64, ok bool) {
	m, other := s.cursorInSteps(f).match, s.cursorInSteps(g).match
	s.mu.RLock()
	defer s.mu.RUnlock()
	return m.CountDifference(other, &s.subjects)
}

// numPendingLocked counts the matching messages whose sequence is at least fromSeq.
func (s *Store) numPendingLocked(c *filterCursor, fromSeq uint64) (n uint64, err error) {
	numMatching, last := c.match.MatchNewSubjects(&s.subjects), s.nextSeq-1
	switch isWhole := fromSeq <= s.firstLiveSeq; {
	case fromSeq > last:
		return 0, nil
	case c.match.MatchesAllKnownSubjects():
		if isWhole {
			return s.totals.Messages, nil
		}
	case isWhole || uint64(numMatching)/4 <= last-fromSeq: // reading a subject's entry is cheaper than testing a message
		if n, ok := s.countFromEntriesLocked(c.match, fromSeq); ok {
			return n, nil
		}
		fromSeq, last, _ = s.matchBoundsLocked(c.match, fromSeq)
	}
	return s.countInSegmentsLocked(c, fromSeq, last)
}

// countInSegmentsLocked counts the matching messages at or after from. No message after last matches.
func (s *Store) countInSegmentsLocked(c *filterCursor, from, last uint64) (n uint64, err error) {
	first := s.findSegment(from)
	end := first
	for end < len(s.segs) && s.segs[end].base <= last {
		end++
	}
	numRows, cost := s.measureCountLocked(c, s.segs[first:end], from)
	if c.counts == nil && c.maxRows > 0 && cost > c.maxRows {
		return 0, errNeedsSteps
	}
	var sorted []hashedSubject
	merges := s.isWorthSortingLocked(c.match, numRows)
	if merges {
		sorted = s.sortedMatchesLocked(c.match, from)
	}
	for _, g := range s.segs[first:end] {
		k, isKnown := c.counts.get(g, from)
		switch {
		case isKnown:
		case merges && s.needsIndexScanLocked(c.match, g):
			k, err = g.countSubjectsFrom(sorted, from)
		default:
			k, err = s.countInSegmentLocked(c, g, from, last)
		}
		if err != nil {
			return 0, err
		}
		n += k
	}
	return n, nil
}

// countFromEntriesLocked counts the matching messages at or after from without reading any index. It fails if a subject
// may have messages before that sequence and several after it.
func (s *Store) countFromEntriesLocked(m *subjects.Matcher, from uint64) (n uint64, ok bool) {
	for id := range m.Each {
		e := s.subjects.Entry(id)
		if from <= max(e.First, s.firstLiveSeq) {
			n += e.Messages
		} else if from <= e.Last {
			if first, _ := e.FirstFrom(from); first != e.Last {
				return 0, false
			}
			n++
		}
	}
	return n, true
}

// countInSegmentLocked counts the matching messages of one segment.
func (s *Store) countInSegmentLocked(c *filterCursor, g *segment, from, last uint64) (n uint64, err error) {
	if g.numLive == 0 {
		return 0, nil
	}
	if c.match.MatchesAllKnownSubjects() {
		return g.countLiveFrom(from)
	}
	if g.idx != nil {
		counter := postingCounter{seg: g, from: from}
		err = counter.addMatchingLocked(s, c.match)
		return counter.n, err
	}
	if err := s.collectMatchesLocked(c, g, from, last); err != nil {
		return 0, err
	}
	for _, p := range c.matchPositions {
		if seq := g.seqOf(p); seq >= from && !g.isRemoved(seq) {
			n++
		}
	}
	return n, nil
}

// SubjectState implements store.Stream.
func (s *Store) SubjectState(name string) store.SubjectState {
	st := store.SubjectState{Subject: name}
	_ = s.withIndexRetry(func() error { // on an index error, st.First is only a lower bound
		st.Last = s.lostNewestBySubject[name]
		id, ok := s.subjects.GetString(name)
		if !ok {
			return nil
		}
		err := s.subjectStateLocked(id, &st)
		st.Last = max(st.Last, s.lostNewestBySubject[name])
		return err
	})
	return st
}

func (s *Store) subjectStateLocked(id subjects.ID, st *store.SubjectState) error {
	e := s.subjects.Entry(id)
	st.Messages = e.Messages
	st.First = e.First
	st.Last = e.Last
	if e.Messages > 0 && e.FirstStale {
		first, err := s.nextOfSubjectLocked(id, e.First)
		if err != nil {
			return err
		}
		st.First = first
	}
	return nil
}

// Subjects implements store.Stream.
func (s *Store) Subjects(f *store.Filter) iter.Seq[store.SubjectState] {
	return func(yield func(store.SubjectState) bool) {
		c := s.cursorInSteps(f)
		s.mu.RLock()
		defer s.mu.RUnlock()
		for id := range c.match.MatchingIDs(&s.subjects) {
			if s.subjects.Entry(id).Messages == 0 {
				continue
			}
			st := store.SubjectState{Subject: string(s.subjects.Name(id))}
			_ = s.subjectStateLocked(id, &st) // on an index error, st.First is only a lower bound
			if !yield(st) {
				return
			}
		}
	}
}

// Deleted implements store.Stream. If an index cannot be read or rebuilt, the ranges end there, because callers would
// drop the live messages in a wrong one.
func (s *Store) Deleted() iter.Seq[store.SeqRange] {
	return func(yield func(store.SeqRange) bool) {
		var at uint64                       // a retry continues here
		_ = s.withIndexRetry(func() error { // the next read of that index reports the error
			c := &filterCursor{match: subjects.NewMatcher(nil)}
			for at = max(at, s.firstLiveSeq); at < s.nextSeq; {
				seq, g, _, err := s.nextMatchLocked(c, at)
				if errors.Is(err, store.ErrNotFound) {
					yield(store.SeqRange{First: at, Last: s.nextSeq - 1})
					return nil
				} else if err != nil {
					return err
				}
				if seq > at && !yield(store.SeqRange{First: at, Last: seq - 1}) {
					return nil
				}
				at = g.skipLive(seq + 1)
			}
			return nil
		})
	}
}

// Consumers implements store.Stream.
func (s *Store) Consumers() []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.consumers.SortedNames()
}

// State implements store.Stream.
func (s *Store) State() store.State {
	s.mu.RLock()
	st := store.State{
		Messages: s.totals.Messages, Bytes: s.accountedTotalsLocked().Bytes, FirstSeq: s.firstLiveSeq, LastSeq: s.nextSeq - 1,
		Subjects: s.subjects.NumLive(), Applied: s.applied,
		Lost:     store.Lost{Seqs: s.lost.List(store.LostListed), Count: s.lost.Count, Bytes: s.lostBytes},
		LastSync: time.Unix(0, s.lastSync.Load()),
	}
	st.Overhead = s.totals.Bytes - st.Bytes
	if !s.everUsed && s.opt.FirstSeq == 1 {
		st.FirstSeq = 0 // a stream that was never used reports 0 [J-13]
	}
	if s.lastTime != 0 {
		st.LastTime = time.Unix(0, s.lastTime)
	}
	if st.Messages > 0 {
		st.Deleted = st.LastSeq - st.FirstSeq + 1 - st.Messages
	}
	first := s.firstLiveSeq
	s.mu.RUnlock()
	if st.Messages > 0 {
		st.FirstTime = s.firstTime(first)
	}
	return st
}

// firstTime returns the timestamp of the stream's first message, whose sequence is seq. The result is cached until
// the first message changes.
func (s *Store) firstTime(seq uint64) time.Time {
	s.firstTimeCache.mu.Lock()
	defer s.firstTimeCache.mu.Unlock()
	if undone := s.undoCount.Load(); s.firstTimeCache.seq != seq || s.firstTimeCache.undoCount != undone {
		if err := s.loadLocal(seq, &s.firstTimeCache.rec); err != nil {
			return time.Time{} // the message was removed or lost in the meantime
		}
		s.firstTimeCache.undoCount = undone
		s.firstTimeCache.seq, s.firstTimeCache.time = seq, time.Unix(0, s.firstTimeCache.rec.Time)
	}
	return s.firstTimeCache.time
}

// LoadLastLocally loads the last message on a literal subject. Unlike LastFor, it allocates nothing and never waits for
// another replica. After an error other than store.ErrNotFound, LastFor may still succeed.
func (s *Store) LoadLastLocally(subj []byte, into *store.Record) error {
	seq, err := s.lastSeqIfIntact(subj)
	if err != nil {
		return err
	}
	err = s.loadLocal(seq, into)
	if errors.Is(err, store.ErrNotFound) || (err == nil && string(into.Subject) != string(subj)) {
		return store.ErrDeleted // the message was rolled back in the meantime
	}
	return err
}

// lastSeqIfIntact returns the last sequence on a literal subject, or store.ErrLost if the store has lost any message.
func (s *Store) lastSeqIfIntact(subj []byte) (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	switch id, ok := s.subjects.Get(subj); {
	case s.closed:
		return 0, store.ErrClosed
	case s.lost.Count > 0:
		return 0, store.ErrLost
	case ok && s.subjects.Entry(id).Messages > 0:
		return s.subjects.Entry(id).Last, nil
	}
	return 0, store.ErrNotFound
}

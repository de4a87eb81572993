package memory

import (
	"iter"
	"slices"
	"sort"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// Load implements store.Stream.
func (s *Store) Load(seq uint64, into *store.Record) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	switch {
	case s.closed:
		return store.ErrClosed
	case seq == 0 || seq >= s.next:
		return store.ErrNotFound
	}
	m := s.messageAt(seq)
	if m == nil {
		return store.ErrDeleted
	}
	s.fillRecord(m, seq, into)
	return nil
}

// LastFor implements store.Stream.
func (s *Store) LastFor(filter string, upTo uint64, into *store.Record) error {
	var m *subjects.Matcher
	if subject.HasWildcard(filter) {
		m = subjects.NewMatcher([]string{filter})
		m.MatchInSteps(&s.subjectTable, s.mu.RLocker())
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return store.ErrClosed
	}
	best := uint64(0)
	if m == nil {
		if id, ok := s.subjectTable.GetString(filter); ok {
			best = s.lastUpTo(id, upTo)
		}
	} else if newest := s.messageAt(s.next - 1); upTo == 0 && newest != nil && m.MatchesSubject(newest.data[:newest.subjectLen]) {
		best = s.next - 1
	} else {
		for id := range m.MatchingIDs(&s.subjectTable) {
			best = max(best, s.lastUpTo(id, upTo))
		}
	}
	if best == 0 {
		return store.ErrNotFound
	}
	s.fillRecord(s.messageAt(best), best, into)
	return nil
}

// lastUpTo returns a subject's last sequence at or below upTo, or 0 if there is none. An upTo of 0 means no bound.
func (s *Store) lastUpTo(id subjects.ID, upTo uint64) uint64 {
	if int(id) >= len(s.seqsBySubject) || s.subjectTable.Entry(id).Messages == 0 {
		return 0
	}
	if last := s.subjectTable.Entry(id).Last; upTo == 0 || last <= upTo {
		return last
	}
	p := &s.seqsBySubject[id]
	if i, _ := slices.BinarySearch(p.seqs[p.head:], upTo+1); i > 0 {
		return p.seqs[p.head+i-1]
	}
	return 0
}

// LastSeqs implements store.Stream.
func (s *Store) LastSeqs(f *store.Filter, upTo uint64, limit int) ([]uint64, bool) {
	m := s.cursorFor(f).match
	s.mu.RLock()
	defer s.mu.RUnlock()
	if seqs, ok := m.TakeLastSeqs(&s.subjectTable, upTo); ok && len(seqs) <= limit {
		return s.dropRemovedSeqs(seqs), true
	}
	seqs := make([]uint64, 0, min(m.MatchNewSubjects(&s.subjectTable), limit))
	for id := range m.Each {
		if seq := s.lastUpTo(id, upTo); seq != 0 {
			seqs = append(seqs, seq)
		}
		if len(seqs) > limit {
			return nil, false
		}
	}
	return subjects.SortSeqs(seqs), true
}

// DropRemoved implements store.Stream.
func (s *Store) DropRemoved(seqs []uint64) []uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.dropRemovedSeqs(seqs)
}

// dropRemovedSeqs deletes the sequences of removed messages from a sorted list.
func (s *Store) dropRemovedSeqs(seqs []uint64) []uint64 {
	kept := seqs[:0]
	for len(seqs) > 0 {
		number := seqs[0] / messagesPerBlock
		for b := s.blocks[number]; len(seqs) > 0 && seqs[0]/messagesPerBlock == number; seqs = seqs[1:] {
			if b != nil && (b.numLive == messagesPerBlock || b.find(seqs[0]) != nil) {
				kept = append(kept, seqs[0])
			}
		}
	}
	return kept
}

// Prepare implements store.Stream.
func (s *Store) Prepare(f *store.Filter, lastSeqsUpTo uint64) int {
	m := s.cursorFor(f).match
	if lastSeqsUpTo > 0 {
		m.PrepareLastSeqs(&s.subjectTable, s.mu.RLocker(), lastSeqsUpTo, func(id subjects.ID, upTo uint64) (uint64, error) {
			return s.lastUpTo(id, upTo), nil
		})
	}
	return m.MatchInSteps(&s.subjectTable, s.mu.RLocker())
}

// ReadSubjectPage implements store.Stream.
func (s *Store) ReadSubjectPage(p *subjects.Page) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return p.ReadStep(&s.subjectTable)
}

// SeqByTime implements store.Stream.
func (s *Store) SeqByTime(unixNano int64) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.timeRuns.SeqByTime(unixNano, s.next, s.findByTime)
}

// SeqAfterTime implements store.TimedStream.
func (s *Store) SeqAfterTime(unixNano int64) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.timeRuns.SeqAfterTime(unixNano, s.next, s.findByTime)
}

// findByTime is a store.TimeFinder.
func (s *Store) findByTime(from, end uint64, unixNano int64) uint64 {
	from = max(from, s.firstLiveSeq)
	if s.totals.Messages == 0 || from >= end {
		return end
	}
	// Do a binary search over the sequences. For a sequence whose message was removed, use the time of the next
	// message that exists.
	n := sort.Search(int(end-from), func(i int) bool {
		seq := s.firstLive(from + uint64(i))
		return seq >= end || s.messageAt(seq).time >= unixNano
	})
	return min(s.firstLive(from+uint64(n)), end)
}

// ListTTLs implements store.TimedStream.
func (s *Store) ListTTLs() []store.Expiry {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Clone(s.ttls)
}

// SubjectState implements store.Stream.
func (s *Store) SubjectState(name string) store.SubjectState {
	s.mu.RLock()
	defer s.mu.RUnlock()
	st := store.SubjectState{Subject: name}
	if id, ok := s.subjectTable.GetString(name); ok {
		e := s.subjectTable.Entry(id)
		st.Messages = e.Messages
		st.First = e.First
		st.Last = e.Last
	}
	return st
}

// Subjects implements store.Stream.
func (s *Store) Subjects(f *store.Filter) iter.Seq[store.SubjectState] {
	return func(yield func(store.SubjectState) bool) {
		m := s.cursorFor(f).match
		s.mu.RLock()
		defer s.mu.RUnlock()
		for id := range m.MatchingIDs(&s.subjectTable) {
			e := s.subjectTable.Entry(id)
			if e.Messages == 0 {
				continue
			}
			if !yield(store.SubjectState{Subject: string(s.subjectTable.Name(id)), Messages: e.Messages, First: e.First, Last: e.Last}) {
				return
			}
		}
	}
}

// Deleted implements store.Stream.
func (s *Store) Deleted() iter.Seq[store.SeqRange] {
	return func(yield func(store.SeqRange) bool) {
		s.mu.RLock()
		defer s.mu.RUnlock()
		for at := s.firstLiveSeq; at < s.next; {
			seq := s.firstLive(at)
			if seq > at && !yield(store.SeqRange{First: at, Last: seq - 1}) {
				return
			}
			at = seq + 1
		}
	}
}

// Expired implements store.Stream.
func (s *Store) Expired(now int64, limit int, into []uint64) (due []uint64, next int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	due, next = s.ttls.AppendExpired(now, limit, s.exists, into[:0])
	s.timeRuns.DropBelow(s.firstLiveSeq)
	return s.timeRuns.AppendExpiredByMaxAge(now, s.limits.MaxAge, &s.ageScanFrom, func(seq uint64) (store.MessageExpiryInfo, bool) {
		seq = s.firstLive(max(seq, s.firstLiveSeq))
		if seq >= s.next {
			return store.MessageExpiryInfo{}, false
		}
		m := s.messageAt(seq)
		return store.MessageExpiryInfo{Seq: seq, Time: m.time, TTL: m.ttl}, true
	}, limit, due, next)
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
	defer s.mu.RUnlock()
	st := store.State{
		Messages: s.totals.Messages, Bytes: s.totals.Bytes, FirstSeq: s.firstLiveSeq, LastSeq: s.next - 1,
		Subjects: s.subjectTable.NumLive(), Applied: s.applied,
	}
	if !s.everUsed && s.configuredFirstSeq == 1 {
		// A stream that has never been used reports 0 as its first sequence. [J-13]
		st.FirstSeq = 0
	}
	if s.lastTime != 0 {
		st.LastTime = time.Unix(0, s.lastTime)
	}
	if m := s.messageAt(s.firstLiveSeq); m != nil {
		st.FirstTime = time.Unix(0, m.time)
		st.Deleted = st.LastSeq - st.FirstSeq + 1 - st.Messages
	}
	return st
}

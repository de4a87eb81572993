package memory

import (
	"iter"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/subjects"
)

// filterCache is the state that this store caches in a store.Filter: the filter's compiled subject patterns.
type filterCache struct{ match *subjects.Matcher }

func matchForFilter(f *store.Filter) *subjects.Matcher {
	if f == nil {
		return subjects.NewMatcher(nil)
	}
	c, ok := f.Cache.(*filterCache)
	if !ok {
		c = &filterCache{match: subjects.NewMatcher(f.Subjects())}
		f.Cache = c
	}
	return c.match
}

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

// Next implements store.Stream. If the filter matches few subjects, Next searches the sequence list of each subject.
// If it matches many, Next scans the messages in order, since a match is likely to be near.
func (s *Store) Next(f *store.Filter, from uint64, into *store.Record) (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return 0, store.ErrClosed
	}
	seq := s.nextMatchingSeq(matchForFilter(f), from)
	if seq == 0 {
		return 0, store.ErrNotFound
	}
	s.fillRecord(s.messageAt(seq), seq, into)
	return seq, nil
}

// nextMatchingSeq returns the sequence of the first message at or after fromSeq that matches m, or 0 if there is none.
func (s *Store) nextMatchingSeq(m *subjects.Matcher, fromSeq uint64) uint64 {
	fromSeq = max(fromSeq, s.firstLiveSeq)
	if m.MatchesAll() {
		if seq := s.firstLive(fromSeq); seq < s.next {
			return seq
		}
		return 0
	}
	if m.MatchNewSubjects(&s.subjectTable) <= 64 {
		best := uint64(0)
		for id := range m.Each {
			if int(id) >= len(s.seqsBySubject) || s.subjectTable.Entry(id).Last < fromSeq {
				continue
			}
			p := &s.seqsBySubject[id]
			if i, _ := slices.BinarySearch(p.seqs[p.head:], fromSeq); p.head+i < len(p.seqs) {
				if seq := p.seqs[p.head+i]; best == 0 || seq < best {
					best = seq
				}
			}
		}
		return best
	}
	for seq := s.firstLive(fromSeq); seq < s.next; seq = s.firstLive(seq + 1) {
		if m.HasID(s.messageAt(seq).subjectID) {
			return seq
		}
	}
	return 0
}

// LastFor implements store.Stream.
func (s *Store) LastFor(filter string, upTo uint64, into *store.Record) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return store.ErrClosed
	}
	best := uint64(0)
	if !subject.HasWildcard(filter) {
		if id, ok := s.subjectTable.GetString(filter); ok {
			best = s.lastUpTo(id, upTo)
		}
	} else {
		for id := range subjects.NewMatcher(filterAsList(filter)).MatchingIDs(&s.subjectTable) {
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
	p := &s.seqsBySubject[id]
	if upTo == 0 {
		return p.seqs[len(p.seqs)-1]
	}
	if i, _ := slices.BinarySearch(p.seqs[p.head:], upTo+1); i > 0 {
		return p.seqs[p.head+i-1]
	}
	return 0
}

// LastSeqs implements store.Stream.
func (s *Store) LastSeqs(f *store.Filter, upTo uint64, limit int) ([]uint64, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var seqs []uint64
	for id := range matchForFilter(f).MatchingIDs(&s.subjectTable) {
		if seq := s.lastUpTo(id, upTo); seq != 0 {
			seqs = append(seqs, seq)
		}
		if len(seqs) > limit {
			return nil, false
		}
	}
	slices.Sort(seqs)
	return seqs, true
}

// NumPending implements store.Stream.
func (s *Store) NumPending(f *store.Filter, from uint64) (n uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if m := matchForFilter(f); !m.MatchesAll() || from > s.firstLiveSeq {
		for id := range m.MatchingIDs(&s.subjectTable) {
			if int(id) >= len(s.seqsBySubject) {
				continue
			}
			p := &s.seqsBySubject[id]
			i, _ := slices.BinarySearch(p.seqs[p.head:], from)
			n += uint64(len(p.seqs) - p.head - i)
		}
		return n
	}
	return s.totals.Messages
}

// SeqByTime implements store.Stream.
func (s *Store) SeqByTime(unixNano int64) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.totals.Messages == 0 {
		return s.next
	}
	// Do a binary search over the sequences. For a sequence whose message was removed, use the time of the next
	// message that exists.
	n := sort.Search(int(s.next-s.firstLiveSeq), func(i int) bool {
		seq := s.firstLive(s.firstLiveSeq + uint64(i))
		return seq == s.next || s.messageAt(seq).time >= unixNano
	})
	return s.firstLive(s.firstLiveSeq + uint64(n))
}

// SubjectState implements store.Stream.
func (s *Store) SubjectState(name string) store.SubjectState {
	s.mu.RLock()
	defer s.mu.RUnlock()
	st := store.SubjectState{Subject: name}
	if id, ok := s.subjectTable.GetString(name); ok {
		e := s.subjectTable.Entry(id)
		st.Messages, st.First, st.Last = e.Messages, e.First, e.Last
	}
	return st
}

// Subjects implements store.Stream.
func (s *Store) Subjects(f *store.Filter) iter.Seq[store.SubjectState] {
	return func(yield func(store.SubjectState) bool) {
		s.mu.RLock()
		defer s.mu.RUnlock()
		for id := range matchForFilter(f).MatchingIDs(&s.subjectTable) {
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
	due, next = s.ttls.AppendExpired(now, limit, func(seq uint64) bool { return s.messageAt(seq) != nil }, into[:0])
	return store.AppendExpiredByMaxAge(now, s.limits.MaxAge, &s.ageScanFrom, func(seq uint64) (store.MessageExpiryInfo, bool) {
		if seq = s.firstLive(max(seq, s.firstLiveSeq)); seq >= s.next {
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
	return slices.Sorted(maps.Keys(s.consumers))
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

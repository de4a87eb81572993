package file

import (
	"errors"
	"iter"
	"maps"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/store/subjects"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// withIndexRetry runs query under the read lock. If the query fails because of a damaged index, withIndexRetry rebuilds all
// damaged indexes and runs the query once more.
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
	for {
		best := uint64(0)
		err := s.withIndexRetry(func() error {
			if best = s.lostNewestBySubject[filter]; upTo == 0 && s.lost.Has(best) {
				return nil
			}
			best = 0
			return s.eachSubjectLastSeqLocked(filter, upTo, func(seq uint64) { best = max(best, seq) })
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

// eachSubjectLastSeqLocked calls yield with the last sequence of each matching subject.
func (s *Store) eachSubjectLastSeqLocked(filter string, upTo uint64, yield func(uint64)) error {
	if !subject.HasWildcard(filter) {
		id, ok := s.subjects.GetString(filter)
		if !ok {
			return nil
		}
		return s.yieldSubjectLastSeqLocked(id, upTo, yield)
	}
	for id := range subjects.NewMatcher([]string{filter}).MatchingIDs(&s.subjects) {
		if err := s.yieldSubjectLastSeqLocked(id, upTo, yield); err != nil {
			return err
		}
	}
	return nil
}

// yieldSubjectLastSeqLocked calls yield with the subject's last sequence at or below upTo, if any. An upTo of 0 means no limit.
func (s *Store) yieldSubjectLastSeqLocked(id subjects.ID, upTo uint64, yield func(uint64)) error {
	e := s.subjects.Entry(id)
	switch {
	case e.Messages == 0 || upTo > 0 && e.First > upTo:
		return nil
	case upTo == 0 || e.Last <= upTo:
		yield(e.Last)
		return nil
	}
	seq, err := s.lastOfSubjectLocked(id, upTo)
	if err == nil {
		yield(seq)
	}
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	return err
}

// LastSeqs implements store.Stream.
func (s *Store) LastSeqs(f *store.Filter, upTo uint64, limit int) ([]uint64, bool) {
	c := s.cursorFor(f)
	var seqs []uint64
	err := s.withIndexRetry(func() error {
		seqs = seqs[:0]
		for id := range c.match.MatchingIDs(&s.subjects) {
			if err := s.yieldSubjectLastSeqLocked(id, upTo, func(seq uint64) { seqs = append(seqs, seq) }); err != nil {
				return err
			}
			if len(seqs) > limit {
				return nil
			}
		}
		return nil
	})
	if err != nil || len(seqs) > limit {
		return nil, false
	}
	slices.Sort(seqs)
	return seqs, true
}

// NumPending implements store.Stream.
func (s *Store) NumPending(f *store.Filter, from uint64) (n uint64) {
	match := s.cursorFor(f).match
	if err := s.withIndexRetry(func() (err error) {
		n, err = s.numPendingLocked(&filterCursor{match: match}, from)
		return err
	}); err != nil {
		return 0
	}
	return n
}

// numPendingLocked counts the matching messages whose sequence is at least fromSeq.
func (s *Store) numPendingLocked(c *filterCursor, fromSeq uint64) (n uint64, err error) {
	if fromSeq <= s.firstLiveSeq {
		c.match.MatchNewSubjects(&s.subjects)
		if c.match.MatchesAllKnownSubjects() {
			return s.totals.Messages, nil
		}
		for id := range c.match.Each {
			n += s.subjects.Entry(id).Messages
		}
		return n, nil
	}
	c.match.MatchNewSubjects(&s.subjects)
	if !c.match.MatchesAllKnownSubjects() {
		first, last := s.matchBoundsLocked(c.match)
		if fromSeq = max(fromSeq, first); fromSeq > last {
			return 0, nil
		}
	}
	for i := s.findSegment(fromSeq); i < len(s.segs); i++ {
		k, err := s.countInSegmentLocked(c, s.segs[i], fromSeq)
		if err != nil {
			return 0, err
		}
		n += k
	}
	return n, nil
}

// countInSegmentLocked counts the matching messages of one segment.
func (s *Store) countInSegmentLocked(c *filterCursor, g *segment, from uint64) (n uint64, err error) {
	if g.numLive == 0 {
		return 0, nil
	}
	if c.match.MatchesAllKnownSubjects() {
		return g.countLiveFrom(from)
	}
	for at := from; ; n++ {
		p, ok, err := s.nextInSegmentLocked(c, g, at)
		if err != nil || !ok {
			return n, err
		}
		at = g.seqOf(p) + 1
	}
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
	st.Messages, st.First, st.Last = e.Messages, e.First, e.Last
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
		c := s.cursorFor(f)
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

// Deleted implements store.Stream.
func (s *Store) Deleted() iter.Seq[store.SeqRange] {
	return func(yield func(store.SeqRange) bool) {
		s.mu.RLock()
		defer s.mu.RUnlock()
		c := &filterCursor{match: subjects.NewMatcher(nil)}
		at := s.firstLiveSeq
		for at < s.nextSeq {
			seq, _, _, err := s.nextMatchLocked(c, at)
			if err != nil {
				seq = s.nextSeq
			}
			if seq > at && !yield(store.SeqRange{First: at, Last: seq - 1}) {
				return
			}
			at = seq + 1
		}
	}
}

// SeqByTime implements store.Stream.
func (s *Store) SeqByTime(unixNano int64) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var r store.Record
	for _, g := range s.segs {
		if g.numLive == 0 || g.lastTime < unixNano {
			continue
		}
		i := 0
		if g.firstTime < unixNano {
			i = sort.Search(g.numPositions(), func(i int) bool {
				for ; i < g.numPositions(); i++ { // for a removed message, use the time of the next live message
					if _, at, ok := s.timeAtLocked(g, i, &r); ok {
						return at >= unixNano
					}
				}
				return true
			})
		}
		for ; i < g.numPositions(); i++ {
			if seq, at, ok := s.timeAtLocked(g, i, &r); ok && at >= unixNano {
				return seq
			}
		}
	}
	return s.nextSeq
}

// timeAtLocked returns the sequence and timestamp of the ith message of a segment. ok is false for a damaged message.
// It is also false for a removed message, whose timestamp may have been erased. If a resource shortage prevents the
// read, timeAtLocked returns the maximum timestamp. A search by time then does not skip the message.
func (s *Store) timeAtLocked(g *segment, i int, r *store.Record) (seq uint64, unixNano int64, ok bool) {
	e, err := g.positionAt(i)
	if err != nil {
		return g.base, math.MaxInt64, vfs.IsShortage(err)
	}
	seq = g.seqOf(e)
	if g.isRemoved(seq) {
		return 0, 0, false
	}
	done, err := s.loadFromTailLocked(g, e.FileOffset(), r)
	if !done {
		err = s.loadFromDisk(g, e.FileOffset(), r)
	}
	if err != nil {
		return seq, math.MaxInt64, vfs.IsShortage(err)
	}
	return seq, r.Time, true
}

// Expired implements store.Stream.
func (s *Store) Expired(now int64, limit int, into []uint64) ([]uint64, int64) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	into, next := s.ttls.AppendExpired(now, limit, func(seq uint64) bool {
		_, _, err := s.findLocked(seq)
		return err == nil || errors.Is(err, format.ErrIndex)
	}, into[:0])
	return store.AppendExpiredByMaxAge(now, s.limits.MaxAge, &s.ageScanFrom, s.nextReadableLocked, limit, into, next)
}

// nextReadableLocked returns the first live message at or after seq, skipping lost messages.
func (s *Store) nextReadableLocked(seq uint64) (store.MessageExpiryInfo, bool) {
	for seq, ok := s.firstLiveLocked(max(seq, s.firstLiveSeq)); ok; seq, ok = s.firstLiveLocked(seq + 1) {
		if f, err := s.readMessageInfoLocked(seq); !errors.Is(err, store.ErrLost) {
			return store.MessageExpiryInfo{Seq: seq, Time: f.time, TTL: f.ttl}, err == nil
		}
	}
	return store.MessageExpiryInfo{}, false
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

// LoadLastLocally loads the last message on a literal subject. Unlike LastFor, it allocates nothing and never waits for another
// replica. After an error other than store.ErrNotFound, LastFor may still succeed.
func (s *Store) LoadLastLocally(subj []byte, into *store.Record) error {
	seq, err := s.lastSeqIfIntact(subj)
	if err != nil {
		return err
	}
	if err = s.loadLocal(seq, into); errors.Is(err, store.ErrNotFound) || err == nil && string(into.Subject) != string(subj) {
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

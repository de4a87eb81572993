// Package memory implements the store for streams with memory storage, which do not outlive the process. It behaves
// like store/file and is tested by the same suite, but gives no durability guarantees. [J-76]
//
// Messages are kept in blocks that each cover a fixed number of sequences, with one byte slice per message. Each
// subject has a sorted list of its sequences. Blocks and lists release their memory as the oldest messages are
// removed. A single mutex guards all state, and no call blocks while it holds the mutex.
package memory

import (
	"maps"
	"slices"
	"sync"

	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// Store is the memory store of one stream. It implements store.Stream.
type Store struct {
	// Guarded by mu.
	mu                 sync.RWMutex
	closed             bool
	limits             store.Limits
	configuredFirstSeq uint64 // the firstSeq passed to Open; at least 1
	blocks             map[uint64]*block
	subjectTable       subjects.Table
	seqsBySubject      []subjectSeqs // by subject ID
	totals             store.Totals
	next               uint64 // sequence of the next message
	firstLiveSeq       uint64 // sequence of the first message
	lastTime           int64  // timestamp of the last message, in Unix nanoseconds
	applied            uint64 // the index passed to the last Commit
	everUsed           bool   // set once the stream has stored a message or skipped a sequence
	ttls               store.ExpiryHeap
	timeRuns           store.TimeRuns
	ageScanFrom        uint64 // sequence at which the search for messages older than max_age begins
	consumers          store.ConsumerTable[consumer]
	removals           *store.RemovalList // nil unless SetRemovalList was called
	views              []*view            // the open ones
}

// subjectSeqs is the sorted list of one subject's sequences. The entries in seqs[:head] belong to removed messages.
type subjectSeqs struct {
	seqs []uint64
	head int
}

// dropRemoved drops seqs[:head], and frees the space that the subject no longer needs.
func (p *subjectSeqs) dropRemoved() {
	live := p.seqs[p.head:]
	if cap(p.seqs) > 8*len(live) {
		p.seqs = nil
	}
	p.seqs, p.head = append(p.seqs[:0], live...), 0
}

// Open returns an empty store whose first message will get sequence firstSeq. A firstSeq of 0 is treated as 1.
func Open(limits store.Limits, firstSeq uint64) *Store {
	firstSeq = max(firstSeq, 1)
	return &Store{
		limits: limits, configuredFirstSeq: firstSeq, next: firstSeq, firstLiveSeq: firstSeq,
		blocks: map[uint64]*block{},
	}
}

// messageAt returns the message at a sequence, or nil if there is none.
func (s *Store) messageAt(seq uint64) *message { return s.blocks[seq/messagesPerBlock].find(seq) }

func (s *Store) exists(seq uint64) bool { return s.messageAt(seq) != nil }

// fillRecord copies a message into a record.
func (s *Store) fillRecord(m *message, seq uint64, into *store.Record) {
	h := int(m.subjectLen) + int(m.headerLen)
	into.SetBody(m.data[:m.subjectLen], m.data[m.subjectLen:h], m.data[h:])
	into.Seq = seq
	into.Time = m.time
	into.TTL = m.ttl
	into.Rollup = store.RollupNone
	into.Err = nil
}

// Append implements store.Stream.
func (s *Store) Append(recs []store.Record, atomic bool) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return 0, store.ErrClosed
	}
	if atomic {
		have, before := s.totals, map[string]uint64{}
		for i := range recs {
			size, err := s.checkLimits(&recs[i], have, before[string(recs[i].Subject)])
			if err != nil {
				for j := range recs {
					recs[j].Seq, recs[j].Err = 0, err
				}
				return 0, err
			}
			have.Messages++
			have.Bytes += size
			before[string(recs[i].Subject)]++
		}
	}
	stored := 0
	for i := range recs {
		recs[i].Err = s.append(&recs[i])
		if recs[i].Err != nil {
			recs[i].Seq = 0
			continue
		}
		stored++
	}
	return stored, nil
}

// CheckRoom implements store.Stream.
func (s *Store) CheckRoom(r *store.Record) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	_, err := s.checkLimits(r, s.totals, 0)
	return err
}

// checkLimits checks whether the limits allow a message to be stored, and returns the size that it counts toward them.
// The numPending argument counts the batch's earlier messages on the same subject, which are not stored yet.
func (s *Store) checkLimits(r *store.Record, have store.Totals, numPending uint64) (uint64, error) {
	if len(r.Subject)+len(r.Header)+len(r.Payload) > store.MaxRecordBytes || len(r.Subject) > 1<<16-1 {
		return 0, store.ErrTooLarge
	}
	if r.Seq != 0 && r.Seq < s.next {
		return 0, store.ErrSequence
	}
	size := store.MemoryMsgBytes(len(r.Subject), len(r.Header), len(r.Payload))
	if r.IsMarker {
		return size, nil
	}
	a := store.Arrival{Size: size, Rollup: r.Rollup, Least: store.MemoryMsgBytes(len(r.Subject), 0, 0)}
	if id, ok := s.subjectTable.Get(r.Subject); ok && s.limits.DiscardNew {
		if e := s.subjectTable.Entry(id); e.Messages > 0 {
			a.OnSubject, a.Oldest = e.Messages, s.messageAt(e.First).size()
		}
	}
	a.OnSubject += numPending
	return size, s.limits.Refuse(have, &a)
}

func (s *Store) append(r *store.Record) error {
	size, err := s.checkLimits(r, s.totals, 0)
	if err != nil {
		return err
	}
	if r.Seq == 0 {
		r.Seq = s.next
	}
	if r.Rollup == store.RollupAll && s.totals.Messages >= minRemoveAll {
		s.removals.SetCause(store.CauseRollup)
		s.removeAll()
	}
	id := s.subjectTable.Intern(r.Subject)
	s.subjectTable.AddMessage(id, r.Seq)
	for int(id) >= len(s.seqsBySubject) {
		s.seqsBySubject = append(s.seqsBySubject, subjectSeqs{})
	}
	s.seqsBySubject[id].seqs = append(s.seqsBySubject[id].seqs, r.Seq)
	data := make([]byte, 0, len(r.Subject)+len(r.Header)+len(r.Payload))
	data = append(append(append(data, r.Subject...), r.Header...), r.Payload...)
	s.addToBlock(r.Seq, message{
		data: data, time: r.Time, ttl: r.TTL, subjectID: id, subjectLen: uint16(len(r.Subject)), headerLen: uint32(len(r.Header)),
	})
	if s.totals.Messages == 0 {
		s.firstLiveSeq = r.Seq
	}
	s.totals.Messages++
	s.totals.Bytes += size
	s.timeRuns.Add(r.Seq, s.lastTime, r.Time, s.firstLiveSeq)
	s.next = r.Seq + 1
	s.lastTime = r.Time
	s.everUsed = true
	if e := r.Expires(); e != 0 {
		s.ttls.Add(e, r.Seq)
		s.ttls.DropSomeRemoved(1, s.totals.Messages, s.exists)
	}
	s.removals.SetCause(store.CauseRollup)
	switch r.Rollup {
	case store.RollupSubject:
		s.purgeSubject(id, r.Seq)
	case store.RollupMatching:
		for matched := range subjects.NewMatcher([]string{string(r.Subject)}).MatchingIDs(&s.subjectTable) {
			s.purgeSubject(matched, r.Seq)
		}
	case store.RollupAll:
		s.removeBelow(r.Seq)
	}
	s.enforceSubjectLimit(id)
	r.Evicted, r.EvictedSubject = s.enforceLimits()
	return nil
}

// remove removes the message at seq, and reports whether there was one.
func (s *Store) remove(seq uint64) bool {
	m := s.messageAt(seq)
	if m == nil {
		return false
	}
	s.retainForViews(seq, m)
	s.removals.AddWithHeader(seq, m.data[:m.subjectLen], m.data[m.subjectLen:][:m.headerLen])
	s.totals.Messages--
	s.totals.Bytes -= m.size()
	p := &s.seqsBySubject[m.subjectID]
	if i, ok := slices.BinarySearch(p.seqs[p.head:], seq); ok && i == 0 {
		p.head++
		if 2*p.head >= len(p.seqs) {
			p.dropRemoved()
		}
	} else if ok {
		p.seqs = slices.Delete(p.seqs, p.head+i, p.head+i+1)
	}
	if s.subjectTable.SubtractMessages(m.subjectID, 1) {
		e := s.subjectTable.Entry(m.subjectID)
		e.First, e.Last = p.seqs[p.head], p.seqs[len(p.seqs)-1]
	} else {
		*p = subjectSeqs{}
	}
	s.removeFromBlock(seq, m)
	if seq == s.firstLiveSeq {
		s.firstLiveSeq = s.firstLive(seq + 1)
	}
	return true
}

// firstLive returns the sequence of the first stored message at or after seq, or s.next if there is none.
func (s *Store) firstLive(seq uint64) uint64 {
	if s.totals.Messages == 0 {
		return s.next
	}
	for ; seq < s.next; seq = s.nextBlockStart(seq) {
		rest := s.blocks[seq/messagesPerBlock].from(seq)
		for i := range rest {
			if rest[i].data != nil {
				return seq - seq%messagesPerBlock + uint64(rest[i].offset)
			}
		}
	}
	return s.next
}

// nextBlockStart returns the first sequence of the next existing block after seq, or s.next if there is none. If the
// adjacent block is missing, it scans all existing blocks, which for a long gap is faster than looking up each block
// number.
func (s *Store) nextBlockStart(seq uint64) uint64 {
	next := (seq/messagesPerBlock + 1) * messagesPerBlock
	if next >= s.next || s.blocks[next/messagesPerBlock] != nil {
		return min(next, s.next)
	}
	best := s.next
	for n := range maps.Keys(s.blocks) {
		if at := n * messagesPerBlock; at > seq && at < best {
			best = at
		}
	}
	return best
}

// enforceLimits removes the oldest messages until the stream is within its limits. It returns the number of messages
// removed, and the subject of the last removed message.
func (s *Store) enforceLimits() (removed int, subject []byte) {
	for s.limits.Exceeded(s.totals) {
		s.removals.SetCause(s.limits.ExceededCause(s.totals))
		if m := s.messageAt(s.firstLiveSeq); m != nil {
			subject = s.subjectTable.Name(m.subjectID)
		}
		if !s.remove(s.firstLiveSeq) {
			break
		}
		removed++
	}
	return removed, subject
}

func (s *Store) enforceSubjectLimit(id subjects.ID) {
	if s.limits.MaxMsgsPerSubject > 0 {
		s.trimSubject(id, uint64(s.limits.MaxMsgsPerSubject))
	}
}

// trimSubject removes the oldest messages of a subject until at most maxMsgs remain.
func (s *Store) trimSubject(id subjects.ID, maxMsgs uint64) {
	s.removals.SetCause(store.CauseMaxMsgsPerSubject)
	for s.subjectTable.Entry(id).Messages > maxMsgs {
		s.remove(s.subjectTable.Entry(id).First)
	}
}

// TrimSubjects implements store.Stream.
func (s *Store) TrimSubjects(maxMsgs uint64, from uint32, budget int) (next uint32, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.subjectTable.Trim(maxMsgs, from, budget, s.trimSubject)
}

func (s *Store) purgeSubject(id subjects.ID, below uint64) {
	for e := s.subjectTable.Entry(id); e.Messages > 0 && e.First < below; {
		s.remove(e.First)
	}
}

func (s *Store) removeBelow(below uint64) {
	for s.totals.Messages > 0 && s.firstLiveSeq < below {
		s.remove(s.firstLiveSeq)
	}
}

// Skip implements store.Stream.
func (s *Store) Skip(next uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return store.ErrClosed
	}
	if next < s.next {
		return store.ErrSequence
	}
	s.everUsed = s.everUsed || next > s.next
	s.next = next
	if s.totals.Messages == 0 {
		s.firstLiveSeq = next
	}
	return nil
}

// Remove implements store.Stream. Even a secure removal only drops the reference to the message; it does not
// overwrite the data.
func (s *Store) Remove(seq uint64, _ bool) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false, store.ErrClosed
	}
	return s.remove(seq), nil
}

// SetLimits implements store.Stream.
func (s *Store) SetLimits(l store.Limits) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return store.ErrClosed
	}
	s.limits = l
	if l.MaxMsgsPerSubject > 0 && !l.DeferSubjectTrim {
		for id := range s.seqsBySubject {
			s.enforceSubjectLimit(subjects.ID(id))
		}
	}
	s.enforceLimits()
	return nil
}

// SetRemovalList implements store.Stream.
func (s *Store) SetRemovalList(l *store.RemovalList) { s.removals = l }

// Quick implements store.Stream.
func (s *Store) Quick() bool { return true }

// Commit implements store.Stream.
func (s *Store) Commit(applied uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return store.ErrClosed
	}
	s.applied = applied
	return nil
}

// Sync implements store.Stream: there is nothing to sync.
func (s *Store) Sync() error { return nil }

// Maintain implements store.Stream. It compacts the subject table once most of its subjects have no messages.
func (s *Store) Maintain(int64) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || !s.subjectTable.NeedsCompaction() {
		return false, nil
	}
	ids := s.subjectTable.Compact()
	posts := make([]subjectSeqs, s.subjectTable.Len())
	for old, id := range ids {
		if id != subjects.None && old < len(s.seqsBySubject) {
			posts[id] = s.seqsBySubject[old]
		}
	}
	s.seqsBySubject = posts
	for _, b := range s.blocks {
		for i := range b.msgs {
			if b.msgs[i].data != nil {
				b.msgs[i].subjectID = ids[b.msgs[i].subjectID]
			}
		}
	}
	return false, nil
}

// Close implements store.Stream.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.blocks = nil
	s.seqsBySubject = nil
	s.ttls = nil
	s.subjectTable.Reset()
	return nil
}

package file

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/store"
)

// A damaged message still counts in its replica's totals. All replicas thus have the same totals, and any of them would
// make the same decisions as the leader. A read of a damaged message fetches it from another replica, and Maintain
// rewrites the damaged segment with the fetched messages. A message that no replica has stays recorded as lost.

// SetRepairSource sets the function that reads a damaged message from other replicas. The function must fail with
// store.ErrLost if no other replica has the message either. SetRepairSource must be called before the store is used.
func (s *Store) SetRepairSource(fetch func(seq uint64, into *store.Record) error) { s.fetch = fetch }

// Load implements store.Stream.
func (s *Store) Load(seq uint64, into *store.Record) error {
	err := s.loadLocal(seq, into)
	if err != nil && s.fetch != nil && errors.Is(err, store.ErrLost) {
		return s.fetch(seq, into)
	}
	return err
}

// Next implements store.Stream.
func (s *Store) Next(f *store.Filter, from uint64, into *store.Record) (uint64, error) {
	for {
		seq, err := s.loadNextLocal(f, from, into)
		if err == nil || s.fetch == nil || !errors.Is(err, store.ErrLost) {
			return seq, err
		}
		err = s.fetch(seq, into)
		m := s.cursorFor(f).match
		isMatch := err == nil && (m.MatchesAll() || m.MatchesSubject(into.Subject))
		hasFailed := err != nil && !errors.Is(err, store.ErrDeleted)
		if isMatch || hasFailed {
			return seq, err
		}
		from = seq + 1
	}
}

// LoadCommitted reads a message from this server's files on behalf of another replica. It never reveals uncommitted
// changes: it returns store.ErrNotFound if the message is not committed yet, or if its removal might not be. Any
// removal might be uncommitted while the store has pending changes, or after the store has failed.
func (s *Store) LoadCommitted(seq uint64, into *store.Record) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	s.mu.RLock()
	g, off, err := s.findLocked(seq)
	uncommitted := err == nil && g == s.active && off >= s.writtenEnd
	s.mu.RUnlock()
	if errors.Is(err, store.ErrDeleted) {
		uncommitted = len(s.uncommitted) > 0 || s.batch.dirty || s.checkWritable() != nil
	}
	if uncommitted {
		return store.ErrNotFound
	}
	return s.loadLocal(seq, into)
}

// repairRetryCalls is the number of Maintain calls after which a failed repair is retried.
const repairRetryCalls = 60

// chooseSegmentToRepairLocked returns a damaged segment whose repair has not been attempted recently, or nil if there
// is none.
func (s *Store) chooseSegmentToRepairLocked() *segment {
	for _, g := range s.segs {
		if s.fetch != nil && g.damaged && g.id > s.lastRepairSegmentID {
			return g
		}
	}
	return nil
}

// repairState tracks the messages of a damaged segment while a compaction repairs it.
type repairState struct {
	remainingSeqs  []uint64 // sequences of the live messages that are still to be written
	unrepairedSeqs []uint64 // sequences of the messages that no replica could supply
	numFetched     int      // number of messages that other replicas have supplied
	sizes          []uint64 // accounted size of each message in the new segment
}

// beginRepair turns the compaction into a repair, which fetches the segment's unreadable messages from other
// replicas.
func (c *compaction) beginRepair(e *compactionInput) error {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.s.lastRepairSegmentID, c.repairing = e.seg.id, true
	err := c.listLiveMessagesLocked(e)
	if errors.Is(err, format.ErrIndex) {
		err = c.s.reindexLocked(e.seg)
		if err == nil {
			err = c.listLiveMessagesLocked(e)
		}
	}
	return err
}

// listLiveMessagesLocked lists the sequences of the segment's live messages, all of which the repaired segment must
// contain.
func (c *compaction) listLiveMessagesLocked(e *compactionInput) error {
	c.remainingSeqs = nil
	for i := range e.seg.numPositions() {
		p, err := e.seg.positionAt(i)
		if err != nil {
			return err
		}
		if seq := e.seg.seqOf(p); e.isLive(seq) {
			c.remainingSeqs = append(c.remainingSeqs, seq)
		}
	}
	return nil
}

// fetchMissingMessages fills in the live messages that could not be copied from the damaged segment g. It fetches them
// from other replicas and writes them to the new segment. It handles only sequences lower than the below argument. A
// message that no replica supplies is recorded as lost.
func (c *compaction) fetchMissingMessages(g *segment, below uint64) {
	s := c.s
	for len(c.remainingSeqs) > 0 && c.remainingSeqs[0] < below {
		seq := c.remainingSeqs[0]
		if s.fetch(seq, &c.rec) == nil {
			c.numFetched++
			c.writeMessage(nil)
			continue
		}
		s.mu.Lock()
		if !g.isRemoved(seq) && seq >= s.firstLiveSeq {
			s.lost.Add(seq, seq)
			s.batch.lost.Add(seq, seq)
		}
		s.mu.Unlock()
		c.unrepairedSeqs = append(c.unrepairedSeqs, seq)
		c.recordMessage(seq, c.subjectOf(g, seq), int64(format.DataStart+len(c.buf)), 0)
		c.buf = append(c.buf, make([]byte, format.MinMessageSize)...) // zeros as a placeholder, so that the message keeps a position
	}
}

// shouldAcceptRepair reports whether the repaired segment should replace the old segment g. A complete repair is always
// accepted. An incomplete repair is accepted only if it has fetched at least one message; shouldAcceptRepair then first
// saves a copy of the old file.
func (c *compaction) shouldAcceptRepair(g *segment) (bool, error) {
	if len(c.unrepairedSeqs) == 0 {
		return true, nil
	}
	if c.numFetched == 0 {
		return false, nil
	}
	err := c.s.copySegmentToQuarantine(g)
	return err == nil, err
}

// clearLostLocked takes the sequences in [first, last] off the list of lost messages. It is called when those messages
// have been repaired or removed.
func (s *Store) clearLostLocked(first, last uint64) {
	s.forgetLostRangeLocked(first, last)
	s.batch.lost.Remove(first, last)
}

// finishRepairLocked removes the repaired messages from the list of lost messages. After a complete repair, it also
// recomputes the segment's byte count. The count may be inexact, because removing a damaged message subtracts only an
// estimate of its size.
func (c *compaction) finishRepairLocked() {
	s := c.s
	g := c.newSeg
	sum := uint64(0)
	if s.fetch == nil || !c.repairing {
		return
	}
	for i, p := range c.positions {
		seq := g.seqOf(p)
		if _, gap := slices.BinarySearch(c.unrepairedSeqs, seq); gap {
			g.damaged = true
		} else if !g.isRemoved(seq) {
			s.clearLostLocked(seq, seq)
			sum += c.sizes[i]
		}
	}
	if !g.damaged {
		s.totals.Bytes += sum - g.accountedBytes
		g.accountedBytes = sum
	}
}

// createPlaceholderSegment creates an empty file in place of a segment that is missing or has a damaged header. The
// segment can then be repaired: its index still lists the messages, and other replicas supply their contents.
func (r *recoverer) createPlaceholderSegment(g *segment) {
	s := r.s
	r.reportDamage(Damage{File: format.SegmentName(g.id), Bytes: g.end, What: "segment is missing"})
	g.file = &cachedFile{Name: format.SegmentName(g.id)}
	g.damaged = true
	g.header.Stream = s.streamID
	if n := len(s.segs); n > 0 {
		g.header.Previous, g.header.PreviousEnd = s.segs[n-1].header.Last, s.segs[n-1].end
	}
	_ = metafile.CreateFile(s.opt.FS, s.path(g.file.Name), nil, false) // the file exists already if only its header is damaged
}

package file

import (
	"errors"
	"slices"
	"sort"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// This file is on the hot path of message handling.

// filterCursor is the state that the store caches in a Filter: the matching subjects, the positions of the matching
// messages in the segment being read, and a read-ahead window over that segment's file.
//
// Reading a message takes one step through these positions and usually no disk read. Moving to another segment takes
// one index lookup for each matching subject that the segment may contain. Neither cost depends on the length of the
// stream or on the number of messages that do not match.
type filterCursor struct {
	match  *subjects.Matcher
	filter *store.Filter // that caches the cursor, or nil

	seg            *segment          // the segment being read
	matchPositions []format.Position // positions of the matching messages in seg
	// matchPositions is complete from the sequence scannedFrom up to the index numScanned of seg's positions. If seg is
	// the active segment and grows, checking resumes from there.
	scannedFrom uint64
	numScanned  int

	// If all subjects match, the cursor reads the positions of seg directly. lastIndex is that of the last message
	// found, whose sequence is lastSeq.
	positions positionReader
	lastIndex int
	lastSeq   uint64

	window readAhead // data read ahead from the segment's file

	counts  *segmentCounts // what a count need not read again, or nil
	maxRows int            // if positive, a count without counts fails with errNeedsSteps if it has more work

	// checksSubjects is set if the cursor's user checks the subject of each message, so a few need not match.
	checksSubjects bool
	removal        *filterCursor // see ensureRemovalCursor
}

// cursorInSteps is like cursorFor, for a caller that does not hold mu. It finds the subjects of a new filter without
// holding up the writer for long.
func (s *Store) cursorInSteps(f *store.Filter) *filterCursor {
	isNew := f != nil && f.Cache == nil
	c := s.cursorFor(f)
	if isNew {
		c.match.MatchInSteps(&s.subjects, s.mu.RLocker())
	}
	return c
}

func (s *Store) cursorFor(f *store.Filter) *filterCursor {
	if f == nil {
		return &filterCursor{match: subjects.NewMatcher(nil)}
	}
	c, ok := f.Cache.(*filterCursor)
	if !ok {
		c = &filterCursor{match: subjects.NewMatcher(f.Subjects()), filter: f}
		f.Cache = c
	}
	return c
}

// loadNextLocal is like Next, but reads only this server's files and never fetches a damaged message from another
// replica.
func (s *Store) loadNextLocal(f *store.Filter, from uint64, into *store.Record) (uint64, error) {
	c := s.cursorInSteps(f)
	for {
		seq, at, err := s.locateNext(c, from, into)
		g, off := at.seg, at.off
		if errors.Is(err, format.ErrIndex) {
			err = s.reindex(g)
			if err == nil {
				continue
			}
		}
		if err != nil {
			return seq, err
		}
		err = at.err
		if !at.loaded {
			err = s.loadWithReadAhead(c, g, off, at.end, f != nil, into)
		}
		if err != nil || into.Seq != seq {
			err = s.handleReadError(g, seq, off, err)
			if err != nil {
				return seq, err
			}
			continue
		}
		if c.match.MatchesAll() || c.match.MatchesSubject(into.Subject) {
			return seq, nil
		}
		from = seq + 1 // hash collision: the message is on a different subject
	}
}

// locateNext finds the cursor's next matching message whose sequence is at least fromSeq. If the message is still in
// the in-memory tail, locateNext also reads it. On an error seq is 0, except that with ErrLost it is the sequence of
// the lost message, and with ErrStepEnded the one at which to continue.
func (s *Store) locateNext(c *filterCursor, fromSeq uint64, into *store.Record) (seq uint64, at messageLocation, err error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return 0, at, store.ErrClosed
	}
	seq, at.seg, at.off, err = s.nextMatchLocked(c, fromSeq)
	if i := s.lost.Search(fromSeq); i < len(s.lost.Ranges) && !s.opt.Replicated {
		if l := max(s.lost.Ranges[i].First, fromSeq); l < seq || errors.Is(err, store.ErrNotFound) {
			return l, at, store.ErrLost
		}
	}
	if err != nil {
		return seq, at, err
	}
	at.end = at.seg.end
	if at.seg == s.active {
		at.end = s.tail.off
	}
	at.loaded, at.err = s.loadFromTailLocked(at.seg, at.off, into)
	return seq, at, nil
}

// loadWithReadAhead reads a message from the cursor's read-ahead buffer, or from disk if the buffer lacks it. If
// prefetch is set and the reads appear to be sequential, a miss refills the buffer, starting at the message. The refill
// stops at endOff, because later data may not have been written to the file yet.
func (s *Store) loadWithReadAhead(c *filterCursor, g *segment, off, endOff int64, prefetch bool, into *store.Record) error {
	w := &c.window
	f := w.frame(g, off)
	if f == nil && prefetch && w.isNear(g, off) {
		w.refill(s, g, off, endOff)
		f = w.frame(g, off)
	}
	if f != nil {
		b := into.Bytes(len(f))
		copy(b, f)
		return g.codec.DecodeMessage(b, off, into)
	}
	w.resetTo(g, off)
	return s.loadFromDisk(g, off, into)
}

// nextMatchLocked finds the first matching live message whose sequence is at least fromSeq. It returns the message's
// sequence, segment and offset.
func (s *Store) nextMatchLocked(c *filterCursor, fromSeq uint64) (uint64, *segment, int64, error) {
	fromSeq = max(fromSeq, s.firstLiveSeq)
	last := s.nextSeq - 1
	c.match.MatchNewSubjects(&s.subjects)
	if !c.match.MatchesAllKnownSubjects() {
		var isExact bool
		fromSeq, last, isExact = s.matchBoundsLocked(c.match, fromSeq)
		if isExact {
			if g, off, err := s.findLocked(fromSeq); err == nil {
				return fromSeq, g, off, nil
			}
		}
	}
	if fromSeq > last || s.totals.Messages == 0 {
		return 0, nil, 0, store.ErrNotFound
	}
	var skipper segmentSkipper
	for i := s.findSegment(fromSeq); i < len(s.segs); i++ {
		g := s.segs[i]
		if g.numLive == 0 {
			continue
		}
		if g.base > last {
			break
		}
		turnsToIndex := c.seg != g && g.idx != nil && !c.match.MatchesAllKnownSubjects()
		if turnsToIndex && !c.filter.ChargeStep(s.searchCostLocked(c.match, g)) {
			return max(fromSeq, g.base), nil, 0, store.ErrStepEnded
		}
		if c.seg != g && s.needsIndexScanLocked(c.match, g) && skipper.canSkipLocked(s, c.match, g, fromSeq) {
			continue
		}
		p, ok, err := s.nextInSegmentLocked(c, g, fromSeq, last)
		if err != nil {
			return 0, g, 0, err
		}
		if ok {
			return g.seqOf(p), g, p.FileOffset(), nil
		}
	}
	return 0, nil, 0, store.ErrNotFound
}

// matchBoundsLocked returns a range of sequences that contains all matching messages at or after from, and reports
// whether first is known to be one of them. If many subjects match, it returns the rest of the stream, because
// examining each subject for each message would cost more than it saves.
func (s *Store) matchBoundsLocked(m *subjects.Matcher, from uint64) (first, last uint64, isExact bool) {
	if m.MatchNewSubjects(&s.subjects) > 16 {
		return from, s.nextSeq - 1, false
	}
	first = s.nextSeq
	for id := range m.Each {
		e := s.subjects.Entry(id)
		if e.Messages == 0 || e.Last < from {
			continue
		}
		if next, exact := e.FirstFrom(from); next < first {
			first, isExact = next, exact
		}
		last = max(last, e.Last)
	}
	return first, last, isExact
}

// nextLiveInSegment finds the first live message of g whose sequence is at least from.
func (c *filterCursor) nextLiveInSegment(g *segment, from uint64) (format.Position, bool, error) {
	for from = g.skipRemoved(max(from, g.base)); from <= g.lastSeq; from = g.skipRemoved(c.lastSeq) {
		var k int
		var err error
		if follows := c.lastSeq >= g.base && from-c.lastSeq < 64; follows {
			k, err = c.positions.searchNear(g, from, c.lastIndex+1)
		} else {
			k, err = c.positions.search(g, from)
		}
		if err != nil || k == g.numPositions() {
			return 0, false, err
		}
		p, err := c.positions.at(g, k)
		if err != nil {
			return 0, false, err
		}
		c.lastIndex, c.lastSeq = k, g.seqOf(p)
		if !g.isRemoved(c.lastSeq) {
			return p, true, nil
		}
	}
	return 0, false, nil
}

// nextInSegmentLocked finds the first matching live message of one segment at or after from. No message after last
// matches.
func (s *Store) nextInSegmentLocked(c *filterCursor, g *segment, from, last uint64) (format.Position, bool, error) {
	if c.match.MatchesAllKnownSubjects() {
		return c.nextLiveInSegment(g, from)
	}
	if err := s.collectMatchesLocked(c, g, from, last); err != nil {
		return 0, false, err
	}
	k := 0
	if from > g.base {
		k, _ = slices.BinarySearch(c.matchPositions, format.MakePosition(uint32(min(from-g.base, 1<<32-1)), 0))
	}
	for ; k < len(c.matchPositions); k++ {
		if p := c.matchPositions[k]; !g.isRemoved(g.seqOf(p)) {
			return p, true, nil
		}
	}
	return 0, false, nil
}

// collectMatchesLocked updates the cursor to list the positions of the matching messages of segment g, at least those
// with sequences in [from, last]. c.match must be up to date.
func (s *Store) collectMatchesLocked(c *filterCursor, g *segment, from, last uint64) error {
	from = max(from, g.base)
	if c.seg != g || from < c.scannedFrom {
		c.seg = g
		c.scannedFrom = 0
		c.numScanned = 0
		c.matchPositions = c.matchPositions[:0]
		if g.idx == nil {
			c.scannedFrom = min(from, g.lastSeq+1)
			c.numScanned, _ = g.searchPosition(from) // cannot fail without an index
		}
	}
	if c.numScanned >= g.numPositions() {
		return nil
	}
	if g.idx == nil {
		for end, _ := g.searchPosition(last + 1); c.numScanned < end; c.numScanned++ {
			if c.match.HasID(g.subjectIDs[c.numScanned]) {
				c.matchPositions = append(c.matchPositions, g.positions[c.numScanned])
			}
		}
		return nil
	}
	c.matchPositions = c.matchPositions[:0]
	if err := s.collectIndexMatchesLocked(c, g); err != nil {
		c.seg = nil
		return err
	}
	c.scannedFrom, c.numScanned = 0, g.numPositions()
	return nil
}

// collectIndexMatchesLocked collects the positions of the matching messages from a sealed segment's index.
func (s *Store) collectIndexMatchesLocked(c *filterCursor, g *segment) error {
	runs, postings := 0, positionReader{readsAhead: true}
	defer postings.release()
	err := s.eachMatchingSubjectLocked(c.match, g, c.checksSubjects, func(first, count int) error {
		for k := first; k < first+count; k++ {
			p, err := postings.posting(g.idx, k)
			if err != nil {
				return err
			}
			c.matchPositions = append(c.matchPositions, p)
		}
		runs++
		return nil
	})
	if err == nil && runs > 1 {
		slices.Sort(c.matchPositions)
	}
	return err
}

// eachMatchingSubjectLocked calls visit with the range of the posting list of each subject in a sealed segment that m
// matches. If few subjects match, it looks up each of them; otherwise it scans all subjects in the index. If
// allowsOthers is set, it may also visit a few subjects that do not match.
func (s *Store) eachMatchingSubjectLocked(m *subjects.Matcher, g *segment, allowsOthers bool, visit func(first, count int) error) error {
	if !g.idx.shouldScanFor(m.MatchNewSubjects(&s.subjects)) {
		for id := range m.Each {
			e := s.subjects.Entry(id)
			if e.Messages == 0 || e.First > g.lastSeq || e.Last < g.base {
				continue
			}
			first, count, err := g.idx.findSubject(e.Hash)
			if err == nil && count > 0 {
				err = visit(first, count)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	m.ExpectHashes(&s.subjects, g.idx.Rows)
	if allowsOthers {
		return g.idx.eachRow(func(hash uint64) bool { return m.MayHaveHash(&s.subjects, hash) }, visit)
	}
	return g.idx.eachRow(func(hash uint64) bool { return m.HasHash(&s.subjects, hash) }, visit)
}

// searchPostings finds the first message of one subject whose sequence is at least seq, by binary search in the index
// of g. The index has an array of message positions, grouped by subject. The subject's elements are [first,
// first+count), and the result is an index into that array.
func searchPostings(g *segment, first, count int, seq uint64) (int, error) {
	var err error
	i := sort.Search(count, func(i int) bool {
		p, perr := g.idx.posting(first + i)
		if perr != nil {
			err = perr
		}
		return g.seqOf(p) >= seq
	})
	return first + i, err
}

// firstOfSubjectLocked returns the first sequence of a subject, which must have messages. If the subject table has only
// a lower bound, firstOfSubjectLocked searches for the exact sequence and stores it in the table. REQUIRES: mu for
// writing.
func (s *Store) firstOfSubjectLocked(id subjects.ID) (uint64, error) {
	e := s.subjects.Entry(id)
	if !e.FirstStale {
		return e.First, nil
	}
	seq, err := s.nextOfSubjectLocked(id, e.First)
	for errors.Is(err, format.ErrIndex) {
		if rerr := s.reindexAllLocked(); rerr != nil {
			return 0, s.markBroken(rerr)
		}
		seq, err = s.nextOfSubjectLocked(id, e.First)
	}
	if err != nil {
		return 0, err
	}
	s.subjects.SetFirst(id, seq)
	return seq, nil
}

// nextOfSubjectLocked finds the first live message of one subject whose sequence is at least fromSeq.
func (s *Store) nextOfSubjectLocked(id subjects.ID, fromSeq uint64) (uint64, error) {
	e := s.subjects.Entry(id)
	fromSeq = max(fromSeq, s.firstLiveSeq)
	for i := s.findSegment(fromSeq); i < len(s.segs) && s.segs[i].base <= e.Last; i++ {
		g := s.segs[i]
		if g.numLive == 0 {
			continue
		}
		if g.idx == nil {
			k, _ := g.searchPosition(fromSeq)
			for ; k < len(g.subjectIDs); k++ {
				if g.subjectIDs[k] == id && !g.isRemoved(g.seqOf(g.positions[k])) {
					return g.seqOf(g.positions[k]), nil
				}
			}
			continue
		}
		first, count, err := g.idx.findSubject(e.Hash)
		if err != nil {
			return 0, err
		}
		if count == 0 {
			continue
		}
		k, err := searchPostings(g, first, count, fromSeq)
		for ; err == nil && k < first+count; k++ {
			var p format.Position
			p, err = g.idx.posting(k)
			if err == nil && !g.isRemoved(g.seqOf(p)) {
				return g.seqOf(p), nil
			}
		}
		if err != nil {
			return 0, err
		}
	}
	return 0, store.ErrNotFound
}

// lastOfSubjectLocked finds the last live message of one subject at or below upTo.
func (s *Store) lastOfSubjectLocked(id subjects.ID, upTo uint64) (uint64, error) {
	e := s.subjects.Entry(id)
	for i := min(s.findSegment(upTo), len(s.segs)-1); i >= 0 && s.segs[i].lastSeq >= e.First; i-- {
		g := s.segs[i]
		if g.numLive == 0 || g.base > upTo {
			continue
		}
		if g.idx == nil {
			k, _ := g.searchPosition(upTo + 1)
			for k--; k >= 0; k-- {
				if g.subjectIDs[k] == id && !g.isRemoved(g.seqOf(g.positions[k])) {
					return g.seqOf(g.positions[k]), nil
				}
			}
			continue
		}
		first, count, err := g.idx.findSubject(e.Hash)
		if err != nil {
			return 0, err
		}
		if seq, err := lastInPostings(g, first, count, upTo); seq != 0 || err != nil {
			return seq, err
		}
	}
	return 0, store.ErrNotFound
}

// lastInPostings returns the sequence of a subject's last live message in g at or below upTo, or 0 if there is none.
// first and count are as for searchPostings.
func lastInPostings(g *segment, first, count int, upTo uint64) (uint64, error) {
	end := first + count
	if upTo < g.lastSeq {
		var err error
		end, err = searchPostings(g, first, count, upTo+1)
		if err != nil {
			return 0, err
		}
	}
	for k := end - 1; k >= first; k-- {
		p, err := g.idx.posting(k)
		if err != nil {
			return 0, err
		}
		if seq := g.seqOf(p); !g.isRemoved(seq) {
			return seq, nil
		}
	}
	return 0, nil
}

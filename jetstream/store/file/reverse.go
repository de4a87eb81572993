package file

import (
	"errors"
	"slices"
	"sort"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
)

// reverseReader implements store.ReverseReader. One call looks at no more than one segment, and allocates nothing but
// index pages. Those enter the page cache as unused, so they replace each other rather than the pages of other readers.
type reverseReader struct {
	store *Store
	*filterCursor
	lastRead messageLocation
}

// NewReverseReader implements store.IncrementalStream.
func (s *Store) NewReverseReader(f *store.Filter) store.ReverseReader {
	return &reverseReader{store: s, filterCursor: s.cursorInSteps(f)}
}

// Previous implements store.ReverseReader.
func (r *reverseReader) Previous(upTo uint64, into *store.Record) (uint64, error) {
	s := r.store
	for {
		seq, at, err := r.locatePrevious(upTo, into)
		if err != nil {
			if errors.Is(err, format.ErrIndex) {
				err = s.reindex(at.seg)
				if err == nil {
					continue
				}
			}
			return seq, err
		}
		err = at.err
		if !at.loaded {
			err = r.loadWithReadBehind(at, into)
		}
		r.lastRead = at
		if err != nil || into.Seq != seq {
			err = s.handleReadError(at.seg, seq, at.off, err)
			if err == nil {
				r.seg = nil // the positions may be outdated
				continue
			}
			if errors.Is(err, store.ErrLost) && s.fetch != nil {
				err = s.fetch(seq, into)
				if errors.Is(err, store.ErrNotFound) {
					err = store.ErrDeleted // earlier messages may still match
				}
			}
		}
		if err == nil && !r.match.MatchesAll() && !r.match.MatchesSubject(into.Subject) {
			err = store.ErrDeleted // hash collision: the message is on a different subject
		}
		return seq, err
	}
}

// locatePrevious finds the message that Previous returns, and reads it if it is still in memory.
func (r *reverseReader) locatePrevious(upTo uint64, into *store.Record) (seq uint64, at messageLocation, err error) {
	s := r.store
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return 0, at, store.ErrClosed
	}
	i := min(s.findSegment(upTo), len(s.segs)-1)
	for i >= 0 && (s.segs[i].base > upTo || s.segs[i].numLive == 0) {
		i--
	}
	if i < 0 || upTo < s.firstLiveSeq {
		return 0, at, store.ErrNotFound
	}
	g := s.segs[i]
	at.seg = g
	p, err := r.lastInSegmentLocked(g, min(upTo, g.lastSeq))
	if err != nil {
		return g.base, at, err
	}
	seq = g.seqOf(p)
	if seq < s.firstLiveSeq {
		return 0, at, store.ErrNotFound
	}
	at.off, at.end = p.FileOffset(), g.end
	if g == s.active {
		at.end = s.tail.off
	}
	at.loaded, at.err = s.loadFromTailLocked(g, at.off, into)
	return seq, at, nil
}

// lastInSegmentLocked finds the last matching live message of g at or below upTo. It fails with store.ErrDeleted if
// there is none.
func (r *reverseReader) lastInSegmentLocked(g *segment, upTo uint64) (format.Position, error) {
	r.match.MatchNewSubjects(&r.store.subjects)
	if r.match.MatchesAllKnownSubjects() {
		return r.lastLiveInSegment(g, upTo)
	}
	if err := r.store.collectMatchesLocked(r.filterCursor, g, g.base, upTo); err != nil {
		return 0, err
	}
	end := sort.Search(len(r.matchPositions), func(i int) bool { return g.seqOf(r.matchPositions[i]) > upTo })
	for _, p := range slices.Backward(r.matchPositions[:end]) {
		if !g.isRemoved(g.seqOf(p)) {
			return p, nil
		}
	}
	return 0, store.ErrDeleted
}

// lastLiveInSegment is lastInSegmentLocked for a reader of all subjects.
func (r *reverseReader) lastLiveInSegment(g *segment, upTo uint64) (format.Position, error) {
	end := r.lastIndex
	if r.lastRead.seg != g || r.lastSeq != upTo+1 {
		var err error
		end, err = r.positions.search(g, upTo+1)
		if err != nil {
			return 0, err
		}
	}
	for k := min(end, g.numPositions()) - 1; k >= 0; k-- {
		p, err := r.positions.at(g, k)
		if err != nil {
			return 0, err
		}
		if !g.isRemoved(g.seqOf(p)) {
			r.lastIndex, r.lastSeq = k, g.seqOf(p)
			return p, nil
		}
	}
	return 0, store.ErrDeleted
}

// loadWithReadBehind reads a message from the reader's window. If the message lies shortly before the one that was read
// last, a miss refills the window with what precedes that one.
func (r *reverseReader) loadWithReadBehind(at messageLocation, into *store.Record) error {
	w, g := &r.window, at.seg
	f := w.frame(g, at.off)
	end := min(r.lastRead.off, at.end)
	isShortlyBefore := r.lastRead.seg == g && at.off < end && end-at.off <= readAheadBytes/4
	if f == nil && isShortlyBefore {
		if cap(w.buf) < readAheadBytes {
			w.buf = make([]byte, readAheadBytes)
		}
		w.refill(r.store, g, max(0, end-readAheadBytes), end)
		f = w.frame(g, at.off)
	}
	if f == nil {
		return r.store.loadFromDisk(g, at.off, into)
	}
	b := into.Bytes(len(f))
	copy(b, f)
	return g.codec.DecodeMessage(b, at.off, into)
}

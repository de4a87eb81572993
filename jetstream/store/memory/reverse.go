package memory

import (
	"slices"

	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// maxLookedUpSubjects is the number of matching subjects up to which a reverse read searches the list of each,
	// rather than test the subject of each message.
	maxLookedUpSubjects = 16
	// maxProbedBlocks is the number of missing blocks after which a reverse read visits all blocks to find the end of
	// the gap.
	maxProbedBlocks = 1024
)

// reverseReader implements store.ReverseReader. One call looks at the messages of no more than one block.
type reverseReader struct {
	store *Store
	match *subjects.Matcher
}

// NewReverseReader implements store.IncrementalStream.
func (s *Store) NewReverseReader(f *store.Filter) store.ReverseReader {
	return &reverseReader{s, s.cursorFor(f).match}
}

// Previous implements store.ReverseReader.
func (r *reverseReader) Previous(upTo uint64, into *store.Record) (uint64, error) {
	s := r.store
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return 0, store.ErrClosed
	}
	numMatching, matchesAll := r.match.MatchNewSubjects(&s.subjectTable), r.match.MatchesAllKnownSubjects()
	upTo = min(upTo, s.next-1)
	if !matchesAll && numMatching <= maxLookedUpSubjects {
		upTo = r.lastOfSubjects(upTo)
	}
	if upTo < s.firstLiveSeq || s.totals.Messages == 0 {
		return 0, store.ErrNotFound
	}
	n := upTo / messagesPerBlock
	b, start := s.blocks[n], n*messagesPerBlock
	if b == nil {
		return s.gapStart(n), store.ErrDeleted
	}
	for i := min(b.search(upTo), len(b.msgs)-1); i >= 0; i-- {
		m := &b.msgs[i]
		if seq := start + uint64(m.offset); seq <= upTo && m.data != nil && (matchesAll || r.match.HasID(m.subjectID)) {
			s.fillRecord(m, seq, into)
			return into.Seq, nil
		}
	}
	return max(start, 1), store.ErrDeleted
}

// lastOfSubjects returns the last sequence of a matching subject at or below upTo, or 0.
func (r *reverseReader) lastOfSubjects(upTo uint64) (last uint64) {
	for id := range r.match.Each {
		seqs := r.store.seqsFrom(id, 0)
		if end, _ := slices.BinarySearch(seqs, upTo+1); end > 0 {
			last = max(last, seqs[end-1])
		}
	}
	return last
}

// gapStart returns the first sequence of the run of missing blocks that ends with block n.
func (s *Store) gapStart(n uint64) uint64 {
	for start := n; start > 0 && n-start < maxProbedBlocks; start-- {
		if s.blocks[start-1] != nil {
			return start * messagesPerBlock
		}
	}
	start := uint64(1)
	for other := range s.blocks {
		if other < n {
			start = max(start, (other+1)*messagesPerBlock)
		}
	}
	return start
}

package memory

import (
	"maps"
	"slices"

	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// Purge implements store.Stream.
func (s *Store) Purge(p store.Purge) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return 0, store.ErrClosed
	}
	before, below := s.totals.Messages, s.purgeBound(p)
	s.removals.SetPurging(true)
	defer s.removals.SetPurging(false)
	switch all := p.Filter == "" || p.Filter == ">"; {
	case all && below == s.next:
		s.removeAll()
	case all:
		s.removeBelow(below)
	default:
		for id := range subjects.NewMatcher([]string{p.Filter}).MatchingIDs(&s.subjectTable) {
			s.purgeSubject(id, below)
		}
	}
	return before - s.totals.Messages, nil
}

// minRemoveAll is the number of messages from which a rollup of everything uses removeAll. Fewer are removed one by
// one, so that the consumers need not search for them.
const minRemoveAll = 4096

// removeAll removes all messages without visiting them.
func (s *Store) removeAll() {
	s.retainAllForViews()
	s.listAll()
	s.removals.AddUnlisted(s.next - 1)
	s.subjectTable.Reset()
	s.blocks = map[uint64]*block{}
	s.seqsBySubject = nil
	s.ttls = nil
	s.totals, s.firstLiveSeq = store.Totals{}, s.next
}

// listAll adds all messages to the store.RemovalList.
func (s *Store) listAll() {
	if !s.removals.IsKeepingDetails() {
		return
	}
	listsEach := s.removals.WantsEach(s.totals.Messages)
	for _, number := range slices.Sorted(maps.Keys(s.blocks)) {
		b, base := s.blocks[number], number*messagesPerBlock
		for i := 0; i < len(b.msgs); i++ {
			m := &b.msgs[i]
			first := base + uint64(m.offset)
			switch {
			case m.data == nil:
				continue
			case listsEach:
				s.removals.AddWithHeader(first, m.data[:m.subjectLen], m.data[m.subjectLen:][:m.headerLen])
				continue
			case b.numLive == messagesPerBlock:
				i = messagesPerBlock - 1
			}
			for i+1 < len(b.msgs) && b.msgs[i+1].data != nil && b.msgs[i+1].offset == b.msgs[i].offset+1 {
				i++
			}
			if !s.removals.AddRange(first, base+uint64(b.msgs[i].offset)) {
				return
			}
		}
	}
}

// PurgeBound implements store.Stream.
func (s *Store) PurgeBound(p store.Purge) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.purgeBound(p)
}

func (s *Store) purgeBound(p store.Purge) uint64 {
	switch {
	case p.Keep >= s.totals.Messages && p.Keep > 0:
		return s.firstLiveSeq
	case p.Keep > 0 && (p.Filter == "" || p.Filter == ">"):
		return s.findNthNewest(p.Keep)
	case p.Keep > 0:
		return s.findNthNewestMatch(p.Filter, p.Keep)
	case p.Seq > 0:
		return min(p.Seq, s.next)
	}
	return s.next
}

// findNthNewest returns the sequence of the nth newest message, which must exist.
func (s *Store) findNthNewest(n uint64) uint64 {
	for _, number := range slices.Backward(slices.Sorted(maps.Keys(s.blocks))) {
		have := uint64(s.blocks[number].numLive)
		if have < n {
			n -= have
			continue
		}
		seq := s.firstLive(number * messagesPerBlock)
		for range have - n {
			seq = s.firstLive(seq + 1)
		}
		return seq
	}
	return s.firstLiveSeq
}

// findNthNewestMatch returns the sequence of the nth newest message that matches filter, or the first sequence if there
// are fewer.
func (s *Store) findNthNewestMatch(filter string, n uint64) uint64 {
	var seqs []uint64
	for id := range subjects.NewMatcher([]string{filter}).MatchingIDs(&s.subjectTable) {
		if int(id) < len(s.seqsBySubject) {
			live := s.seqsBySubject[id].seqs[s.seqsBySubject[id].head:]
			seqs = append(seqs, live[len(live)-int(min(n, uint64(len(live)))):]...)
		}
	}
	if uint64(len(seqs)) < n {
		return s.firstLiveSeq
	}
	slices.Sort(seqs)
	return seqs[uint64(len(seqs))-n]
}

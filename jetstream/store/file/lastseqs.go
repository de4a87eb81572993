package file

import (
	"slices"

	"github.com/midge-nats/midge/internal/store/subjects"
)

// This file finds the last messages of many subjects as of an earlier sequence. A last_per_subject consumer needs them
// when it is reopened, by which time most of its subjects may have newer messages.

// maxSingleLookups is the number of subjects up to which each is looked up by itself.
const maxSingleLookups = 16

// lastSeqsLocked returns the last sequence at or below upTo of each matching subject, in no particular order. An upTo
// of 0 means no bound. It may stop once it has more than limit sequences.
func (s *Store) lastSeqsLocked(m *subjects.Matcher, upTo uint64, limit int) ([]uint64, error) {
	seqs := make([]uint64, 0, min(m.MatchNewSubjects(&s.subjects), limit))
	var newer []hashedSubject // the subjects that have a message after upTo, and may have one before
	for id := range m.Each {
		e := s.subjects.Entry(id)
		if e.Messages == 0 {
			continue
		}
		switch {
		case upTo == 0 || e.Last <= upTo:
			seqs = append(seqs, e.Last)
			if len(seqs) > limit {
				return seqs, nil
			}
		case e.First <= upTo:
			newer = append(newer, hashedSubject{e.Hash, id})
		}
	}
	if len(newer) > maxSingleLookups {
		return s.appendEarlierLastSeqsLocked(seqs, newer, upTo, limit)
	}
	for _, sub := range newer {
		seq, err := s.lastSeqUpToLocked(sub.id, upTo)
		if err != nil {
			return nil, err
		}
		if seq != 0 {
			seqs = append(seqs, seq)
		}
	}
	return seqs, nil
}

// appendEarlierLastSeqsLocked appends the last sequence at or below upTo of each subject in list that has one. It
// visits each segment once, newest first. Searching all segments for one subject after another would read the same
// index pages again and again, because the cache holds few of them.
func (s *Store) appendEarlierLastSeqsLocked(seqs []uint64, list []hashedSubject, upTo uint64, limit int) ([]uint64, error) {
	q := lastSeqSearch{upTo: upTo, list: list, isWanted: make([]uint64, s.subjects.Len()/64+1), numWanted: len(list), seqs: seqs}
	oldest := upTo
	for _, sub := range list {
		q.isWanted[sub.id/64] |= 1 << (sub.id % 64)
		oldest = min(oldest, s.subjects.Entry(sub.id).First)
	}
	sortByHash(list)
	for i := min(s.findSegment(upTo), len(s.segs)-1); i >= 0 && q.numWanted > 0 && len(q.seqs) <= limit; i-- {
		g := s.segs[i]
		if g.lastSeq < oldest {
			break
		}
		if g.numLive == 0 || g.base > upTo {
			continue
		}
		var err error
		switch {
		case g.idx == nil:
			q.scanMessages(g)
		case g.idx.shouldScanFor(q.numWanted):
			err = q.scanIndex(g)
		default:
			err = q.lookUpInIndex(g)
		}
		if err != nil {
			return nil, err
		}
	}
	return q.seqs, nil
}

// lastSeqSearch is the state of appendEarlierLastSeqsLocked. A subject is wanted until its message has been found.
type lastSeqSearch struct {
	upTo      uint64
	list      []hashedSubject // sorted; includes all wanted subjects
	isWanted  []uint64        // bitmap by subject ID
	numWanted int
	seqs      []uint64 // the result
}

func (q *lastSeqSearch) wants(id subjects.ID) bool {
	return id != subjects.None && q.isWanted[id/64]&(1<<(id%64)) != 0
}

// add records the message of a wanted subject.
func (q *lastSeqSearch) add(id subjects.ID, seq uint64) {
	q.isWanted[id/64] &^= 1 << (id % 64)
	q.numWanted--
	q.seqs = append(q.seqs, seq)
}

// scanMessages searches a segment that has no index.
func (q *lastSeqSearch) scanMessages(g *segment) {
	end, _ := g.searchPosition(q.upTo + 1) // cannot fail without an index
	for k, id := range slices.Backward(g.subjectIDs[:end]) {
		if seq := g.seqOf(g.positions[k]); q.wants(id) && !g.isRemoved(seq) {
			q.add(id, seq)
		}
	}
}

// scanIndex searches a segment by reading all rows of its index.
func (q *lastSeqSearch) scanIndex(g *segment) error {
	return g.idx.eachSubjectOf(q.list, func(id subjects.ID, first, count int) error {
		if !q.wants(id) {
			return nil
		}
		return q.addFromPostings(g, id, first, count)
	})
}

// lookUpInIndex searches a segment by looking up each wanted subject in its index.
func (q *lastSeqSearch) lookUpInIndex(g *segment) error {
	q.list = slices.DeleteFunc(q.list, func(sub hashedSubject) bool { return !q.wants(sub.id) })
	for _, sub := range q.list {
		first, count, err := g.idx.findSubject(sub.hash)
		if err == nil {
			err = q.addFromPostings(g, sub.id, first, count)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addFromPostings records the message of a wanted subject if g has it. first and count are as for searchPostings.
func (q *lastSeqSearch) addFromPostings(g *segment, id subjects.ID, first, count int) error {
	seq, err := lastInPostings(g, first, count, q.upTo)
	if seq != 0 {
		q.add(id, seq)
	}
	return err
}

package stream

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
)

// scheduleIndex lists the messages of a replica that may define a schedule. Leader and followers keep it, so that a new
// leader need not read the last message of every subject while the publishers wait. It may list too many messages, but
// never too few.
type scheduleIndex struct {
	seqs    []uint64 // messages that have a schedule header, or could not be read
	unread  []uint64 // the last message of each subject when the index was made, unless it has been read since
	numKept int      // length of seqs after the last pruning
	// pruned holds what the last pruning has taken from seqs. On a leader, a rollback can bring those messages back
	// until an entry after the log index prunedAt is committed.
	pruned   []uint64
	prunedAt uint64
	// hadLosses is set if the store had lost messages when the index was made or pruned. A repair may bring back a
	// schedule.
	hadLosses bool
}

// scheduleReadsPerEntry is how many messages of scheduleIndex.unread a follower reads with each entry that it applies.
const scheduleReadsPerEntry = 256

func definesSchedule(m *store.Record) bool {
	if len(m.Header) == 0 {
		return false
	}
	var h headers.Publish
	h.Parse(m.Header)
	return h.Schedule != nil
}

func isProducedBySchedule(m *store.Record) bool {
	var h headers.Publish
	if len(m.Header) > 0 {
		h.Parse(m.Header)
	}
	return h.Scheduler != nil && h.Schedule == nil
}

// loadPossibleSchedule loads the message at seq into s.scratch. If a schedule has produced that message, it loads the
// first one on the same subject instead. A schedule there is the first message, because it rolls up its subject.
func (s *Stream) loadPossibleSchedule(seq uint64) error {
	if err := s.Messages.Load(seq, &s.scratch); err != nil || !isProducedBySchedule(&s.scratch) {
		return err
	}
	if first := s.Messages.SubjectState(string(s.scratch.Subject)).First; first != seq {
		return s.Messages.Load(first, &s.scratch)
	}
	return nil
}

// ensureScheduleIndex makes the index if the stream needs one and has none. The store must have no uncommitted changes.
func (s *Stream) ensureScheduleIndex() {
	lacksIndex := s.scheduleIndex == nil || (s.scheduleIndex.hadLosses && s.IsLeader())
	if lacksIndex && s.Config().AllowMsgSchedules && s.isReplicated() {
		s.scheduleIndex = &scheduleIndex{unread: s.listLastSeqs(), hadLosses: s.Messages.State().Lost.Count > 0}
	}
}

// listLastSeqs returns the last sequence of each subject, in no particular order.
func (s *Stream) listLastSeqs() (seqs []uint64) {
	for sub := range s.Messages.Subjects(nil) {
		seqs = append(seqs, sub.Last)
	}
	return seqs
}

// add lists a new message if it defines a schedule. It does nothing if x is nil.
func (x *scheduleIndex) add(m *store.Record) {
	if x != nil && definesSchedule(m) {
		x.seqs = append(x.seqs, m.Seq)
	}
}

// rollBack makes the index match the store after a rollback that has left lastSeq. It does nothing if x is nil.
func (x *scheduleIndex) rollBack(lastSeq uint64) {
	if x != nil {
		x.seqs = slices.DeleteFunc(append(x.seqs, x.pruned...), func(seq uint64) bool { return seq > lastSeq })
		x.pruned, x.prunedAt = nil, 0
	}
}

// maintainScheduleIndex reads up to maxReads unread messages, and prunes the removed messages whenever the index has
// doubled.
func (s *Stream) maintainScheduleIndex(maxReads int) {
	x := s.scheduleIndex
	if x == nil {
		return
	}
	n := min(maxReads, len(x.unread))
	for _, seq := range x.unread[:n] {
		if s.loadPossibleSchedule(seq) != nil {
			x.seqs = append(x.seqs, seq)
		} else {
			x.add(&s.scratch)
		}
	}
	x.unread = x.unread[n:]
	if len(x.unread) == 0 {
		x.unread = nil // frees the array
	}
	isPruningUncommitted := s.IsLeader() && len(x.pruned) > 0 && s.committed <= x.prunedAt
	if len(x.seqs) <= 2*x.numKept || isPruningUncommitted {
		return
	}
	slices.Sort(x.seqs)
	kept := s.Messages.DropRemoved(slices.Clone(x.seqs))
	x.pruned = nil
	x.prunedAt = s.index
	x.hadLosses = x.hadLosses || s.Messages.State().Lost.Count > 0
	if s.IsLeader() {
		x.pruned = slices.DeleteFunc(x.seqs, func(seq uint64) bool {
			_, isKept := slices.BinarySearch(kept, seq)
			return isKept
		})
	}
	x.seqs, x.numKept = kept, len(kept)
}

// listScheduleCandidates returns the sequences of all messages that may define a schedule, each once.
func (s *Stream) listScheduleCandidates() []uint64 {
	x := s.scheduleIndex
	if x == nil {
		return s.listLastSeqs()
	}
	s.maintainScheduleIndex(len(x.unread))
	return slices.Compact(slices.Sorted(slices.Values(x.seqs)))
}

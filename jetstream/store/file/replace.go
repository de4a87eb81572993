package file

import (
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// This file is on the hot path of message handling.
//
// In a stream that keeps one message for each subject, such as a bucket without history, every write removes a message
// at a random place. Reading that message for its size would take two system calls, one for the index and one for the
// segment. So the store notes the size of each message that it appends in the subject table.

// sizeNote holds a message's store.FileMsgBytes, whether it has headers, and by how much its frame is larger. Zero
// means that they are unknown.
type sizeNote uint32

// The layout of a sizeNote, from the lowest bit: the frame's surplus as an int8, the flag for headers, and the size.
const (
	noteHasHeader = 1 << 8
	noteSizeShift = 9
)

// makeSizeNote returns the note for a message, or 0 if the message is too large or too well compressed for one.
func makeSizeNote(accountedBytes uint64, frameBytes int64, hasHeader bool) sizeNote {
	surplus := frameBytes - int64(accountedBytes)
	if accountedBytes >= 1<<(32-noteSizeShift) || surplus != int64(int8(surplus)) {
		return 0
	}
	return sizeNote(accountedBytes<<noteSizeShift | boolToUint(hasHeader)*noteHasHeader | uint64(uint8(surplus)))
}

// addReplacingLocked is like addMessageLocked for the active segment, but also removes the subject's earlier messages.
// It logs and reports that as a purge if r is a subject rollup.
func (s *Store) addReplacingLocked(r *store.Record, off, frameBytes int64, size uint64) {
	id := s.subjects.Intern(r.Subject)
	previous, isKnown := s.notedMessageInfoLocked(id)
	s.addMessageLocked(s.active, r, off, frameBytes, size)
	isRollup := r.Rollup == store.RollupSubject
	if isRollup {
		s.removals.SetCause(store.CauseRollup)
	} else {
		s.removals.SetCause(store.CauseMaxMsgsPerSubject)
	}
	switch {
	case isKnown && isRollup:
		s.stageRollupLocked(r.Subject, r.Seq)
		s.listAndRemoveLocked(previous.seq, &previous)
	case isKnown:
		s.listAndRemoveLocked(previous.seq, &previous)
		s.batch.removedSeqs = append(s.batch.removedSeqs, previous.seq)
	case isRollup:
		s.rollupSubjectLocked(r.Subject, r.Seq)
	}
	s.trimSubjectLocked(id, 1)
	if s.subjects.Entry(id).Messages == 1 {
		s.subjects.SetNote(id, uint32(makeSizeNote(size, frameBytes, len(r.Header) > 0)))
	}
}

// notedMessageInfoLocked returns what is needed to remove a subject's only message, if the subject has a note. The
// result lacks the offset, the time and the TTL.
func (s *Store) notedMessageInfoLocked(id subjects.ID) (messageInfo, bool) {
	e, note := s.subjects.Entry(id), sizeNote(s.subjects.Note(id))
	if note == 0 || e.Messages != 1 || e.Last < s.firstLiveSeq || s.lost.Has(e.Last) {
		return messageInfo{}, false
	}
	i := s.findSegment(e.Last)
	if i == len(s.segs) || e.Last < s.segs[i].base || s.segs[i].isRemoved(e.Last) {
		return messageInfo{}, false
	}
	size := uint64(note >> noteSizeShift)
	return messageInfo{
		seg: s.segs[i], seq: e.Last, subjectID: id,
		accountedBytes: size, frameBytes: int64(size) + int64(int8(note)), hasHeader: note&noteHasHeader != 0,
	}, true
}

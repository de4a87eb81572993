package file

import (
	"time"

	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// A lowered per-subject limit is enforced subject by subject, which searches the index of every segment between two
// messages of a subject. If many messages must go, one scan of the stream in order is far cheaper, and comes first.

// The costs that decide for a scan, in units of the scan of one small message. The lookup in an index costs about one.
const (
	scatteredRemovalCost = 4       // finding a message in its index, and reading it alone
	scannedBytesPerCost  = 2 << 10 // a scan also reads the messages that stay
)

// TrimScan is the progress of a scan that removes the messages over a per-subject limit.
type TrimScan struct {
	maxMsgs uint64
	excess  uint64 // how many messages remain to be removed, at most
	next    uint64 // the sequence at which to continue
	endSeq  uint64 // the stream's next sequence when the scan began
}

// PlanTrimScan returns a scan that brings the subjects down to maxMsgs messages, or nil if TrimSubjects does that
// sooner. The scan may leave some messages, so TrimSubjects must follow.
func (s *Store) PlanTrimScan(maxMsgs uint64) *TrimScan {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.planTrimScanLocked(maxMsgs)
}

func (s *Store) planTrimScanLocked(maxMsgs uint64) *TrimScan {
	scan := &TrimScan{maxMsgs: maxMsgs, next: s.nextSeq, endSeq: s.nextSeq}
	searchedSeqs := 0.0
	for id := range subjects.ID(s.subjects.Len()) {
		if e := s.subjects.Entry(id); e.Messages > maxMsgs {
			scan.excess += e.Messages - maxMsgs
			scan.next = min(scan.next, e.First)
			searchedSeqs += float64(e.Last-e.First) * float64(e.Messages-maxMsgs) / float64(e.Messages)
		}
	}
	if scan.excess == 0 {
		return nil
	}
	lookups := uint64(searchedSeqs * float64(len(s.segs)) / float64(s.nextSeq-s.firstLiveSeq))
	if lookups+scatteredRemovalCost*scan.excess < s.totals.Messages+s.totals.Bytes/scannedBytesPerCost {
		return nil
	}
	return scan
}

// ContinueTrimScan runs a step of a scan, which ends at the deadline or after maxRemovals removals. It reports whether
// that was the last step. The next Commit reports any error.
func (s *Store) ContinueTrimScan(scan *TrimScan, maxRemovals uint64, deadline time.Time) (done bool) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.ensureSpaceForNonMessageFrame(); err != nil {
		_ = s.failBatch(err) // the next Commit returns it
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.continueTrimScanLocked(scan, maxRemovals, deadline)
}

// continueTrimScanLocked implements ContinueTrimScan. It gives up at damage, which TrimSubjects deals with.
func (s *Store) continueTrimScanLocked(scan *TrimScan, maxRemovals uint64, deadline time.Time) (done bool) {
	s.removals.SetCause(store.CauseMaxMsgsPerSubject)
	for n := 0; maxRemovals > 0 && !store.IsStepOverdue(n, deadline); n++ {
		seq, ok := s.firstLiveLocked(max(scan.next, s.firstLiveSeq))
		if !ok || seq >= scan.endSeq || scan.excess == 0 {
			return true
		}
		f, err := s.readMessageInfoLocked(seq)
		if err != nil || f.subjectID == subjects.None {
			return true
		}
		scan.next = seq + 1
		if !s.isOldestOverLimitLocked(scan, &f) {
			continue
		}
		s.subjects.SetFirst(f.subjectID, seq) // so that later searches begin here
		s.listAndRemoveLocked(seq, &f)
		s.beginBatch()
		s.batch.removedSeqs = append(s.batch.removedSeqs, seq)
		scan.excess--
		maxRemovals--
	}
	return false
}

// isOldestOverLimitLocked reports whether the message that a scan has reached is the oldest of a subject that has too
// many.
func (s *Store) isOldestOverLimitLocked(scan *TrimScan, f *messageInfo) bool {
	e := s.subjects.Entry(f.subjectID)
	if e.Messages <= scan.maxMsgs {
		return false
	}
	// Without new messages, the subject has been over the limit all along, so the scan has removed its older messages.
	if e.Last < scan.endSeq {
		return true
	}
	first, err := s.firstOfSubjectLocked(f.subjectID)
	return err == nil && first == f.seq
}

package file

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// A rollup is always logged as a whole, in the batch of its message, so recovery and the followers never see a part of
// one. Only the writer's in-memory state may lag behind the log: each removed message must be read for its size, and
// the caller can have that done in steps. While such a rollup is unfinished:
//
//   - Reads and totals still include the messages that it has not reached. The caller must hold back its readers.
//   - Append runs steps before it lets MaxMsgs or MaxBytes remove or refuse a message.
//   - The state is not written to a checkpoint, and not sent as a snapshot.

// RollupSteps configures the steps of large rollups; see Store.SetRollupSteps.
type RollupSteps struct {
	// Messages and Bytes limit what one step removes.
	Messages, Bytes uint64
	// Time, if not 0, limits how long one step takes.
	Time time.Duration
	// OnUnfinished is called for each rollup that Append leaves to ContinueRollup, before any reader can see the
	// rollup's message, whose sequence is seq. It must not call the store.
	OnUnfinished func(filter string, seq uint64)
}

// unfinishedRollup is a rollup that is in the log, but whose messages are not all removed from the in-memory state.
type unfinishedRollup struct {
	filter string
	orderedRemoval
}

// maxMatchSteps is how many steps of the search for its subjects a rollup may take, and still count as small.
const maxMatchSteps = 8

// SetRollupSteps makes Append leave the removals of large subject rollups to ContinueRollup. The caller must finish
// those rollups before it calls Rollback or Apply.
func (s *Store) SetRollupSteps(steps RollupSteps) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	s.rollupSteps = steps
}

// HasUnfinishedRollup reports whether the store still counts and returns messages that a rollup has removed.
func (s *Store) HasUnfinishedRollup() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.unfinishedRollups) > 0
}

// ContinueRollup runs a step of the unfinished rollup with the given filter, and reports whether no step remains. The
// next Commit reports any error.
func (s *Store) ContinueRollup(filter string) (done bool) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.findUnfinishedRollupLocked(filter)
	return i < 0 || s.runRollupStepLocked(i)
}

// FinishRollups runs all remaining steps of the unfinished rollups.
func (s *Store) FinishRollups() {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	s.withLock(s.finishRollupsLocked)
}

func (s *Store) finishRollupsLocked() {
	for len(s.unfinishedRollups) > 0 {
		s.runRollupStepLocked(0)
	}
}

func (s *Store) findUnfinishedRollupLocked(filter string) int {
	return slices.IndexFunc(s.unfinishedRollups, func(r *unfinishedRollup) bool { return r.filter == filter })
}

// runRollupStepLocked runs a step of the ith unfinished rollup, and reports whether that was its last.
func (s *Store) runRollupStepLocked(i int) (done bool) {
	r := s.unfinishedRollups[i]
	s.removals.SetCause(store.CauseRollup)
	var deadline time.Time
	if s.rollupSteps.Time > 0 {
		deadline = time.Now().Add(s.rollupSteps.Time)
	}
	if !r.cursor.match.MatchSome(&s.subjects) || !s.removeInOrderLocked(&r.orderedRemoval, s.countMessagesPerRollupStepLocked(), deadline) {
		return false
	}
	if r.skippedSome {
		s.removeBySubjectLocked(r.cursor.match, r.below)
	}
	s.unfinishedRollups = slices.Delete(s.unfinishedRollups, i, i+1)
	return true
}

// countMessagesPerRollupStepLocked returns how many messages of the stream's average size one step removes.
func (s *Store) countMessagesPerRollupStepLocked() uint64 {
	return max(min(s.rollupSteps.Bytes/(s.totals.Bytes/max(s.totals.Messages, 1)+1), s.rollupSteps.Messages), 1)
}

// makeRoomLocked runs steps of the unfinished rollups until recs fit within MaxMsgs and MaxBytes. The limits then make
// the decisions that they would make after the last step.
func (s *Store) makeRoomLocked(recs []store.Record) {
	if len(s.unfinishedRollups) == 0 {
		return
	}
	size := uint64(0)
	for i := range recs {
		size += store.FileMsgBytes(len(recs[i].Subject), len(recs[i].Header), len(recs[i].Payload))
	}
	limits := store.Limits{MaxMsgs: s.limits.MaxMsgs, MaxBytes: s.limits.MaxBytes}
	for len(s.unfinishedRollups) > 0 {
		have := s.accountedTotalsLocked()
		if !limits.Exceeded(store.Totals{Messages: have.Messages + uint64(len(recs)), Bytes: have.Bytes + size}) {
			return
		}
		s.runRollupStepLocked(0)
	}
}

// dropAllForRollupLocked empties a large stream before the message of a rollup of everything is added. Unlike a removal
// that has to spare that message, this reads nothing.
func (s *Store) dropAllForRollupLocked() {
	if s.totals.Messages < minPurgeInOrder {
		return
	}
	s.removals.SetCause(store.CauseRollup)
	s.stopReportingLostRangeLocked(1, s.nextSeq-1)
	s.dropAllLocked()
}

// rollupLocked performs the rollup of the message that was just added.
func (s *Store) rollupLocked(r *store.Record) {
	s.removals.SetCause(store.CauseRollup)
	switch r.Rollup {
	case store.RollupSubject:
		s.rollupSubjectLocked(r.Subject, r.Seq)
	case store.RollupMatching:
		s.rollupMatchingLocked(string(r.Subject), r.Seq)
	case store.RollupAll:
		s.dropBelowLocked(r.Seq)
	}
	s.enforceSubjectLimitLocked(r.Subject) // what this removes belongs to an unfinished rollup
	s.makeRoomLocked(nil)
}

// rollupSubjectLocked performs a subject rollup: it removes the subject's messages before the given sequence, and
// stages a purge frame for them.
func (s *Store) rollupSubjectLocked(name []byte, below uint64) {
	id, ok := s.subjects.Get(name)
	if !ok || s.subjects.Entry(id).Messages < 2 {
		return // the subject has only the rollup message itself
	}
	s.stageRollupLocked(name, below)
	if s.mayDeferRollupLocked() && s.subjects.Entry(id).Messages-1 > s.countMessagesPerRollupStepLocked() && subject.ValidLiteral(name) {
		s.deferRollupLocked(string(name), subjects.NewMatcher([]string{string(name)}), below)
	} else {
		s.purgeSubjectIDLocked(id, below)
	}
}

// rollupMatchingLocked is like rollupSubjectLocked for all subjects that match a filter.
func (s *Store) rollupMatchingLocked(filter string, below uint64) {
	s.stagePurgeLocked(filter, below)
	m := subjects.NewMatcher([]string{filter})
	if s.mayDeferRollupLocked() && s.matchesManyLocked(m) {
		s.deferRollupLocked(filter, m, below)
	} else {
		s.removeMatchingLocked(m, below, true)
	}
}

// mayDeferRollupLocked reports whether a rollup may go in steps. DiscardNewPerSubject needs the exact count of each
// subject.
func (s *Store) mayDeferRollupLocked() bool {
	return s.rollupSteps.OnUnfinished != nil && !s.limits.DiscardNewPerSubject
}

// matchesManyLocked reports whether it takes more than a step to find and remove the messages that m matches.
func (s *Store) matchesManyLocked(m *subjects.Matcher) bool {
	for steps := 1; !m.MatchSome(&s.subjects); steps++ {
		if steps == maxMatchSteps {
			return true
		}
	}
	n, limit := uint64(0), s.countMessagesPerRollupStepLocked()
	for id := range m.Each {
		n += s.subjects.Entry(id).Messages
		if n > limit {
			return true
		}
	}
	return false
}

// deferRollupLocked leaves the removals of a rollup, which is already logged, to later steps.
func (s *Store) deferRollupLocked(filter string, m *subjects.Matcher, below uint64) {
	if i := s.findUnfinishedRollupLocked(filter); i >= 0 {
		// Remove the messages since the earlier rollup now. Otherwise a fast publisher could keep the steps from ever
		// ending.
		r := s.unfinishedRollups[i]
		since := orderedRemoval{cursor: filterCursor{match: r.cursor.match}, from: r.below, below: below}
		s.removeInOrderLocked(&since, s.totals.Messages, time.Time{})
		r.below, r.skippedSome = below, r.skippedSome || since.skippedSome
		return
	}
	s.unfinishedRollups = append(s.unfinishedRollups, &unfinishedRollup{filter, orderedRemoval{cursor: filterCursor{match: m}, below: below}})
	s.rollupSteps.OnUnfinished(filter, below)
}

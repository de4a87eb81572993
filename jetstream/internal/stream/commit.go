package stream

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// lazyCommitDelay is the longest time for which a change stays uncommitted if no reply waits for it. This applies to
// deliveries and to acknowledgements that have no reply subject. Losing such a change in a crash only causes a
// redelivery. [J-71]
const lazyCommitDelay = 100 * time.Millisecond

// storeForWrite returns the store so that the caller can modify it, and marks the stream as changed. The modification
// becomes part of the stream's next commit, which starts within lazyCommitDelay. If the modification causes a disk
// error, that commit fails too.
func (s *Stream) storeForWrite() store.Stream {
	s.hasStagedChanges = true
	if !s.mustCommit {
		s.clock.Real.SetTimerIfEarlier(&s.lazyCommitTimer, s.clock.Real.Now()+int64(lazyCommitDelay))
	}
	return s.Messages
}

// skipTo sets the sequence of the next message. It ignores disk errors, because the next commit reports them.
func (s *Stream) skipTo(next uint64) { _ = s.storeForWrite().Skip(next) }

// removeStoredState removes the stored state of a consumer, source or schedule. It ignores disk errors, because the
// next commit reports them.
func (s *Stream) removeStoredState(name string) { _ = s.storeForWrite().RemoveConsumer(name) }

// commit makes the pending changes durable. It returns false if they must still be proposed or rolled back. If the
// commit fails, the queued responses and callbacks are completed with the error. [J-70]
func (s *Stream) commit() (done bool) {
	if s.broken != nil && s.IsLeader() {
		return false
	}
	err := s.commitChanges()
	if errors.Is(err, errNotProposed) {
		return false
	}
	if err != nil && s.isReplicated() {
		s.broken = err
		s.stepDown(err)
		// The changes are rolled back when this replica becomes a follower.
		return false
	}
	s.mustCommit = false
	s.clock.StopTimer(&s.lazyCommitTimer)
	s.scheduleEnds()
	if err != nil {
		s.handleCommitFailure(err)
	}
	s.remover.losses.commit()
	s.scheduler.hasChanged = false
	if s.Config().PersistMode == api.AsyncPersist {
		s.clock.Real.SetTimerIfEarlier(&s.flushTimer, s.clock.Real.Now()+int64(flushDelay))
	}
	s.updateUsage()
	s.reserveSeqs(s.committed, s.lastSeq)
	return true
}

// commitChanges commits the pending changes to the local store, or proposes them to Raft, which reports their commit
// later. After errNotProposed they stay pending.
func (s *Stream) commitChanges() error {
	s.ensureSeqsReserved()
	s.writeStagedConsumers()
	s.stageFastBatchProgress()
	s.stageOutcomes()
	s.saveEnds()
	index, committed, err := s.log.Commit(s.index, s.hasStagedChanges, s.metadataChanges, s.nextTiming)
	if errors.Is(err, errNotProposed) {
		return err
	}
	if index != s.index {
		// The commit of the new entry proves the leadership, so no read index is needed.
		s.needsLeaderCheck, s.readIndex = false, 0
	}
	s.index = index
	s.hasStagedChanges = false
	s.numStateChanges = 0
	s.nextTiming = nil
	if committed {
		s.committed = s.index
	}
	return err
}

// flushDelay is how long a stream with asynchronous persistence keeps acknowledged messages in memory before it
// writes them. [J-62]
const flushDelay = 5 * time.Millisecond

// flushFileStore writes a stream's buffered, committed changes to its files. It is used with asynchronous persistence.
func (s *Stream) flushFileStore() {
	if f := s.FileStore(); f != nil && s.readOnlyErr.Load() == nil {
		s.handleMaintenanceError(f.Flush())
	}
}

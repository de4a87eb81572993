package journal

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// erasureSweeper physically removes purged records from the journal's files, so that an erased message can no longer be
// read from them. [J-14]
type erasureSweeper struct {
	pending atomic.Uint64 // the sweepRequest that has not been served yet
	wake    chan struct{} // signaled when a sweep is requested

	mu               sync.Mutex // held during a sweep; guards the fields below
	maybeInterrupted bool       // set by Open: the previous process may have exited with a sweep pending
	callsToSkip      int64      // how many calls of Maintain must still skip sweeping
	ranEarly         bool       // SweepEarly has run a sweep since the last call of Maintain
}

// sweepRequest is the lowest sequence that a sweep has to cover. Files with only earlier records are not rewritten.
type sweepRequest uint64

const (
	noSweep   sweepRequest = 0
	fullSweep sweepRequest = 1
)

// merge returns a request that covers both r and other.
func (r sweepRequest) merge(other sweepRequest) sweepRequest {
	if r == noSweep || other == noSweep {
		return max(r, other)
	}
	return min(r, other)
}

// request adds r to the pending request.
func (w *erasureSweeper) request(r sweepRequest) {
	for {
		if old := w.pending.Load(); w.pending.CompareAndSwap(old, uint64(sweepRequest(old).merge(r))) {
			return
		}
	}
}

func (w *erasureSweeper) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// Each sweep is followed by a pause, so that constant erasing of messages cannot keep the disk busy. During the pause,
// a number of calls of Maintain skip the sweep. Maintain is called about once a second.
const (
	bytesPerSkippedCall = 4 << 20 // one call is skipped per this many bytes rewritten
	maxCallsToSkip      = 15      // the longest pause, in calls of Maintain
)

// ScheduleErasure schedules the entries up to index to be physically removed from all files. It returns false if that
// is not possible yet: those entries must first be compacted, and so must all entries that share a record with them.
func (l *Log) ScheduleErasure(index uint64) bool {
	if l.IsVolatile() {
		return true
	}
	if l.base.Index < index || (len(l.records) > 0 && l.records[0].firstOnDisk <= index) {
		return false
	}
	l.stageErasureSweep()
	return true
}

// stageErasureSweep requests a sweep, which removes the log's purged records from the files. The sweep runs after the
// next batch is durable, so it covers every purge requested so far.
func (l *Log) stageErasureSweep() {
	b := &l.journal.nextBatch
	b.sweep, b.sync = b.sweep.merge(sweepRequest(l.firstSeq)), true
}

// SweepRequested returns a channel that is signaled when SweepEarly has work to do.
func (j *Journal) SweepRequested() <-chan struct{} { return j.sweeper.wake }

// SweepEarly runs a requested sweep now instead of in the next call of Maintain, which would also have to rewrite the
// records written until then. It does so at most once between two calls of Maintain, and not during the pause after a
// sweep.
func (j *Journal) SweepEarly() error {
	w := &j.sweeper
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.callsToSkip > 0 || w.ranEarly {
		return nil
	}
	w.ranEarly = true
	return j.runPendingSweepLocked()
}

// runErasureSweepIfDue runs a sweep if one was requested and the pause after the previous sweep is over.
func (j *Journal) runErasureSweepIfDue() error {
	w := &j.sweeper
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ranEarly = false
	if w.callsToSkip > 0 {
		w.callsToSkip--
		return nil
	}
	if w.maybeInterrupted {
		w.maybeInterrupted = false
		w.request(fullSweep)
	}
	return j.runPendingSweepLocked()
}

// runErasureSweepBeforeClose runs any pending sweep, ignoring the pause.
func (j *Journal) runErasureSweepBeforeClose() {
	j.sweeper.mu.Lock()
	defer j.sweeper.mu.Unlock()
	// An error can be ignored, because the journal sweeps again after the next Open.
	_ = j.runPendingSweepLocked()
}

func (j *Journal) runPendingSweepLocked() (err error) {
	r := sweepRequest(j.sweeper.pending.Swap(uint64(noSweep)))
	if r == noSweep {
		return nil
	}
	pass := file.NewSweepFrom(uint64(r))
	for done := false; !done && err == nil; {
		done, err = j.store.SweepRemovedMessages(pass)
	}
	j.sweeper.callsToSkip = min(pass.Rewritten/bytesPerSkippedCall, maxCallsToSkip)
	if err == nil {
		return nil
	}
	j.sweeper.request(r)
	// A batch is waiting for disk space. That is not a failure of the sweep, which is retried later.
	if errors.Is(err, store.ErrUncommitted) {
		return nil
	}
	return fmt.Errorf("sweep journal: %w", err)
}

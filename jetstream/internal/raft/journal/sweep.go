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
	requested atomic.Bool // a sweep is pending

	mu               sync.Mutex // held during a sweep; guards the fields below
	maybeInterrupted bool       // set by Open: the previous process may have exited with a sweep pending
	callsToSkip      int64      // how many calls of Maintain must still skip sweeping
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
	if l.base.Index < index || len(l.records) > 0 && l.records[0].firstOnDisk <= index {
		return false
	}
	l.journal.stageErasureSweep()
	return true
}

// stageErasureSweep requests a sweep, which removes purged records from the files. The sweep runs after the next batch
// is durable, so it covers every purge requested so far.
func (j *Journal) stageErasureSweep() { j.nextBatch.sweep, j.nextBatch.sync = true, true }

// runErasureSweepIfDue runs a sweep if one was requested and the pause after the previous sweep is over.
func (j *Journal) runErasureSweepIfDue() error {
	w := &j.sweeper
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.callsToSkip > 0 {
		w.callsToSkip--
		return nil
	}
	if !w.requested.Swap(false) && !w.maybeInterrupted {
		return nil
	}
	w.maybeInterrupted = false
	return j.runErasureSweepLocked()
}

// runErasureSweepBeforeClose runs any pending sweep, ignoring the pause.
func (j *Journal) runErasureSweepBeforeClose() {
	j.sweeper.mu.Lock()
	defer j.sweeper.mu.Unlock()
	if j.sweeper.requested.Swap(false) {
		// An error can be ignored, because the journal sweeps again after the next Open.
		_ = j.runErasureSweepLocked()
	}
}

func (j *Journal) runErasureSweepLocked() (err error) {
	var pass file.SweepProgress
	for done := false; !done && err == nil; {
		done, err = j.store.SweepRemovedMessages(&pass)
	}
	j.sweeper.callsToSkip = min(pass.Rewritten/bytesPerSkippedCall, maxCallsToSkip)
	if err == nil {
		return nil
	}
	j.sweeper.requested.Store(true)
	// A batch is waiting for disk space. That is not a failure of the sweep, which is retried later.
	if errors.Is(err, store.ErrUncommitted) {
		return nil
	}
	return fmt.Errorf("sweep journal: %w", err)
}

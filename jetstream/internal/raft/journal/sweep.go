package journal

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// sweeper takes purged records out of the journal's files, so that an erased message cannot be read
// there. [J-14]
type sweeper struct {
	wanted atomic.Bool

	mu          sync.Mutex // held during a sweep; guards the fields below
	interrupted bool       // the previous process may have ended before a sweep that was wanted
	pause       int64      // calls of Maintain to skip
}

// After a sweep, one call of Maintain is skipped for each pauseBytes that it has rewritten, up to maxPause:
// applications that erase all the time must not keep the disk busy.
const (
	pauseBytes = 4 << 20
	maxPause   = 15
)

// Expunge schedules the removal of the entries up to an index from all files, and reports whether that is
// possible. It is not until they are compacted, together with all entries that share a record with them.
func (l *Log) Expunge(index uint64) bool {
	if l.base.Index < index || len(l.records) > 0 && l.records[0].start <= index {
		return false
	}
	l.journal.stageSweep()
	return true
}

// stageSweep asks for a sweep once the next batch, and so every purge so far, is durable.
func (j *Journal) stageSweep() { j.staged.sweep, j.staged.sync = true, true }

// sweepIfDue sweeps if that was requested and the pause after the last sweep is over.
func (j *Journal) sweepIfDue() error {
	w := &j.sweeper
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.pause > 0 {
		w.pause--
		return nil
	}
	if !w.wanted.Swap(false) && !w.interrupted {
		return nil
	}
	w.interrupted = false
	return j.sweepLocked()
}

// sweepBeforeClose does a sweep that is still wanted.
func (j *Journal) sweepBeforeClose() {
	j.sweeper.mu.Lock()
	defer j.sweeper.mu.Unlock()
	if j.sweeper.wanted.Swap(false) {
		_ = j.sweepLocked() // the next Open tries again
	}
}

func (j *Journal) sweepLocked() (err error) {
	var pass file.Sweep
	for done := false; !done && err == nil; {
		done, err = j.store.Sweep(&pass)
	}
	j.sweeper.pause = min(pass.Rewritten/pauseBytes, maxPause)
	if err == nil {
		return nil
	}
	j.sweeper.wanted.Store(true)
	if errors.Is(err, store.ErrUncommitted) { // a batch waits for space on the disk
		return nil
	}
	return fmt.Errorf("sweep journal: %w", err)
}

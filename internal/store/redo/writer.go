package redo

// This file is on the hot path of message handling.

import (
	"path/filepath"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/vfs"
)

const (
	// maxBatchBytes is the size of the largest batch that is worth writing twice.
	maxBatchBytes = 16 << 10
	// minOverlappingCommits is how many stores must commit at once for the log to be used. A few syncs run well in
	// parallel, whereas a group has to wait for the one before it.
	minOverlappingCommits = 4
	// sharesAfterOverlap is how many commits use the log after an overlap. Commits come in waves, and the first ones of
	// a wave overlap with nothing yet.
	sharesAfterOverlap = 8
)

// outcome is what became of a batch.
type outcome uint8

const (
	declined outcome = iota // not in the log
	durable
	inDoubt // not durable, but a replay may find it
)

// Writer is one store's access to the log. The store serializes its calls.
type Writer struct {
	// Immutable after construction.
	log       *Log
	dir       string // relative to the log's directory
	syncStore func() error
	done      chan outcome

	isUnsynced atomic.Bool // the writer is in Log.unsynced

	// Owned by the store.
	last       outcome
	syncFailed bool // only a replay can make the logged batches durable in their segment
}

// NewWriter returns the writer for the store in dir, which must be locked and not have been read yet. It fails if the
// log has batches for that store that cannot be replayed. The log calls syncStore when it wants to drop the store's
// records; syncStore must call FinishSync or Replay.
//
// The writer is nil if the store is on another file system. That one might not be mounted during a replay, and the
// stream would then look deleted.
func (l *Log) NewWriter(dir string, syncStore func() error) (*Writer, error) {
	rel, err := filepath.Rel(l.dir, dir)
	if err != nil {
		return nil, err
	}
	w := &Writer{log: l, dir: filepath.ToSlash(rel), syncStore: syncStore, done: make(chan outcome, 1)}
	l.mu.Lock()
	previous := l.unsynced[w.dir]
	l.mu.Unlock()
	if previous != nil {
		err = previous.Replay()
	}
	if err != nil || !filepath.IsLocal(rel) || vfs.OnDifferentDevices(l.stateDir, dir) {
		return nil, err
	}
	return w, nil
}

// BeginCommit announces that the store is about to wait for the disk, with or without the log.
func (w *Writer) BeginCommit() { w.log.numCommitting.Add(1) }

// EndCommit ends what BeginCommit began.
func (w *Writer) EndCommit() { w.log.numCommitting.Add(-1) }

// IsSharingWorthwhile reports whether enough stores are committing at once for the log to be used.
func (w *Writer) IsSharingWorthwhile() bool {
	return w.log.numCommitting.Load() >= minOverlappingCommits
}

// Append reports whether it has made a batch durable. If not, the store must sync the segment. The store must have
// written the batch at offset off, over synced zeros, and all its earlier batches must be durable.
func (w *Writer) Append(segment *format.Header, off int64, batch []byte) bool {
	w.last = declined
	r := record{dir: w.dir, segment: identityOf(segment), off: off, batch: batch}
	if len(batch) <= maxBatchBytes && w.log.joinGroup(w, &r) {
		w.last = <-w.done
	}
	return w.last == durable
}

// joinGroup adds a record to the next group, and reports whether it did.
func (l *Log) joinGroup(w *Writer, r *record) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case w.IsSharingWorthwhile():
		l.sharesLeft = sharesAfterOverlap
	case l.sharesLeft == 0:
		return false
	default:
		l.sharesLeft--
	}
	if l.canStart && !l.closed {
		l.canStart = false
		l.goroutine.Go(l.run)
	}
	if !l.accepting {
		return false
	}
	if !w.isUnsynced.Swap(true) {
		l.unsynced[w.dir], w.syncFailed = w, false
	}
	l.next.records = appendRecord(l.next.records, l.marker, r)
	l.next.writers = append(l.next.writers, w)
	if len(l.next.writers) == 1 {
		select {
		case l.wake <- struct{}{}:
		default:
		}
	}
	return true
}

// IsLastBatchInDoubt reports whether a replay may find the batch of the last Append, although that Append failed.
func (w *Writer) IsLastBatchInDoubt() bool { return w.last == inDoubt }

// FinishSync takes the result of a sync of all the store's segments. It returns nil if the sync has succeeded and the
// logged batches are durable in their segment.
func (w *Writer) FinishSync(err error) error {
	switch {
	case err != nil:
		w.syncFailed = true
		return err
	case w.syncFailed:
		return w.Replay()
	}
	w.markSynced()
	return nil
}

func (w *Writer) markSynced() {
	if !w.isUnsynced.Load() {
		return
	}
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	delete(w.log.unsynced, w.dir)
	w.isUnsynced.Store(false)
}

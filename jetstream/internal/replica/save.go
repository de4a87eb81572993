package replica

import (
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A replica's store is written without a sync, since the group's log contains the same changes. Saving a replica
// syncs its store, after which the log can be compacted.

const (
	// saveInterval is how often replicas are saved, and compared with their followers.
	saveInterval = time.Minute
	// earlySaveBytes triggers an early save: once the logs of all groups together have grown by this many bytes,
	// replicas are saved without waiting for saveInterval.
	earlySaveBytes = 64 << 20
	// saveTimeDivisor keeps early saves from occupying the disk constantly: at most 1/saveTimeDivisor of the time is
	// spent on them.
	saveTimeDivisor = 4
	// diskFullSaveInterval is how often replicas are saved while a disk is full.
	diskFullSaveInterval = 2 * time.Second
	// saveCheckInterval is how often RunSaveLoop checks whether a save is due.
	saveCheckInterval = time.Second / 4
)

// RunSaveLoop saves all replicas periodically, and earlier if their logs have grown large or a disk is full. It runs
// until stop is closed.
func (r *Registry) RunSaveLoop(stop <-chan struct{}) {
	regular := time.Now().Add(saveInterval)
	earliest := time.Time{}
	last := time.Time{}
	group.Every(saveCheckInterval, stop, func() {
		r.saveMu.Lock()
		defer r.saveMu.Unlock()
		r.eraseFromJournalIfDue()
		began := time.Now()
		due := began.After(regular)
		urgent := r.MustCompactSoon != nil && began.Sub(last) > diskFullSaveInterval && r.MustCompactSoon()
		dueEarly := !began.Before(earliest) && (urgent || r.unsavedBytes.Load() >= earlySaveBytes)
		if !due && !dueEarly {
			return
		}
		last = began
		for _, rep := range r.All() {
			if due {
				rep.CompareTotalsWithFollowers()
			}
			if err := rep.saveIfChanged(); err != nil {
				rep.Stream.Env.Log.Debugf("JetStream: save stream %s: %v", rep.Stream.Name, err)
			}
		}
		r.unsavedBytes.Store(r.countUnsavedBytes())
		earliest = began.Add(saveTimeDivisor * time.Since(began))
		if due {
			regular = began.Add(saveInterval)
		}
	})
}

// countUnsavedBytes returns how many bytes all replicas have received since they were saved.
func (r *Registry) countUnsavedBytes() (n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rep := range r.byStream {
		n += rep.unsavedBytes.Load()
	}
	return n
}

// addUnsavedBytes adds size to the number of bytes that the replica has received since it was last saved.
func (rep *Replica) addUnsavedBytes(size int) {
	if rep.IsVolatile() { // its log takes no space on disk, and is compacted without a save
		return
	}
	rep.unsavedBytes.Add(int64(size))
	if r := rep.registry.Load(); r != nil {
		r.unsavedBytes.Add(int64(size))
	}
}

// saveIfChanged is like Save, but skips the sync if the replica has not changed since the last save.
func (rep *Replica) saveIfChanged() error {
	if rep.unsavedBytes.Load() == 0 && rep.savedIndex.Load() == rep.stateMachine.Applied() {
		// Compact anyway, because the last compaction may have kept entries for a replica that was behind.
		rep.compactLog()
		return nil
	}
	return rep.Save()
}

// Save syncs the replica to disk, so that the group's log can be compacted.
func (rep *Replica) Save() error {
	rep.saveMu.Lock()
	defer rep.saveMu.Unlock()
	size := rep.unsavedBytes.Load()
	var mark stream.Checkpoint
	if err := rep.Stream.Inspect(func() { mark = rep.stateMachine.Checkpoint() }); err != nil {
		return err
	}
	if err := rep.stateMachine.Save(&mark); err != nil {
		return err
	}
	rep.unsavedBytes.Add(-size)
	rep.savedIndex.Store(mark.Index)
	rep.compactLog()
	return nil
}

// compactLog compacts the group's log up to the saved index.
func (rep *Replica) compactLog() {
	index := rep.savedIndex.Load()
	rep.opt.Groups.Enqueue(func() {
		if rep.group != nil {
			// The error can be ignored: it means that the group has ended.
			_ = rep.group.CompactLog(index)
		}
	})
}

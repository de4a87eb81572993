package redo

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// maxParallelSyncs is the number of segments that are synced at once when the file is retired.
const maxParallelSyncs = 16

// retireFile syncs the segments that need the file, and removes it. The log must not be accepting batches.
func (l *Log) retireFile() error {
	if !l.fileExists {
		return nil
	}
	if err := l.syncStores(); err != nil {
		return errors.Join(err, l.blankUnneededRecords())
	}
	warning, err := l.removeFile()
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return err
	}
	if warning != nil {
		l.warn(warning)
	}
	err = l.fs.SyncDir(l.fileDir)
	l.fileExists = err != nil
	return err
}

// removeFile closes the file, and removes or quarantines it. In the latter case it returns a warning.
func (l *Log) removeFile() (warning, err error) {
	l.replayMu.Lock()
	defer l.replayMu.Unlock()
	if l.file != nil {
		_ = l.file.Close() // no store depends on it any more
	}
	l.file, l.parsed = nil, contents{}
	if r := l.recovery; r != nil && r.mustKeepFile() {
		warning, err = r.quarantineFile()
	} else {
		err = l.fs.Remove(l.path())
	}
	if err == nil || errors.Is(err, vfs.ErrNotExist) {
		l.recovery = nil
	}
	return warning, err
}

func (l *Log) unsyncedWriters() []*Writer {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Values(l.unsynced))
}

func (l *Log) syncStores() error {
	writers := l.unsyncedWriters()
	errs := make([]error, len(writers))
	var workers sync.WaitGroup
	for first := range min(maxParallelSyncs, len(writers)) {
		workers.Go(func() {
			for i := first; i < len(writers); i += maxParallelSyncs {
				errs[i] = writers[i].syncStore()
			}
		})
	}
	workers.Wait()
	return errors.Join(errs...)
}

// blankUnneededRecords overwrites all records but those of the stores that could not be synced. One failing stream thus
// does not preserve the erased messages of the others.
func (l *Log) blankUnneededRecords() error {
	l.replayMu.Lock()
	defer l.replayMu.Unlock()
	if r := l.recovery; r != nil && (r.mayAffectAnyStore() || r.mustKeepFile()) {
		return nil // any part of the file may still be needed
	}
	if err := l.parseFileLocked(); err != nil {
		return err
	}
	needed := map[string][]record{}
	kept := []record{{logOff: int(l.parsed.size)}} // stands for the end of the file
	for _, w := range l.unsyncedWriters() {
		needed[w.dir] = l.parsed.recordsByDir[w.dir]
		kept = append(kept, needed[w.dir]...)
	}
	if maps.EqualFunc(needed, l.parsed.recordsByDir, func(_, _ []record) bool { return true }) {
		return nil // an earlier attempt has done the work
	}
	slices.SortFunc(kept, func(a, b record) int { return a.logOff - b.logOff })
	off := recordsStart
	for _, r := range kept {
		for ; off < r.logOff; off += len(zeros) {
			if _, err := l.file.WriteAt(zeros[:min(len(zeros), r.logOff-off)], int64(off)); err != nil {
				return err
			}
		}
		off = r.logOff + r.encodedBytes()
	}
	if err := l.file.Sync(); err != nil {
		return err
	}
	l.parsed.recordsByDir = needed
	return nil
}

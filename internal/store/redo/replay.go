package redo

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"path"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/vfs"
)

func readLog(f vfs.File, size int64) (contents, error) {
	b := make([]byte, size)
	if n, err := f.ReadAt(b, 0); n < len(b) {
		return contents{}, err
	}
	return parseLog(b), nil
}

// parseFileLocked brings l.parsed up to date. REQUIRES: replayMu.
func (l *Log) parseFileLocked() (err error) {
	if size := l.syncedEnd.Load(); size != l.parsed.size {
		l.parsed, err = readLog(l.file, size)
	}
	return err
}

// Replay writes the store's logged batches to their segments, and syncs those. It does nothing if they are known to be
// synced.
func (w *Writer) Replay() error {
	if !w.isUnsynced.Load() {
		return nil
	}
	l := w.log
	l.replayMu.Lock()
	defer l.replayMu.Unlock()
	if !w.isUnsynced.Load() {
		return nil // the log and a new store in the same directory may both replay for a closed store
	}
	w.syncFailed = true
	if err := l.replayLocked(w.dir); err != nil {
		return err
	}
	w.markSynced()
	return nil
}

// replayLocked replays the records of one store. REQUIRES: replayMu.
func (l *Log) replayLocked(store string) error {
	if l.recovery != nil {
		return l.recovery.recoverStore(store)
	}
	if err := l.parseFileLocked(); err != nil {
		return fmt.Errorf("read %s: %w", FileName, err)
	}
	return replayRecords(l.fs, path.Join(l.dir, store), l.parsed.recordsByDir[store])
}

// replayRecords applies records to those of their segments that exist in dir.
func replayRecords(fs vfs.FS, dir string, records []record) error {
	for run := range bySegment(records) {
		name := path.Join(dir, format.SegmentName(run[0].segment.id))
		if err := replaySegment(fs, name, run); err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return fmt.Errorf("replay %s into %s: %w", FileName, name, err)
		}
	}
	return nil
}

// bySegment yields the runs of consecutive records that have the same segment.
func bySegment(records []record) iter.Seq[[]record] {
	return func(yield func([]record) bool) {
		for start, end := 0, 0; start < len(records); start = end {
			for end < len(records) && records[end].segment == records[start].segment {
				end++
			}
			if !yield(records[start:end]) {
				return
			}
		}
	}
}

// replaySegment applies the records of one segment to the named file, if that file still is the segment.
func replaySegment(fs vfs.FS, name string, records []record) error {
	f, err := fs.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // Sync reports the write errors
	if h, valid, err := readSegmentHeader(f); !valid || identityOf(&h) != records[0].segment {
		return err
	}
	var b []byte
	for _, r := range records {
		b = append(b[:0], r.batch...)
		if _, err := f.ReadAt(b, r.off); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		restoreFrames(b, r.batch)
		// A batch that looks complete is written too: after a failed sync, it may be only in the page cache. A
		// truncated file grows, but gets no padding. The store thus still sees the truncation, which may also have cost
		// later batches.
		if _, err := f.WriteAt(b, r.off); err != nil {
			return err
		}
	}
	return f.Sync()
}

// restoreFrames copies the frames of a logged batch over the bytes found in its place, except where a message has been
// erased.
func restoreFrames(found, batch []byte) {
	for len(batch) >= format.FrameHeaderBytes {
		n := format.FrameLen(batch)
		if n == 0 || n > len(batch) {
			break
		}
		isErased := format.Frame(batch).Kind() == format.KindMessage && format.Frame(found).Kind() == format.KindVoid
		if !isErased {
			copy(found, batch[:n])
		}
		found, batch = found[n:], batch[n:]
	}
}

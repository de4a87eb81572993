package redo

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Report describes the log that a crash has left.
type Report struct {
	File    string // the log's path
	Records int    // number of intact records
	Streams int    // number of streams that wrote them
	// UnreadableBytes is the size of the parts that fail verification. Unless Damaged is set, they can be an unfinished
	// write.
	UnreadableBytes int
	Damaged         bool
	// Unapplied counts, by the directory of the store, the records whose segment is missing or has no valid header
	// although its stream exists. The directories are relative to the store directory.
	Unapplied map[string]int
}

// recovery is the state of the replay of a log that a crash has left. It is guarded by Log.replayMu.
type recovery struct {
	Report
	fs           vfs.FS
	dir          string
	streams      Streams
	recordsByDir map[string][]record
	// orphans holds, by stream ID, the records whose directory is gone. Their stream was deleted, or its directory
	// renamed.
	orphans map[uint64][]record
	stores  []string // the directories that the log may affect
}

// Check reports what Recover would find, and changes nothing. Call it with the store directory locked.
func Check(fs vfs.FS, dir, stateDir string, streams Streams) (Report, error) {
	r, f, _, err := openRecovery(fs, dir, stateDir, streams)
	if r == nil {
		return Report{}, err
	}
	for _, store := range r.stores {
		_, planErr := r.planStore(store)
		err = errors.Join(err, planErr)
	}
	return r.Report, errors.Join(err, f.Close())
}

// Recover replays and removes the file that a crash has left, if any. A file that is damaged or has unapplied records
// is quarantined instead. Call Recover with the store directory locked, before any store is opened. It fails only if it
// cannot read the file or list the streams. If a segment cannot be written, only its store fails to open.
func (l *Log) Recover(streams Streams) (Report, error) {
	r, f, c, err := openRecovery(l.fs, l.dir, l.stateDir, streams)
	if r == nil {
		l.canStart = err == nil
		return Report{}, err
	}
	l.recovery, l.fileDir = r, path.Dir(r.File)
	for _, dir := range r.stores {
		w := &Writer{log: l, dir: dir}
		w.syncStore, l.unsynced[dir] = w.Replay, w
		w.isUnsynced.Store(true)
	}
	if c.isForeign {
		// If the file was a log, the stores that used it must skip sequences.
		err := fmt.Errorf("%s is damaged or not midge's, and is left alone; streams do not share syncs", l.path())
		l.warn(errors.Join(err, l.syncStores(), f.Close()))
		return r.Report, nil
	}
	l.file = f
	l.fileExists = true
	l.parsed = c
	l.syncedEnd.Store(c.size)
	err = l.retireFile()
	report := r.Report
	report.Unapplied = maps.Clone(r.Unapplied) // a retry may add to the original
	l.canStart = err == nil
	if err != nil {
		l.goroutine.Go(func() { l.retryRetirement(err) })
	}
	return report, nil
}

// openFile opens the log in stateDir or, where earlier versions have it, in dir. The file is nil if there is no log.
func openFile(fs vfs.FS, dir, stateDir string) (f vfs.File, name string, err error) {
	for _, candidate := range slices.Compact([]string{path.Join(stateDir, FileName), path.Join(dir, FileName)}) {
		found, err := fs.Open(candidate)
		if errors.Is(err, vfs.ErrNotExist) {
			continue
		}
		switch {
		case f == nil && err == nil:
			f, name = found, candidate
		case f == nil:
			return nil, "", fmt.Errorf("read %s: %w", FileName, err)
		default:
			if err == nil {
				err = found.Close()
			}
			return nil, "", errors.Join(fmt.Errorf("besides %s there is %s: start and stop the earlier version that has written it", name, candidate),
				err, f.Close())
		}
	}
	return f, name, nil
}

// openRecovery opens and parses the log. The recovery is nil if there is no log, and after an error.
func openRecovery(fs vfs.FS, dir, stateDir string, streams Streams) (r *recovery, f vfs.File, c contents, err error) {
	f, name, err := openFile(fs, dir, stateDir)
	if f == nil {
		return nil, nil, c, err
	}
	size, err := f.Size()
	if err == nil {
		c, err = readLog(f, size)
	}
	r = &recovery{fs: fs, dir: dir, streams: streams, recordsByDir: c.recordsByDir, orphans: map[uint64][]record{}}
	r.Report = Report{File: name, Streams: len(c.recordsByDir), UnreadableBytes: c.unreadableBytes, Damaged: c.isDamaged, Unapplied: map[string]int{}}
	if err == nil {
		err = r.findStores()
	}
	if err != nil {
		return nil, nil, c, errors.Join(fmt.Errorf("read %s: %w", FileName, err), f.Close())
	}
	return r, f, c, nil
}

// findStores counts the records, and finds the orphans and the stores that the log may affect.
func (r *recovery) findStores() (err error) {
	for dir, records := range r.recordsByDir {
		r.Records += len(records)
		if !metafile.HasSegments(r.fs, path.Join(r.dir, dir)) {
			for run := range bySegment(records) {
				id := run[0].segment.stream
				r.orphans[id] = append(r.orphans[id], run...)
			}
		}
	}
	if r.mayAffectAnyStore() {
		r.stores, err = r.streams.List()
	}
	r.stores = slices.AppendSeq(r.stores, maps.Keys(r.recordsByDir))
	slices.Sort(r.stores)
	r.stores = slices.Compact(r.stores)
	return err
}

// mayAffectAnyStore reports whether the log has parts whose directory is unknown.
func (r *recovery) mayAffectAnyStore() bool { return r.UnreadableBytes > 0 || len(r.orphans) > 0 }

// mustKeepFile reports whether the log may hold acknowledged messages that the replay has not restored.
func (r *recovery) mustKeepFile() bool { return r.Damaged || len(r.Unapplied) > 0 }

// storePlan is what the recovery must do to one store.
type storePlan struct {
	records   []record
	missing   []string // names of the missing segments that are newer than all others
	skipAfter uint64   // the segment after which the store must skip sequences, or 0
}

// planStore compares a store's files with the log, and counts the store's unapplied records.
func (r *recovery) planStore(store string) (p storePlan, err error) {
	files, err := readStoreFiles(r.fs, path.Join(r.dir, store))
	if err != nil {
		return p, err
	}
	newest := files.newest()
	p.records = slices.Concat(r.recordsByDir[store], r.orphans[newest.Stream])
	delete(r.Unapplied, store)
	for run := range bySegment(p.records) {
		segment := run[0].segment
		if !files.lacks(segment.id) || !r.isOfCurrentStream(segment, store, newest.Stream) {
			continue
		}
		r.Unapplied[store] += len(run)
		if name := format.SegmentName(segment.id); segment.id > newest.Last && !files.has(name) {
			p.missing = append(p.missing, name)
		}
	}
	// Damage can look like an unfinished write, so the unreadable bytes may hold acknowledged messages of any store
	// that has used the log. Unless the system has restarted, the segments still have those messages.
	hasUsedLog := slices.ContainsFunc(files.names, format.IsGuardName) || len(p.records) > 0
	if sameBoot := newest.Boot != 0 && newest.Boot == r.fs.Boot(); r.UnreadableBytes > 0 && hasUsedLog && !sameBoot {
		p.skipAfter = newest.Last
	}
	return p, nil
}

// isOfCurrentStream reports whether a segment belongs to the stream that now has the store's directory, rather than to
// a deleted one. streamID is the ID in the store's segments, or 0 if it has none.
func (r *recovery) isOfCurrentStream(segment segmentIdentity, store string, streamID uint64) bool {
	created, exists := r.streams.StreamCreated(store)
	if streamID != 0 {
		return exists && streamID == segment.stream
	}
	return exists && (created.IsZero() || created.UnixNano() <= segment.created)
}

// recoverStore makes a store independent of the log. All its changes are durable, and can be repeated.
func (r *recovery) recoverStore(store string) error {
	p, err := r.planStore(store)
	if err != nil {
		return fmt.Errorf("replay %s into %s: %w", FileName, store, err)
	}
	dir := path.Join(r.dir, store)
	for _, name := range p.missing {
		// A store cannot tell that its newest segment is missing. If it finds an empty file instead, it reports damage
		// and skips as many sequences as a segment can hold.
		if err := errors.Join(r.fs.MkdirAll(dir), metafile.ReplaceFile(r.fs, path.Join(dir, name), nil, true)); err != nil {
			return err
		}
	}
	if p.skipAfter != 0 {
		count := uint64(r.UnreadableBytes+format.MinMessageSize-1) / format.MinMessageSize
		if err := writeSkip(r.fs, dir, p.skipAfter, count); err != nil {
			return err
		}
	}
	return replayRecords(r.fs, dir, p.records)
}

// quarantineFile renames the log to an unused name, and returns a warning that says why.
func (r *recovery) quarantineFile() (warning, err error) {
	dir := path.Dir(r.File)
	names, err := r.fs.List(dir)
	if err != nil {
		return nil, err
	}
	name := format.LostPrefix + FileName
	for n := 2; slices.Contains(names, name); n++ {
		name = fmt.Sprintf("%s%d-%s", format.LostPrefix, n, FileName)
	}
	if err := r.fs.Rename(r.File, path.Join(dir, name)); err != nil {
		return nil, err
	}
	why := "is damaged"
	if len(r.Unapplied) > 0 {
		why = fmt.Sprintf("has records for missing or damaged segments in %q", slices.Sorted(maps.Keys(r.Unapplied)))
	}
	return fmt.Errorf("%w: %s %s, and is kept as %s", ErrQuarantined, FileName, why, path.Join(dir, name)), nil
}

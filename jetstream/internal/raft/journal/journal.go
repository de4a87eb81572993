package journal

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// ErrDamaged means that a journal may have lost data that had been synced. Errors that wrap it describe the cause.
var ErrDamaged = errors.New("journal is damaged")

// MaxNameBytes is the maximum length of a log's name.
const MaxNameBytes = 255

// tailBytes is the store's TailBytes option, which sets how much recently written data the store keeps in memory. It
// is small because the journal caches its newest entries itself.
const tailBytes = 32 << 10

// Options configure a Journal.
type Options struct {
	// Store gives the directory, the encryption keys and the size settings of the underlying store. The journal
	// overrides the limits and the sync level.
	Store file.Options
	// RecentBytes is how many bytes of the newest entries are kept in memory. 0 means 16 MiB.
	RecentBytes int
	// Unsynced lets Log.AppendUnsynced skip the sync. Without it, every append is synced.
	Unsynced bool
}

// Journal keeps many logs in one file store. See the package comment for the concurrency rules.
type Journal struct {
	store       *file.Store
	logs        map[string]*Log
	nextBatch   Batch         // the next batch, which is still being filled
	spareWrites []stagedWrite // the emptied slice of the last finished batch
	syncedSeq   atomic.Uint64 // the store sequence of the last durable record
	// writtenSeq is the store sequence of the last written record. In an Unsynced journal that record survives a crash
	// of the process, but not necessarily a power loss.
	writtenSeq atomic.Uint64
	unsynced   bool // Options.Unsynced; immutable

	oldestCached, newestCached *record // the ends of the list of records whose data is in memory
	recentBytes                int
	maxRecentBytes             int

	writeMu sync.Mutex // held while a batch is written, so that the store frees space only between batches
	sweeper erasureSweeper
}

// Open opens or creates a journal, and loads its records.
func Open(opt Options) (*Journal, error) {
	o := opt.Store
	o.Limits, o.Sync = store.Limits{}, file.SyncAlways
	if opt.Unsynced {
		o.Sync = file.SyncInterval
	}
	// The journal is not a mirror. It sets this option only to keep the store from skipping sequence numbers in crash
	// recovery. Skipping would make SyncedSeq jump ahead.
	o.Mirror = true
	o.EndAtGap = true
	o.ShortLived = true
	o.TailBytes = tailBytes
	j := &Journal{logs: map[string]*Log{}, maxRecentBytes: opt.RecentBytes, unsynced: opt.Unsynced}
	j.sweeper.wake = make(chan struct{}, 1)
	o.Drain = func() func() { j.writeMu.Lock(); return j.writeMu.Unlock }
	s, err := file.Open(o)
	if err != nil {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	j.store = s
	if j.maxRecentBytes <= 0 {
		j.maxRecentBytes = 16 << 20
	}
	if err := j.load(); err != nil {
		return nil, fmt.Errorf("open journal %s: %w", o.Dir, errors.Join(err, s.Close()))
	}
	return j, nil
}

// load reads all records.
func (j *Journal) load() error {
	for _, d := range j.store.Recovery().Damage {
		// A damaged checkpoint is harmless, because the store rebuilds it from the other files.
		if d.File != "checkpoint" {
			return fmt.Errorf("%w: %s", ErrDamaged, d)
		}
	}
	all := store.NewFilter()
	for from := uint64(1); ; {
		// Use a new Record each time, because the parsed entries alias its bytes.
		var rec store.Record
		seq, err := j.store.Next(all, from, &rec)
		if errors.Is(err, store.ErrNotFound) {
			break
		}
		if errors.Is(err, store.ErrLost) {
			return fmt.Errorf("%w: record %d: %w", ErrDamaged, seq, err)
		} else if err != nil {
			return err
		}
		c, err := parseRecord(rec.Payload)
		if err == nil {
			err = j.ensureLog(string(rec.Subject)).replayRecord(&c, seq)
		}
		if err != nil {
			return fmt.Errorf("%w: record %d of %s: %w", ErrDamaged, seq, rec.Subject, err)
		}
		j.evictOldest()
		from = seq + 1
	}
	last := j.store.State().LastSeq
	j.syncedSeq.Store(last)
	j.writtenSeq.Store(last)
	j.sweeper.maybeInterrupted = last > 0
	return nil
}

// ensureLog returns the named log, creating it if it does not exist.
func (j *Journal) ensureLog(name string) *Log {
	l := j.logs[name]
	if l == nil {
		l = &Log{journal: j, name: name, firstSeq: j.WrittenSeq() + 1}
		j.logs[name] = l
	}
	return l
}

// Log returns the named log, or nil if there is none.
func (j *Journal) Log(name string) *Log { return j.logs[name] }

// Create returns the named log, creating an empty one if there is none. A new log is not written to disk until the
// first append.
func (j *Journal) Create(name string) (*Log, error) {
	if !validName(name) {
		return nil, fmt.Errorf("log %q: not a name", name)
	}
	return j.ensureLog(name), nil
}

// LogNames returns the names of all logs, in no particular order.
func (j *Journal) LogNames() []string {
	names := make([]string, 0, len(j.logs))
	for name := range j.logs {
		names = append(names, name)
	}
	return names
}

// Remove removes a log.
func (j *Journal) Remove(name string) {
	l := j.logs[name]
	if l == nil {
		return
	}
	l.dropRecords(0, len(l.records))
	delete(j.logs, name)
	j.nextBatch.purges = append(j.nextBatch.purges, purgeRequest{log: name, writeIndex: len(j.nextBatch.writes)})
	l.stageErasureSweep()
}

// Sync makes the finished batches durable. Any goroutine may call it, also while a batch is being written.
func (j *Journal) Sync() error {
	written := j.WrittenSeq()
	if err := j.store.Sync(); err != nil {
		return fmt.Errorf("sync journal: %w", err)
	}
	j.raiseSyncedSeq(written)
	return nil
}

func (j *Journal) raiseSyncedSeq(seq uint64) {
	for {
		old := j.syncedSeq.Load()
		if old >= seq || j.syncedSeq.CompareAndSwap(old, seq) {
			return
		}
	}
}

// WrittenSeq returns the sequence number of the last record of the finished batches.
func (j *Journal) WrittenSeq() uint64 { return j.writtenSeq.Load() }

// SyncedSeq returns the sequence number of the last durable record. It never decreases, unless the disk is reverted to
// an earlier state.
func (j *Journal) SyncedSeq() uint64 { return j.syncedSeq.Load() }

// Maintain frees part of the disk space that compacted entries occupy, and rewrites the files that contain entries
// scheduled for erasure. It should be called about once a second, from any goroutine.
func (j *Journal) Maintain() error {
	_, err := j.store.Maintain(0)
	return errors.Join(err, j.runErasureSweepIfDue())
}

// Close closes the journal. Changes that TakeBatch has not yet returned in a batch are lost.
func (j *Journal) Close() error {
	j.runErasureSweepBeforeClose()
	return j.store.Close()
}

// cacheRecord adds a record to the list of records whose data is in memory.
func (j *Journal) cacheRecord(r *record) {
	r.isCached, r.older = true, j.newestCached
	if r.older != nil {
		r.older.newer = r
	} else {
		j.oldestCached = r
	}
	j.newestCached = r
	j.recentBytes += r.bytes
}

// uncacheRecord removes a record from the list of records whose data is in memory.
func (j *Journal) uncacheRecord(r *record) {
	if !r.isCached {
		return
	}
	if r.older != nil {
		r.older.newer = r.newer
	} else {
		j.oldestCached = r.newer
	}
	if r.newer != nil {
		r.newer.older = r.older
	} else {
		j.newestCached = r.older
	}
	r.isCached = false
	r.older = nil
	r.newer = nil
	j.recentBytes -= r.bytes
}

// evictOldest drops the data of the oldest written records from memory, until at most maxRecentBytes bytes remain.
func (j *Journal) evictOldest() {
	for j.recentBytes > j.maxRecentBytes {
		r := j.oldestCached
		if r.seq == 0 {
			// The record is not on disk yet, so its data must stay in memory.
			return
		}
		j.uncacheRecord(r)
		for i := range r.entries {
			r.entries[i].Data = nil
		}
	}
}

// readEntries returns the entries of a record, reading their data from disk if it is not in memory.
func (j *Journal) readEntries(r *record) ([]Entry, error) {
	if r.isCached || r.isVolatile {
		return r.entries, nil
	}
	var rec store.Record
	if err := j.store.Load(r.seq, &rec); err != nil {
		return nil, fmt.Errorf("read record %d: %w", r.seq, err)
	}
	c, err := parseRecord(rec.Payload)
	if err != nil {
		return nil, fmt.Errorf("read record %d: %w", r.seq, err)
	}
	for len(c.entries) > 0 && c.entries[0].Index < r.firstIndex() {
		c.entries = c.entries[1:]
	}
	if len(c.entries) < len(r.entries) {
		return nil, fmt.Errorf("read record %d: %w", r.seq, errMalformedRecord)
	}
	return c.entries[:len(r.entries)], nil
}

// Quarantine renames the directory of a journal that must not be used any more, so that a new journal can be created
// at the old path. It returns the directory's new name.
func Quarantine(fs vfs.FS, dir string) (string, error) {
	for n := 1; ; n++ {
		to := fmt.Sprintf("%s.old-%d", dir, n)
		if _, err := fs.List(to); errors.Is(err, vfs.ErrNotExist) {
			return to, fs.Rename(dir, to)
		} else if err != nil {
			return "", fmt.Errorf("quarantine journal: %w", err)
		}
	}
}

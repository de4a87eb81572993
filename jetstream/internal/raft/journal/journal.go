package journal

import (
	"container/list"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// ErrDamaged means that a journal may have lost something that was durable. The wrapped
// error is the cause.
var ErrDamaged = errors.New("journal is damaged")

// MaxNameBytes bounds the name of a log.
const MaxNameBytes = 255

// tailBytes is small, since the journal keeps its newest entries in memory itself.
const tailBytes = 32 << 10

// Options configure a Journal.
type Options struct {
	// Store gives the directory, the keys and the sizes. The journal sets the limits and the sync level.
	Store file.Options
	// RecentBytes of the newest entries stay in memory, 0 = 16 MiB.
	RecentBytes int
	// Unsynced allows AppendUnsynced.
	Unsynced bool
}

// Journal is many logs in one store. See the package comment for who may call what.
type Journal struct {
	store  *file.Store
	logs   map[string]*Log
	staged Batch
	// scratch is the buffer for the records of a batch, owned by the goroutine that writes it.
	scratch []byte
	place   uint64 // the last record that is durable
	// written is the last record that survives a killed process, in an Unsynced journal.
	written  uint64
	unsynced bool // Options.Unsynced; immutable

	recent      list.List // *record: those with their data in memory, oldest first
	recentBytes int
	maxRecent   int

	writing sync.Mutex // held while a batch is written: the store frees space only between batches
	sweeper sweeper
}

// Open opens or makes a journal, and reads it.
func Open(opt Options) (*Journal, error) {
	o := opt.Store
	o.Limits, o.Sync = store.Limits{}, file.SyncAlways
	if opt.Unsynced {
		o.Sync = file.SyncInterval
	}
	o.Mirror = true // the place stays where it is after a crash
	o.EndAtGap = true
	o.TailBytes = tailBytes
	j := &Journal{logs: map[string]*Log{}, maxRecent: opt.RecentBytes, unsynced: opt.Unsynced}
	o.Drain = func() func() { j.writing.Lock(); return j.writing.Unlock }
	s, err := file.Open(o)
	if err != nil {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	if j.store = s; j.maxRecent <= 0 {
		j.maxRecent = 16 << 20
	}
	if err := j.load(); err != nil {
		return nil, fmt.Errorf("open journal %s: %w", o.Dir, errors.Join(err, s.Close()))
	}
	return j, nil
}

// load reads all records.
func (j *Journal) load() error {
	for _, d := range j.store.Recovery().Damage {
		if d.File != "checkpoint" { // which is rebuilt from the other files
			return fmt.Errorf("%w: %s", ErrDamaged, d)
		}
	}
	all := store.NewFilter()
	for from := uint64(1); ; {
		var rec store.Record // not reused: entries alias its bytes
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
	j.place = j.store.State().LastSeq
	j.written = j.place
	j.sweeper.interrupted = true
	return nil
}

// ensureLog returns a log, and creates it if there is none.
func (j *Journal) ensureLog(name string) *Log {
	l := j.logs[name]
	if l == nil {
		l = &Log{journal: j, name: name}
		j.logs[name] = l
	}
	return l
}

// Log returns the log with a name, nil if there is none.
func (j *Journal) Log(name string) *Log { return j.logs[name] }

// Create returns the named log, creating an empty one if there is none. It reaches the disk with the first
// append.
func (j *Journal) Create(name string) (*Log, error) {
	if !validName(name) {
		return nil, fmt.Errorf("log %q: not a name", name)
	}
	return j.ensureLog(name), nil
}

// Names returns the names of all logs, in no order.
func (j *Journal) Names() []string {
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
	j.staged.purges = append(j.staged.purges, purge{log: name, nth: len(j.staged.writes)})
	j.stageSweep()
}

// Sync makes the next batch sync what AppendUnsynced has appended.
func (j *Journal) Sync() { j.staged.sync = j.staged.sync || j.written > j.place }

// Place returns the number of the last durable record. It never decreases, unless the disk has gone
// back in time.
func (j *Journal) Place() uint64 { return j.place }

// Bytes returns how much the journal has stored.
func (j *Journal) Bytes() uint64 { return j.store.State().Bytes }

// Maintain frees the disk space of what was compacted, a part of it with each call, and rewrites the files
// that hold expunged entries. Any goroutine may call it, about once a second.
func (j *Journal) Maintain() error {
	_, err := j.store.Maintain(0)
	return errors.Join(err, j.sweepIfDue())
}

// Close closes the journal. What Take has not returned is lost.
func (j *Journal) Close() error {
	j.sweepBeforeClose()
	return j.store.Close()
}

// cacheRecord adds a record to those whose data is in memory.
func (j *Journal) cacheRecord(r *record) {
	r.recent = j.recent.PushBack(r)
	j.recentBytes += r.bytes
}

// uncacheRecord removes a record from those whose data is in memory.
func (j *Journal) uncacheRecord(r *record) {
	if r.recent != nil {
		j.recent.Remove(r.recent)
		j.recentBytes -= r.bytes
		r.recent = nil
	}
}

// evictOldest drops the data of the oldest written records from memory, down to maxRecent.
func (j *Journal) evictOldest() {
	for j.recentBytes > j.maxRecent {
		r := j.recent.Front().Value.(*record)
		if r.seq == 0 {
			return // not written yet
		}
		j.uncacheRecord(r)
		r.entries = slices.Clone(r.entries) // others may be reading them
		for i := range r.entries {
			r.entries[i].Data = nil
		}
	}
}

// readEntries returns the entries of a record with their data.
func (j *Journal) readEntries(r *record) ([]Entry, error) {
	if r.recent != nil {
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
	for len(c.entries) > 0 && c.entries[0].Index < r.first() {
		c.entries = c.entries[1:]
	}
	if len(c.entries) < len(r.entries) {
		return nil, fmt.Errorf("read record %d: %w", r.seq, errRecord)
	}
	return c.entries[:len(r.entries)], nil
}

// Quarantine renames the directory of a journal that must not be used any more, so that a new one can be made
// there. It returns the new name.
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

package history

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The store holds batches. A batch is one message on batchSubject, whose payload has a line of JSON for each
// drops.Item. A search can thus rule out a whole batch by looking for a few bytes in it. The batches of a sample are on
// sampleSubject.
const (
	batchSubject    = "history"
	sampleSubject   = "sample"
	maxBatchBytes   = 64 << 10
	maxSegmentBytes = 8 << 20
)

const (
	// batchPause follows each write, so that the items of a busy server share batches.
	batchPause = 20 * time.Millisecond
	// maintenanceInterval is how often the store is synced, and batches older than MaxAge are removed.
	maintenanceInterval = time.Second
	// reopenPause is the time between two attempts to open a store that has failed.
	reopenPause = 10 * time.Second
	// restoreTime limits how long a start reads the newest items into memory.
	restoreTime = 2 * time.Second
	// minFreeBytes is the space that the history leaves on the disk. Streams need their reserve in order to remove
	// messages.
	minFreeBytes = 8 << 20
	// maxScans limits the searches that read the disk at the same time. An account has one at most.
	maxScans = 2
	// minCapacity is the size of the batches that stay if there is no room, because they may say who has taken it.
	minCapacity = 32 << 10
)

// DiskOptions configure a Disk.
type DiskOptions struct {
	// IsInMemory reports whether a stream has memory storage, so that its records are not written. It may be nil.
	IsInMemory func(account, stream string) bool

	// Store has the file system, the directory and the keys. The Disk sets the other options.
	Store    file.Options
	MaxBytes int64
	MaxAge   time.Duration // 0 for none
	// FreeBytes returns the free space on the disk. It may be nil.
	FreeBytes func(dir string) int64
	// Room returns how many bytes others leave for the history. It may be nil.
	Room func() int64
	// IsOptional is set if nobody has asked for the disk. Its files are then made only when there is something to
	// write, and OpenDisk does not fail.
	IsOptional bool
	// Started is closed once the server has started. From then on, there is at least the beginning to write.
	Started <-chan struct{}
}

// Disk keeps a history in a file store. A disk that is full, failing or slow costs only records, which are counted.
// [I-32]
type Disk struct {
	// Immutable after construction.
	history *drops.History
	opts    DiskOptions
	log     core.Logger
	opened  time.Time
	queued  chan struct{} // has an element while items wait
	// waits takes channels, which are closed once the items and erasures so far are written.
	waits      chan chan struct{}
	scans      scanSlots
	stop, done chan struct{}
	goroutines group.Group

	store           atomic.Pointer[file.Store] // nil while the store has failed; written by the Disk's goroutine
	hasLoggedDamage atomic.Bool
	isUnmade        atomic.Bool // the store has no files yet

	// Owned by the Disk's goroutine.
	unmaintained int64           // bytes written since the last maintenance
	unsampled    int64           // bytes written since the last sample
	sampled      map[uint64]bool // the serials of the items in the last sample
	rescued      []*drops.Item   // those of them whose own batch is gone
	evicted      int             // how many records have been counted as evicted
	isUnsynced   bool
	isFailing    bool
	reopenAt     time.Time

	erasureMark uint64 // see drops.History.ListErasures
	sweep       sweepState

	departureMark        uint64 // see drops.History.ListDepartures
	departureBytes       int64  // written since departurePeriodStart
	departurePeriodStart time.Time
}

// OpenDisk begins to keep h on disk, until Close. If restores is true, it first fills the memory of h from there. It
// fails only if the directory cannot be made or is in use. Any other error is logged, and the history stays in memory
// for now.
func OpenDisk(h *drops.History, opts DiskOptions, restores bool, log core.Logger) (*Disk, error) {
	// A segment is freed only as a whole and after a checkpoint, and has an index of 16 KiB. The batches leave room for
	// that.
	o := &opts.Store
	o.SegmentBytes = min(max(opts.MaxBytes/8, maxBatchBytes), maxSegmentBytes)
	o.Limits.MaxBytes = opts.MaxBytes - min(opts.MaxBytes/3, 4*maxSegmentBytes)
	o.Sync = file.SyncInterval
	o.CheckpointBytes = o.SegmentBytes
	o.TailBytes = maxBatchBytes
	d := &Disk{
		history: h, opts: opts, log: log, opened: time.Now(),
		queued: make(chan struct{}, 1), scans: scanSlots{all: make(chan struct{}, maxScans)},
		stop: make(chan struct{}), done: make(chan struct{}), departureMark: 1,
		waits: make(chan chan struct{}), erasureMark: 1,
	}
	if err := d.openAtStart(); err != nil {
		return nil, err
	}
	if restores {
		h.Restore(d, time.Now().Add(restoreTime))
	}
	h.SetArchive(d)
	d.goroutines.Go("write history", d.run)
	return d, nil
}

// openAtStart returns only the errors of OpenDisk.
func (d *Disk) openAtStart() error {
	o := &d.opts.Store
	if d.opts.IsOptional {
		if names, _ := o.FS.List(o.Dir); len(names) == 0 { // the first write reports an error
			d.isUnmade.Store(true)
		} else {
			d.fail(d.open())
		}
		return nil
	}
	if err := o.FS.MkdirAll(o.Dir); err != nil && !vfs.IsShortage(err) {
		return fmt.Errorf("make the directory of trace.history: %w", err)
	}
	err := d.open()
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("open trace.history: %w: give each server its own store_dir", err)
	}
	d.fail(err)
	return nil
}

// Close writes the items that wait, and closes the store.
func (d *Disk) Close() {
	d.history.SetArchive(nil)
	close(d.stop)
	<-d.done
}

// Notify implements drops.Archive.
func (d *Disk) Notify() {
	select {
	case d.queued <- struct{}{}:
	default:
	}
}

// AwaitWrites implements drops.Archive.
func (d *Disk) AwaitWrites(maxWait time.Duration) {
	timeout := time.NewTimer(maxWait)
	defer timeout.Stop()
	written := make(chan struct{})
	select {
	case d.waits <- written:
	case <-d.done:
		return
	case <-timeout.C:
		return
	}
	select {
	case <-written:
	case <-timeout.C:
	}
}

func (d *Disk) writeQueued() {
	d.write(d.history.TakeQueued())
	d.writeEnds()
	d.writeErasures()
}

// run writes the history's items until Close is called.
func (d *Disk) run() {
	defer close(d.done)
	maintenance := time.NewTicker(maintenanceInterval)
	defer maintenance.Stop()
	for {
		select {
		case <-d.queued:
			d.writeQueued()
			select {
			case <-time.After(batchPause):
			case written := <-d.waits:
				d.writeQueued()
				close(written)
			case <-d.stop:
			}
		case written := <-d.waits:
			d.writeQueued()
			close(written)
		case <-maintenance.C:
			d.writeEnds()
			d.writeErasures()
			d.writeTallies()
			d.writeNewDepartures()
			d.writeBeginning()
			d.keepUp()
			d.sweepIfDue()
		case <-d.stop:
			d.writeQueued()
			d.writeAllDepartures()
			d.writeTallies()
			d.writeBeginning()
			d.sweep.pausedUntil = time.Time{}
			d.sweepIfDue() // the next start does what is left
			if s := d.store.Swap(nil); s != nil {
				d.fail(s.Close())
			}
			return
		}
	}
}

func (d *Disk) open() error {
	d.reopenAt = time.Now().Add(reopenPause)
	if err := d.opts.Store.FS.MkdirAll(d.opts.Store.Dir); err != nil {
		return err
	}
	s, err := file.Open(d.opts.Store)
	if err != nil {
		return err
	}
	if err := errors.Join(d.restoreEnds(s), d.restoreErasures(s)); err != nil {
		return errors.Join(err, s.Close())
	}
	if state := s.State(); state.Messages > 0 {
		d.unsampled = int64(state.Bytes) // the age of the last sample is unknown, so assume the worst
	}
	d.restoreSample(s)
	d.restoreDepartures(s)
	d.store.Store(s)
	d.isUnmade.Store(false)
	return nil
}

// write stores items in batches.
func (d *Disk) write(items []*drops.Item) {
	items = d.history.DropVolatile(items, d.opts.IsInMemory)
	var batch bytes.Buffer
	lines := json.NewEncoder(&batch)
	for len(items) > 0 {
		n, size := 0, d.batchBytes()
		for batch.Reset(); n < len(items) && batch.Len() < size; n++ {
			_ = lines.Encode(items[n]) // an item always encodes, and a Buffer takes everything
		}
		if !d.writeBatch(batchSubject, batch.Bytes()) {
			drops.CountUnwritten(items...)
			return
		}
		items = items[n:]
		d.sampleIfDue(batch.Len())
		if d.unmaintained >= d.opts.Store.SegmentBytes {
			d.keepUp()
		}
	}
}

// writeTallies stores the tallies that have changed. Their own batch may evict records, which changes them again.
func (d *Disk) writeTallies() {
	for evicted := -1; evicted != d.evicted; {
		evicted = d.evicted
		d.write(d.history.TakeTallies(false))
	}
}

// capacity returns how many bytes of batches the store may have now.
func (d *Disk) capacity() int64 {
	size := d.opts.Store.Limits.MaxBytes
	if d.opts.Room == nil {
		return size
	}
	overhead := d.opts.MaxBytes - size
	return min(size, max(d.opts.Room()-overhead, minCapacity))
}

// batchBytes returns the size at which a batch takes no further item.
func (d *Disk) batchBytes() int { return int(min(d.opts.MaxBytes/32, d.capacity()/16, maxBatchBytes)) }

// writeBatch reports whether it has stored the batch.
func (d *Disk) writeBatch(subject string, batch []byte) bool {
	d.writeBeginning()
	return d.writeBatchAt(time.Now(), subject, batch)
}

func (d *Disk) writeBatchAt(at time.Time, subject string, batch []byte) bool {
	if d.isUnmade.Load() && time.Now().After(d.reopenAt) {
		d.fail(d.open())
	}
	s := d.store.Load()
	if s == nil {
		return false
	}
	if d.opts.IsNearlyFull() {
		d.fail(fmt.Errorf("%w: the disk is nearly full", store.ErrFull))
		return false
	}
	records := []store.Record{{Time: at.UnixNano(), Subject: []byte(subject), Payload: batch}}
	err := d.makeRoom(s, len(batch))
	if err == nil {
		_, err = s.Append(records, false)
	}
	// Commit also after an error, because it is what undoes a failed change.
	err = errors.Join(err, records[0].Err, s.Commit(0))
	if err != nil {
		d.fail(err)
		return false
	}
	if d.isFailing {
		d.log.Noticef("The history of failures is written to disk again")
	}
	d.isUnsynced = true
	d.isFailing = false
	d.unmaintained = d.unmaintained + int64(len(batch))
	return true
}

// IsNearlyFull reports whether the rest of the disk has to be left to the streams.
func (o *DiskOptions) IsNearlyFull() bool {
	return o.FreeBytes != nil && o.FreeBytes(o.Store.Dir) < minFreeBytes
}

// keepUp removes what is too old, syncs the store and frees its space. It tries to reopen a store that has failed.
func (d *Disk) keepUp() {
	d.unmaintained = 0
	s := d.store.Load()
	if s == nil {
		if !d.isUnmade.Load() && time.Now().After(d.reopenAt) {
			d.fail(d.open())
		}
		return
	}
	var err error
	if end := d.findExpiredEnd(s); end != 0 {
		_, err = s.Purge(store.Purge{Seq: end})
		err, d.isUnsynced = errors.Join(err, s.Commit(0)), true
	}
	if err == nil && int64(s.State().Bytes) > d.capacity() { // others have taken the room
		err, d.isUnsynced = errors.Join(d.makeRoom(s, 0), s.Commit(0)), true
	}
	if err == nil && d.isUnsynced {
		err, d.isUnsynced = s.Sync(), false
	}
	if err == nil {
		_, err = s.Maintain(0)
	}
	d.fail(err)
}

// findExpiredEnd returns the sequence below which the batches are older than MaxAge, or 0 if none is.
func (d *Disk) findExpiredEnd(s *file.Store) uint64 {
	state, now := s.State(), time.Now()
	if d.opts.MaxAge == 0 || state.Messages == 0 {
		return 0
	}
	find := s.SeqByTime
	if state.FirstTime.After(now) { // it was written while the clock was ahead, and goes with the first later batch [K-4]
		find = s.SeqAfterTime
	}
	end := find(now.Add(-d.opts.MaxAge).UnixNano())
	isOnlyBeginning := end == state.FirstSeq+1 && isBeginning(s, state.FirstSeq) // it still tells of the quiet time after it
	if end <= state.FirstSeq || isOnlyBeginning {
		return 0
	}
	return end
}

// fail handles an error of the store, if there is one. It logs only the first of a series.
func (d *Disk) fail(err error) {
	if err == nil {
		return
	}
	if !d.isFailing {
		d.log.Errorf("The history of failures is kept in memory only, until %s can be written: %q", d.opts.Store.Dir, err.Error())
	}
	d.isFailing = true
	if errors.Is(err, store.ErrFull) || errors.Is(err, store.ErrMaxBytes) || vfs.IsShortage(err) {
		return // the store is intact, and can still be searched
	}
	if s := d.store.Swap(nil); s != nil {
		_ = s.Close() // err is the one to report
		d.reopenAt = time.Now().Add(reopenPause)
	}
}

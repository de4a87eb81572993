package file

import (
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/store/subjects"
)

// Store is the file store of one stream. It implements store.Stream.
type Store struct {
	// Immutable after construction.
	opt    Options
	unlock func() error
	files  *fileCache
	cache  *pageCache

	lastSync atomic.Int64 // Unix nanoseconds
	compress atomic.Bool  // see SetCompress
	// broken is why the state in memory cannot be trusted for writing: a read that a removal needed has
	// failed.
	broken     atomic.Pointer[error]
	recovery   Recovery
	maintainMu sync.Mutex // one Maintain at a time
	firstSeen  struct {
		mu   sync.Mutex
		seq  uint64
		time time.Time
		rec  store.Record // scratch

		undone uint64 // of the store, when it was read
	}
	undone atomic.Uint64 // how often changes were rolled back

	// Guarded by wmu: the writing side.
	wmu     sync.Mutex
	failed  error
	closed  bool
	written int64 // up to here the active segment is written
	synced  int64 // up to here it is on stable storage
	stale   bool  // a sync has failed: the unsynced part must be written again
	// unsyncedParts are the parts of earlier segments that are not synced.
	unsyncedParts []unsynced
	allocated     int64 // up to here it is filled with zeros in advance
	batch         batch
	uncommitted   []uncommittedBatch // not committed by Raft, oldest first
	builder       indexBuilder
	scratch       []byte // compression
	meta          store.Record
	peek          readAhead // of the messages at the front, which limits remove

	diskFull bool  // the disk was full: the next checkpoint frees what it can
	spoiled  error // why a change of this batch could not be made, see spoil

	// shortened: recovery has ended the log before the end of what is on disk.
	shortened bool

	// fetch reads a message from another replica. It is immutable once the store is used, and nil without
	// replicas.
	fetch  func(seq uint64, into *store.Record) error
	rounds int // calls of Maintain; guarded by maintainMu

	loggedTotal  int64 // bytes logged since Open
	loggedAtTidy int64 // loggedTotal at the last call of tidy

	// recovering: the log is being replayed, and what is missing may yet turn out
	// to have been removed.
	recovering bool

	// Guarded by mu: what is stored. Changed only with wmu held too, except
	// that a reader may find a message to be lost.
	mu sync.RWMutex
	state
}

// state is everything that recovery rebuilds.
type state struct {
	stream   uint64 // identity
	limits   store.Limits
	segs     []*segment // by number, and so by sequence; the last may be active
	active   *segment   // nil until something is staged
	tail     tail
	subjects subjects.Table
	ttls     store.ExpiryHeap
	totals   store.Totals
	next     uint64 // sequence of the next message
	floor    uint64 // first live sequence, next without any
	lastTime int64
	applied  uint64

	withHeaders uint64 // the sum over segs

	lost      seqSet
	lostBytes uint64
	missed    map[string]uint64 // the newest message of a subject, where that is lost

	consumers map[string]*consumer
	changed   []*consumer // since the last commit; some may be listed twice
	// snapshotAt is the first segment whose consumer frames are still needed,
	// logged how much log there is since.
	snapshotAt      uint64
	logged          int64
	ageFrom         uint64 // no message below has to be looked at for max_age
	checkpoint      logPosition
	sinceCheckpoint int64      // bytes of log after the checkpoint
	trash           []*segment // without a live message; the next checkpoint frees them
	maxUnusableID   uint64     // highest number of an unusable segment, which must not be reused
	used            bool       // something was ever stored or skipped
	lastRepaired    uint64     // the last segment whose repair was tried, 0 to start over
	miscounted      bool       // a damaged message was removed, and its subject was not known
}

// logPosition is a place in the log.
type logPosition struct {
	segment uint64
	off     int64
}

// tail is the newest part of the active segment in memory: what is staged and
// some of what is written.
type tail struct {
	buf []byte
	off int64 // of buf[0] in the segment
}

// batch is what has been staged since the last commit.
type batch struct {
	start   int64 // where its first frame is
	dirty   bool
	removed []uint64
	erase   []erasure
	lost    seqSet // found unreadable since the last commit
	settled seqSet // no longer to be listed as lost
}

// erasure is a message to blank once its removal is durable.
type erasure struct {
	seg  *segment
	off  int64
	void format.Void
	// again is set if an earlier attempt has failed, and may not have reached the disk.
	again bool
}

// Open opens or creates the store of a stream. What recovery has found is in
// Recovery; damage to data is no error. It fails if the directory is in use or
// cannot be read, or if no key fits.
func Open(opt Options) (*Store, error) {
	if err := opt.defaults(); err != nil {
		return nil, err
	}
	if err := opt.FS.MkdirAll(opt.Dir); err != nil {
		return nil, fmt.Errorf("make stream directory: %w", err)
	}
	unlock, err := opt.FS.Lock(opt.Dir)
	if err != nil {
		return nil, fmt.Errorf("lock stream directory %s: %w", opt.Dir, err)
	}
	s := &Store{
		opt: opt, unlock: unlock, cache: newPageCache(opt.CacheBytes),
		files: newFileCache(opt.FS, opt.Dir),
	}
	s.compress.Store(opt.Compress)
	s.state.consumers = map[string]*consumer{}
	s.lastSync.Store(time.Now().UnixNano())
	if err = s.load(); err == nil {
		err = s.finishErasures()
	}
	if err == nil && s.shortened {
		err = s.writeCheckpoint() // later ones must not look at it again
	}
	if err != nil {
		s.retireAll()
		_ = unlock() // the error that matters is the first
		return nil, fmt.Errorf("open stream store %s: %w", opt.Dir, err)
	}
	if opt.MemorySizes && opt.Replicated { // it may count more than its leader, and must not remove messages for that
		s.limits = opt.Limits
	} else if err := s.SetLimits(opt.Limits); err != nil {
		s.retireAll()
		_ = unlock()
		return nil, fmt.Errorf("open stream store %s: limits: %w", opt.Dir, err)
	}
	return s, nil
}

// Recovery returns what Open has found and done.
func (s *Store) Recovery() Recovery { return s.recovery }

// retireAll closes all files.
func (s *Store) retireAll() {
	for _, g := range s.segs {
		s.retire(g)
	}
	for _, g := range s.trash {
		s.retire(g)
	}
}

// retire closes the files of one segment when their readers are done.
func (s *Store) retire(g *segment) {
	if g.file != nil { // it may be missing
		s.files.Retire(g.file)
	}
	if g.idx != nil {
		s.files.Retire(g.idx.file)
	}
}

// path returns the path of a file of this stream.
func (s *Store) path(name string) string { return path.Join(s.opt.Dir, name) }

// Identity returns the number that all replicas of the stream share, and no other stream has.
func (s *Store) Identity() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.stream
}

// writable returns why nothing can be staged, nil if it can. REQUIRES: wmu.
func (s *Store) writable() error {
	if s.closed {
		return store.ErrClosed
	}
	if s.failed == nil {
		if err := s.shortage(); err != nil {
			return err // until the next commit
		}
		if b := s.broken.Load(); b != nil {
			s.failed = *b
		}
	}
	if s.failed != nil {
		return fmt.Errorf("%w: %w", store.ErrFailed, s.failed)
	}
	return nil
}

// markBroken makes the stream read only because of a failed read. It returns err.
func (s *Store) markBroken(err error) error {
	s.broken.CompareAndSwap(nil, &err)
	return err
}

// Abandon makes the store write nothing more, not even when it is closed: what is staged or in
// memory cannot be trusted. Opening it again finds the last commit.
func (s *Store) Abandon(why error) { s.broken.Store(&why) }

// locked calls f with mu held, and readLocked with mu held for reading. A panic in f releases it.
func (s *Store) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *Store) readLocked(f func()) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	f()
}

// Close implements store.Stream. After a failed commit it leaves the disk as it is: recovery decides what
// counts. That is an error only if more was staged since.
func (s *Store) Close() error {
	s.maintainMu.Lock()
	defer s.maintainMu.Unlock()
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if s.closed {
		return nil
	}
	err := s.writable()
	if err == nil && (len(s.uncommitted) > 0 || s.spoiled != nil) {
		err = s.rollback()
	}
	if err == nil {
		err = s.closeClean()
	} else if !s.batch.dirty && len(s.changed) == 0 {
		err = nil
	}
	s.mu.Lock()
	s.closed = true
	s.retireAll()
	s.mu.Unlock()
	if uerr := s.unlock(); err == nil {
		err = uerr
	}
	if err != nil {
		return fmt.Errorf("close stream store %s: %w", s.opt.Dir, err)
	}
	return nil
}

// closeClean commits, seals the active segment and writes the checkpoint.
func (s *Store) closeClean() error {
	if err := s.commit(s.applied, s.opt.Sync); err != nil {
		return err
	}
	if err := s.sync(); err != nil {
		return err
	}
	if err := s.seal(); err != nil {
		return err
	}
	if s.unchanged() {
		return nil
	}
	return s.writeCheckpoint()
}

// unchanged reports whether the checkpoint on disk is up to date, so that a server with many idle streams
// stops and starts without writing.
func (s *Store) unchanged() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.recovery.Clean && s.checkpoint.segment > 0 && s.checkpoint == s.endLocked() &&
		s.sinceCheckpoint == 0 && len(s.trash) == 0 && s.batch.lost.Count == 0
}

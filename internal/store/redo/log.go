package redo

import (
	"crypto/rand"
	"errors"
	"path"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// FileName is the name of the log in the store directory.
const FileName = "redo.wal"

const (
	// maxFileBytes is the size at which the file is retired. It bounds the time and memory that a replay needs.
	maxFileBytes = 32 << 20
	// maxFileAge is the age at which the file is retired. It bounds how long the copy of an erased message exists.
	maxFileAge = 10 * time.Second
	// idleInterval is how often the log checks whether it is still being used.
	idleInterval = time.Second
	// retryDelay is how long the log waits after an error.
	retryDelay = 10 * time.Second
)

// ErrQuarantined is wrapped by the warning that a log could not be replayed in full, and is kept under another name.
var ErrQuarantined = errors.New("acknowledged messages may be lost")

// zeros is written ahead of the records, because a sync is faster if the file has not grown.
var zeros [512 << 10]byte

// Log is the redo log of one store directory.
type Log struct {
	// Immutable after construction.
	fs       vfs.FS
	dir      string // what the paths in the records are relative to
	stateDir string // where files are created
	warn     func(error)
	wake     chan struct{} // signals that a group has begun
	stop     chan struct{}

	goroutine     sync.WaitGroup
	numCommitting atomic.Int32 // stores between BeginCommit and EndCommit
	syncedEnd     atomic.Int64 // offset up to which the file is on stable storage

	// Owned by the log's goroutine while it runs. Others read file while they have unsynced batches, which keep it
	// open.
	file         vfs.File
	fileDir      string // stateDir, or dir for the file of an earlier version
	fileExists   bool
	allocatedEnd int64
	spare        commitGroup

	// Guarded by replayMu.
	replayMu sync.Mutex
	parsed   contents  // cached, because stores tend to fail together
	recovery *recovery // set while the file is one that a crash has left

	// Guarded by mu.
	mu         sync.Mutex
	canStart   bool // there is neither a file nor a goroutine
	accepting  bool
	closed     bool
	marker     marker
	next       commitGroup
	sharesLeft int                // commits that may still use the log without overlapping others
	unsynced   map[string]*Writer // by directory, the writers whose segments need their records
}

// commitGroup holds the records that share a sync, and the writers that wait for it.
type commitGroup struct {
	records []byte
	writers []*Writer
}

// New returns the log of the store directory dir, with its file in stateDir. It declines all batches until Recover is
// called. It passes the errors that it can work around to warn.
func New(fs vfs.FS, dir, stateDir string, warn func(error)) *Log {
	return &Log{
		fs: fs, dir: dir, stateDir: stateDir, warn: warn,
		wake: make(chan struct{}, 1), stop: make(chan struct{}), unsynced: map[string]*Writer{},
	}
}

func (l *Log) path() string { return path.Join(l.fileDir, FileName) }

// run takes one file from its creation to its removal.
func (l *Log) run() {
	err := l.createFile()
	if err == nil {
		l.setAccepting(true)
		err = l.commitGroups()
		l.setAccepting(false)
		l.respond(l.takeGroup(), declined)
	}
	l.spare = commitGroup{}
	l.retryRetirement(errors.Join(err, l.retireFile()))
}

// retryRetirement allows a new file once the current one is gone. err is the result of the first attempt to retire it.
func (l *Log) retryRetirement(err error) {
	if err != nil {
		l.warn(err)
	}
	for ; err != nil; err = l.retireFile() {
		select {
		case <-l.stop:
			return
		case <-time.After(retryDelay):
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.canStart, l.next = true, commitGroup{}
}

func (l *Log) createFile() error {
	l.fileDir = l.stateDir
	if err := l.fs.MkdirAll(l.fileDir); err != nil {
		return err
	}
	f, err := l.fs.Create(l.path())
	if err != nil {
		return err
	}
	l.file = f
	l.fileExists = true
	l.allocatedEnd = recordsStart
	l.syncedEnd.Store(recordsStart)
	_, _ = rand.Read(l.marker[:]) // never fails; nobody reads the marker until the log accepts batches
	if _, err := f.WriteAt(encodeHeader(l.marker), 0); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return l.fs.SyncDir(l.fileDir)
}

func (l *Log) setAccepting(accepting bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.accepting = accepting
}

// commitGroups commits one group after another, until the file must be retired.
func (l *Log) commitGroups() error {
	ticker := time.NewTicker(idleInterval)
	defer ticker.Stop()
	for created, idle := time.Now(), true; l.syncedEnd.Load() < maxFileBytes; {
		select {
		case <-l.stop:
			return nil
		case <-ticker.C:
			if idle || time.Since(created) >= maxFileAge {
				return nil
			}
			idle = true
		case <-l.wake:
			idle = false
			runtime.Gosched() // lets the stores that are ready to run join the group
			if err := l.commit(l.takeGroup()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *Log) takeGroup() commitGroup {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.next
	l.next = l.spare
	return g
}

func (l *Log) commit(g commitGroup) error {
	result := durable
	err := l.appendAndSync(g.records)
	if err != nil {
		// The stores may undo these batches, and a replay must not bring them back.
		result = declined
		if l.file.Truncate(l.syncedEnd.Load()) != nil {
			result = inDoubt
		}
		_ = l.file.Sync() // best effort, like the undo in a store
	}
	l.respond(g, result)
	return err
}

// appendAndSync writes records after the synced ones, and syncs them. If they extend the file, it adds zeros for later
// records, because a sync is faster if the file has not grown.
func (l *Log) appendAndSync(records []byte) error {
	start := l.syncedEnd.Load()
	end := start + int64(len(records))
	if _, err := l.file.WriteAt(records, start); err != nil {
		return err
	}
	if end > l.allocatedEnd {
		n, err := l.file.WriteAt(zeros[:min(4*end, int64(len(zeros)))], end)
		if err != nil {
			return err
		}
		l.allocatedEnd = end + int64(n)
	}
	if err := l.file.Sync(); err != nil {
		return err
	}
	l.syncedEnd.Store(end)
	return nil
}

// respond wakes the writers of a group, and keeps its memory for reuse.
func (l *Log) respond(g commitGroup, result outcome) {
	for _, w := range g.writers {
		w.done <- result
	}
	clear(g.writers)
	l.spare = commitGroup{g.records[:0], g.writers[:0]}
}

// Close syncs the segments and removes the file. After an error the file stays, for the next Recover.
func (l *Log) Close() error {
	l.mu.Lock()
	wasClosed := l.closed
	l.closed = true
	l.mu.Unlock()
	if wasClosed {
		return nil
	}
	close(l.stop)
	l.goroutine.Wait()
	err := l.retireFile()
	if l.file != nil {
		err = errors.Join(err, l.file.Close())
	}
	return err
}

package vfs

import (
	"errors"
	"path"
	"strings"
	"sync"
)

// Op identifies a kind of file system operation, so that a fault hook can choose which operations fail.
type Op string

// The operations that can be made to fail.
const (
	OpCreate   Op = "create"
	OpOpen     Op = "open"
	OpRemove   Op = "remove"
	OpRename   Op = "rename"
	OpList     Op = "list"
	OpSyncDir  Op = "syncdir"
	OpRead     Op = "read"
	OpWrite    Op = "write"
	OpTruncate Op = "truncate"
	OpSync     Op = "sync"
)

// ErrIO is a generic error for injected faults. It stands for the EIO of a failing disk.
var ErrIO = errors.New("input/output error (injected)")

// Killed is an injected error that simulates killing the process in the middle of a write. The kernel copies a write
// page by page and checks for signals in between, so only whole pages are written. Pages is the number of pages that
// are written before the kill.
type Killed struct{ Pages int }

// Error implements error.
func (Killed) Error() string { return "process is killed (injected)" }

// pageBytes is the size of a memory page. A write that fails with a Killed error stops at a page boundary.
const pageBytes = 4096

// Faults wraps a file system and injects errors into chosen calls. It numbers all calls consecutively, whatever their
// kind, and invokes Hook before each. If Hook returns an error, the call fails with that error. A failing write still
// writes half of its bytes. With a Killed error, it writes Killed.Pages pages instead. A hook may block to simulate a
// stalled disk.
type Faults struct {
	FS
	// Hook returns the error to inject into a call, or nil to let the call proceed. If Hook is nil, no call fails.
	// Hook must be safe for concurrent use.
	Hook func(n int, op Op, name string) error

	// Guarded by mu.
	mu       sync.Mutex
	numCalls int
}

// FailNth returns a hook that fails the nth matching call, counted from 1. A call matches if it performs op on a file
// whose base name ends in suffix. If sticky is set, all later matching calls fail too.
func FailNth(op Op, suffix string, nth int, sticky bool, err error) func(int, Op, string) error {
	var mu sync.Mutex
	seen := 0
	return func(_ int, o Op, name string) error {
		if o != op || !strings.HasSuffix(path.Base(name), suffix) {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		seen++
		if seen == nth || (sticky && seen > nth) {
			return err
		}
		return nil
	}
}

// FailCall returns a hook that fails the nth call of any kind, counted from 1.
func FailCall(nth int, err error) func(int, Op, string) error {
	return func(n int, _ Op, _ string) error {
		if n == nth {
			return err
		}
		return nil
	}
}

// Calls returns how many calls have been made.
func (f *Faults) Calls() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.numCalls
}

func (f *Faults) callHook(op Op, name string) error {
	f.mu.Lock()
	f.numCalls++
	n := f.numCalls
	hook := f.Hook
	f.mu.Unlock()
	if hook == nil {
		return nil
	}
	return hook(n, op, name)
}

// SetHook replaces Hook. It is safe to call while the file system is in use.
func (f *Faults) SetHook(hook func(int, Op, string) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.Hook = hook
}

// Create implements FS.
func (f *Faults) Create(name string) (File, error) {
	if err := f.callHook(OpCreate, name); err != nil {
		return nil, err
	}
	return f.wrap(name)(f.FS.Create(name))
}

// Open implements FS.
func (f *Faults) Open(name string) (File, error) {
	if err := f.callHook(OpOpen, name); err != nil {
		return nil, err
	}
	return f.wrap(name)(f.FS.Open(name))
}

// wrap returns a function that takes the result of Open or Create, and wraps the file so that faults can be injected
// into it.
func (f *Faults) wrap(name string) func(File, error) (File, error) {
	return func(file File, err error) (File, error) {
		if err != nil {
			return nil, err
		}
		return &faultFile{File: file, f: f, name: name}, nil
	}
}

// Remove implements FS.
func (f *Faults) Remove(name string) error {
	if err := f.callHook(OpRemove, name); err != nil {
		return err
	}
	return f.FS.Remove(name)
}

// Rename implements FS.
func (f *Faults) Rename(from, to string) error {
	if err := f.callHook(OpRename, from); err != nil {
		return err
	}
	return f.FS.Rename(from, to)
}

// List implements FS.
func (f *Faults) List(name string) ([]string, error) {
	if err := f.callHook(OpList, name); err != nil {
		return nil, err
	}
	return f.FS.List(name)
}

// SyncDir implements FS.
func (f *Faults) SyncDir(name string) error {
	if err := f.callHook(OpSyncDir, name); err != nil {
		return err
	}
	return f.FS.SyncDir(name)
}

// faultFile is a file opened through Faults. It calls the hook before each read, write, truncation and sync.
type faultFile struct {
	File
	f    *Faults
	name string
}

// ReadAt implements File.
func (t *faultFile) ReadAt(p []byte, off int64) (int, error) {
	if err := t.f.callHook(OpRead, t.name); err != nil {
		return 0, err
	}
	return t.File.ReadAt(p, off)
}

// WriteAt implements File.
func (t *faultFile) WriteAt(p []byte, off int64) (int, error) {
	if err := t.f.callHook(OpWrite, t.name); err != nil {
		done := len(p) / 2
		if k := (Killed{}); errors.As(err, &k) {
			done = min(max(0, (int(off)/pageBytes+k.Pages)*pageBytes-int(off)), len(p))
		}
		n, werr := t.File.WriteAt(p[:done], off)
		return n, errors.Join(err, werr)
	}
	return t.File.WriteAt(p, off)
}

// Truncate implements File.
func (t *faultFile) Truncate(size int64) error {
	if err := t.f.callHook(OpTruncate, t.name); err != nil {
		return err
	}
	return t.File.Truncate(size)
}

// Sync implements File.
func (t *faultFile) Sync() error {
	if err := t.f.callHook(OpSync, t.name); err != nil {
		return err
	}
	return t.File.Sync()
}

package stream

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The store overwrites a message that it erases. A replicated stream can have it in two more places: in
// the log of its group, and in the store of a replica that missed the erasure. A snapshot tells that
// replica what was removed but not how, so afterwards it sweeps all removed messages from its files.
// [J-14]

// sweepFile is in the stream's directory until that sweep is done, so that a restart resumes it.
const sweepFile = "sweep"

// erased tracks the erased messages that may be left on this server. Any goroutine may use it.
type erased struct {
	index atomic.Uint64 // of the last entry that erases a message; 0 once it is taken

	mu     sync.Mutex  // guards the fields below, and sweepFile
	looked bool        // sweepFile has been looked for since the stream was opened
	sweep  *file.Sweep // nil if none is due; only RunMaintenance advances it
}

// noteErasures notes the index of a committed entry if its changes erase a message.
func (s *Stream) noteErasures(index uint64, changes []byte) {
	if format.Erases(changes) {
		s.maintenance.erased.index.Store(index)
	}
}

// noteOwnErasure is noteErasures for the leader's current turn.
func (s *Stream) noteOwnErasure() {
	s.effects = append(s.effects, effect{fn: func(err error) {
		if err == nil {
			s.maintenance.erased.index.Store(s.committed)
		}
	}})
}

// TakeErasure returns the index of the last entry that has erased a message since the previous call,
// 0 for none. Any goroutine may call it.
func (s *Stream) TakeErasure() uint64 { return s.maintenance.erased.index.Swap(0) }

// scheduleSweep begins a sweep after a snapshot was installed, unless the files hold nothing removed.
func (s *Stream) scheduleSweep() error {
	if !s.FileStore().HoldsRemoved() {
		return nil
	}
	e := &s.maintenance.erased
	e.mu.Lock()
	defer e.mu.Unlock()
	e.looked, e.sweep = true, new(file.Sweep)
	return metafile.Write(s.Env.FS, s.Dir, sweepFile, []byte("removed messages may still be in the files"))
}

// dueSweep returns the sweep to continue, nil for none.
func (s *Stream) dueSweep() *file.Sweep {
	e := &s.maintenance.erased
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.looked {
		_, err := metafile.Read(s.Env.FS, s.Dir, sweepFile)
		if e.looked = !vfs.IsShortage(err); e.looked && !errors.Is(err, vfs.ErrNotExist) {
			e.sweep = new(file.Sweep)
		}
	}
	return e.sweep
}

// sweepIfDue does the next part of a sweep.
func (s *Stream) sweepIfDue() {
	if !s.Replicated {
		return
	}
	pass := s.dueSweep()
	if pass == nil {
		return
	}
	s.maintenance.pace.noteActive()
	done, err := s.FileStore().Sweep(pass)
	if !errors.Is(err, store.ErrUncommitted) {
		s.logFailure(err) // the next tick tries again
	}
	e := &s.maintenance.erased
	e.mu.Lock()
	defer e.mu.Unlock()
	if done && e.sweep == pass {
		e.sweep = nil
		s.logFailure(metafile.Remove(s.Env.FS, s.Dir, sweepFile))
	}
}

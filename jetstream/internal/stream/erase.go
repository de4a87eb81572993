package stream

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// When a message is erased, the store overwrites it. In a replicated stream the message can remain in two more places:
// in the Raft log, and in the store of a replica that missed the erasure. Such a replica catches up from a snapshot,
// which does not distinguish erased messages from other removed ones. So after installing a snapshot, a replica clears
// the data of all removed messages from its files. That pass is called a sweep. [J-14]

// sweepFile exists until a sweep is finished, so that a restart can resume it.
const sweepFile = layout.SweepFile

// erasureState tracks erased messages whose data may still be on this server's disk. Any goroutine may use it.
type erasureState struct {
	index atomic.Uint64 // index of the last log entry that erases a message; PopLastErasureLogIndex resets it

	mu            sync.Mutex          // guards the fields below, and sweepFile
	markerChecked bool                // the directory has been checked for sweepFile since the stream was opened
	sweep         *file.SweepProgress // the running pass that clears removed messages, or nil; RunMaintenance advances it
}

// recordErasure records the index of a committed entry that erases a message, which PopLastErasureLogIndex returns.
func (s *Stream) recordErasure(index uint64) {
	s.outcomes.mustSync.Store(true)
	s.maintenance.erasures.index.Store(index)
}

// recordErasureAfterCommit is called when the leader erases a message. After the erasure is committed, it records the
// log index for PopLastErasureLogIndex.
func (s *Stream) recordErasureAfterCommit(seq uint64) {
	s.effects = append(s.effects, postCommitEffect{fn: func(err error) {
		if err != nil {
			return
		}
		if s.outcomes.latest.Load().hasReasonFor(seq) { // they were not committed yet when eraseTraces looked
			s.dropOutcomes()
		}
		s.recordErasure(s.committed)
	}})
}

// PopLastErasureLogIndex returns the index of the last log entry that erased a message, or 0 if no message was erased
// since the previous call. Any goroutine may call it.
func (s *Stream) PopLastErasureLogIndex() uint64 { return s.maintenance.erasures.index.Swap(0) }

// scheduleErasureSweep makes maintenance clear the data of removed messages from the store's files, if the files have
// any. It is called after a snapshot was installed.
func (s *Stream) scheduleErasureSweep() error {
	if !s.FileStore().MayHaveRemovedMessagesOnDisk() {
		return nil
	}
	e := &s.maintenance.erasures
	e.mu.Lock()
	defer e.mu.Unlock()
	e.markerChecked, e.sweep = true, new(file.SweepProgress)
	return metafile.Write(s.Env.FS, s.Dir, sweepFile, []byte("removed messages may still be in the files"))
}

// currentErasureSweep returns the sweep that is in progress, or nil if there is none.
func (s *Stream) currentErasureSweep() *file.SweepProgress {
	e := &s.maintenance.erasures
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.markerChecked {
		_, err := metafile.Read(s.Env.FS, s.Dir, sweepFile)
		e.markerChecked = !vfs.IsShortage(err)
		if e.markerChecked && !errors.Is(err, vfs.ErrNotExist) {
			e.sweep = new(file.SweepProgress)
		}
	}
	return e.sweep
}

// continueErasureSweep runs the next step of clearing removed messages from the store's files, if such a sweep is in
// progress.
func (s *Stream) continueErasureSweep() {
	if !s.Replicated {
		return
	}
	pass := s.currentErasureSweep()
	if pass == nil {
		return
	}
	s.maintenance.pace.markActive()
	done, err := s.FileStore().SweepRemovedMessages(pass)
	if !errors.Is(err, store.ErrUncommitted) {
		s.logFailure(err) // the next tick tries again
	}
	e := &s.maintenance.erasures
	e.mu.Lock()
	defer e.mu.Unlock()
	if done && e.sweep == pass {
		e.sweep = nil
		s.logFailure(metafile.Remove(s.Env.FS, s.Dir, sweepFile))
	}
}

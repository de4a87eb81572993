package catalog

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/store/metafile"
)

// This file creates streams that are filled before they are served: from a backup, or from a stream in memory.

// BeginRestore opens an empty stream for the caller to fill. The client decides how long that takes, so the change may end
// meanwhile. The name stays reserved until another change calls FinishRestore or AbortRestore. [J-121]
func (ch *Change) BeginRestore(cfg *api.StreamConfig) (*stream.Stream, error) {
	if ch.state != absent || ch.restoring != nil {
		return nil, api.ErrStreamNameExistRestoreFailed
	}
	s, err := ch.openNew(cfg, fromCopy)
	ch.update(func() { ch.restoring = s })
	return s, err
}

// AbortRestore removes the stream that BeginRestore has returned, unless FinishRestore has taken it.
func (ch *Change) AbortRestore(s *stream.Stream) error {
	if ch.restoring != s {
		return nil
	}
	defer ch.update(func() { ch.restoring = nil })
	return ch.close(s, discardFiles)
}

// FinishRestore assigns and serves the stream that BeginRestore has returned. servers lists the servers that get a replica. Call
// AbortRestore after an error.
func (ch *Change) FinishRestore(s *stream.Stream, servers []string) error {
	if ch.state != absent { // the reconciler has opened a stream of this name during the upload
		return api.ErrStreamNameExistRestoreFailed
	}
	rec := ch.newRecord(s, meta.AssignPrecondition{})
	if err := ch.assignNewStream(s, rec, servers); err != nil {
		if errors.Is(err, api.ErrStreamNameExist) {
			return api.ErrStreamNameExistRestoreFailed
		}
		return ch.abandonCreate(rec, err)
	}
	ch.update(func() { ch.restoring, ch.dir = nil, s.Dir })
	return ch.saveAndServeCopy(s)
}

// saveAndServeCopy marks a stream that has been filled as complete, and serves it.
func (ch *Change) saveAndServeCopy(s *stream.Stream) error {
	if err := s.SaveConfig(s.Config()); err != nil {
		return errors.Join(err, ch.close(s, discardFiles))
	}
	if s.Dir != "" {
		if err := metafile.Remove(ch.c.env.FS, s.Dir, layout.RestoringFile); err != nil {
			ch.logf(ch.srv.log.Warnf, ": %v", err)
		}
	}
	return ch.serve(s, fromCopy)
}

// moveToDisk replaces the open stream, which is in memory, with a copy on disk. If that fails, the stream continues in memory.
// [JC-32]
func (ch *Change) moveToDisk() error {
	old := ch.stream
	dir, err := ch.chooseDir()
	if err != nil {
		ch.update(func() { ch.dir = "" })
		return err
	}
	ch.suspension = old.Suspend(func() {})
	ch.stop(old, keepFiles)
	ch.update(func() { ch.dir = dir })
	if err = ch.serveCopyOf(old, dir); err != nil && ch.state == absent {
		err = errors.Join(err, ch.serveCopyOf(old, ""))
	}
	return errors.Join(err, old.Messages.Close())
}

// serveCopyOf copies a stopped stream to dir, or to memory if dir is "", and serves the copy.
func (ch *Change) serveCopyOf(old *stream.Stream, dir string) error {
	s, err := ch.open(spec{config: old.Config(), created: old.Created, dir: dir, origin: fromCopy})
	if err != nil {
		return err
	}
	if err := migrate.CopyStream(s, old); err != nil {
		return errors.Join(err, ch.close(s, discardFiles))
	}
	return ch.saveAndServeCopy(s)
}

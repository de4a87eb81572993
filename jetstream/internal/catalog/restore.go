package catalog

import (
	"errors"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// This file creates streams that are filled from a backup before they are served.

// Like a create, a restore completes the stream's directory first and has it assigned second. The directory's
// layout.RestoringFile is removed last. If the server finds that file beside a complete stream, no client has been told
// that the restore succeeded. The stream is then unconfirmed: it is served if it has been assigned, and discarded if
// not.

// BeginRestore opens an empty stream for the caller to fill. The client decides how long that takes, so the change may
// end meanwhile. The name stays reserved until another change calls FinishRestore or AbortRestore. [J-121]
func (ch *Change) BeginRestore(cfg *api.StreamConfig) (*stream.Stream, error) {
	if ch.state == unconfirmed {
		return nil, api.ErrClusterNotAvail
	}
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

// FinishRestore assigns and serves the stream that BeginRestore has returned. servers lists the servers that get a
// replica. Call AbortRestore after an error.
func (ch *Change) FinishRestore(s *stream.Stream, servers []string) error {
	if ch.state != absent { // the reconciler has opened a stream of this name during the upload
		return api.ErrStreamNameExistRestoreFailed
	}
	if err := s.SaveConfig(s.Config()); err != nil {
		return err
	}
	rec := ch.newRecord(s, meta.AssignPrecondition{})
	switch refused := ch.assignNewStream(s, rec, servers); {
	case refused == cluster.ErrInDoubt:
		ch.abandonRestore(s)
		return api.ErrClusterNotAvail
	case refused != nil && errors.Is(refused, api.ErrStreamNameExist):
		return api.ErrStreamNameExistRestoreFailed
	case refused != nil:
		return ch.abandonCreate(rec, refused)
	}
	if err := ch.markComplete(s); err != nil {
		if ch.cl != nil {
			ch.abandonRestore(s)
		}
		return err
	}
	ch.update(func() { ch.restoring, ch.dir = nil, s.Dir })
	return ch.serve(s, fromCopy)
}

// abandonRestore gives up a restored stream that may have been assigned. Its files stay until the assignment is
// withdrawn, so that a crash does not leave an assignment without them.
func (ch *Change) abandonRestore(s *stream.Stream) {
	ch.update(func() { ch.restoring, ch.abandonedID = nil, s.ID })
	ch.leaveUnconfirmed(s)
}

// markComplete removes the layout.RestoringFile of a stream whose configuration has been saved.
func (ch *Change) markComplete(s *stream.Stream) error {
	if s.Dir == "" {
		return nil
	}
	return metafile.Remove(ch.c.env.FS, s.Dir, layout.RestoringFile)
}

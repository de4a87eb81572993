package jetstream

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// errNeedsFolder means that a stream is to get copies and is only in memory: copies are kept on disk.
var errNeedsFolder = api.ErrStreamUpdate.With("the stream has no folder for its copies")

// retryOnDisk calls change. If that returns errNeedsFolder, it replaces *s by the same stream on disk and
// calls change again. t.change is held. [JC-32]
func (t *tenant) retryOnDisk(s **stream.Stream, change func() *api.Error) *api.Error {
	if err := change(); err != errNeedsFolder {
		return err
	}
	old := *s
	dir, err := t.findFolder(old.Name)
	if err != nil {
		return api.ErrStreamUpdate.With(err)
	}
	t.stopStream(old)
	if err = t.copyStream(old, dir); err != nil { // it goes on in memory
		err = errors.Join(err, t.copyStream(old, ""))
	}
	if err = errors.Join(err, old.Messages.Close()); err != nil {
		return api.ErrStreamUpdate.With(err)
	}
	*s = t.stream(old.Name)
	return change()
}

// copyStream serves a stream that has stopped from another folder, or from memory if dir is "".
func (t *tenant) copyStream(old *stream.Stream, dir string) error {
	rs := &restore{engine: t.engine, tenant: t, config: old.Config()}
	s := stream.New(t.streamEnv, rs.config, old.Created, dir)
	err := rs.markIncomplete(s)
	if err == nil {
		err = s.Open(rs.config)
	}
	if err != nil {
		return errors.Join(err, t.discardStream(s))
	}
	if err := migrate.Duplicate(s, old); err != nil {
		return errors.Join(err, rs.undo(s))
	}
	return rs.serve(s)
}

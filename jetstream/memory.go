package jetstream

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// errNeedsDir means that a memory stream cannot be replicated yet because it has no directory. Replicas are always
// kept on disk.
var errNeedsDir = api.ErrStreamUpdate.With("the stream has no folder for its copies")

// applyChangeMovingToDiskIfNeeded calls the change function. If that returns errNeedsDir, applyChangeMovingToDiskIfNeeded copies the memory
// stream *s to disk, sets *s to the copy, and calls the function again. The caller holds changeMu. [JC-32]
func (acc *account) applyChangeMovingToDiskIfNeeded(s **stream.Stream, change func() *api.Error) *api.Error {
	if err := change(); err != errNeedsDir {
		return err
	}
	old := *s
	dir, err := acc.chooseStreamDir(old.Name)
	if err != nil {
		return api.ErrStreamUpdate.With(err)
	}
	acc.stopStream(old)
	// If the stream cannot be copied to disk, it continues in memory.
	if err = acc.copyStreamAndServe(old, dir); err != nil {
		err = errors.Join(err, acc.copyStreamAndServe(old, ""))
	}
	if err = errors.Join(err, old.Messages.Close()); err != nil {
		return api.ErrStreamUpdate.With(err)
	}
	*s = acc.stream(old.Name)
	return change()
}

// copyStreamAndServe copies a stopped stream to dir, or to memory if dir is "", and serves the copy.
func (acc *account) copyStreamAndServe(old *stream.Stream, dir string) error {
	rs := &streamRestore{engine: acc.engine, account: acc, config: old.Config()}
	s := stream.New(acc.streamEnv, rs.config, old.Created, dir)
	err := rs.writeIncompleteMarker(s)
	if err == nil {
		err = s.Open(rs.config)
	}
	if err != nil {
		return errors.Join(err, acc.discardStream(s))
	}
	if err := migrate.CopyStream(s, old); err != nil {
		return errors.Join(err, rs.removePartialStream(s))
	}
	return rs.saveAndStartStream(s)
}

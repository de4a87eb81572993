package jetstream

import (
	"errors"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/redo"
)

// recoverRedoLog replays the redo log that a crash has left, if any.
func (e *Engine) recoverRedoLog() error {
	r, err := e.redo.Recover(layout.MsgsDirs{FS: e.opts.FS, StoreDir: e.opts.Dir})
	if r.Records > 0 {
		e.log.Noticef("JetStream redo log: replay of %d records of %d streams after a crash", r.Records, r.Streams)
	}
	if r.UnreadableBytes > 0 && !r.Damaged {
		e.log.Warnf("JetStream redo log: %d bytes of the last write are unfinished or damaged", r.UnreadableBytes)
	}
	return err
}

func (e *Engine) logRedoProblem(err error) {
	logf := e.log.Warnf
	if errors.Is(err, redo.ErrQuarantined) {
		logf = e.log.Errorf
	}
	logf("JetStream redo log: %v", err)
}

package jetstream

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// haltedPause is how long an unreplicated stream stays halted after a panic. The cause may recur immediately.
const haltedPause = time.Second

// reopenHalted opens an unreplicated stream from disk after a panic has halted it, as a restart would. A
// memory stream is lost, as it would with the process.
func (acc *account) reopenHalted(s *stream.Stream) {
	time.AfterFunc(haltedPause, func() {
		acc.change.Lock()
		defer acc.change.Unlock()
		if acc.stream(s.Name) != s {
			return // the account's streams have been stopped
		}
		_ = acc.closeStream(s) // its store was abandoned, and does not close cleanly
		if s.Dir == "" {
			acc.engine.log.Errorf("JetStream stream '%s > %s' was in memory, and is gone after an internal error", acc.name, s.Name)
			return
		}
		switch err := acc.reopenStream(s.Dir); {
		case errors.Is(err, stream.ErrStreamGone): // it has halted again
		case err != nil:
			acc.takeOffline(s.Name, err)
		default:
			acc.engine.log.Noticef("JetStream stream '%s > %s' is served again after an internal error", acc.name, s.Name)
		}
	})
}

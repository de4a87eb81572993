package jetstream

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// haltedReopenDelay is how long an unreplicated stream stays halted after a panic. Without a pause, the cause of the panic
// could recur immediately.
const haltedReopenDelay = time.Second

// reopenHaltedStream reopens an unreplicated stream from disk after a panic has halted it, as a server restart would. A
// memory stream is lost, as it would be in a restart.
func (acc *account) reopenHaltedStream(s *stream.Stream) {
	time.AfterFunc(haltedReopenDelay, func() {
		acc.changeMu.Lock()
		defer acc.changeMu.Unlock()
		if acc.stream(s.Name) != s {
			return // the account's streams have been stopped
		}
		// The error is ignored: the store was abandoned after the panic, and does not close cleanly.
		_ = acc.closeStream(s)
		if s.Dir == "" {
			acc.engine.log.Errorf("JetStream stream '%s > %s' was in memory, and is gone after an internal error", acc.name, s.Name)
			return
		}
		switch err := acc.reopenStream(s.Dir); {
		case errors.Is(err, stream.ErrStreamGone): // the stream has halted again
		case err != nil:
			acc.markStreamOffline(s.Name, err)
		default:
			acc.engine.log.Noticef("JetStream stream '%s > %s' is served again after an internal error", acc.name, s.Name)
		}
	})
}

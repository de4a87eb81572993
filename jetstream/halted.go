package jetstream

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// haltedPause is how long an unreplicated stream stays halted after a panic. The cause may come again
// at once.
const haltedPause = time.Second

// reopenHalted opens an unreplicated stream from disk after a panic has halted it, as a restart
// would. A stream in memory ends, as it would with the process.
func (t *tenant) reopenHalted(s *stream.Stream) {
	time.AfterFunc(haltedPause, func() {
		t.change.Lock()
		defer t.change.Unlock()
		if t.stream(s.Name) != s {
			return // the account's streams have been stopped
		}
		_ = t.closeStream(s) // its store was abandoned, and does not close cleanly
		if s.Dir == "" {
			t.engine.log.Errorf("JetStream stream '%s > %s' was in memory, and is gone after an internal error", t.name, s.Name)
			return
		}
		switch err := t.reopenStream(s.Dir); {
		case errors.Is(err, stream.ErrStreamGone): // it has halted again
		case err != nil:
			t.takeOffline(s.Name, err)
		default:
			t.engine.log.Noticef("JetStream stream '%s > %s' is served again after an internal error", t.name, s.Name)
		}
	})
}

package stream

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// A stream is described without a turn, unless that turn has something to add. [J-7]
func TestDescribeWakesOnlyStreamsWithWork(t *testing.T) {
	for name, c := range map[string]struct {
		prepare      func(b *bench)
		wantsTurn    bool
		wantMessages uint64
	}{
		"idle":           {func(*bench) {}, false, 1},
		"queued publish": {func(b *bench) { b.publish("s.1", "", "", "queued") }, true, 2},
		"commit due":     {func(b *bench) { b.stream.mustCommit = true }, true, 1},
		"clock advanced": {func(b *bench) {
			var offset time.Duration
			b.stream.clock.SetOffset(func() time.Duration { return offset })
			offset = time.Hour
		}, true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newRemovalBench(t, api.StreamConfig{})
				publishOne("s.1", "", "stored")(t, b)
				c.prepare(b)
				b.stream.busy.Unlock()
				described := make(chan *api.Error, 1)
				var info api.StreamInfo
				go func() { described <- b.stream.Describe(&info, nil, nil) }()
				synctest.Wait()
				if needsTurn := len(described) == 0; needsTurn != c.wantsTurn {
					t.Errorf("waits for a turn: %v, want %v", needsTurn, c.wantsTurn)
				}
				b.stream.busy.Lock()
				b.run(func() {})
				if err := <-described; err != nil || info.State.Messages != c.wantMessages {
					t.Errorf("state %+v, error %v; want %d messages", info.State, err, c.wantMessages)
				}
			})
		})
	}
}

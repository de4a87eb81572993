package replica

import (
	"errors"
	"testing"

	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
)

// A leader that panics in the middle of a change fails, and another replica continues without the change.
func TestPanicOnLeader(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		before := x.publish("before")
		s := x.replicas[0].Stream
		err := s.Call(func() {
			_, _ = s.Messages.Append([]store.Record{{Subject: []byte("s.half")}}, false)
			panic("planted")
		})
		if !errors.Is(err, stream.ErrStreamGone) {
			t.Fatalf("the call returns %v", err)
		}
		if seq := x.publish("afterwards"); seq != before+1 {
			t.Errorf("the next message has sequence %d, after %d", seq, before)
		}
		if x.replicas[0].FailedAt() == nil {
			t.Error("the replica is not marked for reopening")
		}
	})
}

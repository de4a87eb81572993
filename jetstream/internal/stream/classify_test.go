package stream

import (
	"testing"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/trace"
)

// The text of a stream's error leads to the reason under which the stream has counted it. [I-1]
func TestErrorTextsAreClassified(t *testing.T) {
	want := map[string]drops.Reason{
		ErrNotLeader.Error(): drops.StreamNoLeader, ErrStreamGone.Error(): drops.StreamRefused, drops.DescribeTooLarge(2, 1): drops.StreamLimits,
		api.ErrStreamTooManyRequests.Description: drops.TooManyRequests,
	}
	for _, err := range []*api.Error{
		api.ErrInsufficientResources, api.ErrAccountResourcesExceeded, api.ErrStreamMessageExceedsMaximum, api.ErrStreamHeaderExceedsMaximum,
		api.ErrStreamSealed, api.ErrStreamNotMatch, api.ErrMessageTTLDisabled, api.ErrStreamOffline, api.ErrStreamWrongLastSequence.With(7),
	} {
		want[err.Description], want[err.Error()] = events.DropReason(err), events.DropReason(err)
	}
	for _, err := range []error{store.ErrMaxMsgs, store.ErrMaxBytes, store.ErrMaxMsgsPerSubject, store.ErrTooLarge, store.ErrFull} {
		want[err.Error()] = events.StoreDropReason(err)
	}
	for text, reason := range want {
		if c := drops.Classify(trace.JetStreamType, text); c.Reason != reason {
			t.Errorf("%q is classified as %s, and counted as %s", text, c.Reason, reason)
		}
	}
	if c := drops.Classify(trace.JetStreamType, api.ErrStreamSealed.Error()); c.Remedy() == drops.StreamRefused.Remedy() {
		t.Error("a sealed stream has no remedy of its own")
	}
}

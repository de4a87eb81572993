package lifecycle

import (
	"errors"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// ReasonOf returns the reason in the ledger for an answer to a message.
func ReasonOf(why *api.Error) drops.Reason {
	switch {
	case why == nil:
		return drops.Duplicate
	case why.ErrCode == api.ErrInsufficientResources.ErrCode, why.ErrCode == api.ErrAccountResourcesExceeded.ErrCode:
		return drops.StreamLimits
	case why.ErrCode == api.ErrStreamMessageExceedsMaximum.ErrCode, why.ErrCode == api.ErrStreamHeaderExceedsMaximum.ErrCode:
		return drops.StreamLimits
	}
	return drops.StreamRefused
}

// ReasonOfStore returns the reason in the ledger for an error of a store.
func ReasonOfStore(err error) drops.Reason {
	for _, limit := range []error{store.ErrMaxMsgs, store.ErrMaxBytes, store.ErrMaxMsgsPerSubject, store.ErrTooLarge, store.ErrFull} {
		if errors.Is(err, limit) {
			return drops.StreamLimits
		}
	}
	return drops.StreamRefused
}

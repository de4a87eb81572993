package events

import (
	"errors"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// DropReason returns the drop reason for a publish that was refused with the given error. A nil error means that the
// message was a duplicate.
func DropReason(why *api.Error) drops.Reason {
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

// StoreDropReason returns the drop reason for a message that the store has refused.
func StoreDropReason(err error) drops.Reason {
	for _, limit := range []error{store.ErrMaxMsgs, store.ErrMaxBytes, store.ErrMaxMsgsPerSubject, store.ErrTooLarge, store.ErrFull} {
		if errors.Is(err, limit) {
			return drops.StreamLimits
		}
	}
	return drops.StreamRefused
}

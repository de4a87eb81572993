package search

// This file finds the removed messages that consumers which are gone have left. No present consumer's state tells of
// those. [I-25]

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
)

// isAbandoned returns the value for api.FoundMessage.Abandoned. It needs m.Unhandled.
func (x *Step) isAbandoned(leader Leader, m *match) bool {
	return hasRemovalRecord(m) && wasLeftAtRemoval(leader, m) && x.stream.Config().Retention != api.WorkQueueRetention
}

func hasRemovalRecord(m *match) bool { return m.Removal != nil && m.RemovedBy != api.RemovedByUnknown }

// wasLeftAtRemoval reports whether a consumer that is gone may have lost m by its removal.
func wasLeftAtRemoval(leader Leader, m *match) bool {
	isLoss := func(consumer string) bool {
		isReplaced := m.RemovedBy == api.RemovedByMaxMsgsPerSubject || m.RemovedBy == api.RemovedByRollup
		return m.RemovedBy != api.RemovedByFiring && !(isReplaced && leader.NeedsOnlyLatestValues(consumer))
	}
	if m.UnhandledIncomplete && m.RemovedBy != api.RemovedByAck { // the response keeps the flag only for that cause
		return isLoss("")
	}
	return slices.ContainsFunc(m.Unhandled, func(u api.UnhandledConsumer) bool {
		c := leader.ConsumerNamed(u.Name)
		isUntold := c == nil || (c.Created().After(m.RemovedAt) && u.State != api.UnhandledWaiting) // see applyRemoval
		return isUntold && isLoss(u.Name)
	})
}

package search

// This file finds the messages that deleted consumers have left. No present consumer's state tells of those. [I-25]

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// Backlog is a range that includes all messages which a consumer had yet to handle when it was deleted.
type Backlog struct {
	store.SeqRange
	Consumer string
	Filters  []string // none matches all subjects
	Deleted  time.Time
}

// isAbandoned returns the value for api.FoundMessage.Abandoned. It needs m.Unhandled.
func (x *Step) isAbandoned(leader Leader, m *match) bool {
	hasLeftIt := func(b Backlog) bool { return x.isInBacklog(m, &b) && !x.isTakenOver(leader, m, b.Consumer) }
	wasLeft := (hasRemovalRecord(m) && wasLeftAtRemoval(leader, m)) || slices.ContainsFunc(leader.Backlogs(), hasLeftIt)
	return wasLeft && x.stream.Config().Retention != api.WorkQueueRetention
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

// isInBacklog reports whether b may include m. Without a permit it ignores the filters, which would reveal the subject.
// [I-3]
func (x *Step) isInBacklog(m *match, b *Backlog) bool {
	if m.Seq < b.First || m.Seq > b.Last || (hasRemovalRecord(m) && m.RemovedAt.Before(b.Deleted)) {
		return false
	}
	if m.subject == nil || len(b.Filters) == 0 || !x.limits.Asker.SeesContent() {
		return true
	}
	return slices.ContainsFunc(b.Filters, func(f string) bool { return subject.Matches(m.subject, f) })
}

// isTakenOver reports whether the present consumer with the name of a deleted one was to get m, so that its state
// counts.
func (x *Step) isTakenOver(leader Leader, m *match, name string) bool {
	c := leader.ConsumerNamed(name)
	if c == nil || (hasRemovalRecord(m) && c.Created().After(m.RemovedAt)) {
		return false
	}
	if !x.limits.Asker.SeesContent() && !c.MatchesAllSubjects() {
		return false
	}
	state := c.StateOfMessage(m.Seq, m.subject).State
	return state != api.StateBeforeStart && state != api.StateFiltered
}

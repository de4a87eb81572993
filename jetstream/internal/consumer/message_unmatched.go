package consumer

import (
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
)

var anySubject = []string{">"}

// StoredSubjects returns filters that cover the subjects under which a stream stores messages. Do not change the
// result.
func StoredSubjects(cfg *api.StreamConfig) []string {
	if len(cfg.Subjects) == 0 || len(cfg.Sources) > 0 || cfg.SubjectTransform != nil {
		return anySubject
	}
	return cfg.Subjects
}

// MatchesAllSubjects reports whether the consumer's filters cover the stream's StoredSubjects.
func (c *Consumer) MatchesAllSubjects() bool {
	filters := c.cfg.Filters()
	if len(filters) == 0 {
		return true
	}
	for _, stored := range StoredSubjects(c.stream.Config()) {
		if !slices.ContainsFunc(filters, func(f string) bool { return subject.IsSubset(stored, f) }) {
			return false
		}
	}
	return true
}

// DescribeMissed returns the state of a message that was removed before the consumer had delivered it. isUncertain
// means that it may not have been meant for the consumer. [I-1]
func (c *Consumer) DescribeMissed(isUncertain bool) api.ConsumerMessageState {
	s := api.ConsumerMessageState{Name: c.name, State: api.StateWaiting, Missed: true, Uncertain: isUncertain, Detail: "it was removed before it was delivered"}
	if isUncertain {
		s.Detail += "; whether it was meant for this consumer is unknown, because the stream no longer has its subject"
	}
	return s
}

// CouldOnlyFilterOut reports whether the consumer has never delivered the message at seq, and its filter is the only
// possible reason why it did not need the message. [I-21]
func (c *Consumer) CouldOnlyFilterOut(seq uint64) bool {
	o := &c.observer
	isUndelivered := seq > c.state.State().Delivered.Stream || o.Passed.Has(seq)
	return isUndelivered && seq >= c.startSeq && seq > max(o.SkippedUpTo, c.lastPerSubjectEnd) && !slices.Contains(c.Filters(), ">")
}

// HadOtherFilters reports whether the filters were changed after the message at seq had arrived. [I-21]
func (c *Consumer) HadOtherFilters(seq uint64) bool { return seq <= c.refilteredUpTo }

package consumer

import (
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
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
	isUndelivered := seq > c.reached() || c.observer.Passed.Has(seq) || c.Marks().Find(seq).Outcome == store.OutcomeRemoved
	return isUndelivered && seq >= c.startSeq && !c.mayHaveSkipped(seq) && !slices.Contains(c.Filters(), ">")
}

// mayHaveSkipped reports whether the consumer may not have wanted the message at seq, although its filters match it.
func (c *Consumer) mayHaveSkipped(seq uint64) bool {
	return seq <= c.lastPerSubjectEnd || c.Marks().Find(seq).Outcome == store.OutcomeSkipped
}

// matchedWhen reports whether subj matches the filters that the consumer had until it was updated in the way that
// isThen first accepts, or else its present ones.
func (c *Consumer) matchedWhen(subj []byte, isThen func(store.FormerFilters) bool) bool {
	former := c.Marks().FormerFilters
	if i := slices.IndexFunc(former, isThen); i >= 0 {
		return slices.ContainsFunc(former[i].Subjects, func(f string) bool { return subject.Matches(string(subj), f) })
	}
	return c.MatchesSubject(subj)
}

// wasMeantFor reports whether the consumer's filters matched a message when it was stored.
func (c *Consumer) wasMeantFor(seq uint64, subj []byte) bool {
	return c.matchedWhen(subj, func(f store.FormerFilters) bool { return seq <= f.LastSeq })
}

// matchedAtItsTurn reports whether the consumer's filters matched a message when the consumer first came to it.
func (c *Consumer) matchedAtItsTurn(seq uint64, subj []byte) bool {
	return c.matchedWhen(subj, func(f store.FormerFilters) bool { return seq <= f.Reached })
}

// wasRefilteredWhileWaiting reports whether the filters were changed between the storing of a message and its turn.
func (c *Consumer) wasRefilteredWhileWaiting(seq uint64) bool {
	return slices.ContainsFunc(c.Marks().FormerFilters, func(f store.FormerFilters) bool { return f.Reached < seq && seq <= f.LastSeq })
}

// HadOtherFilters reports whether the filters were changed after the message at seq had arrived. [I-21]
func (c *Consumer) HadOtherFilters(seq uint64) bool { return seq <= c.refilteredUpTo }

package migrate

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// consumerProgress holds the filters and the state of one migrated consumer, to determine which messages the consumer
// still needs.
type consumerProgress struct {
	filters []string // empty if the consumer has no filter
	state   *store.ConsumerState
	// deliversOnce is set if max_deliver is 1. The state of such a consumer does not distinguish an acknowledged
	// message from one that has reached max_deliver.
	deliversOnce bool
}

// matchesFilter reports whether the message matches the consumer's filters.
func (r *consumerProgress) matchesFilter(m *store.Record) bool {
	return len(r.filters) == 0 || slices.ContainsFunc(r.filters, func(f string) bool { return subject.Matches(m.Subject, f) })
}

// hasAcked reports whether the consumer has acknowledged the message.
func (r *consumerProgress) hasAcked(m *store.Record) bool {
	if r.deliversOnce || m.Seq > r.state.Delivered.Stream {
		return false
	}
	_, pending := r.state.GetPending(m.Seq)
	_, gaveUp := r.state.Redelivered[m.Seq]
	return !pending && !gaveUp
}

// loadConsumerProgress returns the progress of the stream's consumers, and the highest stream sequence that any of them
// has delivered. If any consumer could not be migrated, it returns an empty list, because it cannot know which messages
// that consumer needs.
func (si *streamImport) loadConsumerProgress() (list []consumerProgress, last uint64, err error) {
	for i := range si.original.Consumers {
		from := &si.original.Consumers[i]
		if from.Err != nil {
			return nil, 0, nil
		}
		cfg, err := parseConsumerConfig(from.Config, from.Name)
		if err != nil {
			return nil, 0, nil //nolint:nilerr // the migration has already skipped and reported this consumer
		}
		position, err := si.store.Consumer(from.Name)
		if err != nil {
			return nil, 0, err
		}
		r := consumerProgress{filters: cfg.Filters(), state: position.State(), deliversOnce: cfg.MaxDeliver == 1}
		list, last = append(list, r), max(last, r.state.Delivered.Stream)
	}
	return list, last, nil
}

// eachFullyAcked calls fn for each message that all matching consumers have acknowledged. It skips messages that match
// no consumer's filter.
func (si *streamImport) eachFullyAcked(fn func(seq uint64) error) error {
	readers, last, err := si.loadConsumerProgress()
	if err != nil || len(readers) == 0 {
		return err
	}
	var rec store.Record
	wants := func(r consumerProgress) bool { return r.matchesFilter(&rec) }
	needs := func(r consumerProgress) bool { return r.matchesFilter(&rec) && !r.hasAcked(&rec) }
	for seq := uint64(1); seq <= last; seq++ {
		seq, err = si.store.Next(nil, seq, &rec)
		if err != nil || seq > last {
			return nil //nolint:nilerr // no more messages; the comparison has shown that all are readable
		}
		if slices.ContainsFunc(readers, wants) && !slices.ContainsFunc(readers, needs) {
			if err := fn(seq); err != nil {
				return err
			}
		}
	}
	return nil
}

// handleLeftoverAckedMessages looks for messages that all consumers have acknowledged, but that are still in an
// interest or work queue stream. Such messages reappear because nats-server before 2.10 loses its most recent deletions
// in a crash. Like nats-server at startup, this method removes them from an interest stream and leaves them in a work
// queue. In both cases it adds a warning to Result.Notes.
func (si *streamImport) handleLeftoverAckedMessages() error {
	if si.config.Retention == api.LimitsRetention {
		return nil
	}
	queue := si.config.Retention == api.WorkQueueRetention
	count, first := 0, "" // first lists up to ten sequences for the report.
	err := si.eachFullyAcked(func(seq uint64) error {
		count++
		if count <= 10 {
			first += fmt.Sprint(" ", seq)
		}
		if queue {
			return nil
		}
		if _, err := si.store.Remove(seq, false); err != nil || count%1000 > 0 {
			return err
		}
		return si.store.Commit(0)
	})
	if err != nil || count == 0 {
		return err
	}
	note := fmt.Sprintf("%d messages that all consumers had acknowledged are left out:%s", count, first)
	if queue {
		note = fmt.Sprintf("%d messages that were done are in the queue again, as nats-server has them after its crash. The same consumers do not get them; "+
			"nats stream rmm %s removes one, they begin with%s", count, si.original.Name, first)
	}
	si.original.Notes = append(si.original.Notes, note)
	return si.store.Commit(0)
}

package stream

import (
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// A later message on a schedule's subject stops the schedule, whose message may stay in the store. If the later message
// is removed, the schedule is the subject's last message again, and the next leader would run it. An empty consumer
// state prevents that. Its name is replacedStatePrefix followed by the sequence of the schedule's message. [J-100]
const replacedStatePrefix = "$replaced "

func replacedStateName(seq uint64) string { return replacedStatePrefix + strconv.FormatUint(seq, 10) }

// rememberReplaced records that the schedule at seq has been replaced, unless its message is gone.
func (sr *scheduler) rememberReplaced(seq uint64) {
	s := sr.stream
	if len(s.Messages.DropRemoved([]uint64{seq})) == 0 {
		return
	}
	state, err := s.Messages.Consumer(replacedStateName(seq))
	if err != nil {
		s.logFailure(err) // the disk is full, so the commit fails too
		return
	}
	s.Propose(state, consumer.StateChange{Kind: consumer.Reset, State: new(store.ConsumerState)})
	sr.replaced = append(sr.replaced, seq)
	if len(sr.replaced) > 2*sr.numReplacedKept {
		sr.pruneReplaced()
	}
}

// loadReplaced finds the replaced schedules among the names of the store's consumer states.
func (sr *scheduler) loadReplaced(stateNames []string) {
	sr.replaced = nil
	for _, name := range stateNames {
		if text, ok := strings.CutPrefix(name, replacedStatePrefix); ok {
			if seq, err := strconv.ParseUint(text, 10, 64); err == nil && seq <= sr.stream.lastSeq {
				sr.replaced = append(sr.replaced, seq)
			}
		}
	}
	sr.pruneReplaced()
}

// pruneReplaced sorts the replaced schedules, and forgets those whose messages are gone, as far as the log entry has
// room.
func (sr *scheduler) pruneReplaced() {
	s := sr.stream
	slices.Sort(sr.replaced)
	stored := s.Messages.DropRemoved(slices.Clone(sr.replaced))
	budget := maxStateChanges
	sr.replaced = slices.DeleteFunc(sr.replaced, func(seq uint64) bool {
		if _, isStored := slices.BinarySearch(stored, seq); isStored || budget == 0 {
			return false
		}
		budget--
		s.removeStoredState(replacedStateName(seq))
		return true
	})
	sr.numReplacedKept = len(stored)
}

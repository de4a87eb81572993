package stream

// The history names the messages that a deleted consumer has left, but it forgets them before the stream does. So the
// stream keeps where they are, and for which time a search needs the history. [I-25]

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
)

// maxBacklogs is the number of backlogs beyond which the closest two are merged.
const maxBacklogs = 64

// backlog covers the messages that a deleted consumer has left.
type backlog struct {
	first, last uint64
	name        string // empty for several consumers
	filter      string // empty unless there was exactly one
	deleted     time.Time
}

func transferBacklogs(c *event.Codec, list *[]backlog) {
	event.List(c, list, maxBacklogs, func(b *backlog) { c.Fields(&b.first, &b.last, &b.name, &b.filter, &b.deleted) })
}

func (s *Stream) addBacklog(b backlog) {
	s.backlogs = append(s.backlogs, b)
	if len(s.backlogs) > maxBacklogs {
		s.backlogs = mergeClosest(s.backlogs)
	}
	s.scheduleOutcomes(unusualOutcomeDelay)
}

// mergeClosest replaces the two backlogs that span the fewest messages by one that covers both.
func mergeClosest(list []backlog) []backlog {
	slices.SortFunc(list, func(a, b backlog) int { return cmp.Compare(a.first, b.first) })
	span := func(i int) uint64 { return max(list[i].last, list[i+1].last) - list[i].first }
	best := 0
	for i := range len(list) - 1 {
		if span(i) < span(best) {
			best = i
		}
	}
	a, b := &list[best], &list[best+1]
	a.last = max(a.last, b.last)
	if a.name != b.name {
		a.name = ""
	}
	if a.filter != b.filter {
		a.filter = ""
	}
	if b.deleted.Before(a.deleted) {
		a.deleted = b.deleted
	}
	return slices.Delete(list, best+1, best+2)
}

// FindLeaving implements search.Leader.
func (s searchedStream) FindLeaving(seq uint64, subj []byte) (earliest time.Time) {
	for _, b := range s.backlogs {
		isCovered := b.first <= seq && seq <= b.last && (b.filter == "" || subj == nil || subject.Matches(string(subj), b.filter))
		if isCovered && !s.hasTakenOver(b.name, seq, subj) && (earliest.IsZero() || b.deleted.Before(earliest)) {
			earliest = b.deleted
		}
	}
	return earliest
}

// hasTakenOver reports whether a present consumer of the name was to get a message.
func (s *Stream) hasTakenOver(name string, seq uint64, subj []byte) bool {
	c := s.consumers[name]
	if c == nil {
		return false
	}
	state := c.StateOfMessage(seq, subj).State
	return state != api.StateBeforeStart && state != api.StateFiltered
}

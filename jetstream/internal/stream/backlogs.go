package stream

// The history names the messages that a deleted consumer has left, but it forgets them before the stream does. So the
// stream keeps where they are, and for which time a search needs the history. [I-25]

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// maxBacklogs is the number of backlogs beyond which the closest two are merged.
	maxBacklogs = 64
	// maxMarkedRanges limits the records for the failed messages of a deleted consumer. The last one covers the rest.
	maxMarkedRanges = 32
	maxDepartures   = 1024
)

// departure is a durable consumer that was deleted when the stream ended at lastSeq, and has not been created again.
type departure struct {
	name    string
	lastSeq uint64
}

func transferDepartures(c *event.Codec, list *[]departure) {
	event.List(c, list, maxDepartures, func(d *departure) { c.Fields(&d.name, &d.lastSeq) })
}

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

// recordBacklog precedes the deletion of c. A work queue keeps its messages for another consumer.
func (s *Stream) recordBacklog(c *consumer.Consumer) {
	if s.Config().Retention == api.WorkQueueRetention || s.isForMQTT() || !s.losesByRequest(c) {
		return
	}
	last := s.lastSeq
	if s.isMereReader(c) {
		last = c.State().Delivered.Stream
	} else {
		s.recordMarked(c)
	}
	if c.Config().Durable != "" {
		s.departures = recent.Append(s.departures, departure{c.Name(), s.lastSeq}, maxDepartures)
		s.scheduleOutcomes(unusualOutcomeDelay)
	}
	left := s.newBacklog(c)
	var declined uint64
	rest := s.readUnhandled(c.StoreFilter(), c.FirstUnhandledSeq(), last+1, func(m *store.Record) bool {
		isLeft := c.HasYetToHandle(m.Seq, m.Subject)
		if !isLeft {
			return false
		}
		left.first, left.last = cmp.Or(left.first, m.Seq), m.Seq
		if declined == 0 && !s.recordUnhandled(drops.ConsumerDeleted, m, c.Name(), "") {
			declined = m.Seq
		}
		return true
	})
	rest = cmp.Or(declined, rest)
	if rest != 0 {
		left.first, left.last = cmp.Or(left.first, rest), last
		s.recordLeftRange(left, rest, last)
	}
	if left.first != 0 {
		s.addBacklog(left)
	}
}

// isMereReader reports whether c leaves only what it has delivered. An ephemeral consumer often reads only a part of
// its stream on purpose. It is taken for a worker if it acknowledges, and no durable consumer is there for its
// messages.
func (s *Stream) isMereReader(c *consumer.Consumer) bool {
	if c.Config().Durable != "" || s.Config().Retention != api.LimitsRetention {
		return false
	}
	if !c.ExpectsAcks() || (c.FirstUnhandledSeq() > s.lastSeq && c.Marks().NumRanges() == 0) {
		return true
	}
	return s.anyConsumer(func(other *consumer.Consumer) bool {
		if other.Config().Durable == "" || consumer.IsForMirrorOrSource(other.Config()) {
			return false
		}
		covering := subject.NewList(other.Filters())
		return other.MatchesAllSubjects() || !slices.ContainsFunc(c.Filters(), func(f string) bool { return !covering.Covers(f) })
	})
}

func (s *Stream) newBacklog(c *consumer.Consumer) backlog {
	b := backlog{name: c.Name(), deleted: s.timeOfEnd()}
	if filters := c.Config().Filters(); len(filters) == 1 {
		b.filter = filters[0]
	}
	return b
}

// recordLeftRange tells the history of messages of b that it does not name.
func (s *Stream) recordLeftRange(b backlog, first, last uint64) {
	s.recordSummary(drops.ConsumerDeleted, drops.Record{Subject: b.filter, Stream: s.Name, FirstSeq: first, Seq: last, Consumer: b.name})
	s.recordUnlistedFrom(first)
}

// recordMarked keeps what the marks of c say about failed and skipped messages, which would otherwise look like those
// of no consumer.
func (s *Stream) recordMarked(c *consumer.Consumer) {
	m, firstSeq := c.Marks(), s.Messages.State().FirstSeq
	for _, marks := range [...]iter.Seq[store.Mark]{m.Failed(firstSeq, s.lastSeq), m.Others(firstSeq, s.lastSeq)} {
		var ranges []store.SeqRange
		for x := range marks {
			switch {
			case !x.Outcome.IsFailure() && x.Outcome != store.OutcomeDismissed && x.Outcome != store.OutcomeSkipped:
			case len(ranges) == maxMarkedRanges:
				ranges[len(ranges)-1].Last = x.Last
			default:
				ranges = append(ranges, store.SeqRange{First: x.First, Last: x.Last})
			}
		}
		b := s.newBacklog(c)
		for _, r := range ranges {
			b.first, b.last = cmp.Or(b.first, r.First), r.Last
			s.recordSummary(drops.ConsumerDeleted, drops.Record{Subject: b.filter, Stream: s.Name, FirstSeq: r.First, Seq: r.Last, Consumer: b.name})
		}
		if b.first != 0 {
			s.addBacklog(b)
		}
	}
}

// recordGap follows the creation of c. If an earlier consumer of its name was deleted, what has been stored since and
// lies before the start of c is left unhandled.
func (s *Stream) recordGap(c *consumer.Consumer) {
	i := slices.IndexFunc(s.departures, func(d departure) bool { return d.name == c.Name() })
	if i < 0 {
		return
	}
	b := s.newBacklog(c)
	b.first, b.last = max(s.departures[i].lastSeq+1, s.Messages.State().FirstSeq), min(c.NextSeq()-1, s.lastSeq)
	s.departures = slices.Delete(s.departures, i, i+1)
	if b.first <= b.last && c.Config().DeliverPolicy != api.DeliverLastPerSubject && s.losesByRequest(c) {
		s.recordLeftRange(b, b.first, b.last)
		s.addBacklog(b)
	}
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

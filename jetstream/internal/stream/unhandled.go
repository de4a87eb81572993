package stream

// A purge and the deletion of a message, a consumer or a stream are no drops, but they end work that was yet to be
// done. The stream reads the first of those messages while it still has them, so that the history gets their ids.
// [I-25] [I-32]

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
)

// One request makes at most maxUnhandledRecords records, for which it reads at most maxUnhandledReads messages and
// stepBytes.
const (
	maxUnhandledRecords = 256
	maxUnhandledReads   = 1024
)

// recordOwnDeletion precedes the deletion of the stream. A cluster deletes the streams of a purged account after its
// history has ended, and the next tenant of the name must not read their records. [I-35]
func (s *Stream) recordOwnDeletion() {
	if s.Created.After(s.Env.Broker.History().PurgeOf(s.Env.Account.Name())) {
		s.recordPurge(store.Purge{}, store.NewFilter(">"), api.RemovedWithStream)
	}
}

// recordPurge precedes the purge p, whose filter is matcher.
func (s *Stream) recordPurge(p store.Purge, matcher *store.Filter, cause api.RemovalCause) {
	if s.isForMQTT() || (p.Filter != "" && !subject.Valid(p.Filter)) {
		return
	}
	behind, first := s.listBehind(cmp.Or(p.Filter, ">"))
	if s.isJobQueue() {
		first = 1
	}
	if first > s.lastSeq {
		return
	}
	end := min(s.Messages.PurgeBound(p), s.lastSeq+1)
	if end > first+maxUnhandledRecords && !s.isSearchLong(matcher) {
		s.recordPurgedBacklog(drops.Record{Subject: p.Filter, FirstSeq: first, Seq: end - 1}, matcher, behind, cause)
	}
	if rest := s.readUnhandled(matcher, first, end, func(m *store.Record) bool { return s.recordRemovalOf(m, behind, cause) }); rest != 0 {
		s.recordUnlistedFrom(rest)
	}
}

// recordPurgedBacklog counts those of the messages of x that are lost for certain, if they are too many for a record
// each. It comes before these records, which may use up the rate of a watch.
func (s *Stream) recordPurgedBacklog(x drops.Record, matcher *store.Filter, behind []*consumer.Consumer, cause api.RemovalCause) {
	for _, c := range behind {
		if first, state := c.FirstWaitingSeq(); state == api.UnhandledWaiting && first <= x.Seq {
			x.FirstSeq, x.Consumer = first, c.Name()
			break
		}
	}
	if x.Consumer == "" && len(s.consumers) > 0 {
		return
	}
	x.Messages = int64(s.Messages.NumPending(matcher, x.FirstSeq) - s.Messages.NumPending(matcher, x.Seq+1))
	if x.Messages > maxUnhandledRecords {
		s.recordRemovedRange(x, cause)
	}
}

// recordRemovedRange records the loss of messages that x does not name. Its subject is a filter, by default the
// stream's.
func (s *Stream) recordRemovedRange(x drops.Record, cause api.RemovalCause) {
	c, all := s.Config(), ">"
	if len(c.Subjects) == 1 && len(c.Sources) == 0 && c.SubjectTransform == nil {
		all = c.Subjects[0]
	}
	x.Subject = cmp.Or(x.Subject, all)
	x.Stream = s.Name
	x.IsInMemory = c.Storage == api.MemoryStorage
	s.describeLoss(&x, x.Consumer, cause)
	s.recordEnd([]byte(s.Name), drops.Removed, 0, func() drops.Record { return x })
}

// recordDelete precedes the deletion of a message. Nothing may be kept of one that is erased.
func (s *Stream) recordDelete(seq uint64, erase bool) {
	var m store.Record
	if (len(s.consumers) == 0 && !s.isJobQueue()) || s.isForMQTT() || s.Messages.Load(seq, &m) != nil {
		return
	}
	behind, _ := s.listBehind(string(m.Subject))
	if !erase {
		s.recordRemovalOf(&m, behind, api.RemovedByDelete)
	} else if name, isLost := s.findLoser(&m, behind); isLost {
		s.recordRemovedRange(drops.Record{FirstSeq: seq, Seq: seq, Consumer: name}, api.RemovedByDelete)
		if hasTraceID(m.Header) {
			s.recordUnlisted()
		}
	}
}

// listBehind returns the consumers that may have yet to handle messages that match filter, the furthest behind first,
// and a sequence below which none has.
func (s *Stream) listBehind(filter string) (behind []*consumer.Consumer, first uint64) {
	s.anyConsumerOfSubject([]byte(filter), func(c *consumer.Consumer) bool {
		if c.FirstUnhandledSeq() <= s.lastSeq && c.FiltersOverlap(filter) && s.losesByRequest(c) {
			behind = append(behind, c)
		}
		return false
	})
	if len(behind) == 0 {
		return nil, math.MaxUint64
	}
	slices.SortFunc(behind, func(a, b *consumer.Consumer) int {
		return cmp.Or(cmp.Compare(a.FirstUnhandledSeq(), b.FirstUnhandledSeq()), cmp.Compare(a.Name(), b.Name()))
	})
	return behind, behind[0].FirstUnhandledSeq()
}

// recordRemovalOf records that a request is about to remove m, and reports whether that is a loss.
func (s *Stream) recordRemovalOf(m *store.Record, behind []*consumer.Consumer, cause api.RemovalCause) (isLost bool) {
	name, isLost := s.findLoser(m, behind)
	if !isLost {
		return false
	}
	// The record of a memory stream ends with the server. A search suspects that only while the stream exists.
	isVolatile := cause == api.RemovedWithStream && s.Config().Storage == api.MemoryStorage && hasTraceID(m.Header)
	if !s.recordUnhandled(drops.Removed, m, name, cause) || isVolatile {
		s.recordUnlistedFrom(m.Seq)
	}
	return true
}

// findLoser returns one of the consumers behind that has yet to handle m. The name is empty for a job that has none.
// If they are too many to ask, the history learns that it may lack a loss.
func (s *Stream) findLoser(m *store.Record, behind []*consumer.Consumer) (name string, isLost bool) {
	for _, c := range behind[:min(len(behind), maxUnhandledPerSet)] {
		if c.HasYetToHandle(m.Seq, m.Subject) {
			return c.Name(), true
		}
	}
	if len(behind) > maxUnhandledPerSet && hasTraceID(m.Header) {
		s.recordUnlisted()
	}
	return "", s.isJobQueue() && !s.consumersByFilter.HasInterest(m.Subject) && !headers.IsDeleteMarker(m.Header)
}

func (s *Stream) losesByRequest(c *consumer.Consumer) bool {
	return !c.Config().Direct && !s.remover.needsOnlyLatestValues(c.Name())
}

// recordNarrowing follows an update of c, which had the filters old and had yet to handle messages from first on. What
// only those filters match is left unhandled.
func (s *Stream) recordNarrowing(c *consumer.Consumer, old []string, first uint64) {
	filters := subject.NewList(c.Filters())
	isNarrowed := slices.ContainsFunc(old, func(f string) bool { return !filters.Covers(f) })
	if isNarrowed && s.Config().Retention != api.WorkQueueRetention && s.losesByRequest(c) {
		s.recordUnlistedFrom(first)
	}
}

// ResetConsumer is Consumer.Reset, and tells the history if that leaves messages unhandled.
func (s *Stream) ResetConsumer(c *consumer.Consumer, seq uint64) (uint64, *api.Error) {
	first := c.FirstUnhandledSeq()
	seq, err := c.Reset(seq)
	if err == nil && seq > first && s.losesByRequest(c) && !c.IsOrdered() && !consumer.IsForMirrorOrSource(c.Config()) {
		s.recordUnlistedFrom(first)
	}
	return seq, err
}

// readUnhandled passes the matching messages from first to just before end to visit, which reports whether it has
// made a record. It returns the sequence at which a limit or an error has stopped it, or 0.
func (s *Stream) readUnhandled(matcher *store.Filter, first, end uint64, visit func(*store.Record) bool) (rest uint64) {
	if first >= end {
		return 0
	}
	if s.isSearchLong(matcher) {
		return first
	}
	var m store.Record
	var numRecords, size int
	for numRead := 0; first < end; numRead++ {
		seq, err := s.Messages.Next(matcher, first, &m)
		switch {
		case errors.Is(err, store.ErrNotFound), seq >= end:
			return 0
		case err != nil, numRead == maxUnhandledReads, numRecords == maxUnhandledRecords, size > stepBytes:
			return first
		}
		if visit(&m) {
			numRecords++
		}
		size += len(m.Header) + len(m.Payload)
		first = seq + 1
	}
	return 0
}

// recordUnhandled reports whether the history has taken the record.
func (s *Stream) recordUnhandled(r drops.Reason, m *store.Record, name string, cause api.RemovalCause) bool {
	return s.recordEnd([]byte(s.Name), r, 0, func() drops.Record {
		x := s.describeDrop(&event.Drop{Subject: m.Subject, Header: m.Header, Seq: m.Seq})
		s.describeLoss(&x, name, cause)
		return x
	})
}

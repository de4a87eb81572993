package stream

import (
	"errors"
	"math"

	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// A message may be removed while consumers wait for its acknowledgement. Those consumers must be notified, or the
// message would keep counting against their max_ack_pending. [J-42]

// isRemoved reports whether a message was removed.
func (s *Stream) isRemoved(seq uint64) bool {
	err := s.Messages.Load(seq, &s.scratch)
	return errors.Is(err, store.ErrDeleted) || errors.Is(err, store.ErrNotFound)
}

// mustNotifyOfRemovals reports whether any consumer must be notified when an individual message is removed.
func (s *Stream) mustNotifyOfRemovals() bool {
	return s.anyConsumer((*consumer.Consumer).NeedsRemovalNotifications)
}

// findSubjectLimitEvictions returns the sequences of the messages that the per-subject limit may remove when recs are
// appended. It must be called before the append, because those messages cannot be identified afterwards. It returns nil
// if no consumer tracks removals.
func (s *Stream) findSubjectLimitEvictions(recs []store.Record) (list []uint64) {
	limit := s.Config().MaxMsgsPerSubject
	if limit <= 0 || !s.mustNotifyOfRemovals() {
		return nil
	}
	added := make(map[string]int64)
	for i := range recs {
		added[string(recs[i].Subject)]++
	}
	for subj, n := range added {
		have := s.Messages.SubjectState(subj)
		seq := have.First
		for n = min(int64(have.Messages)+n-limit, int64(have.Messages)); n > 0; n-- {
			list = append(list, seq)
			if n == 1 {
				break
			}
			var err error
			if seq, err = s.Messages.Next(store.NewFilter(subj), seq+1, &s.scratch); err != nil {
				break
			}
		}
	}
	return list
}

// notifyRemovedByAppend tells the consumers which messages were removed when recs were appended. An append removes messages
// through the stream's limits or through a rollup. A rollup is reported as a purge.
func (s *Stream) notifyRemovedByAppend(before store.State, recs []store.Record, displaced []uint64) {
	for i := range recs {
		switch r := &recs[i]; {
		case r.Err != nil:
		case r.Rollup == store.RollupSubject:
			s.notifyPurged(&store.Purge{Filter: string(r.Subject)})
		case r.Rollup == store.RollupAll:
			s.notifyPurged(&store.Purge{})
		}
	}
	for _, seq := range displaced {
		if s.isRemoved(seq) {
			s.notifyRemoved(seq)
		}
	}
	first := s.Messages.State().FirstSeq
	if first <= before.FirstSeq || !s.mustNotifyOfRemovals() {
		return
	}
	for _, c := range s.SortedConsumers() {
		for _, seq := range c.UnackedSeqs(first) {
			c.UpdateAfterRemoval(seq)
		}
	}
}

// notifyLimitsChanged updates the consumers after the stream's limits have changed, because the new limits may have removed
// any message.
func (s *Stream) notifyLimitsChanged() {
	for _, c := range s.SortedConsumers() {
		c.SkipDeletedMessages()
		for _, seq := range c.UnackedSeqs(math.MaxUint64) {
			if s.isRemoved(seq) {
				c.UpdateAfterRemoval(seq)
			}
		}
	}
}

// notifyRemoved tells the consumers that a message was removed, because they may be waiting for its acknowledgement.
func (s *Stream) notifyRemoved(seq uint64) {
	if !s.mustNotifyOfRemovals() {
		return
	}
	for _, c := range s.SortedConsumers() {
		c.UpdateAfterRemoval(seq)
	}
}

// notifyPurged tells the consumers about a purge. They advance to the first remaining message, even if the purge
// removed nothing. [jetstream-api.md 6.3]
func (s *Stream) notifyPurged(p *store.Purge) {
	after := s.Messages.State()
	left := after.FirstSeq // sequence of the first matching message that the purge has left
	if p.Filter != "" {
		if seq, err := s.Messages.Next(store.NewFilter(p.Filter), after.FirstSeq, &s.scratch); err == nil {
			left = seq
		} else if errors.Is(err, store.ErrNotFound) {
			left = after.LastSeq + 1
		}
	}
	for _, c := range s.SortedConsumers() {
		c.UpdateAfterPurge(p.Filter, left, after.FirstSeq)
	}
}

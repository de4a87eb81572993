package stream

import (
	"cmp"
	"errors"
	"strings"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// Reconfigure applies a new configuration. Call it on the stream's goroutine.
func (s *Stream) Reconfigure(next *api.StreamConfig) *api.Error {
	old := s.Config()
	if err := cmp.Or(s.checkConsumerLimits(next.ConsumerLimits), s.checkDeliverSubjects(next)); err != nil {
		return err
	}
	if err := s.configure(next); err != nil {
		return api.ErrStreamUpdate.With(err)
	}
	if s.isReplicated() {
		s.metadataChanges = append(s.metadataChanges, metadataChange{Kind: metadataConfig, Config: next})
	}
	for _, c := range s.consumers {
		s.logFailure(c.ClampReplicas(next))
	}
	if err := s.remover.updateLimits(old); err != nil {
		return api.ErrStreamUpdate.With(err)
	}
	if next.Retention == api.InterestRetention && old.Retention != next.Retention {
		s.remover.removeConsumedMessages()
	}
	s.openDuplicateWindow(old)
	s.expirer.catchUp()
	s.batcher.reconfigure(next)
	s.scheduler.reconfigure(old)
	return nil
}

// checkConsumerLimits returns an error if any consumer's settings exceed the new consumer limits l. The error names
// those consumers. A setting that a consumer leaves unset is not a violation, because the new limits would allow that
// consumer to be created.
func (s *Stream) checkConsumerLimits(l api.StreamConsumerLimits) *api.Error {
	if l.MaxAckPending <= 0 && l.InactiveThreshold <= 0 {
		return nil
	}
	var names []string
	for _, c := range s.visibleConsumers {
		acks := l.MaxAckPending > 0 && c.Config().AckPolicy != api.AckNone && c.Config().MaxAckPending > l.MaxAckPending
		if acks || (l.InactiveThreshold > 0 && c.Config().InactiveThreshold > l.InactiveThreshold) {
			names = append(names, c.Name())
		}
	}
	if len(names) == 0 {
		return nil
	}
	return api.ErrStreamUpdate.With("change to limits violates consumers: " + strings.Join(names, ", "))
}

// checkDeliverSubjects returns an error if the stream would begin to store what its own push consumers deliver, which
// would never end. The error names those consumers. [J-12]
func (s *Stream) checkDeliverSubjects(next *api.StreamConfig) *api.Error {
	var names []string
	for _, c := range s.visibleConsumers {
		if to := c.Config().DeliverSubject; to != "" && next.Captures(to) && !s.Config().Captures(to) {
			names = append(names, c.Name())
		}
	}
	if len(names) == 0 {
		return nil
	}
	return api.ErrStreamUpdate.With("change to subjects forms a cycle with the deliver subject of consumers: " + strings.Join(names, ", "))
}

// DeleteMsg removes one message.
func (s *Stream) DeleteMsg(seq uint64, erase bool) *api.Error {
	if seq > s.Messages.State().LastSeq {
		return api.ErrStreamMsgDeleteFailed.With("stream store EOF")
	}
	traced := s.loadIfTraced(seq)
	if erase {
		s.eraseTraces(seq)
	}
	s.recordDelete(seq, erase)
	found, err := s.remover.storeForRemoval(store.CauseDelete).Remove(seq, erase)
	if found && traced != nil {
		s.reportRemoval(seq, store.CauseDelete, traced)
	}
	s.remover.notifyRemoved()
	if err != nil && !errors.Is(err, store.ErrNotFound) && !errors.Is(err, store.ErrDeleted) {
		return api.ErrStreamMsgDeleteFailed.With(err)
	}
	if !found {
		return api.ErrSequenceNotFound.With(seq)
	}
	if erase && s.Replicated {
		s.recordErasureAfterCommit(seq)
	}
	return nil
}

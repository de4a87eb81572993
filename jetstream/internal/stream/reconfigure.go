package stream

import (
	"errors"
	"slices"
	"strings"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// Reconfigure applies a new configuration. Call it on the stream's goroutine.
func (s *Stream) Reconfigure(next *api.StreamConfig) *api.Error {
	old := s.Config()
	if err := s.checkConsumerLimits(next.ConsumerLimits); err != nil {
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
	before := s.Messages.State()
	if err := s.storeForWrite().SetLimits(layout.LimitsOf(next)); err != nil {
		return api.ErrStreamUpdate.With(err)
	}
	s.onMessagesRemoved(before)
	s.notifyLimitsChanged()
	if next.Retention == api.InterestRetention && old.Retention != next.Retention {
		s.removeConsumed()
	}
	s.expireMessages()
	s.reconfigureBatches(next)
	return nil
}

// Resubscribe updates the subscriptions to match the configuration.
func (s *Stream) Resubscribe() error {
	old := s.TakeSubscriptions()
	if err := s.Serve(old...); err != nil {
		return err
	}
	for _, sub := range old {
		if !slices.Contains(s.subs, sub) {
			s.Env.Account.RemoveHandler(sub)
		}
	}
	return nil
}

// checkConsumerLimits returns an error if any consumer's settings exceed the new consumer limits l. The error names
// those consumers. A setting that a consumer leaves unset is not a violation, because the new limits would allow that
// consumer to be created.
func (s *Stream) checkConsumerLimits(l api.StreamConsumerLimits) *api.Error {
	var names []string
	for _, c := range s.VisibleConsumers() {
		acks := l.MaxAckPending > 0 && c.Config().AckPolicy != api.AckNone && c.Config().MaxAckPending > l.MaxAckPending
		if acks || l.InactiveThreshold > 0 && c.Config().InactiveThreshold > l.InactiveThreshold {
			names = append(names, c.Name())
		}
	}
	if len(names) == 0 {
		return nil
	}
	return api.ErrStreamUpdate.With("change to limits violates consumers: " + strings.Join(names, ", "))
}

// DeleteMsg removes one message.
func (s *Stream) DeleteMsg(seq uint64, erase bool) *api.Error {
	if seq > s.Messages.State().LastSeq {
		return api.ErrStreamMsgDeleteFailed.With("stream store EOF")
	}
	s.TraceMessageAtSeq(events.Delete, seq, "", 0)
	before := s.Messages.State()
	found, err := s.storeForWrite().Remove(seq, erase)
	if err != nil && !errors.Is(err, store.ErrNotFound) && !errors.Is(err, store.ErrDeleted) {
		return api.ErrStreamMsgDeleteFailed.With(err)
	}
	if !found {
		return api.ErrSequenceNotFound.With(seq)
	}
	if erase && s.Replicated {
		s.recordErasureAfterCommit()
	}
	s.onMessagesRemoved(before)
	s.notifyRemoved(seq)
	return nil
}

// Purge runs a purge request and returns the number of messages removed. Call it on the stream's goroutine.
func (s *Stream) Purge(p store.Purge) (purged uint64, err error) {
	purged, err = s.storeForWrite().Purge(p)
	// If the purge's sequence is beyond the end of the stream, the next message gets that sequence, as on nats-server.
	if p.Filter == "" && p.Seq > s.lastSeq+1 && s.Config().Mirror == nil {
		s.skipTo(p.Seq)
		s.lastSeq = p.Seq - 1
	}
	s.notifyPurged(&p)
	return purged, err
}

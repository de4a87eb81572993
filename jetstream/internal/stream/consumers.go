package stream

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/nats-io/nuid"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// This file implements consumer.Stream and manages a stream's consumers.

// AddConsumer creates a consumer. Call it on the stream's goroutine.
func (s *Stream) AddConsumer(name string, cfg *api.ConsumerConfig) (*consumer.Consumer, error) {
	c, err := consumer.New(s, &s.consumerEnv, name, cfg)
	if err != nil {
		return nil, err
	}
	return c, s.registerConsumer(c)
}

// registerConsumer adds a started consumer to the stream.
func (s *Stream) registerConsumer(c *consumer.Consumer) error {
	s.consumers[c.Name()] = c
	if err := s.addFilters(c); err != nil {
		return err
	}
	if !c.Config().Direct {
		s.numVisibleConsumers.Add(1)
	}
	if c.Config().Sourcing {
		s.numSourcing++
	}
	return nil
}

// addFilters adds a consumer's filter subjects to the stream's index of consumers by subject.
func (s *Stream) addFilters(c *consumer.Consumer) error {
	for _, f := range c.Filters() {
		if err := s.consumersByFilter.Insert(f, "", c); err != nil {
			return err
		}
	}
	return nil
}

func (s *Stream) removeFilters(c *consumer.Consumer, filters []string) {
	for _, f := range filters {
		s.consumersByFilter.Remove(f, "", c)
	}
}

// UpdateConsumer replaces the configuration of a consumer.
func (s *Stream) UpdateConsumer(c *consumer.Consumer, next *api.ConsumerConfig) *api.Error {
	old := c.Filters()
	if err := c.Update(next); err != nil {
		return err
	}
	s.removeFilters(c, old)
	if err := s.addFilters(c); err != nil {
		return api.ErrConsumerCreate.With(err)
	}
	return nil
}

// RemoveConsumer closes a consumer and removes it from the stream. If deleteState is true, it also removes the
// consumer's stored state; the caller must then have called Consumer.RemoveMeta first.
func (s *Stream) RemoveConsumer(c *consumer.Consumer, deleteState bool) {
	if !c.Close() {
		return
	}
	delete(s.consumers, c.Name())
	delete(s.awaitingCommit, c)
	s.removeFilters(c, c.Filters())
	if !c.Config().Direct {
		s.numVisibleConsumers.Add(-1)
	}
	if c.Config().Sourcing {
		s.numSourcing--
	}
	if !deleteState {
		return
	}
	if !c.IsVolatile() {
		s.removeStoredState(c.Name())
		s.deletedConsumers.Add(c.Name())
		s.mustCommit = true
	}
	if c.Config().Sourcing {
		s.removeMsgsKeptForSourcing(c.Filters())
	} else {
		s.RemoveUnneededMessages(c.Filters())
	}
}

// DeleteConsumer implements consumer.Stream: it deletes a consumer and publishes the advisory.
func (s *Stream) DeleteConsumer(c *consumer.Consumer) error {
	if err := c.RemoveMeta(); err != nil {
		return err
	}
	c.PublishActionAdvisory("DELETED", "delete")
	s.RemoveConsumer(c, true)
	return nil
}

// UndoAddConsumer removes a consumer whose creation could not be committed. It does so even if the consumer's metadata
// file cannot be removed.
func (s *Stream) UndoAddConsumer(c *consumer.Consumer) error {
	var kept error
	failed := s.Call(func() { kept = c.RemoveMeta(); s.RemoveConsumer(c, true) })
	return errors.Join(kept, failed)
}

// DeleteConsumers deletes all consumers of a stream that is being deleted.
func (s *Stream) DeleteConsumers() {
	s.deleting = true
	for _, c := range s.SortedConsumers() {
		c.PublishActionAdvisory("DELETED", "delete")
		// The consumer's files are removed later, atomically with the stream's directory. [J-73]
		s.RemoveConsumer(c, false)
	}
}

// SortedConsumers returns the consumers sorted by name.
func (s *Stream) SortedConsumers() []*consumer.Consumer {
	return slices.SortedFunc(maps.Values(s.consumers), func(a, b *consumer.Consumer) int { return cmp.Compare(a.Name(), b.Name()) })
}

// ConsumerBacklog returns the total number of messages that the consumers have yet to deliver or to get acknowledged.
// It leaves out direct consumers, which feed other streams. Call it on the stream's goroutine.
func (s *Stream) ConsumerBacklog() (waiting uint64) {
	for _, c := range s.consumers {
		if !c.Config().Direct {
			waiting += c.Backlog()
		}
	}
	return waiting
}

// Propose implements consumer.Stream.
func (s *Stream) Propose(state store.Consumer, ch consumer.StateChange) (count uint64) {
	s.storeForWrite()
	return ch.Apply(state)
}

// ConfirmAck implements consumer.Stream.
func (s *Stream) ConfirmAck(reply []byte) {
	s.mustCommit = true
	s.effects = append(s.effects, postCommitEffect{kind: effectEmpty, reply: reply})
}

// LastSeq implements consumer.Stream.
func (s *Stream) LastSeq() uint64 { return s.lastSeq }

// LastCommittedSeq implements consumer.Stream.
func (s *Stream) LastCommittedSeq() uint64 { return s.lastCommittedSeq }

// WakeConsumerAfterCommit implements consumer.Stream.
func (s *Stream) WakeConsumerAfterCommit(c *consumer.Consumer) {
	if s.awaitingCommit == nil {
		s.awaitingCommit = make(map[*consumer.Consumer]struct{})
	}
	s.awaitingCommit[c] = struct{}{}
}

// EnqueueForConsumer implements consumer.Stream.
func (s *Stream) EnqueueForConsumer(c *consumer.Consumer, kind consumer.MessageKind, p *core.Publisher, m *core.Msg) bool {
	it := inboxItem{kind: itemConsumer, consumer: c, messageKind: kind, subject: m.Subject, reply: m.Reply, header: m.Header(), payload: m.Payload()}
	return s.inbox.enqueue(it, p.DeferWorkForClient(s))
}

// Enqueue implements consumer.Stream.
func (s *Stream) Enqueue(fn func()) { s.inbox.push(inboxItem{kind: itemCall, call: fn}) }

// onMessagesAppended updates the consumers' counts of pending messages after an append, and wakes the consumers.
func (s *Stream) onMessagesAppended(before store.State, recs []store.Record) {
	after := s.Messages.State()
	stored := uint64(0)
	for i := range recs {
		if recs[i].Err == nil {
			stored++
		}
	}
	if stored == 0 {
		return
	}
	removed := before.Messages + stored - after.Messages
	s.countEvicted(recs)
	limit := uint64(max(s.Config().MaxMsgsPerSubject, 0))
	// The limits may have removed some of the new messages too. That is possible if more messages were removed than the
	// stream had before, or if more were appended than the per-subject limit allows.
	some := removed > before.Messages || limit > 0 && stored > limit
	affected, early := s.consumers, false
	if removed == 0 && s.hasManyConsumers() {
		affected = s.findMatchingConsumers(recs)
	}
	for _, c := range affected {
		c.UpdatePendingAfterAppend(recs, before.LastSeq, removed, some)
		s.WakeConsumer(c)
		early = early || c.NextSeq() > before.LastSeq+1
	}
	if early {
		s.removeBeforeConsumerStart(recs)
	}
	s.setExpiryTimer()
}

// hasManyConsumers reports whether looking a subject up in consumersByFilter is cheaper than asking each consumer. The
// lookup may allocate, so streams with few consumers avoid it.
func (s *Stream) hasManyConsumers() bool { return len(s.consumers) > 128 }

// findMatchingConsumers returns the consumers whose filters match the subject of any record in recs, keyed by name. If
// many match, it returns all consumers instead, because visiting them all is cheaper than collecting the matches.
func (s *Stream) findMatchingConsumers(recs []store.Record) map[string]*consumer.Consumer {
	found, numMatches := make(map[string]*consumer.Consumer), 0
	for i := range recs {
		matching := s.consumersByFilter.Match(recs[i].Subject).Plain
		if numMatches += len(matching); numMatches > len(s.consumers)/4 || !subject.ValidLiteral(recs[i].Subject) {
			return s.consumers
		}
		for _, c := range matching {
			found[c.Name()] = c
		}
	}
	return found
}

// onMessagesRemoved invalidates the consumers' counts of pending messages if messages were removed. The before argument
// is the store's state before the removal.
func (s *Stream) onMessagesRemoved(before store.State) {
	if s.Messages.State().Messages == before.Messages {
		return
	}
	for _, c := range s.consumers {
		c.InvalidatePendingCount()
	}
}

// EndPullsForShutdown ends all waiting pull requests with the status "409 Server Shutdown". [J-48]
func (s *Stream) EndPullsForShutdown() {
	s.logFailure(s.Inspect(func() {
		for _, c := range s.consumers {
			c.EndWaitingPulls("409 Server Shutdown", true)
		}
	}))
}

// UnusedConsumerName returns a random consumer name that is not in use.
func (s *Stream) UnusedConsumerName() string {
	for {
		id := nuid.Next()
		if name := id[len(id)-8:]; s.consumers[name] == nil {
			return name
		}
	}
}

// VisibleConsumers returns the consumers that are visible to users: all but the direct consumers, which feed other
// streams.
func (s *Stream) VisibleConsumers() []*consumer.Consumer {
	return slices.DeleteFunc(s.SortedConsumers(), func(c *consumer.Consumer) bool { return c.Config().Direct })
}

// Consumer returns the named consumer, or nil if there is none.
func (s *Stream) Consumer(name string) *consumer.Consumer { return s.consumers[name] }

// ConsumerOfflineReason returns the error text for a consumer that could not be opened, or "" if the named consumer is not
// offline.
func (s *Stream) ConsumerOfflineReason(name string) string {
	return s.offlineReasons[layout.FileName(name)]
}

// NumVisibleConsumers returns the number of consumers that are visible to users. Any goroutine may call it.
func (s *Stream) NumVisibleConsumers() int { return int(s.numVisibleConsumers.Load()) }

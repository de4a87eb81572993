package stream

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/nats-io/nuid"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// This file implements consumer.Stream and manages a stream's consumers.

// AddConsumer creates a consumer. Call it on the stream's goroutine. The write of the consumer's metadata may still
// fail at the end of the turn; see StagedConsumer.
func (s *Stream) AddConsumer(name string, cfg *api.ConsumerConfig) (*consumer.Consumer, error) {
	return s.AddPreparedConsumer(name, cfg, consumer.Preparation{})
}

// AddPreparedConsumer is like AddConsumer, but uses the result of PrepareConsumer.
func (s *Stream) AddPreparedConsumer(name string, cfg *api.ConsumerConfig, p consumer.Preparation) (*consumer.Consumer, error) {
	s.FinishRemovals()
	s.consumerFiles.isAdding = true
	c, err := consumer.New(s, &s.consumerEnv, name, cfg, p)
	s.consumerFiles.isAdding = false
	if err != nil {
		return nil, err
	}
	s.recordGap(c)
	return c, s.registerConsumer(c)
}

// registerConsumer adds a started consumer to the stream.
func (s *Stream) registerConsumer(c *consumer.Consumer) error {
	s.consumers[c.Name()] = c
	s.updateConsumerCount()
	s.remover.inherited.add(c)
	if !c.Config().Direct {
		s.addVisibleConsumer(c)
	}
	if err := s.addFilters(c); err != nil {
		return err
	}
	if c.Config().Sourcing {
		s.numSourcing++
	}
	return nil
}

// updateConsumerCount passes the number of consumers to the parts whose work or memory it limits.
func (s *Stream) updateConsumerCount() {
	n := len(s.consumers)
	s.remover.list.Enabled = n > 0 || s.isJobQueue()
	s.remover.list.NumConsumers = n
	s.consumerEnv.NumConsumers = n
}

// addFilters adds a consumer's filter subjects to the stream's indexes of consumers by subject.
func (s *Stream) addFilters(c *consumer.Consumer) error {
	s.remover.filterGroups = nil
	if s.Config().Retention == api.WorkQueueRetention { // which no update can change
		s.workQueueFilters.Set(c.Name(), c.Filters())
	} else if s.purgeFilters != nil {
		s.purgeFilters.Set(c.Name(), c.Filters())
	}
	for _, f := range c.Filters() {
		if err := s.consumersByFilter.Insert(f, "", c); err != nil {
			return err
		}
	}
	return nil
}

func (s *Stream) removeFilters(c *consumer.Consumer, filters []string) {
	s.remover.filterGroups = nil
	for _, f := range filters {
		s.consumersByFilter.Remove(f, "", c)
	}
	if s.purgeFilters != nil {
		s.purgeFilters.Set(c.Name(), nil)
	}
}

// overlapIndex returns the index of the consumers' filters, by consumer name. Unless the stream is a work queue, the
// first call builds it, because it makes adding a consumer dearer and few streams need it.
func (s *Stream) overlapIndex() *subject.Index {
	if s.Config().Retention == api.WorkQueueRetention {
		return &s.workQueueFilters
	}
	if s.purgeFilters == nil {
		s.purgeFilters = subject.NewIndex(func(yield func(string, []string) bool) {
			for name, c := range s.consumers {
				if !yield(name, c.Filters()) {
					return
				}
			}
		})
	}
	return s.purgeFilters
}

// FindCompetingConsumer returns a consumer of a work queue that would get some of the same messages as one with the
// configuration cfg, or nil if there is none. It ignores the consumers that feed a mirror or source.
//
// If cfg is meant for the existing consumer updated, only the filters that add subjects to it count. Consumers that
// overlap already can thus be updated, and be separated one at a time.
func (s *Stream) FindCompetingConsumer(updated *consumer.Consumer, cfg *api.ConsumerConfig) *consumer.Consumer {
	filters := cfg.Filters()
	if len(filters) == 0 {
		filters = []string{">"}
	}
	var old subject.List
	if updated != nil {
		old = subject.NewList(updated.Filters())
	}
	for _, f := range filters {
		if old.Covers(f) {
			continue
		}
		for name := range s.workQueueFilters.Overlapping(f) {
			if c := s.consumers[name]; c != updated && !consumer.IsForMirrorOrSource(c.Config()) {
				return c
			}
		}
	}
	return nil
}

func (s *Stream) findVisibleConsumer(name string) (at int, found bool) {
	return slices.BinarySearchFunc(s.visibleConsumers, name, func(c *consumer.Consumer, name string) int { return cmp.Compare(c.Name(), name) })
}

func (s *Stream) addVisibleConsumer(c *consumer.Consumer) {
	if at, found := s.findVisibleConsumer(c.Name()); found {
		s.visibleConsumers[at] = c
	} else {
		s.visibleConsumers = slices.Insert(s.visibleConsumers, at, c)
	}
	s.numVisibleConsumers.Store(int64(len(s.visibleConsumers)))
}

func (s *Stream) removeVisibleConsumer(c *consumer.Consumer) {
	if at, found := s.findVisibleConsumer(c.Name()); found {
		s.visibleConsumers = slices.Delete(s.visibleConsumers, at, at+1)
	}
	s.numVisibleConsumers.Store(int64(len(s.visibleConsumers)))
}

// UpdateConsumer replaces the configuration of a consumer.
func (s *Stream) UpdateConsumer(c *consumer.Consumer, next *api.ConsumerConfig) *api.Error {
	old, firstUnhandled := c.Filters(), c.FirstUnhandledSeq()
	if err := c.Update(next); err != nil {
		return err
	}
	if firstUnhandled <= s.lastSeq {
		s.recordNarrowing(c, old, firstUnhandled)
	}
	if !slices.Equal(old, c.Filters()) {
		s.remover.inherited.add(c)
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
	delete(s.remover.inherited.lastSeqs, c)
	s.updateConsumerCount()
	s.removeFilters(c, c.Filters())
	if s.Config().Retention == api.WorkQueueRetention {
		s.workQueueFilters.Set(c.Name(), nil)
	}
	s.removeVisibleConsumer(c)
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
		s.remover.removeMsgsKeptForSourcing(c.Filters())
	} else {
		s.RemoveUnneededMessages(c, c.Filters())
	}
}

// DeleteConsumer implements consumer.Stream: it deletes a consumer and publishes the advisory.
func (s *Stream) DeleteConsumer(c *consumer.Consumer) error {
	if err := c.RemoveMeta(); err != nil {
		return err
	}
	c.PublishActionAdvisory("DELETED", "delete")
	s.recordDeletion(c)
	s.recordBacklog(c)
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
	s.recordOwnDeletion()
	s.deleting = true
	// Removing the consumers from these one at a time would move the rest each time.
	s.visibleConsumers = nil
	s.workQueueFilters = subject.Index{}
	s.purgeFilters = nil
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
	s.numStateChanges++
	if ch.Kind == consumer.Reset {
		s.numStateChanges += ch.State.NumPending() + len(ch.State.Redelivered) + ch.State.Marks.NumRanges()
	} else if ch.Kind == consumer.ChangeMarks {
		s.numStateChanges += 1 + ch.Marks.Marks.NumRanges() // a mark takes as many bytes as two other changes
	}
	s.mustCommit = s.mustCommit || !s.HasRoomForChanges()
	return ch.Apply(state)
}

// HasRoomForChanges implements consumer.Stream.
func (s *Stream) HasRoomForChanges() bool {
	return s.numStateChanges < cmp.Or(s.Env.maxStateChanges, maxStateChanges) || !s.isReplicated()
}

// RemoveInStepsIfMany implements consumer.Stream. [JC-191]
func (s *Stream) RemoveInStepsIfMany(by *consumer.Consumer, seqs store.SeqRange, n int) bool {
	if n <= stepMessages || !s.isReplicated() {
		return false
	}
	for _, filter := range by.Filters() {
		s.remover.startRemoval(&longRemoval{kind: removeUnneeded, filter: filter, nextSeq: seqs.First, endSeq: seqs.Last + 1})
	}
	return true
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

// EnqueueForConsumer implements consumer.Stream. If c is nil, the consumer and the kind are taken from the subject
// later.
func (s *Stream) EnqueueForConsumer(c *consumer.Consumer, kind consumer.MessageKind, p *core.Publisher, m *core.Msg) bool {
	if e := s.entrance; e.intake.IsLate(p, m) || !e.consumerIntake.Admit(p, m) {
		return false
	}
	it := inboxItem{kind: itemConsumer, consumer: c, messageKind: kind, subject: m.Subject, reply: m.Reply, header: m.Header(), payload: m.Payload()}
	it.arrived = mono.From(p.Now())
	it.serial = m.Serial()
	if areInboxesCrowded() && p.MayWait() {
		s.throttle(p, m.Size())
	}
	return s.inbox.enqueue(it, p.DeferWorkForClient(s))
}

// Enqueue implements consumer.Stream.
func (s *Stream) Enqueue(fn func()) { s.inbox.push(inboxItem{kind: itemCall, call: fn}) }

// onMessagesAppended updates and wakes the consumers after recs were passed to the store.
func (s *Stream) onMessagesAppended(recs []store.Record) {
	first := slices.IndexFunc(recs, func(r store.Record) bool { return r.Err == nil })
	if first < 0 {
		s.remover.notifyRemoved() // an append that fails may have removed messages before it failed
		return
	}
	affected, early := s.consumers, false
	if s.hasManyConsumers() {
		affected = s.findMatchingConsumers(recs)
	}
	for _, c := range affected {
		c.UpdatePendingAfterAppend(recs)
		s.WakeConsumer(c)
		early = early || c.NextSeq() > recs[first].Seq
	}
	if early {
		s.remover.removeBeforeConsumerStart(recs)
	}
	s.remover.notifyRemovedByAppend(recs)
	s.expirer.setMaxAgeTimer()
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
		numMatches += len(matching)
		if numMatches > len(s.consumers)/4 || !subject.ValidLiteral(recs[i].Subject) {
			return s.consumers
		}
		for _, c := range matching {
			found[c.Name()] = c
		}
	}
	return found
}

// EndPullsForShutdown ends all waiting pull requests, because the stream is about to be closed. [J-48]
func (s *Stream) EndPullsForShutdown() {
	s.logFailure(s.Inspect(func() {
		for _, c := range s.consumers {
			s.endPullsForShutdown(c)
		}
	}))
}

// endPullsForShutdown ends the pulls of c. After "409 Server Shutdown", a client pulls again only when it has
// reconnected or missed its heartbeats. In a cluster it may be connected to another server, so it gets the status after
// which it pulls at once. [JC-126]
func (s *Stream) endPullsForShutdown(c *consumer.Consumer) {
	if s.Env.Clustered {
		endPullsForLeaderChange(c)
	} else {
		c.EndWaitingPulls("409 Server Shutdown", true)
	}
}

// endPullsForLeaderChange unsubscribes c first, so that no server sends the clients' next pulls here.
func endPullsForLeaderChange(c *consumer.Consumer) {
	c.Unsubscribe()
	c.EndWaitingPulls(api.LeadershipChange, false)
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

// VisibleConsumers returns the consumers that are visible to users, sorted by name: all but the direct consumers, which
// feed other streams.
func (s *Stream) VisibleConsumers() []*consumer.Consumer { return slices.Clone(s.visibleConsumers) }

// VisibleConsumersInPage returns up to size of VisibleConsumers from offset on, and describes them in page.
func (s *Stream) VisibleConsumersInPage(page *api.Paged, offset, size int) []*consumer.Consumer {
	from, to := page.Cut(len(s.visibleConsumers), offset, size)
	return slices.Clone(s.visibleConsumers[from:to])
}

// Consumer returns the named consumer, or nil if there is none.
func (s *Stream) Consumer(name string) *consumer.Consumer { return s.consumers[name] }

// ConsumerOfflineReason returns the error text for a consumer that could not be opened, or "" if the named consumer is
// not offline.
func (s *Stream) ConsumerOfflineReason(name string) string {
	return s.offlineReasons[layout.FileName(name)]
}

// Latencies returns a copy of the stream's histograms, or nil if they are empty. Call it on the stream's goroutine.
func (s *Stream) Latencies() *api.StreamLatencies {
	if s.consumerEnv.Latencies == (api.StreamLatencies{}) {
		return nil
	}
	return new(s.consumerEnv.Latencies)
}

// NumVisibleConsumers returns the number of consumers that are visible to users. Any goroutine may call it.
func (s *Stream) NumVisibleConsumers() int { return int(s.numVisibleConsumers.Load()) }

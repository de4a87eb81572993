package file

import (
	"encoding/binary"
	"errors"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
)

// maxConsumerNameLen is the longest name a consumer may have. [jetstream-consumers.md 3]
const maxConsumerNameLen = 255

var errConsumerName = errors.New("consumer name must have 1 to 255 bytes")

// consumer is the state of one consumer and its changes since the last commit.
//
// The bodies of the consumer frames (KindConsumer, KindSnapshot, KindRemoveConsumer and KindConsumers) are:
//
//	consumer  | len 1 | name | delivered consumer seq | delivered stream seq | changes |
//	snapshot  | len 1 | name | whole state |
//	forget    | len 1 | name |
//	consumers | (empty) |
//
// The changes are encoded as described at store.ConsumerOp. Deliveries are relative to the two delivered sequences
// (uvarints) in the same frame, so a frame can be decoded even if the previous frame is damaged.
type consumer struct {
	s               *Store
	name            string
	state           store.ConsumerState
	deliveredBefore store.SeqPair // state.Delivered before the first staged change
	stagedChanges   []byte        // encoded as described at store.ConsumerOp
	acks            ackRun        // the latest acknowledgements in stagedChanges
	drop            ackRun        // the latest store.DropPending in stagedChanges
	removed         bool          // RemoveConsumer has deleted the consumer
}

// Name implements store.Consumer.
func (c *consumer) Name() string { return c.name }

// State implements store.Consumer.
func (c *consumer) State() *store.ConsumerState { return &c.state }

// Consumer implements store.Stream.
func (s *Store) Consumer(name string) (store.Consumer, error) {
	if name == "" || len(name) > maxConsumerNameLen {
		return nil, errConsumerName
	}
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if c := s.consumers.Get(name); c != nil {
		return c, nil
	}
	if err := s.ensureSpaceForFrame(batchReserveBytes); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &consumer{s: s, name: name}
	s.consumers.Put(name, c)
	s.finishFrame(c.state.AppendState(format.AppendConsumerName(s.beginFrame(format.KindSnapshot, 0), name)))
	return c, nil
}

// RemoveConsumer implements store.Stream.
func (s *Store) RemoveConsumer(name string) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.ensureSpaceForNonMessageFrame(); err != nil {
		return s.failBatch(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.consumers.Get(name)
	if c == nil {
		return store.ErrConsumer
	}
	c.removed, c.stagedChanges = true, nil
	s.consumers.Delete(name)
	s.finishFrame(format.AppendConsumerName(s.beginFrame(format.KindRemoveConsumer, 0), name))
	return nil
}

// NumConsumers implements store.IncrementalStream.
func (s *Store) NumConsumers() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.consumers.NumConsumers()
}

// HasConsumer implements store.IncrementalStream.
func (s *Store) HasConsumer(name string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.consumers.HasConsumer(name)
}

// stageChange calls fn, which changes the consumer's state, with the store's locks held. If the consumer was removed or
// the store is not writable, fn is not called; the next Commit reports the store's error.
func (c *consumer) stageChange(fn func()) {
	c.s.wmu.Lock()
	defer c.s.wmu.Unlock()
	if c.removed || c.s.checkWritable() != nil {
		return
	}
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	if len(c.stagedChanges) == 0 {
		c.deliveredBefore = c.state.Delivered
		c.acks, c.drop = ackRun{}, ackRun{}
		c.s.changedConsumers = append(c.s.changedConsumers, c)
	}
	fn()
}

// Deliver implements store.Consumer.
func (c *consumer) Deliver(d store.Delivery, noAck bool) {
	c.stageChange(func() { c.stagedChanges = c.state.AppendDeliver(c.stagedChanges, d, noAck) })
}

// Ack implements store.Consumer.
func (c *consumer) Ack(streamSeq uint64, all bool) (found bool) {
	c.stageChange(func() {
		oldest, start := c.oldestPending(), len(c.stagedChanges)
		c.stagedChanges, found = c.state.AppendAck(c.stagedChanges, streamSeq, all)
		if found && !all && oldest.StreamSeq == streamSeq {
			c.joinAck(oldest, start)
		}
	})
	return found
}

// GiveUp implements store.Consumer.
func (c *consumer) GiveUp(streamSeq uint64, keep bool) (found bool) {
	c.stageChange(func() { c.stagedChanges, found = c.state.AppendGiveUp(c.stagedChanges, streamSeq, keep) })
	return found
}

// Reset implements store.Consumer.
func (c *consumer) Reset(n store.ConsumerState) {
	c.stageChange(func() { c.stagedChanges = c.state.AppendReset(c.stagedChanges, n) })
}

// ChangeMarks implements store.MarkingConsumer.
func (c *consumer) ChangeMarks(ch store.MarkChange) {
	c.stageChange(func() {
		start := len(c.stagedChanges)
		if ch.Kind == store.DropPending && start > 0 && c.drop.end == start && c.drop.last.StreamSeq <= ch.Value { // this one includes that
			start = c.drop.start
		}
		c.stagedChanges = c.state.AppendMarkChange(c.stagedChanges[:start], &ch)
		if ch.Kind == store.DropPending {
			c.drop = ackRun{start: start, end: len(c.stagedChanges), last: store.Pending{StreamSeq: ch.Value}}
		}
	})
}

// stageConsumersLocked puts the changes of all consumers into the batch.
func (s *Store) stageConsumersLocked() {
	for _, c := range s.changedConsumers {
		if len(c.stagedChanges) == 0 || c.removed {
			continue
		}
		b := format.AppendConsumerName(s.beginFrame(format.KindConsumer, 0), c.name)
		b = binary.AppendUvarint(b, c.deliveredBefore.Consumer)
		b = binary.AppendUvarint(b, c.deliveredBefore.Stream)
		s.finishFrame(append(b, c.stagedChanges...))
		c.stagedChanges = c.stagedChanges[:0]
	}
	s.changedConsumers = s.changedConsumers[:0]
}

// maxSharedSnapshotBytes is the estimated size above which a leader's snapshot of the consumers is left out of its
// changes. They have to fit into a Raft entry, together with the largest message.
const maxSharedSnapshotBytes = 1 << 20

// snapshotConsumers stages the whole state of every consumer at the start of a new segment. The consumer records in
// older segments are then obsolete, and no longer prevent the deletion of those segments. With many consumers a
// snapshot is expensive. It is therefore skipped until the log has grown, since the previous snapshot, by four times
// the estimated size of a snapshot. REQUIRES: wmu, an empty active segment.
func (s *Store) snapshotConsumers() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	size := int64(0)
	for _, c := range s.consumers.All() {
		size += int64(40 + len(c.name) + 12*c.state.NumPending() + 4*len(c.state.Redelivered) + 4*c.state.Marks.NumRanges())
	}
	if s.consumerSnapshotSeg != 0 && 4*size > s.loggedSinceSnapshot {
		return nil
	}
	// The other replicas write snapshots of their own, so they need only the changes that this one includes.
	isLocal := s.opt.Replicated && size > maxSharedSnapshotBytes
	if isLocal {
		s.stageConsumersLocked()
	}
	start := s.active.end
	s.finishFrame(s.beginFrame(format.KindConsumers, 0))
	for _, name := range s.consumers.SortedNames() {
		c := s.consumers.Get(name)
		s.finishFrame(c.state.AppendState(format.AppendConsumerName(s.beginFrame(format.KindSnapshot, 0), name)))
		c.stagedChanges = c.stagedChanges[:0] // the snapshot includes these changes
	}
	if isLocal {
		s.active.localFrames = format.Span{Off: start, Size: s.active.end - start}
	}
	s.consumerSnapshotSeg, s.loggedSinceSnapshot = s.active.id, 0
	s.advanceFirstLiveSeqLocked(s.firstLiveSeq)
	return nil
}

// replayConsumer applies a consumer frame of kind k with the body b, and reports whether the body is valid.
func (s *Store) replayConsumer(k format.Kind, b []byte) bool {
	if k == format.KindConsumers {
		for name, c := range s.consumers.All() {
			c.state = store.ConsumerState{}
			s.consumers.Delete(name)
		}
		return true
	}
	name, rest, ok := format.CutConsumerName(b)
	if !ok {
		return false
	}
	if k == format.KindRemoveConsumer {
		s.consumers.Delete(name)
		return len(rest) == 0
	}
	c := s.consumers.Get(name)
	if c == nil {
		c = &consumer{s: s, name: name}
		s.consumers.Put(name, c)
	}
	if k == format.KindSnapshot {
		rest, err := c.state.Decode(rest)
		return err == nil && len(rest) == 0
	}
	v := store.Varints{Rest: rest}
	delivered := store.SeqPair{Consumer: v.Uint(), Stream: v.Uint()}
	if v.Bad {
		return false
	}
	c.state.Delivered = delivered
	return c.state.Replay(v.Rest) == nil
}

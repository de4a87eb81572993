package migrate

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
)

// copyConsumers copies the consumers and the positions of the stream's sources. It skips an unreadable consumer, and
// adds a warning to Result.Notes.
func (si *streamImport) copyConsumers() error {
	for i := range si.original.Consumers {
		from := &si.original.Consumers[i]
		if err := si.copyConsumer(from); err != nil {
			return fmt.Errorf("consumer %q: %w", from.Name, err)
		}
	}
	if err := si.copySourcePositions(); err != nil {
		return err
	}
	return si.store.Commit(0)
}

// copySourcePositions sets the positions from which the stream's sources resume.
func (si *streamImport) copySourcePositions() error {
	for _, cfg := range si.config.Sources {
		if err := si.resetConsumer(source.CursorName(cfg), si.checkpoint.Sources.resumeState(cfg)); err != nil {
			return err
		}
	}
	return nil
}

func (si *streamImport) copyConsumer(from *natsstore.Consumer) error {
	if from.Err != nil {
		si.original.Notes = append(si.original.Notes, fmt.Sprintf("consumer %q is left out: %v", from.Name, from.Err))
		return nil
	}
	cfg, err := parseConsumerConfig(from.Config, from.Name)
	if err != nil {
		si.original.Notes = append(si.original.Notes, fmt.Sprintf("consumer %q is left out: %v", from.Name, err))
		return nil
	}
	if from.StateErr != nil {
		si.original.Notes = append(si.original.Notes, fmt.Sprintf("consumer %q starts over, and may deliver messages again: %v", from.Name, from.StateErr))
	}
	meta := si.consumerMeta(from, cfg)
	state := convertConsumerState(si.store, from.State, &meta, si.checkpoint.Began)
	if err := si.resetConsumer(from.Name, state); err != nil {
		return err
	}
	text, err := json.Marshal(&meta)
	if err != nil {
		return err
	}
	record := layout.ConsumerRecord{Name: from.Name, Passing: layout.IsShortLived(cfg), Text: text}
	return record.Write(si.imp.FS, si.dir)
}

// consumerMeta returns a consumer's metadata: everything that midge stores besides its position.
func (si *streamImport) consumerMeta(from *natsstore.Consumer, cfg *api.ConsumerConfig) layout.ConsumerMeta {
	meta := layout.ConsumerMeta{Name: from.Name, Created: from.Created, Config: cfg}
	// nats-server loses the creation time of an ephemeral consumer when it restarts.
	if from.Created.Year() < 2 {
		meta.Created = si.original.Created
	}
	return meta
}

// convertConsumerState converts the state of a nats-server consumer to its initial state in the midge stream s. It also
// sets meta.Start and meta.Resume to match. If state is nil, the consumer starts according to its deliver policy.
func convertConsumerState(s store.Stream, state *store.ConsumerState, meta *layout.ConsumerMeta, now time.Time) store.ConsumerState {
	st, cfg := s.State(), meta.Config
	meta.Start = max(cfg.OptStartSeq, 1)
	if cfg.DeliverPolicy == api.DeliverLastPerSubject && (state == nil || state.Delivered.Consumer == 0) {
		meta.Resume = st.LastSeq
	}
	if state != nil {
		state = natsstore.TrimState(state, st.FirstSeq)
		restartAckWaitAtMaxDeliver(state, cfg.MaxDeliver, now)
		state.Clamp(max(st.LastSeq, meta.Start-1))
		return *state
	}
	switch cfg.DeliverPolicy {
	case api.DeliverNew:
		// Start at the first message after the consumer's creation, not at the current end of the stream.
		meta.Start = max(s.SeqByTime(meta.Created.UnixNano()), 1)
	case api.DeliverLast:
		meta.Start = max(st.LastSeq, 1)
	case api.DeliverByStartTime:
		if cfg.OptStartTime != nil {
			meta.Start = max(s.SeqByTime(cfg.OptStartTime.UnixNano()), 1)
		}
	}
	before := store.SeqPair{Stream: meta.Start - 1}
	return store.ConsumerState{Delivered: before, AckFloor: before}
}

// restartAckWaitAtMaxDeliver restarts the ack_wait of each pending message that has reached max_deliver. Old releases
// of nats-server keep such a message pending, so clients can still acknowledge it. midge gives up on the message when
// its ack_wait ends. Without a new ack_wait, that could happen right after the migration.
func restartAckWaitAtMaxDeliver(s *store.ConsumerState, maxDeliver int, now time.Time) {
	if maxDeliver <= 0 {
		return
	}
	var last []store.Pending
	s.EachPending(func(p store.Pending) bool {
		if max(s.Redelivered[p.StreamSeq], 1) >= uint64(maxDeliver) {
			last = append(last, p)
		}
		return true
	})
	delivered, floor := s.Delivered, s.AckFloor
	for _, p := range last {
		s.Deliver(store.Delivery{ConsumerSeq: p.ConsumerSeq, StreamSeq: p.StreamSeq, Time: now.UnixNano(), Count: s.Redelivered[p.StreamSeq]}, false)
	}
	s.Delivered, s.AckFloor = delivered, floor
}

func (si *streamImport) resetConsumer(name string, state store.ConsumerState) error {
	to, err := si.store.Consumer(name)
	if err != nil {
		return err
	}
	to.Reset(state)
	return nil
}

// verifyCopiedConsumers verifies that each consumer's state in the copy equals the state derived from the original.
func (si *streamImport) verifyCopiedConsumers() error {
	return si.eachConsumerState(func(name string, want store.ConsumerState) error {
		got, err := si.store.Consumer(name)
		if err == nil && !got.State().Equal(&want) {
			err = fmt.Errorf("consumer %q: %w", name, errCopyDiffers)
		}
		return err
	})
}

// eachConsumerState calls f with the name and the converted state of each consumer that can be migrated.
func (si *streamImport) eachConsumerState(f func(name string, state store.ConsumerState) error) error {
	for i := range si.original.Consumers {
		from := &si.original.Consumers[i]
		if from.Err != nil {
			continue
		}
		cfg, err := parseConsumerConfig(from.Config, from.Name)
		if err != nil {
			// This consumer was not migrated. Result.Notes already says so.
			continue
		}
		meta := si.consumerMeta(from, cfg)
		if err := f(from.Name, convertConsumerState(si.store, from.State, &meta, si.checkpoint.Began)); err != nil {
			return err
		}
	}
	return nil
}

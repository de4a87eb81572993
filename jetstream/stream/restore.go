package stream

import (
	"fmt"

	"github.com/midge-nats/midge/jetstream/consumer"
	"github.com/midge-nats/midge/jetstream/layout"
	"github.com/midge-nats/midge/jetstream/store"
)

// A stream is restored before its goroutine starts, while no other code can reach it. Its limits
// are lifted during the restore.

// uncommittedBytes is how much is restored between two commits.
const uncommittedBytes = 16 << 20

// BeginRestore lifts the limits of a stream that is to be restored.
func (s *Stream) BeginRestore() error {
	s.clock.Advance()
	return s.change().SetLimits(store.Limits{})
}

// StoreRestored stores a message under its own sequence.
func (s *Stream) StoreRestored(rec store.Record) error {
	recs := []store.Record{rec}
	_, err := s.change().Append(recs, false)
	if err == nil {
		err = recs[0].Err
	}
	if err != nil {
		return fmt.Errorf("message %d: %w", rec.Seq, err)
	}
	if s.Messages.State().Bytes-uint64(s.used.Load()) > uncommittedBytes {
		if err := s.commitChanges(); err != nil {
			return err
		}
		s.countUsage()
	}
	return nil
}

// RemoveRestored removes a restored message that the backup marks as deleted.
func (s *Stream) RemoveRestored(seq uint64) error {
	_, err := s.change().Remove(seq, false)
	return err
}

// EndRestored advances the stream to its original last sequence and reinstates its limits.
func (s *Stream) EndRestored(last uint64) error {
	if last > s.Messages.State().LastSeq {
		if err := s.change().Skip(last + 1); err != nil {
			return err
		}
	}
	if err := s.change().SetLimits(layout.LimitsOf(s.Config())); err != nil {
		return err
	}
	s.last = s.Messages.State().LastSeq
	s.lastAgreed = s.last
	return nil
}

// RestoreConsumer adds a consumer with a saved state.
func (s *Stream) RestoreConsumer(meta *layout.ConsumerMeta, st store.ConsumerState) error {
	st.Clamp(max(s.last, meta.Start-min(meta.Start, 1)))
	c, err := consumer.Restore(s, &s.consumerEnv, meta, st)
	if err != nil {
		return err
	}
	return s.register(c)
}

// CommitRestored makes durable what was restored.
func (s *Stream) CommitRestored() error {
	if err := s.commitChanges(); err != nil {
		return err
	}
	s.countUsage()
	return s.recoverDedupe(s.clock.Now())
}

// RestoreIDs takes over the message ids of a stream that has stopped.
func (s *Stream) RestoreIDs(from *Stream) { s.dedupe.RememberAll(from.dedupe.Rows()) }

package migrate

import (
	"errors"
	"fmt"

	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
)

// CopyStream copies the messages, message IDs, consumers and source positions of the stopped stream from into the new
// stream s.
func CopyStream(s, from *stream.Stream) error {
	if err := s.BeginRestore(); err != nil {
		return err
	}
	var rec store.Record
	for seq := uint64(1); ; seq = rec.Seq + 1 {
		at, err := from.Messages.Next(nil, seq, &rec)
		if errors.Is(err, store.ErrNotFound) {
			break
		}
		if err != nil {
			return fmt.Errorf("message %d: %w", at, err)
		}
		if err := s.StoreRestored(rec); err != nil {
			return err
		}
	}
	if err := s.EndRestore(from.Messages.State().LastSeq); err != nil {
		return err
	}
	for _, c := range from.VisibleConsumers() {
		if err := s.RestoreConsumer(c.Meta(), c.State().Clone()); err != nil {
			return err
		}
	}
	for _, name := range from.Messages.Consumers() {
		if !store.OfAnotherStream(name) {
			continue
		}
		was, err := from.Messages.Consumer(name)
		cursor, failed := s.Messages.Consumer(name)
		if err = errors.Join(err, failed); err != nil {
			return err
		}
		s.Propose(cursor, consumer.Change{Kind: consumer.Reset, State: new(was.State().Clone())})
	}
	if err := s.CommitRestore(); err != nil {
		return err
	}
	s.RestoreIDs(from)
	return nil
}

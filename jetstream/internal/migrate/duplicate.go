package migrate

import (
	"errors"
	"fmt"

	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
)

// CopyStream copies the messages, message IDs, consumers and source positions of the stopped stream src into the new
// stream dst.
func CopyStream(dst, src *stream.Stream) error {
	if err := dst.BeginRestore(); err != nil {
		return err
	}
	var rec store.Record
	for seq := uint64(1); ; seq = rec.Seq + 1 {
		at, err := src.Messages.Next(nil, seq, &rec)
		if errors.Is(err, store.ErrNotFound) {
			break
		}
		if err != nil {
			return fmt.Errorf("message %d: %w", at, err)
		}
		if err := dst.StoreRestoredMessage(rec); err != nil {
			return err
		}
	}
	if err := dst.EndRestore(src.Messages.State().LastSeq); err != nil {
		return err
	}
	for _, c := range src.VisibleConsumers() {
		if err := dst.RestoreConsumer(c.Meta(), c.State().Clone()); err != nil {
			return err
		}
	}
	for _, name := range src.Messages.Consumers() {
		if !store.IsSourceCursor(name) {
			continue
		}
		was, err := src.Messages.Consumer(name)
		cursor, failed := dst.Messages.Consumer(name)
		err = errors.Join(err, failed)
		if err != nil {
			return err
		}
		dst.Propose(cursor, consumer.StateChange{Kind: consumer.Reset, State: new(was.State().Clone())})
	}
	if err := dst.CommitRestore(); err != nil {
		return err
	}
	dst.CopyMsgIDsFrom(src)
	return nil
}

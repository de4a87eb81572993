package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/s2"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
)

// Contents is the stream data that Write puts into an archive.
type Contents struct {
	// APIState is the stream's state as the API reports it. It is written to the archive.
	APIState *api.StreamState
	// State is the state of the store, taken at the same moment as APIState.
	State     store.State
	Consumers []Consumer
	// Messages is the store, which Verify reads.
	Messages store.Stream
	// View has the messages of the same moment. Write reads it, so that a key that is overwritten meanwhile keeps its
	// old value.
	View store.View
}

// maxRetainedBytes limits the memory in which a memory stream keeps removed messages for one backup.
const maxRetainedBytes = 256 << 20

// OpenView returns the view for Contents.View, which the caller must close. Call it on the stream's goroutine.
func OpenView(messages store.Viewer) store.View {
	return messages.OpenView(memlimit.Fit(2*maxRetainedBytes) / 2)
}

// These errors refuse a backup that could not be restored.
var (
	errTooManyPending = errors.New("the consumers have more unacknowledged messages than a restore can hold: " +
		"back up the stream without its consumers, or after they have acknowledged some")
	errPendingRemoved = errors.New("the consumers have yet to drop many removed messages: retry when the removal has ended")
)

// CheckRestorable returns an error if Read would refuse the archive of c for its size, whichever limits the server has.
func (c *Contents) CheckRestorable() error {
	var entries, excess int64
	for i := range c.Consumers {
		n := countEntries(c.Consumers[i].State)
		entries += n
		excess += max(n-2*int64(c.State.Messages), 0)
	}
	switch {
	case entries > maxStateEntries:
		return errTooManyPending
	case excess*natsstore.PendingBytes > memoryAllowance:
		return errPendingRemoved
	}
	return nil
}

// Write writes an archive of a stream. The stream may keep changing during the call, which does not affect the archive.
func Write(to io.Writer, c *Contents) error {
	w := s2.NewWriter(to, s2.WriterConcurrency(1))
	if _, err := w.Write([]byte(archiveMagic)); err != nil {
		return err
	}
	var scratch []byte
	put := func(e *archiveEntry) error {
		scratch = e.appendTo(scratch[:0])
		_, err := w.Write(scratch)
		return err
	}
	putJSON := func(name string, v any) error {
		text, err := json.Marshal(v)
		if err != nil {
			return err
		}
		return put(&archiveEntry{name: name, time: c.State.LastTime.UnixNano(), payload: text})
	}
	if err := putJSON(stateEntryName, c.APIState); err != nil {
		return err
	}
	for i := range c.Consumers {
		if err := putJSON(consumerEntryPrefix+c.Consumers[i].Name, c.Consumers[i].toArchived()); err != nil {
			return err
		}
	}
	for {
		rec, err := c.View.Next()
		if errors.Is(err, store.ErrNotFound) {
			break
		}
		if err == nil {
			err = put(&archiveEntry{name: string(rec.Subject), time: rec.Time, seq: rec.Seq, header: rec.Header, payload: rec.Payload})
		}
		if err != nil {
			return err
		}
	}
	if err := put(new(archiveEntry)); err != nil {
		return err
	}
	return w.Close()
}

// Verify reads every message, so that damage is found before anything is sent.
func (c *Contents) Verify() error {
	var rec store.Record
	for seq := c.State.FirstSeq; seq <= c.State.LastSeq && c.State.Messages > 0; seq++ {
		at, err := c.Messages.Next(nil, seq, &rec)
		if errors.Is(err, store.ErrNotFound) || at > c.State.LastSeq {
			return nil
		}
		if err != nil {
			return fmt.Errorf("message %d: %w", at, err)
		}
		seq = at
	}
	return nil
}

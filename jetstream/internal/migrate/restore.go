package migrate

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/backup"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// RestoreLimits checks a restore against the limits of the account and the server that the stream is restored into.
type RestoreLimits interface {
	// AdmitBytes returns an error if the stored bytes plus extraBytes would exceed the storage limits. A negative
	// extraBytes lets the stored bytes exceed the limits by that amount.
	AdmitBytes(extraBytes int64) error
	// PrepareConsumer fills in a consumer's defaults. It returns an error if a create request would reject the
	// configuration, or if the limits do not allow another consumer. numConsumers is the number of consumers that the
	// stream already has.
	PrepareConsumer(cfg *api.ConsumerConfig, numConsumers int) error
	// AdmitConsumer returns an error if a consumer that has passed PrepareConsumer cannot be added to the stream's
	// existing consumers.
	AdmitConsumer(name string, cfg *api.ConsumerConfig) error
}

// maxTarExcessBytes is how far a restore from a tar backup may temporarily exceed the storage limits. A tar backup also
// contains deleted messages. They can be identified and removed only after all messages have been read.
const maxTarExcessBytes = 16 << 20

// minMessageBytes is a lower bound for the accounted size of a stored message.
const minMessageBytes = 16

// streamRestorer holds the state of one call of Restore.
type streamRestorer struct {
	stream              *stream.Stream
	config              *api.StreamConfig
	limits              RestoreLimits
	excessBytesAllowed  int64 // bytes by which the storage limits may be exceeded while reading
	sources             sourcePositions
	addConsumerFuncs    []func() error // functions that each add one consumer; called after the messages are stored
	numVisibleConsumers int            // number of consumers that count against max_consumers
}

// Restore reads an archive into a stream that is not yet visible to clients. The stream's own limits are applied only
// at the end, because an archive may contain messages that a later part of it marks as deleted. For the same reason
// the storage limits may be exceeded temporarily, so the caller must check them again afterwards.
func Restore(s *stream.Stream, archive io.Reader, limits RestoreLimits, pool *backup.MemoryPool) error {
	share := pool.NewReservation()
	defer share.Release()
	r := &streamRestorer{stream: s, config: s.Config(), limits: limits}
	if err := s.BeginRestore(); err != nil {
		return err
	}
	last, err := backup.Read(archive, share, &backup.Visitor{
		OnTarFormat:       func() { r.excessBytesAllowed = maxTarExcessBytes },
		Message:           r.addMessage,
		CountStored:       func() uint64 { return s.Messages.State().Messages },
		CheckMessageCount: func(messages uint64) error { return limits.AdmitBytes(int64(messages) * minMessageBytes) },
		Deleted:           s.RemoveRestoredMessage,
		ApplyIndex:        r.removeDeletedMessages,
		Consumer:          r.queueConsumer,
		Config:            parseConsumerConfig,
		MaxPayload:        s.Env.MaxPayload,
		Warn: func(text string) {
			s.Env.Log.Warnf("JetStream restore '%s > %s': %s", s.Env.Account.Name(), s.Name, text)
		},
	})
	if err != nil {
		return err
	}
	return r.finishRestore(last)
}

// queueConsumer validates a consumer from the archive and queues it, to be added once the messages are stored.
func (r *streamRestorer) queueConsumer(c *backup.Consumer) error {
	if c.Config == nil || !api.ValidName(c.Name) {
		return backup.ErrMalformed
	}
	if err := r.limits.PrepareConsumer(c.Config, r.numVisibleConsumers); err != nil {
		return fmt.Errorf("consumer %.255q: %w", c.Name, err)
	}
	if !consumer.IsForMirrorOrSource(c.Config) {
		r.numVisibleConsumers++
	}
	meta := &layout.ConsumerMeta{Name: c.Name, Created: c.Created, Start: c.StartSeq, Resume: c.ResumeSeq, Config: c.Config}
	r.addConsumerFuncs = append(r.addConsumerFuncs, func() error {
		if err := r.limits.AdmitConsumer(meta.Name, meta.Config); err != nil {
			return fmt.Errorf("consumer %.255q: %w", meta.Name, err)
		}
		// Start is 0 only in an archive written by nats-server.
		if meta.Start == 0 {
			return r.addNATSConsumer(meta, c.State)
		}
		return r.stream.RestoreConsumer(meta, *c.State)
	})
	return nil
}

// finishRestore applies the stream's limits, adds the consumers and source positions, and commits the result. lastSeq
// is the last sequence of the archived stream.
func (r *streamRestorer) finishRestore(lastSeq uint64) error {
	s := r.stream
	if err := s.EndRestore(lastSeq); err != nil {
		return err
	}
	if err := r.checkDiscardNew(); err != nil {
		return err
	}
	for _, add := range r.addConsumerFuncs {
		if err := add(); err != nil {
			return err
		}
	}
	for _, cfg := range r.config.Sources {
		cursor, err := s.Messages.Consumer(source.CursorName(cfg))
		if err != nil {
			return err
		}
		state := r.sources.resumeRestored(cfg, r.config.Sources)
		s.Propose(cursor, consumer.StateChange{Kind: consumer.Reset, State: &state})
	}
	return s.CommitRestore()
}

// checkDiscardNew returns an error if the restored stream exceeds max_msgs or max_bytes. That can happen only with
// the discard policy "new", which forbids removing old messages to meet the limits.
func (r *streamRestorer) checkDiscardNew() error {
	const remedy = "%w: raise %s to %d in the configuration that is restored"
	c, have := r.config, r.stream.Messages.State()
	if c.Discard != api.DiscardNew || c.SubjectDeleteMarkerTTL > 0 { // delete markers may exceed the limits
		return nil
	}
	switch {
	case c.MaxMsgs > 0 && have.Messages > uint64(c.MaxMsgs):
		return fmt.Errorf(remedy, store.ErrMaxMsgs, "max_msgs", have.Messages)
	case c.MaxBytes > 0 && have.Bytes > uint64(c.MaxBytes):
		return fmt.Errorf(remedy, store.ErrMaxBytes, "max_bytes", have.Bytes)
	}
	return nil
}

// removeDeletedMessages removes the messages that the archive's index does not list as live.
func (r *streamRestorer) removeDeletedMessages(live func(seq uint64, time int64) bool) error {
	s := r.stream
	var rec store.Record
	for seq := uint64(1); ; seq++ {
		at, err := s.Messages.Next(nil, seq, &rec)
		if errors.Is(err, store.ErrNotFound) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("message %d: %w", at, err)
		}
		seq = at
		if !live(rec.Seq, rec.Time) {
			if err := s.RemoveRestoredMessage(seq); err != nil {
				return err
			}
		}
	}
}

// addMessage validates a message from the archive, checks it against the storage limits, and stores it.
func (r *streamRestorer) addMessage(m *store.Record) error {
	// A subject transform can store subjects that no client may publish to, such as "a." or "a.>.b". Only white space
	// is refused, because it would break the control line of a delivery.
	if m.Seq > backup.MaxSeq || bytes.ContainsAny(m.Subject, " \t\r\n") {
		return fmt.Errorf("message %d: %w", m.Seq, backup.ErrMalformed)
	}
	if err := r.stream.CheckRestoredSize(m); err != nil {
		return fmt.Errorf("message %d: %w", m.Seq, err)
	}
	size := int64(store.FileMsgBytes(len(m.Subject), len(m.Header), len(m.Payload)))
	if err := r.limits.AdmitBytes(size - r.excessBytesAllowed); err != nil {
		return err
	}
	r.sources.addFromMessage(m)
	rec := *m
	if v := protocol.HeaderValue(m.Header, "Nats-TTL"); v != nil {
		rec.TTL = headers.StoredTTL(v, r.config.AllowMsgTTL)
	}
	return r.stream.StoreRestoredMessage(rec)
}

// addNATSConsumer adds a consumer from an archive that nats-server wrote.
func (r *streamRestorer) addNATSConsumer(meta *layout.ConsumerMeta, state *store.ConsumerState) error {
	if meta.Created.Year() < 2 {
		meta.Created = r.stream.Created
	}
	return r.stream.RestoreConsumer(meta, convertConsumerState(r.stream.Messages, state, meta, time.Now()))
}

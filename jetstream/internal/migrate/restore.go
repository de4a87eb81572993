package migrate

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/backup"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/protocol"
)

// Limits are those of the account and the server that a stream is restored in.
type Limits interface {
	// AdmitBytes returns an error if there is no space for size more bytes, which may be negative.
	AdmitBytes(size int64) error
	// PrepareConsumer fills in a consumer's defaults. It returns an error if a create request would refuse the
	// configuration, or if the limits allow no consumer in addition to others.
	PrepareConsumer(cfg *api.ConsumerConfig, others int) error
	// AdmitConsumer returns an error if a prepared consumer cannot be added to those of the stream.
	AdmitConsumer(name string, cfg *api.ConsumerConfig) error
}

// deadBytes is how far a backup in tar form may exceed the storage limits while it is read. It contains
// deleted messages, and identifies them only after all messages.
const deadBytes = 16 << 20

// minMessageBytes is a lower bound for the accounted size of a stored message.
const minMessageBytes = 16

// restore is the state of reading an archive into a stream.
type restore struct {
	stream    *stream.Stream
	config    *api.StreamConfig
	limits    Limits
	overdraft int64 // bytes that may be stored beyond the limits for now
	sources   sourcePositions
	consumers []func() error // each adds a consumer, once the messages are stored
	visible   int            // how many of them count against max_consumers
}

// Restore reads an archive into a stream that is not yet visible to others. The stream's limits apply only at
// the end: an archive may contain messages that it marks as deleted later. For the same reason the caller must
// check the storage limits once more afterwards.
func Restore(s *stream.Stream, archive io.Reader, limits Limits, pool *backup.Pool) error {
	share := pool.NewShare()
	defer share.Release()
	r := &restore{stream: s, config: s.Config(), limits: limits}
	if err := s.BeginRestore(); err != nil {
		return err
	}
	last, err := backup.Read(archive, share, &backup.Visitor{
		Tar:      func() { r.overdraft = deadBytes },
		Message:  r.addMessage,
		Stored:   func() uint64 { return s.Messages.State().Messages },
		Expect:   func(messages uint64) error { return limits.AdmitBytes(int64(messages) * minMessageBytes) },
		Deleted:  s.RemoveRestored,
		Index:    r.removeDead,
		Consumer: r.noteConsumer,
		Config:   readConsumer,
		Note: func(text string) {
			s.Env.Log.Warnf("JetStream restore '%s > %s': %s", s.Env.Account.Name(), s.Name, text)
		},
	})
	if err != nil {
		return err
	}
	return r.finishRestore(last)
}

// noteConsumer notes a consumer to be added after the messages.
func (r *restore) noteConsumer(c *backup.Consumer) error {
	if c.Config == nil || !api.ValidName(c.Name) {
		return backup.ErrMalformed
	}
	if err := r.limits.PrepareConsumer(c.Config, r.visible); err != nil {
		return fmt.Errorf("consumer %.255q: %w", c.Name, err)
	}
	if !consumer.FeedsStream(c.Config) {
		r.visible++
	}
	meta := &layout.ConsumerMeta{Name: c.Name, Created: c.Created, Start: c.Start, Resume: c.Resume, Config: c.Config}
	r.consumers = append(r.consumers, func() error {
		if err := r.limits.AdmitConsumer(meta.Name, meta.Config); err != nil {
			return fmt.Errorf("consumer %.255q: %w", meta.Name, err)
		}
		if meta.Start == 0 { // of nats-server
			return r.addNATSConsumer(meta, c.State)
		}
		return r.stream.RestoreConsumer(meta, *c.State)
	})
	return nil
}

// finishRestore applies the limits and adds the consumers. last is the last sequence that the
// stream had.
func (r *restore) finishRestore(last uint64) error {
	s := r.stream
	if err := s.EndRestored(last); err != nil {
		return err
	}
	if err := r.checkDiscardNew(); err != nil {
		return err
	}
	for _, add := range r.consumers {
		if err := add(); err != nil {
			return err
		}
	}
	for _, cfg := range r.config.Sources {
		cursor, err := s.Messages.Consumer(source.CursorName(cfg))
		if err != nil {
			return err
		}
		state := r.sources.state(cfg)
		s.Propose(cursor, consumer.Change{Kind: consumer.Reset, State: &state})
	}
	return s.CommitRestored()
}

// checkDiscardNew returns an error if the stream exceeds its limits. That is possible only with discard new,
// where no message may be removed to make it fit.
func (r *restore) checkDiscardNew() error {
	const remedy = "%w: raise %s to %d in the configuration that is restored"
	switch c, have := r.config, r.stream.Messages.State(); {
	case c.Discard != api.DiscardNew:
	case c.MaxMsgs > 0 && have.Messages > uint64(c.MaxMsgs):
		return fmt.Errorf(remedy, store.ErrMaxMsgs, "max_msgs", have.Messages)
	case c.MaxBytes > 0 && have.Bytes > uint64(c.MaxBytes):
		return fmt.Errorf(remedy, store.ErrMaxBytes, "max_bytes", have.Bytes)
	}
	return nil
}

// removeDead removes the messages that the archive's index does not list as live.
func (r *restore) removeDead(live func(seq uint64, time int64) bool) error {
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
			if err := s.RemoveRestored(seq); err != nil {
				return err
			}
		}
	}
}

// addMessage stores one message.
func (r *restore) addMessage(m *store.Record) error {
	if m.Seq > backup.MaxSeq || !subject.Valid(string(m.Subject)) {
		return fmt.Errorf("message %d: %w", m.Seq, backup.ErrMalformed)
	}
	if err := r.stream.CheckRestored(m); err != nil {
		return fmt.Errorf("message %d: %w", m.Seq, err)
	}
	size := int64(store.FileMsgBytes(len(m.Subject), len(m.Header), len(m.Payload)))
	if err := r.limits.AdmitBytes(size - r.overdraft); err != nil {
		return err
	}
	r.sources.noteMessage(m)
	rec := *m
	if v := protocol.HeaderValue(m.Header, "Nats-TTL"); v != nil && r.config.AllowMsgTTL {
		rec.TTL, _ = headers.ParseTTL(v)
	}
	return r.stream.StoreRestored(rec)
}

// addNATSConsumer adds a consumer of nats-server's.
func (r *restore) addNATSConsumer(meta *layout.ConsumerMeta, state *store.ConsumerState) error {
	if meta.Created.Year() < 2 {
		meta.Created = r.stream.Created
	}
	return r.stream.RestoreConsumer(meta, positionOf(r.stream.Messages, state, meta, time.Now()))
}

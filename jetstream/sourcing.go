package jetstream

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/protocol"
)

// Mirrors and sources read their origin stream through consumers with the options "direct" and "sourcing". On a stream
// with limits retention, such a consumer is ephemeral and has no acknowledgements. On a work queue or an interest
// stream, the consumer is durable, and its flow control responses serve as acknowledgements. The origin therefore keeps
// each message until the mirroring or sourcing stream has stored it. [ADR-60] [J-106]

// checkStreamID adds the stream's ID to the response header. It returns an error if the request comes from a mirror
// or source that has been reading an earlier stream of the same name.
func (r *request) checkStreamID(s *stream.Stream) *api.Error {
	own := s.ID
	if known := protocol.HeaderValue(r.header, api.StreamIdentityHeader); len(known) > 0 && string(known) != own {
		return api.ErrConsumerStreamIdentityMismatch.With(own)
	}
	r.responseHeader = []byte(api.HeaderVersion + "\r\n" + api.StreamIdentityHeader + ": " + own + "\r\n\r\n")
	return nil
}

// prepareSourcingConsumer adjusts a consumer create request that comes from a mirror or source. It returns the durable
// consumer that the mirror or source already has on the stream, or nil if there is none.
func prepareSourcingConsumer(s *stream.Stream, q *api.ConsumerCall) *consumer.Consumer {
	c := &q.Config
	if !c.Direct || !c.Sourcing || q.Name == "" {
		return nil
	}
	if s.Config().Retention == api.LimitsRetention {
		// Make the name unique, because the consumer of an earlier attempt may still exist.
		q.Name += "-" + s.UnusedConsumerName()
		c.Name = q.Name
		return nil
	}
	c.Direct = false
	c.Durable = q.Name
	c.AckPolicy = api.AckFlowControl
	c.AckWait = 0
	c.BackOff = nil
	c.MaxDeliver = -1
	c.MaxAckPending = 0
	c.FlowControl = true
	c.Heartbeat = time.Second
	c.InactiveThreshold = 0
	c.MemoryStorage = false
	if old := s.Consumer(q.Name); old != nil && isDurableSourcing(old.Config()) {
		return old
	}
	return nil
}

// deleteReplacedConsumers is called when a mirror or source has got the consumer c. It deletes the one that the same
// mirror or source had when it was on a nats-server, which names them differently. That consumer would keep each
// message in the stream.
func (r *request) deleteReplacedConsumers(s *stream.Stream, c *consumer.Consumer) {
	if c == nil || !isDurableSourcing(c.Config()) || protocol.HeaderValue(r.header, api.SoleReaderHeader) == nil {
		return
	}
	for _, old := range s.VisibleConsumers() {
		if old == c || !isDurableSourcing(old.Config()) || !hasSameReader(old, c) {
			continue
		}
		if s.Env.Account.HasSubscription([]byte(old.Config().DeliverSubject), "") {
			continue // a stream of the same name still reads through it
		}
		if err := s.DeleteConsumer(old); err != nil {
			s.Env.Log.Warnf("JetStream consumer '%s > %s > %s' is not deleted: %v", r.account.name, s.Name, old.Name(), err)
			continue
		}
		s.Env.Log.Noticef("JetStream consumer '%s > %s > %s' is replaced by %s", r.account.name, s.Name, old.Name(), c.Name())
	}
}

func isDurableSourcing(c *api.ConsumerConfig) bool {
	return c.Sourcing && c.AckPolicy == api.AckFlowControl
}

// hasSameReader reports whether two sourcing consumers deliver the same subjects to the same stream.
func hasSameReader(a, b *consumer.Consumer) bool {
	readerOf := func(c *consumer.Consumer) map[string]string {
		keys := maps.Clone(c.Config().Metadata)
		maps.DeleteFunc(keys, func(key, _ string) bool {
			return !strings.HasPrefix(key, "_nats.src.") && !strings.HasPrefix(key, "_nats.mirror.")
		})
		return keys
	}
	filtersOf := func(c *consumer.Consumer) []string { return slices.Sorted(slices.Values(c.Filters())) }
	reader := readerOf(a)
	return len(reader) > 0 && maps.Equal(reader, readerOf(b)) && slices.Equal(filtersOf(a), filtersOf(b))
}

// resumeSourcingConsumer restarts a durable sourcing consumer at the position that its mirror or source has requested.
// That is needed after either side has restarted, or after messages were lost between them.
func resumeSourcingConsumer(s *stream.Stream, c *consumer.Consumer, asked *api.ConsumerConfig) (*api.ConsumerInfo, *api.Error) {
	next := *c.Config()
	next.DeliverSubject, next.Metadata = asked.DeliverSubject, asked.Metadata
	next.FilterSubject, next.FilterSubjects = asked.FilterSubject, asked.FilterSubjects
	next.Stamp()
	if !c.Config().Equal(&next) {
		c.ClearDeliverInterest() // the requester no longer listens on the old subject
		if err := s.UpdateConsumer(c, &next); err != nil {
			return nil, err
		}
	}
	floor, start := c.RestartAtConfiguredStart(asked)
	s.AckSourcedRange(c, floor+1, start)
	return c.Info(), nil
}

// resetConsumerTo restarts a consumer at seq. If the consumer feeds a mirror or source, only that mirror or source may
// ask to skip unacknowledged messages, because only it knows which messages it has already stored.
func resetConsumerTo(r *request, s *stream.Stream, c *consumer.Consumer, seq uint64) (uint64, *api.Error) {
	if c.Config().AckPolicy != api.AckFlowControl || s.Config().Retention == api.LimitsRetention {
		return s.ResetConsumer(c, seq)
	}
	floor := c.State().AckFloor.Stream
	if seq > floor && protocol.HeaderValue(r.header, api.StreamIdentityHeader) == nil {
		seq = 0
	}
	seq, err := c.Reset(seq)
	if err == nil {
		s.AckSourcedRange(c, floor+1, seq)
	}
	return seq, err
}

package stream

// This file tells the history where a search by trace id may miss messages of the stream. It is on the hot path of
// message handling. [I-20]

import (
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/trace"
)

// unlistedSpans has the times until which the last record of drops.Unlisted holds, for each condition.
type unlistedSpans struct{ lost, ifRemoved, ifRestarted mono.Time }

func hasTraceID(header []byte) bool { return headers.TraceID(header) != trace.TraceID{} }

func (s *Stream) renewUnlisted(until *mono.Time, c drops.Condition) {
	if now := mono.Now(); now >= *until && !s.isForMQTT() {
		*until = now.Add(c.Span())
		s.recordSummary(drops.Unlisted, drops.Record{Stream: s.Name, LostIf: c})
	}
}

// recordUnlisted records that messages are lost which a search by trace id will not find.
func (s *Stream) recordUnlisted() { s.renewUnlisted(&s.unlisted.lost, "") }

// recordUnlistedFrom is recordUnlisted for stored messages from seq on, unless none of them has a trace id.
func (s *Stream) recordUnlistedFrom(seq uint64) {
	if seq <= s.tracedUpTo {
		s.recordUnlisted()
	}
}

// noteTraced follows the storing of a message with a trace id.
func (s *Stream) noteTraced(seq uint64) {
	s.tracedUpTo = max(s.tracedUpTo, seq)
	if s.Config().Storage == api.MemoryStorage {
		s.renewUnlisted(&s.unlisted.ifRestarted, drops.IfRestarted)
	}
}

// noteIfImplied takes an event of c. If that ends the wait for a message without a client's acknowledgement, only the
// stored message leads from its trace id to that doubt.
func (s *Stream) noteIfImplied(c *consumer.Consumer, e *event.Event) {
	isImplied := (e.Kind == event.Acknowledged && e.IsImplied) || (e.Kind == event.Delivered && !c.ExpectsAcks())
	if !isImplied || c.IsOrdered() || consumer.IsForMirrorOrSource(c.Config()) || mono.Now() < s.unlisted.ifRemoved {
		return
	}
	m := e.Message
	if m == nil {
		m = &s.impliedRecord
		defer m.Release()
		if s.Messages.Load(e.Seq, m) != nil {
			m = nil
		}
	}
	if m == nil || hasTraceID(m.Header) {
		s.renewUnlisted(&s.unlisted.ifRemoved, drops.IfRemoved)
	}
}

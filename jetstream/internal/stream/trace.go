package stream

import (
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// storedTrace holds the values of the lifecycle headers that are stored with a traced message. It outlives the trace,
// because a message of an atomic batch is stored only when the batch is committed.
type storedTrace struct {
	span, dest string
	insider    bool
}

// asksForTrace reports whether the item's own headers asked for its trace. Only then may tracing change them. [D-21]
func (it *inboxItem) asksForTrace() bool { return it.traced != nil && it.traced.recorder.Requested() }

// newStoredTrace returns nil unless the item asks for a trace. The result has the trace's destination subject only if
// the trace belongs to the stream's account.
func (s *Stream) newStoredTrace(it *inboxItem) *storedTrace {
	if !it.asksForTrace() {
		return nil
	}
	t := new(storedTrace)
	if r := it.traced.recorder; s.Env.TraceLifecycle && r.View() == trace.ViewFull { // [D-9] [D-11]
		t.span = events.ParentSpanToStore(r, it.traced.event)
		if r.Account() == s.Env.Account.Name() {
			t.dest, t.insider = r.Dest(), s.Env.Account.OutsiderView() != trace.ViewFull
		}
	}
	return t
}

// addLifecycleHeaders adds the headers for lifecycle tracing to a header block. t may be nil.
func (t *storedTrace) addLifecycleHeaders(hdr []byte) []byte {
	if t != nil && t.span != "" {
		hdr = protocol.AppendWithHeader(nil, hdr, trace.ParentHeader, t.span)
	}
	if t != nil && t.dest != "" {
		hdr = protocol.AppendWithHeader(nil, hdr, events.TraceHeader, t.dest)
		if t.insider {
			hdr = protocol.AppendWithHeader(nil, hdr, events.InsiderHeader, "true")
		}
	}
	return hdr
}

// TraceMessage reports a lifecycle event of a message, if lifecycle tracing is on. For an event that involves no
// consumer, the consumer and deliveries arguments are zero.
func (s *Stream) TraceMessage(what string, m *store.Record, consumer string, deliveries uint64) {
	at := s.clock.Now() // the event keeps this time even if it is sent later
	if s.hasLifecycleTracing(m) && s.hasUncommitted() {
		kept := store.Record{Seq: m.Seq, Time: m.Time, TTL: m.TTL}
		kept.SetBody(m.Subject, m.Header, m.Payload)
		s.effects = append(s.effects, postCommitEffect{fn: func(err error) {
			if err == nil {
				s.reportLifecycle(what, at, &kept, consumer, deliveries)
			}
		}})
		return
	}
	s.reportLifecycle(what, at, m, consumer, deliveries)
}

func (s *Stream) reportLifecycle(what string, at int64, m *store.Record, consumer string, deliveries uint64) {
	if s.hasLifecycleTracing(m) {
		c := s.consumers[consumer]
		s.lifecyclePublisher().Report(m, trace.Life{
			Type: trace.LifeType(what), Time: time.Unix(0, at), Consumer: consumer, Deliveries: deliveries,
			Acknowledged: c != nil && c.Config().AckPolicy != api.AckNone,
		})
	}
}

// reportRepublish reports that the committed message m was republished on subj. [J-91]
func (s *Stream) reportRepublish(m *store.Record, subj []byte) {
	if s.hasLifecycleTracing(m) {
		s.lifecyclePublisher().Report(m, trace.Life{Type: trace.LifeRepublish, Time: time.Unix(0, s.clock.Read()), To: string(subj)})
	}
}

// hasLifecycleTracing reports whether the lifecycle of m is traced.
func (s *Stream) hasLifecycleTracing(m *store.Record) bool {
	return s.Env.TraceLifecycle && s.lifecyclePublisher().MayBeLifecycleTraced(m.Header)
}

func (s *Stream) lifecyclePublisher() *events.LifecyclePublisher {
	return &events.LifecyclePublisher{Broker: s.Env.Broker, Account: s.Env.Account, Stream: s.Name, Publisher: s.publisher}
}

// TraceSeq is like TraceMessage, but loads the message by its sequence. It reports the event after the stream's next
// commit.
func (s *Stream) TraceSeq(typ string, seq uint64, consumer string, deliveries uint64) {
	s.countUndeliverable(typ, seq, consumer)
	if !s.Env.TraceLifecycle {
		return
	}
	var m store.Record
	if s.Messages.Load(seq, &m) != nil || !s.hasLifecycleTracing(&m) {
		return
	}
	at := s.clock.Now()
	s.effects = append(s.effects, postCommitEffect{fn: func(err error) {
		if err == nil {
			s.reportLifecycle(typ, at, &m, consumer, deliveries)
		}
	}})
}

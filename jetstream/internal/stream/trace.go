package stream

import (
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// addLifecycleHeaders adds the headers for lifecycle tracing to the header block of a traced message that is about to
// be stored. It adds the trace's destination subject only if the trace belongs to the stream's account.
func (s *Stream) addLifecycleHeaders(p *publication, hdr []byte) []byte {
	if !s.Env.TraceLifecycle || p.item == nil || !p.item.trace.Requested() || p.item.trace.View() != trace.ViewFull { // [D-9] [D-11]
		return hdr
	}
	r := p.item.trace
	hdr = events.WithSpanHeader(hdr, r, p.item.event)
	if r.Account() != s.Env.Account.Name() || r.Dest() == "" {
		return hdr
	}
	return protocol.AppendWithHeader(nil, hdr, events.TraceHeader, r.Dest())
}

// TraceMessage reports a lifecycle event of a message, if lifecycle tracing is on. For an event that involves no
// consumer, the consumer and deliveries arguments are zero.
func (s *Stream) TraceMessage(what string, m *store.Record, consumer string, deliveries uint64) {
	at := s.clock.Now() // the event keeps this time even if it is sent later
	if s.Env.TraceLifecycle && s.hasUncommitted() {
		kept := store.Record{Seq: m.Seq, Time: m.Time, TTL: m.TTL}
		kept.SetBody(m.Subject, m.Header, m.Payload)
		s.effects = append(s.effects, effect{fn: func(err error) {
			if err == nil {
				s.reportLifecycle(what, at, &kept, consumer, deliveries)
			}
		}})
		return
	}
	s.reportLifecycle(what, at, m, consumer, deliveries)
}

func (s *Stream) reportLifecycle(what string, at int64, m *store.Record, consumer string, deliveries uint64) {
	if s.Env.TraceLifecycle {
		c := s.consumers[consumer]
		r := events.Lifecycle{Broker: s.Env.Broker, Account: s.Env.Account, Stream: s.Name, Publisher: s.publisher}
		r.Export(what, m, consumer, deliveries, at, c != nil && c.Config().AckPolicy != api.AckNone)
		r.Report(what, m, consumer, deliveries, at)
	}
}

// TraceSeq is like TraceMessage, but loads the message by its sequence. It reports the event after the stream's next
// commit.
func (s *Stream) TraceSeq(typ string, seq uint64, consumer string, deliveries uint64) {
	s.countUndeliverable(typ, seq, consumer)
	if !s.Env.TraceLifecycle {
		return
	}
	var m store.Record
	if s.Messages.Load(seq, &m) != nil || !events.HasLifecycleHeader(m.Header) {
		return
	}
	at := s.clock.Now()
	s.effects = append(s.effects, effect{fn: func(err error) {
		if err == nil {
			s.reportLifecycle(typ, at, &m, consumer, deliveries)
		}
	}})
}

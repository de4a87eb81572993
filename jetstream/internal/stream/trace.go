package stream

import (
	"time"

	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// storedTraceHeaders holds the values of the lifecycle headers that are stored with a traced message. The values are
// kept separately from the trace, which may end first: a message of an atomic batch is stored only when the whole batch
// is committed.
type storedTraceHeaders struct {
	span, dest string
	insider    bool
}

// asksForTrace reports whether the message is traced because its own headers requested a trace. Tracing may modify the
// headers only of such a message. [D-21]
func (it *inboxItem) asksForTrace() bool { return it.traced != nil && it.traced.recorder.Requested() }

// newStoredTraceHeaders returns the lifecycle header values to store with a message, or nil if the message did not
// request a trace. The trace's destination subject is included only if the trace belongs to the stream's account.
func (s *Stream) newStoredTraceHeaders(it *inboxItem) *storedTraceHeaders {
	if !it.asksForTrace() {
		return nil
	}
	t := new(storedTraceHeaders)
	if r := it.traced.recorder; s.Env.TraceLifecycle && r.View() == trace.ViewFull { // [D-9] [D-11]
		t.span = events.ParentSpanHeaderValue(r, it.traced.event)
		if r.Account() == s.Env.Account.Name() {
			t.dest, t.insider = r.Dest(), s.Env.Account.DefaultTraceView() != trace.ViewFull
		}
	}
	return t
}

// addLifecycleHeaders adds the headers for lifecycle tracing to a header block. t may be nil.
func (t *storedTraceHeaders) addLifecycleHeaders(hdr []byte) []byte {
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
	if !s.hasLifecycleTracing(m) {
		return
	}
	if !s.hasUncommittedChanges() {
		s.prepareEvent(what, m, consumer, deliveries)(nil)
		return
	}
	kept := store.Record{Seq: m.Seq, Time: m.Time, TTL: m.TTL}
	kept.SetBody(m.Subject, m.Header, m.Payload)
	s.effects = append(s.effects, postCommitEffect{fn: s.prepareEvent(what, &kept, consumer, deliveries)})
}

// prepareEvent describes a lifecycle event as of now. The result reports it, unless the commit has failed.
func (s *Stream) prepareEvent(what string, m *store.Record, consumer string, deliveries uint64) func(commitErr error) {
	l := trace.Life{Type: trace.LifeType(what), Time: time.Unix(0, s.clock.Now()), Consumer: consumer, Deliveries: deliveries}
	c := s.consumers[consumer]
	if c != nil {
		l.Acknowledged = c.ExpectsAcks()
	}
	if c != nil && what != events.Deliver && what != events.Redeliver {
		l.Client = c.DescribeClientOfDelivery(m.Seq, deliveries)
	}
	// A publisher that follows the message gets the events of its consumers that way. [D-40]
	isOnlyForSpans := l.Type.IsOnlyForFollowing() || (c != nil && s.followed.isFollowingForPublisher(m.Seq))
	return func(commitErr error) {
		if commitErr != nil {
			return
		}
		if c != nil && (what == events.Deliver || what == events.Redeliver) {
			l.Client = c.DescribeClient(m.Seq) // known only once the delivery has been sent
		}
		s.lifecyclePublisher().PublishEvent(m, l, isOnlyForSpans)
	}
}

// reportRepublish reports that the committed message m was republished on subj. [J-91]
func (s *Stream) reportRepublish(m *store.Record, subj []byte) {
	s.followed.reportRepublish(m.Seq, subj)
	if s.hasLifecycleTracing(m) {
		l := trace.Life{Type: trace.LifeRepublish, Time: time.Unix(0, s.clock.ReadStreamTime()), To: string(subj)}
		s.lifecyclePublisher().PublishEvent(m, l, s.followed.isFollowingForPublisher(m.Seq))
	}
}

// hasLifecycleTracing reports whether the lifecycle of m is traced.
func (s *Stream) hasLifecycleTracing(m *store.Record) bool {
	return s.Env.TraceLifecycle && s.lifecyclePublisher().MayBeLifecycleTraced(m.Header)
}

func (s *Stream) lifecyclePublisher() *events.LifecyclePublisher {
	return &events.LifecyclePublisher{Broker: s.Env.Broker, Account: s.Env.Account, Stream: s.Name, Publisher: s.publisher}
}

// TraceMessageAtSeq is like TraceMessage, but loads the message by its sequence. It reports the event after the
// stream's next commit.
func (s *Stream) TraceMessageAtSeq(typ string, seq uint64, consumer string, deliveries uint64) {
	if typ == events.MaxDeliveries {
		s.countGivenUp(seq, consumer, deliveries)
	}
	if !s.Env.TraceLifecycle {
		return
	}
	var m store.Record
	if s.Messages.Load(seq, &m) != nil || !s.hasLifecycleTracing(&m) {
		return
	}
	s.effects = append(s.effects, postCommitEffect{fn: s.prepareEvent(typ, &m, consumer, deliveries)})
}

package stream

import (
	"bytes"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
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
	// isOnlyForSpans is set if the headers that the publisher has sent must stay as they are. [O-2]
	isOnlyForSpans bool
}

// asksForTrace reports whether the message is traced because its own headers requested a trace. Tracing may modify the
// headers only of such a message. [D-21]
func (it *inboxItem) asksForTrace() bool { return it.traced != nil && it.traced.recorder.Requested() }

// newStoredTraceHeaders returns the lifecycle header values to store with a message, or nil if the message did not
// request a trace. The trace's destination subject is included only if it may get the events.
func (s *Stream) newStoredTraceHeaders(it *inboxItem) *storedTraceHeaders {
	if !it.asksForTrace() {
		return nil
	}
	t := &storedTraceHeaders{isOnlyForSpans: it.traced.recorder.IsOnlyForSpans()}
	if r := it.traced.recorder; s.Env.TraceLifecycle && r.View() == trace.ViewFull { // [D-9] [D-11]
		t.span = events.ParentSpanHeaderValue(r, it.traced.event)
		if it.traced.follow.storesDest {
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

// traceEvent reports an event of c, if the lifecycle of its message is traced. A delivery has been sent, so it is
// reported at once.
func (s *Stream) traceEvent(c *consumer.Consumer, e event.Event) {
	m := e.Message
	if e.Kind != event.Delivered {
		m = s.loadIfTraced(e.Seq)
	}
	if m == nil || !s.hasLifecycleTracing(m) || e.Kind == event.Removed {
		return
	}
	l := describeEvent(c, e)
	// A publisher that follows the message gets the events of its consumers that way. [D-40]
	isOnlyForSpans := l.Type.IsOnlyForFollowing() || s.followed.isFollowingForPublisher(e.Seq)
	if e.Kind == event.Delivered {
		l.Time = clock.UnixTime(s.clock.Now())
		s.lifecyclePublisher().PublishEvent(m, l, isOnlyForSpans)
	} else {
		s.traceAfterCommit(m, l, isOnlyForSpans)
	}
}

// traceStored reports what the stream itself does with the message at seq, if its lifecycle is traced.
func (s *Stream) traceStored(typ trace.LifeType, seq uint64) {
	if m := s.loadIfTraced(seq); m != nil {
		s.traceAfterCommit(m, trace.Life{Type: typ}, false)
	}
}

// traceAfterCommit reports an event of now, unless the next commit fails. m must stay valid until then.
func (s *Stream) traceAfterCommit(m *store.Record, l trace.Life, isOnlyForSpans bool) {
	l.Time = clock.UnixTime(s.clock.Now())
	s.AfterTurn(func(err error) {
		if err == nil {
			s.lifecyclePublisher().PublishEvent(m, l, isOnlyForSpans)
		}
	})
}

// loadIfTraced returns a copy of the message at seq, or nil unless its lifecycle is traced.
func (s *Stream) loadIfTraced(seq uint64) *store.Record {
	if !s.Env.TraceLifecycle {
		return nil
	}
	if m := new(store.Record); s.Messages.Load(seq, m) == nil && s.hasLifecycleTracing(m) {
		return m
	}
	return nil
}

// copyIfTraced is like loadIfTraced for a message that is at hand. It leaves out the payload.
func (s *Stream) copyIfTraced(m *store.Record) *store.Record {
	if !s.hasLifecycleTracing(m) {
		return nil
	}
	return &store.Record{Seq: m.Seq, Time: m.Time, Subject: bytes.Clone(m.Subject), Header: bytes.Clone(m.Header)}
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
	return &events.LifecyclePublisher{Broker: s.Env.Broker, Account: s.Env.Account, Domain: s.Env.Domain, Stream: s.Name, Publisher: s.publisher}
}

package stream

import (
	"bytes"
	"slices"

	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/source"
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

// traceEvent reports an event, if the lifecycle of its message is traced. c is nil for an event of the stream itself.
func (s *Stream) traceEvent(c *consumer.Consumer, e event.Event) {
	m := e.Message
	if c != nil && (e.Kind == event.Removed || consumer.IsForMirrorOrSource(c.Config())) { // the stream or the copy reports it
		return
	}
	if c != nil && e.Kind != event.Delivered {
		m = s.loadIfTraced(e.Seq)
	}
	if m == nil || !s.hasLifecycleTracing(m) {
		return
	}
	l := describeEvent(c, e)
	l.Time = clock.UnixTime(s.clock.Now())
	if e.Kind == event.Republished { // the time of the turn is from before the commit
		l.Time = clock.UnixTime(s.clock.ReadStreamTime())
	} else if c == nil {
		l.Type, l.Reason = s.nameCopyOrRemoval(e), ""
	}
	// A publisher that follows the message gets these events that way. [D-40]
	isOnlyForSpans := l.Type.IsOnlyForFollowing() || (e.Kind != event.Removed && s.followed.isFollowingForPublisher(e.Seq))
	if e.Kind == event.Delivered || e.Kind == event.Republished { // the message has been sent
		s.lifecyclePublisher().PublishEvent(m, l, isOnlyForSpans)
		return
	}
	kept := s.copyIfTraced(m)
	s.AfterTurn(func(err error) {
		if err == nil {
			s.lifecyclePublisher().PublishEvent(kept, l, isOnlyForSpans)
		}
	})
}

// nameCopyOrRemoval returns the type in lifecycle tracing for a copy that the stream has stored, an expiry or a delete.
func (s *Stream) nameCopyOrRemoval(e event.Event) trace.LifeType {
	switch {
	case e.Kind == event.Copied && slices.ContainsFunc(s.sources, (*source.Source).IsMirror):
		return trace.LifeMirror
	case e.Kind == event.Copied:
		return trace.LifeSource
	case e.Detail == string(api.RemovedByDelete):
		return trace.LifeDelete
	}
	return trace.LifeExpire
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

// hasLifecycleTracing reports whether the lifecycle of m is traced.
func (s *Stream) hasLifecycleTracing(m *store.Record) bool {
	return s.Env.TraceLifecycle && s.lifecyclePublisher().MayBeLifecycleTraced(m.Header)
}

func (s *Stream) lifecyclePublisher() *events.LifecyclePublisher {
	return &events.LifecyclePublisher{Broker: s.Env.Broker, Account: s.Env.Account, Domain: s.Env.Domain, Stream: s.Name, Publisher: s.publisher}
}

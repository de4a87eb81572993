package spans

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/trace"

	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
)

// StoreSpan is the span in which a stream has stored a watched message. It is the parent of what happens afterwards.
type StoreSpan struct {
	server  trace.ServerInfo
	stream  string
	seq     uint64
	subject string
	msgID   string
	context trace.SpanContext
}

// attemptOutcomes maps the ends of attempts. Any other is unsettled.
var attemptOutcomes = map[outcome.Code]DeliveryOutcome{
	outcome.Acknowledged: Acked, outcome.NAK: Nacked, outcome.Terminated: Terminated, outcome.TimedOut: TimedOut,
	outcome.Unacknowledged: Unknown, outcome.Settled: Unknown, outcome.Implied: Unknown,
}

// FollowedMessageSpans builds the spans of a watched message's timeline, below the spans in which it was stored. [O-48]
func (k *Maker) FollowedMessageSpans(stores []StoreSpan, events []trace.Life) (list []*tracepb.ResourceSpans) {
	if len(events) == 0 {
		return nil
	}
	for _, s := range timeline.Build(nil, events, 0).Stored {
		for i := range stores {
			if parent := &stores[i]; parent.stream == s.Stream && parent.seq == s.Seq {
				// Without a last event, the reader has stopped first.
				known := cmp.Or(s.Unfollowed, events[len(events)-1].Time)
				list = append(list, k.storedSpans(parent, s, known)...)
			}
		}
	}
	return list
}

// storedSpans builds the spans of s. What is unfinished lasts until the time known.
func (k *Maker) storedSpans(parent *StoreSpan, s *timeline.Stored, known time.Time) (list []*tracepb.ResourceSpans) {
	add := func(l trace.Life, began time.Time, settled DeliveryOutcome) {
		l.Account, l.Stream = s.Account, cmp.Or(l.Stream, s.Stream)
		l.Subject, l.MsgID = parent.subject, cmp.Or(parent.msgID, messageIDOf(s.Stream, s.Seq))
		l.Stored, l.Store = s.Time, parent.context
		if l.Type != trace.LifeCopy {
			l.Seq = s.Seq
		}
		if settled == Unknown {
			l.Reason = s.UnfollowedBy
		}
		list = append(list, k.LifecycleSpan(&parent.server, &l, began, settled))
	}
	for _, c := range s.Consumers {
		for _, a := range c.Attempts {
			l := trace.Life{
				Type: trace.LifeDeliver, Time: cmp.Or(a.Ended, known), Consumer: c.Name, Deliveries: a.Number, Client: trace.LifeClientInfo(a.Client),
			}
			add(l, cmp.Or(a.Start, l.Time), attemptOutcomes[a.End])
			if a.LateEnd != 0 {
				l.Time = c.Settled
				add(l, l.Time, attemptOutcomes[a.LateEnd])
			}
		}
		switch {
		case c.State == outcome.MaxDeliveries:
			add(trace.Life{Type: trace.LifeMaxDeliveries, Time: c.Settled, Consumer: c.Name, Deliveries: uint64(len(c.Attempts))}, c.Settled, Unsettled)
		case len(c.Attempts) == 0 && c.State.Status() != outcome.Failed:
			add(trace.Life{Type: trace.LifeStored, Time: cmp.Or(c.Settled, known), Consumer: c.Name}, s.Time, Unknown)
		case len(c.Attempts) == 0:
			add(trace.Life{Type: trace.LifeStored, Time: cmp.Or(c.Settled, known), Consumer: c.Name}, s.Time, Undelivered)
		}
	}
	for _, copied := range s.Copies {
		l := trace.Life{Type: trace.LifeCopy, Time: cmp.Or(copied.Time, known), Stream: copied.Stream, Reason: copied.DiscardedBy}
		switch {
		case copied.Missing == 0:
			add(l, s.Time, Unsettled)
		case copied.Missing.Status() == outcome.Failed:
			add(l, s.Time, Undelivered)
		default:
			add(l, s.Time, Unknown)
		}
	}
	for _, m := range s.Marks {
		l := trace.Life{Type: m.Type, Time: m.Time, Reason: m.Detail}
		if m.Type == trace.LifeRepublish {
			l.To, l.Reason = m.Detail, ""
		}
		add(l, m.Time, Unsettled)
	}
	return list
}

package timeline

import (
	"slices"
)

// MaxMessages is the number of messages of one trace id that a picture has.
const MaxMessages = 20

// Join puts each of the messages under its cause, if its traceparent names one, and returns the others, the earliest
// first. The messages should have the same trace id. Join sets their Effects.
func Join(messages []*Message) []*Message {
	messages = slices.Clone(messages)
	slices.SortStableFunc(messages, func(a, b *Message) int { return a.Published.Compare(b.Published) })
	causes := make(map[*Message]*Message)
	var roots []*Message
	for _, m := range messages {
		m.Effects = nil
	}
	for _, m := range messages {
		cause := findCause(m, messages)
		for c := cause; c != nil; c = causes[c] {
			if c == m { // forged ids may form a circle
				cause = nil
			}
		}
		if cause == nil {
			roots = append(roots, m)
			continue
		}
		causes[m] = cause
		cause.Effects = append(cause.Effects, m)
	}
	return roots
}

// findCause returns the message that the traceparent of m names, or nil. It names a message by the id of one of its
// spans, or by being a copy of its traceparent. Two messages of one publisher with the same traceparent have the same
// cause instead, so a copy counts only if the publisher of m has got the other message.
func findCause(m *Message, sorted []*Message) *Message {
	var copied *Message
	for _, other := range sorted {
		if other == m || m.Context.TraceID != other.Context.TraceID {
			continue
		}
		switch {
		case slices.Contains(other.Spans, m.Context.SpanID):
			return other
		case other.Context.SpanID == m.Context.SpanID && other.Published.Before(m.Published) && other.wasDeliveredTo(m.Publisher):
			copied = other
		}
	}
	return copied
}

// wasDeliveredTo reports whether a client with that name has got m from a consumer, or has responded to it.
func (m *Message) wasDeliveredTo(client string) (found bool) {
	walkStored(m.Stored, func(s *Stored) {
		for _, c := range s.Consumers {
			found = found || slices.ContainsFunc(c.Attempts, func(a Attempt) bool { return a.Client.Name == client })
		}
	})
	return (found || m.Responder == client) && client != ""
}

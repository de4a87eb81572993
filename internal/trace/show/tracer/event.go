package tracer

import (
	"fmt"

	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// StreamEvent reports something that happened to a message after a stream stored it, such as a delivery to a
// consumer. A server configured with trace { jetstream: lifecycle } sends these events to the trace destination.
type StreamEvent struct {
	trace.Life
	Raw []byte // the event as it was received
}

// String returns the event as one line of text.
func (s *StreamEvent) String() string {
	line := fmt.Sprintf("%s  %-14s  message %d of stream %q on server %q",
		s.Time.Format("15:04:05.000"), s.Type, s.Seq, s.Stream, link.ShortName(s.Server))
	if s.Consumer != "" {
		line += fmt.Sprintf(", consumer %q, delivery %d", s.Consumer, s.Deliveries)
	}
	if s.To != "" {
		line += fmt.Sprintf(", to %q", s.To)
	}
	return line
}

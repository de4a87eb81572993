package tracer

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/midge-nats/midge/trace/link"
)

// StreamEvent reports something that happened to a message after a stream stored it, such as a delivery to a
// consumer. A server configured with trace { jetstream: lifecycle } sends these events to the trace destination.
type StreamEvent struct {
	Server struct{ Name string }
	JS     struct { // the details of the JetStream event
		Type       string
		Time       time.Time `json:"ts"`
		Stream     string
		Seq        uint64
		Subject    string
		To         string // the subject on which the message was republished
		Consumer   string
		Deliveries uint64 // number of times that the message has been delivered to Consumer
	}
	Raw []byte `json:"-"` // the event as it was received
}

// parseStreamEvent reads a message sent to a trace destination, and reports whether it is a
// stream event rather than a trace.
func parseStreamEvent(body []byte) (s StreamEvent, ok bool) {
	s.Raw = body
	return s, json.Unmarshal(body, &s) == nil && s.JS.Type != ""
}

// String returns the event as one line of text.
func (s *StreamEvent) String() string {
	line := fmt.Sprintf("%s  %-14s  message %d of stream %q on server %q", s.JS.Time.Format("15:04:05.000"), s.JS.Type, s.JS.Seq, s.JS.Stream, link.ShortName(s.Server.Name))
	if s.JS.Consumer != "" {
		line += fmt.Sprintf(", consumer %q, delivery %d", s.JS.Consumer, s.JS.Deliveries)
	}
	if s.JS.To != "" {
		line += fmt.Sprintf(", to %q", s.JS.To)
	}
	return line
}

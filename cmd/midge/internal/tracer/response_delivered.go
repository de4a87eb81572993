package tracer

// This file describes what may be wrong although a response was delivered. Text from the network is quoted and truncated.

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/watch"
	"github.com/midge-nats/midge/trace"
)

// describeRefusal returns the verdict if the response is the error of a stream that has refused the request, or else "". The
// error alone could be a service's own, so the trace must show the refusal too.
func (s *Message) describeRefusal() (text string) {
	var ack struct {
		Stream string
		Error  struct{ Description string }
	}
	if s.reply == nil || json.Unmarshal(s.reply.Data, &ack) != nil || ack.Error.Description == "" {
		return ""
	}
	eachEvent(s.Collector.Root(), func(e *trace.Event) {
		if text == "" && e.Type == trace.JetStreamType && e.Error != "" && (ack.Stream == "" || ack.Stream == e.Stream) {
			text = fmt.Sprintf("Stream %.200q refused the request: %.300q. Its error response was delivered.", e.Stream, ack.Error.Description)
		}
	})
	return text
}

// describeServiceError returns a sentence to append to the verdict if the response reports an error, or else "". [ADR-32]
func (s *Message) describeServiceError() string {
	if text := s.reply.Header.Get("Nats-Service-Error"); text != "" {
		return fmt.Sprintf(" It is an error of the service: %.300q, code %.20q.", text, s.reply.Header.Get("Nats-Service-Error-Code"))
	}
	return ""
}

// describeAcknowledgement returns a sentence to append to the verdict if the response is a stream's acknowledgement, or else "".
func (s *Message) describeAcknowledgement() string {
	var ack struct{ Stream string }
	isFrom := func(e *trace.Event) bool { return e.Stream == ack.Stream }
	if json.Unmarshal(s.reply.Data, &ack) != nil || !slices.ContainsFunc(findReceivers(s.Collector.Root()).streams, isFrom) {
		return ""
	}
	return " It is the acknowledgement of a stream that listens on the subject, not the response of a service."
}

// describeLateness says that a requester would have stopped waiting before the round trip ended, or returns "".
func describeLateness(roundTrip time.Duration) string {
	for _, usual := range []time.Duration{5 * time.Second, 2 * time.Second, time.Second} {
		if roundTrip > usual {
			return fmt.Sprintf("The response is slow: a requester with the common timeout of %v has given up by then. Raise its timeout, or speed up the service.", usual)
		}
	}
	return ""
}

// describeMapping says that a mapping may send other requests elsewhere, or returns "" if none has applied.
func (s *Message) describeMapping() (text string) {
	eachEvent(s.Collector.Root(), func(e *trace.Event) {
		if e.Type == trace.MappingType && !strings.HasPrefix(e.To, "$") {
			text = fmt.Sprintf("A mapping sent the request to %.200q. If it has weights, other requests go elsewhere or are dropped.", e.To)
		}
	})
	return text
}

// listHints returns Response.Hints.
func (s *Message) listHints(request *Request) []string {
	got := findReceivers(s.Collector.Root())
	rivals := got.describeRivals()
	var hints []string
	switch s.Response.Outcome {
	case watch.Delivered:
		const asSystem = ", run as a user of the system account: "
		hints = []string{
			describeLateness(s.Response.RoundTrip), rivals, s.describeMapping(), s.describeImport(),
			"If the response is wrong, to see who gets the request and why" + asSystem + s.formatCommand("explain", request, ""),
		}
		// A watch counts any response as a success, so it cannot show what is already suspect here. [I-41]
		if rivals+s.describeRefusal()+s.describeServiceError()+s.describeAcknowledgement() == "" {
			hints = append(hints, "If other requests get no response"+asSystem+s.formatCommand("trace watch", request, " --failed --for 10s"))
		}
	case watch.Dropped: // another receiver's response may still arrive
		hints = []string{rivals}
	}
	return slices.DeleteFunc(hints, func(hint string) bool { return hint == "" })
}

// describeImport names the service to which an import has taken the request, or returns "" if the request has crossed none.
func (s *Message) describeImport() string {
	var services []string
	eachEvent(s.Collector.Root(), func(e *trace.Event) {
		// The servers' own services, such as the JetStream API, have no import that a user could change.
		if e.Type == trace.ServiceImportType && !strings.HasPrefix(e.To, "$") {
			services = append(services, fmt.Sprintf("the service %.200q of account %.200q", e.To, e.Account))
		}
	})
	if len(services) == 0 {
		return ""
	}
	var limit string
	s.Collector.EachResponse(func(parts []*trace.Response, _ bool) {
		if slices.ContainsFunc(parts, func(part *trace.Response) bool { return part.Singleton }) {
			limit = "; one response can come back"
		}
	})
	const maxServices = 8
	return "An import leads to " + strings.Join(services[:min(len(services), maxServices)], ", another to ") + limit + "."
}

package outcome

// This file describes what may be wrong although a response was delivered. Text from the network is quoted and
// truncated.

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
)

// describeContent completes the verdict on a delivered response. An error in the response alone could be a service's
// own, so it counts as a stream's only if the trace shows the refusal too.
func (q *tracedRequest) describeContent(r *Response) {
	var ack struct {
		Stream string
		Error  struct{ Description string }
	}
	isJSON := json.Unmarshal(q.Answer.Payload, &ack) == nil
	isErrorResponse := isJSON && ack.Error.Description != ""
	for _, f := range Select(q.way.Failures, Stream) {
		mayBeFromStream := ack.Stream == "" || ack.Stream == f.Name
		if isErrorResponse && f.Event.Error != "" && mayBeFromStream {
			r.isFromStream = true
			r.Text = fmt.Sprintf("Stream %.200q refused the request: %.300q. Its error response was delivered.", f.Name, ack.Error.Description)
			r.Remedy = f.Remedy()
			return
		}
	}
	isSender := func(e *trace.Event) bool { return e.Stream == ack.Stream }
	r.ServiceError = watch.FindServiceError(q.Answer.Error, q.Answer.ErrorCode)
	switch {
	case r.ServiceError != "":
		r.Text += fmt.Sprintf(" It is an error of the service: %.300q, code %.20q.", q.Answer.Error, q.Answer.ErrorCode)
	case isJSON && slices.ContainsFunc(q.got.streams, isSender):
		r.isFromStream = true
		r.Text += " It is the acknowledgement of a stream that listens on the subject, not the response of a service."
	}
	if !HasWayBack(q.Traces) && len(r.Unseen) == 0 {
		r.Unseen = []string{"The way back is not traced to its end: traces are missing, or the response came from a connection that did not get the request."}
	}
}

// describeLateness says that a requester would have stopped waiting before the round trip ended, or returns "".
func describeLateness(roundTrip time.Duration) string {
	for _, usual := range []time.Duration{5 * time.Second, 2 * time.Second, time.Second} {
		if roundTrip > usual {
			return fmt.Sprintf(
				"The response is slow: a requester with the common timeout of %v has given up by then. Raise its timeout, or speed up the service.", usual)
		}
	}
	return ""
}

// describeMapping says that a mapping may send other requests elsewhere, or returns "" if none has applied.
func (q *tracedRequest) describeMapping() (text string) {
	eachEvent(q.root, func(e *trace.Event) {
		if e.Type == trace.MappingType && !strings.HasPrefix(e.To, "$") {
			text = fmt.Sprintf("A mapping sent the request to %.200q. If it has weights, other requests go elsewhere or are dropped.", e.To)
		}
	})
	return text
}

// listHints returns Response.Hints.
func (q *tracedRequest) listHints(r *Response) []string {
	rivals := q.got.describeRivals()
	var hints []string
	switch r.Outcome {
	case watch.Delivered:
		const asSystem = ", run as a user of the system account: "
		hints = []string{
			describeLateness(r.RoundTrip), rivals, q.describeMapping(), q.describeImport(),
			"If the response is wrong, to see who gets the request and why" + asSystem + q.FormatCommand("explain", ""),
		}
		// A watch counts these responses as successes, so it cannot show what is already suspect here. [I-41]
		if !q.got.hasRivals() && !r.isFromStream {
			hints = append(hints, "If other requests get no response"+asSystem+q.FormatCommand("trace watch", " --failed --for 10s"))
		}
	case watch.Dropped: // another receiver's response may still arrive
		hints = []string{rivals}
	}
	return slices.DeleteFunc(hints, func(hint string) bool { return hint == "" })
}

// describeImport names the service to which an import has taken the request, or returns "" if the request has crossed
// none.
func (q *tracedRequest) describeImport() string {
	var services []string
	eachEvent(q.root, func(e *trace.Event) {
		// The servers' own services, such as the JetStream API, have no import that a user could change.
		if e.Type == trace.ServiceImportType && !strings.HasPrefix(e.To, "$") {
			services = append(services, fmt.Sprintf("the service %.200q of account %.200q", e.To, e.Account))
		}
	})
	if len(services) == 0 {
		return ""
	}
	var limit string
	q.Traces.EachResponse(func(parts []*trace.Response, _ bool) {
		if slices.ContainsFunc(parts, func(part *trace.Response) bool { return part.Singleton }) {
			limit = "; one response can come back"
		}
	})
	const maxServices = 8
	return "An import leads to " + strings.Join(services[:min(len(services), maxServices)], ", another to ") + limit + "."
}

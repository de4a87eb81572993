package tracer

// This file says what may be wrong although a response was delivered. Text from the network is quoted and truncated.

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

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

// listHints returns Response.Hints.
func (s *Message) listHints(request *Request) (hints []string) {
	if hint := s.describeResponseType(); hint != "" {
		hints = append(hints, hint)
	}
	return append(hints, "If the application's own requests still fail, run as a user of the system account: "+
		s.formatCommand("trace watch", request, " --failed --for 10s"))
}

// describeResponseType says that further responses do not pass a service import, or returns "" if the request has crossed none.
func (s *Message) describeResponseType() string {
	var isImported, isSingleton bool
	eachEvent(s.Collector.Root(), func(e *trace.Event) {
		// The servers' own services, such as the JetStream API, have no export that a user could change.
		isImported = isImported || (e.Type == trace.ServiceImportType && !strings.HasPrefix(e.To, "$"))
	})
	s.Collector.EachResponse(func(parts []*trace.Response, _ bool) {
		isSingleton = isSingleton || slices.ContainsFunc(parts, func(part *trace.Response) bool { return part.Singleton })
	})
	switch {
	case !isImported:
		return ""
	case isSingleton:
		return "Only the first response passes the service import, because the export's response_type is singleton. " +
			"If the service sends more, set response_type: stream in the export."
	}
	return "The request crossed a service import. Only the first response passes it, unless the export has response_type: stream."
}

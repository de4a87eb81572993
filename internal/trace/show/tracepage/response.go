package tracepage

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// This file shows the way back of the response to a request. [I-40]

// startsResponse reports whether the visit is that of a response to its first server.
func (v *serverVisit) startsResponse() bool { return v.node != nil && v.node.Request != nil }

// addResponderRow adds the step for the time that the responder took, if a response begins with the ith visit.
func (w *waterfall) addResponderRow(i int) {
	v := &w.visits[i]
	if !v.startsResponse() || v.node.Missing {
		return
	}
	r, in := v.node.Message.Response, v.node.Message.Ingress()
	took := wording.Latency(r.ServiceTime)
	s := waterfallRow{Visit: i, Depth: v.depth, Icon: "quiet", Label: "response after " + took, At: w.timeText(v, v.At)}
	s.Bars = []bar{w.bar("responder", v.SentAt, v.At)}
	switch {
	case r.Responder != "":
		s.Phrase = makePhrase("", r.Responder, "responded after "+took)
	case in.Kind == trace.Account:
		s.Phrase = makePhrase("the response came out of account", in.Name, "after "+took)
	default:
		s.Phrase = makePhrase("the response came back from", link.ShortName(in.Name), "after "+took)
	}
	w.steps = append(w.steps, s)
}

// addResponseDropRow adds the step for a response that the server of the ith visit has dropped without an event.
func (w *waterfall) addResponseDropRow(i int) {
	v := &w.visits[i]
	if reasons := v.node.UnshownDrops(); len(reasons) > 0 {
		short := SanitizeText(strings.Join(reasons, ", "))
		fault := &deliveryFailure{Short: short, Text: short}
		if drops.Explain(reasons[0]) != "" {
			response := w.response // it may know more than this server, such as the rule of a link
			if response == nil || response.Outcome != watch.Dropped || !slices.Contains(reasons, response.Reason) {
				response = watch.SummarizeResponse([]*trace.Response{v.node.Message.Response})
			}
			fault.Text = SanitizeText(outcome.ExplainResponse(response))
		}
		w.steps = append(w.steps, waterfallRow{
			Visit: i, Depth: v.depth + 1, Icon: "fault", Label: "goes nowhere", Phrase: makePhrase("the response went no further"), Fault: fault,
		})
	}
}

// judgeResponse returns the verdict on the response, from the traces if the report has none. It returns nil if the
// message is not known to be a request.
func (r *Report) judgeResponse() *watch.Response {
	if r.Response != nil {
		return r.Response
	}
	var parts []*trace.Response
	r.Root.Walk(func(n *link.Node) {
		if len(parts) == 0 && len(n.Responses) > 0 && !n.Responses[0].LacksTraces() {
			n.Responses[0].Walk(func(n *link.Node) {
				if n.Message.Response != nil {
					parts = append(parts, n.Message.Response)
				}
			})
		}
	})
	if len(parts) == 0 {
		return nil
	}
	response := watch.SummarizeResponse(parts)
	response.AddCause(r.Root)
	return response
}

// findAcknowledgedEvent returns the event of the stream whose acknowledgement begins at first, if that has reached the
// publisher. Otherwise it returns nil, and the response is drawn like any other.
func findAcknowledgedEvent(first *link.Node) *trace.Event {
	r, isReceived := first.Message.Response, false
	first.Walk(func(n *link.Node) {
		isReceived = isReceived || (n.Message.Response != nil && n.Message.Response.Received)
	})
	if r == nil || !isReceived || first.Message.Ingress().Kind == trace.Client {
		return nil
	}
	for i := range first.Request.Message.Events {
		if e := &first.Request.Message.Events[i]; e.Type == trace.JetStreamType && r.ResponderStream == e.Stream {
			return e
		}
	}
	return nil
}

// isAcknowledged reports whether the publisher has got the acknowledgement of the stream of the event e at n.
func isAcknowledged(n *link.Node, e *trace.Event) bool {
	return slices.ContainsFunc(n.Responses, func(first *link.Node) bool { return findAcknowledgedEvent(first) == e })
}

// isShownAsMark reports whether the response is a stream's acknowledgement that has arrived, which is a mark on the
// stream's row.
func (w *waterfall) isShownAsMark(r *watch.Response) bool {
	return r.Outcome == watch.Delivered && slices.ContainsFunc(w.steps, func(s waterfallRow) bool {
		return s.Mark != "" && r.ResponderStream != "" && r.ResponderStream == s.event.Stream
	})
}

package outcome

// This file judges a request that its requester has traced. [I-40]

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// Request is what a requester knows about a request that it has traced.
type Request struct {
	Traces          *link.Collector
	Reply           string
	Timeout         time.Duration
	Answer          *Answer         // nil unless a response has arrived
	HasNoResponders bool            // that status has arrived instead
	Dropped         *watch.Response // the result of FindDroppedResponse when the wait ended
	// FormatCommand returns the named command of midge, with further flags, for the request's subject and account.
	FormatCommand func(name, flags string) string
}

// Answer is a response that has arrived.
type Answer struct {
	Payload          []byte
	Error, ErrorCode string // the headers with which a service reports an error
	RoundTrip        time.Duration
}

// Response is what became of the response to a traced request. [I-40]
type Response struct {
	watch.Response
	// RoundTrip is the time from the publish until the response arrived.
	RoundTrip time.Duration `json:"round_trip,omitempty"`
	// Text is the verdict as a sentence.
	Text string `json:"text"`
	// Unseen has a sentence for each place where the trace could not follow the request or the response. [I-1]
	Unseen []string `json:"unseen,omitempty"`
	// PossibleCauses has a sentence for each reason why the receivers may have sent no response. No server knows which
	// one holds.
	PossibleCauses []string `json:"possible_causes,omitempty"`
	// Remedy is the next step. It is empty if the response was delivered, unless that is the error of a stream.
	Remedy string `json:"remedy,omitempty"`
	// Hints has a sentence for each way in which other requests may fare differently from this one.
	Hints []string `json:"hints,omitempty"`

	isFromStream bool // the response is the acknowledgement or the error of a stream
}

// Label returns the outcome in a few words.
func (r *Response) Label() string {
	switch {
	case r.ServiceError != "":
		return ServiceError.Label()
	case isRequestDropped(&r.Response):
		return fmt.Sprintf("%s for the request, so %s", r.Reason, r.Outcome)
	}
	return string(r.Outcome)
}

// tracedRequest is a Request with what its traces say about its way.
type tracedRequest struct {
	Request
	root *link.Node // may be nil
	way  *Outcome
	got  *receivers
}

// DecideRequest returns the verdict on the response to a request.
func DecideRequest(facts Request) *Response {
	q := &tracedRequest{Request: facts, root: facts.Traces.Root(), way: Judge(facts.Traces.Root())}
	q.got = findReceivers(q.way)
	r := &Response{Response: q.findOutcome()}
	r.Text = DescribeResponse(&r.Response)
	if r.Outcome == watch.Unanswered || (r.Outcome == watch.Delivered && r.Responder == "") {
		r.Unseen = listUntraced(q.root)
	}
	if r.Timeout > watch.MaxTracedResponseTimeout {
		r.Unseen = append(r.Unseen, fmt.Sprintf("The servers trace no response that comes after more than %v.", watch.MaxTracedResponseTimeout))
	}
	switch {
	case r.Outcome == watch.Delivered:
		r.RoundTrip = q.Answer.RoundTrip
		q.describeContent(r)
	case r.Outcome == watch.NoResponders:
		r.explainFailure(q.way.FindMainFailure())
		r.Text += describeDeadEnd(q.root)
	case r.Outcome == watch.Unanswered && r.Detail == "":
		r.explainSilence(q.got)
		if f := findSilentRefusal(q.way); f != nil {
			r.Text += fmt.Sprintf(" The %.500s.", wording.Escape(f.DescribeFailure()))
		}
	}
	r.Remedy = q.chooseRemedy(r)
	r.Hints = q.listHints(r)
	return r
}

func (q *tracedRequest) findOutcome() (r watch.Response) {
	switch {
	case q.Answer != nil:
		r = findResponder(q.Traces)
		r.Outcome = watch.Delivered
	case q.Dropped != nil:
		r = *q.Dropped
		r.AddCause(q.root)
	case q.HasNoResponders || HasReachedNobody(q.Traces):
		r.Outcome, r.Reason = watch.NoResponders, findDropReason(q.way)
	default:
		r = findResponder(q.Traces)
		r.Outcome, r.Timeout = watch.Unanswered, q.Timeout
		if r.ServiceTime > 0 {
			r.Detail = watch.DetailUnderWay
		} else {
			r.Responder = q.got.nameFirst()
		}
	}
	return r
}

// FindDroppedResponse returns the verdict on the first response whose traces show that it was dropped, or nil.
func FindDroppedResponse(c *link.Collector) (dropped *watch.Response) {
	c.EachResponse(func(parts []*trace.Response, complete bool) {
		if r := watch.SummarizeResponse(parts); complete && dropped == nil && r.Outcome == watch.Dropped {
			dropped = r
		}
	})
	return dropped
}

// HasWayBack reports whether all traces of a delivered response have arrived.
func HasWayBack(c *link.Collector) (has bool) {
	c.EachResponse(func(parts []*trace.Response, complete bool) {
		has = has || (complete && watch.SummarizeResponse(parts).Outcome == watch.Delivered)
	})
	return has
}

// HasReachedNobody reports whether the traces prove that the request has no receiver, or that the first server has
// refused it. The status "no responders" does not come if the first server has passed the request on to another one.
func HasReachedNobody(c *link.Collector) bool {
	if !c.Complete() {
		return false
	}
	root := c.Root()
	nobody := true
	root.Walk(func(n *link.Node) { nobody = nobody && !mayHaveReceiver(n) })
	return nobody || root.Message.Ingress().Error != ""
}

// mayHaveReceiver reports whether the server n has delivered the message, or may have without showing it.
func mayHaveReceiver(n *link.Node) bool {
	o := JudgeServer(n)
	// A stream responds to what it refuses. A service of the server leaves no event, and an opaque domain may hide an
	// import.
	isForServer := func(e trace.Event) bool { return strings.HasPrefix(cmp.Or(e.To, e.Subject), "$") }
	return !o.IsUndelivered() || len(Select(o.Failures, Stream)) > 0 || n.Domain() != "" || slices.ContainsFunc(n.Message.Events, isForServer)
}

// explainFailure corrects the verdict on a request that has reached nobody, where the failure f says more than its
// reason. f may be nil.
func (r *Response) explainFailure(f *End) {
	if f == nil {
		return
	}
	switch {
	case f.Place == Link && isRequestDropped(&r.Response):
		r.Text = fmt.Sprintf("The request was dropped (%s): %.500s. So it reached no responder.", r.Reason, wording.Escape(f.DescribeFailure()))
	case f.FindHidingRule() != "":
		r.Text = fmt.Sprintf("The request reached no responder (%s): %s; %.500s.", r.Reason, f.DescribeFailure(), wording.Escape(f.FindHidingRule()))
	}
}

// explainSilence adds to the verdict on a request of whose response no server has told. The report of a response takes
// the same links as the response, so its absence proves something only about the requester's own server. [I-1]
func (r *Response) explainSilence(got *receivers) {
	switch {
	case got.areAllImporters():
		r.Text += " " + got.describeStreamImport()
		r.Unseen = []string{"Whether a response was sent: the way back is not traced across a stream import."}
	case got.importer != "":
		r.Unseen = append(r.Unseen, got.describeStreamImport())
	case len(r.Unseen) > 0:
	case len(got.remotes) > 0:
		r.Text += fmt.Sprintf(" No report of a response came back over %s: either no response was sent, or both were lost on the way.", got.describeLinks())
	case len(got.clients) == 1:
		r.Text += " It sent no response to its server."
	case len(got.clients) > 1:
		r.Text += fmt.Sprintf(" None of the %d subscribers that got it sent a response to its server.", len(got.clients))
	}
	r.PossibleCauses = got.listSilenceCauses()
}

// findResponder returns who has sent the response that was delivered, or else any response that was not dropped.
func findResponder(c *link.Collector) (by watch.Response) {
	c.EachResponse(func(parts []*trace.Response, complete bool) {
		r := watch.SummarizeResponse(parts)
		isDropped := complete && r.Outcome == watch.Dropped
		isFallback := by.ServiceTime == 0 && !isDropped
		if r.ServiceTime > 0 && (r.Outcome == watch.Delivered || isFallback) {
			by = watch.Response{Responder: r.Responder, ResponderStream: r.ResponderStream, ServiceTime: r.ServiceTime}
		}
	})
	return by
}

// findDropReason returns why a request has reached nobody, or "" if the trace does not show that.
func findDropReason(o *Outcome) string {
	f := o.FindMainFailure()
	switch {
	case f != nil && f.Cause.Reason == drops.Unclassified:
		return ""
	case f != nil:
		return f.Cause.Reason.String()
	case len(Select(o.Unseen, Service, Link)) == len(o.Unseen) && len(Select(o.Receivers, Domain)) == 0:
		return drops.NoInterest.String() // the status "no responders" says what the trace does not
	}
	return ""
}

// findSilentRefusal returns the failure of a request that has reached nobody but a stream that refused it, or nil.
func findSilentRefusal(o *Outcome) *End {
	if f := o.FindMainFailure(); o.IsUndelivered() && f.Place == Stream && f.Event.Error != "" {
		return f
	}
	return nil
}

// FindSilentLeafnode returns a server behind a leafnode connection whose trace is missing, or nil. root may be nil.
func FindSilentLeafnode(root *link.Node) *link.Node {
	return findSilentServer(root, func(n *link.Node) bool { return n.Via != nil && n.Via.Kind == trace.Leaf })
}

// findSilentServer returns the first server that matches and whose trace is missing, or nil. root may be nil.
func findSilentServer(root *link.Node, matches func(*link.Node) bool) *link.Node {
	for _, end := range Select(Judge(root).Unseen, MissingTrace) {
		if end.Node != nil && matches(end.Node) {
			return end.Node
		}
	}
	return nil
}

// eachEvent calls f for the events of all servers. root may be nil.
func eachEvent(root *link.Node, f func(*trace.Event)) {
	root.Walk(func(n *link.Node) {
		for i := range n.Message.Events {
			f(&n.Message.Events[i])
		}
	})
}

// listUntraced names the places on the request's path where a response may have been sent without a trace. root may be
// nil.
func listUntraced(root *link.Node) (lines []string) {
	if root == nil {
		return []string{"No trace came back: the server has no system account, or its trace view is none."}
	}
	add := func(end *End) {
		lines = append(lines, fmt.Sprintf("%.500s.", wording.Capitalize(end.DescribeUnseen())))
	}
	root.Walk(func(n *link.Node) {
		switch end := FindEnding(n); {
		case n.IsGap(), n.Missing:
			add(&JudgeServer(n).Unseen[0])
		case !n.Message.AwaitsResponse && mayHaveReceiver(n):
			lines = append(lines, fmt.Sprintf("Server %.200q does not trace this response: it, or a server before it, is not midge, "+
				"or has reached a limit; or the request crossed a stream import, or a leafnode connection that denies the reply subject.", n.Name()))
		case end != nil && (end.Place == Domain || end.Place == Account):
			add(end)
		case len(n.Responses) > 0 && n.Responses[0].Message.Ingress().Kind == trace.Account:
			lines = append(lines, fmt.Sprintf("The way through account %.200q is not shown, unless its export has allow_trace.",
				link.ShortName(n.Responses[0].Message.Ingress().Name)))
		}
	})
	eachEvent(root, func(e *trace.Event) {
		if trace.IsWarning(e.Error) {
			add(&End{Place: Link, Event: e, Name: e.Name})
		}
	})
	return lines
}

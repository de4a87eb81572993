package tracer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/internal/trace/outcome"
	"github.com/midge-nats/midge/internal/trace/watch"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// wayBackTimeout is how long the traces of a response may come after the response. Nothing announces whether any will.
const wayBackTimeout = 2 * time.Second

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

	content content
}

// TraceRequest delivers the message as a request, and returns it with its Response and the traces of both. The timeout
// is for the traces. Unlike Trace, it succeeds without any trace, because the requester knows whether it got a
// response.
func (t *Tracer) TraceRequest(timeout time.Duration) (*Message, error) {
	if err := t.subscribeToReply(timeout); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	probe, err := t.prepare(ctx)
	if err != nil {
		return nil, err
	}
	t.trySpareInbox(ctx, probe)
	s, err := t.send(true, t.request.Reply)
	if err != nil {
		return nil, err
	}
	t.awaiting = s
	isSettled := func() bool { return s.reply != nil || s.findDroppedResponse() != nil || s.hasReachedNobody() }
	if err := t.receiveUntil(context.Background(), t.request.ResponseTimeout, isSettled); err != nil {
		return nil, err
	}
	if s.reply == nil && isSettled() && t.nc.FlushTimeout(timeout) == nil { // a response in hand overrules the traces
		for pending := len(t.traces); pending > 0; pending-- {
			t.addTrace(<-t.traces)
		}
	}
	dropped := s.findDroppedResponse()
	t.awaiting = nil
	if probe != nil && probe.Collector.Root() == nil {
		timeout = min(timeout, wayBackTimeout)
	}
	if err := t.receiveUntil(context.Background(), timeout-time.Since(s.Published), s.Collector.Complete); err != nil {
		return nil, err
	}
	isAnswered := s.reply != nil && !isNoResponders(s.reply)
	if root := s.Collector.Root(); root != nil && root.Message.AwaitsResponse && isAnswered {
		if err := t.receiveUntil(context.Background(), min(timeout, wayBackTimeout), s.hasWayBack); err != nil {
			return nil, err
		}
	}
	if s.reply == nil && s.Collector.Root() == nil && t.permissionErr != nil {
		return nil, t.errNoTrace()
	}
	s.Reply, s.Response = t.request.Reply, s.judgeResponse(dropped, t.request.ResponseTimeout)
	s.Response.Remedy = s.chooseRemedy(&t.request)
	s.Response.Hints = s.listHints(&t.request)
	return s, nil
}

// subscribeToReply makes the response arrive among the traces.
func (t *Tracer) subscribeToReply(timeout time.Duration) error {
	if t.request.Reply == "" {
		t.request.Reply = t.inbox + ".response"
		return nil
	}
	_, err := t.nc.ChanSubscribe(t.request.Reply, t.traces)
	err = cmp.Or(err, t.nc.FlushTimeout(timeout))
	if err == nil {
		err = t.nc.LastError()
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, nats.ErrPermissionViolation) && strings.Contains(err.Error(), t.inbox):
		return t.addAdvice(err)
	case errors.Is(err, nats.ErrPermissionViolation):
		e := &InboxError{Dest: t.request.Reply, Pattern: t.request.Reply, Subscribe: true, Err: err}
		return adviseOnReply(e, "Or let the application use a reply subject that the permissions allow.")
	}
	return fmt.Errorf("subscribe to the reply subject %q: %w", t.request.Reply, err)
}

// addResponse records m if it is the first message on the reply subject. The response to a pull request shows the
// subject under which it was stored instead.
func (t *Tracer) addResponse(m *nats.Msg) {
	s := t.awaiting
	if s == nil || s.reply != nil {
		return
	}
	if m.Subject == t.request.Reply || !strings.HasPrefix(m.Subject, t.inbox) {
		s.reply, s.replyTime = m, time.Since(s.Published)
	}
}

// isEcho reports whether m traces a response as a message of its own, because the responder has copied the request's
// headers.
func (t *Tracer) isEcho(m *trace.Message) bool {
	subject := m.Ingress().Subject
	isReply := subject == t.request.Reply || strings.HasPrefix(subject, "_R_.") || strings.HasPrefix(subject, "_GR_.")
	return t.request.ResponseTimeout > 0 && m.Response == nil && isReply && subject != t.request.Subject
}

func isNoResponders(m *nats.Msg) bool { return len(m.Data) == 0 && m.Header.Get("Status") == "503" }

// findDroppedResponse returns the verdict on the first response whose traces show that it was dropped, or nil.
func (s *Message) findDroppedResponse() (dropped *watch.Response) {
	s.Collector.EachResponse(func(parts []*trace.Response, complete bool) {
		if r := watch.SummarizeResponse(parts); complete && dropped == nil && r.Outcome == watch.Dropped {
			dropped = r
		}
	})
	return dropped
}

// hasWayBack reports whether all traces of a delivered response have arrived.
func (s *Message) hasWayBack() (has bool) {
	s.Collector.EachResponse(func(parts []*trace.Response, complete bool) {
		has = has || (complete && watch.SummarizeResponse(parts).Outcome == watch.Delivered)
	})
	return has
}

// hasReachedNobody reports whether the traces prove that the request has no receiver, or that the first server
// has refused it. The tracer cannot just wait for the status "no responders": none comes if the first server has passed
// the request on to another one.
func (s *Message) hasReachedNobody() bool {
	if !s.Collector.Complete() {
		return false
	}
	root := s.Collector.Root()
	nobody := true
	root.Walk(func(n *link.Node) { nobody = nobody && !mayHaveReceiver(n) })
	return nobody || root.Message.Ingress().Error != ""
}

// mayHaveReceiver reports whether the server n has delivered the message, or may have without showing it.
func mayHaveReceiver(n *link.Node) bool {
	o := outcome.JudgeServer(n)
	// A stream responds to what it refuses. A service of the server leaves no event, and an opaque domain may hide an
	// import.
	isForServer := func(e trace.Event) bool { return strings.HasPrefix(cmp.Or(e.To, e.Subject), "$") }
	return !o.IsUndelivered() || len(outcome.Select(o.Failures, outcome.Stream)) > 0 || n.Domain() != "" || slices.ContainsFunc(n.Message.Events, isForServer)
}

// judgeResponse returns the verdict. dropped is that on a response that was dropped in time, or nil.
func (s *Message) judgeResponse(dropped *watch.Response, timeout time.Duration) *Response {
	r, root := new(Response), s.Collector.Root()
	switch {
	case s.reply != nil && !isNoResponders(s.reply):
		r.Outcome, r.RoundTrip = watch.Delivered, s.replyTime
		r.Responder, r.ServiceTime = s.findResponder()
	case dropped != nil:
		r.Response = *dropped
		r.AddCause(root)
	case s.reply != nil || s.hasReachedNobody():
		r.Outcome, r.Reason = watch.NoResponders, findDropReason(outcome.Judge(root))
	default:
		r.Outcome, r.Timeout = watch.Unanswered, timeout
		r.Responder, r.ServiceTime = s.findResponder()
		if r.ServiceTime > 0 {
			r.Detail = watch.DetailUnderWay
		} else {
			got := findReceivers(root)
			r.Responder = got.nameFirst()
		}
	}
	r.Text = r.Describe()
	if r.Outcome == watch.Unanswered || (r.Outcome == watch.Delivered && r.Responder == "") {
		r.Unseen = describeUnseen(root)
	}
	if r.Outcome == watch.Unanswered && timeout > watch.MaxTracedResponseTimeout {
		r.Unseen = append(r.Unseen, fmt.Sprintf("The servers trace no response that comes after more than %v.", watch.MaxTracedResponseTimeout))
	}
	switch {
	case r.Outcome == watch.Delivered:
		s.describeContent(r)
	case r.Outcome == watch.NoResponders:
		r.explainFailure(outcome.Judge(root).FindMainFailure())
		r.Text += describeDeadEnd(root)
	case r.Outcome == watch.Unanswered && r.Detail == "":
		r.explainSilence(findReceivers(root))
		if f := findSilentRefusal(root); f != nil {
			r.Text += fmt.Sprintf(" The %.500s.", wording.Escape(f.DescribeFailure()))
		}
	}
	return r
}

// explainFailure corrects the verdict on a request that has reached nobody, where the failure f says more than its
// reason. f may be nil.
func (r *Response) explainFailure(f *outcome.End) {
	if f == nil {
		return
	}
	switch {
	case f.Place == outcome.Link && r.IsRequestDropped():
		r.Text = fmt.Sprintf("The request was dropped (%s): %.500s. So it reached no responder.", r.Reason, wording.Escape(f.DescribeFailure()))
	case f.FindHidingRule() != "":
		r.Text = fmt.Sprintf("The request reached no responder (%s): %s; %.500s.", r.Reason, f.DescribeFailure(), wording.Escape(f.FindHidingRule()))
	}
}

// explainSilence adds to the verdict on a request of whose response no server has told. The report of a response takes
// the same links as the response, so its absence proves something only about the requester's own server. [I-1]
func (r *Response) explainSilence(got receivers) {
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
func (s *Message) findResponder() (name string, serviceTime time.Duration) {
	s.Collector.EachResponse(func(parts []*trace.Response, complete bool) {
		r := watch.SummarizeResponse(parts)
		isDropped := complete && r.Outcome == watch.Dropped
		isFallback := serviceTime == 0 && !isDropped
		if r.ServiceTime > 0 && (r.Outcome == watch.Delivered || isFallback) {
			name, serviceTime = r.Responder, r.ServiceTime
		}
	})
	return name, serviceTime
}

// findDropReason returns why a request has reached nobody, or "" if the trace does not show that.
func findDropReason(o *outcome.Outcome) string {
	f := o.FindMainFailure()
	switch {
	case f != nil && f.Cause.Reason == drops.Unclassified:
		return ""
	case f != nil:
		return f.Cause.Reason.String()
	case len(outcome.Select(o.Unseen, outcome.Service, outcome.Link)) == len(o.Unseen) && len(outcome.Select(o.Receivers, outcome.Domain)) == 0:
		return drops.NoInterest.String() // the status "no responders" says what the trace does not
	}
	return ""
}

// findSilentRefusal returns the failure of a request that has reached nobody but a stream that refused it, or nil.
func findSilentRefusal(root *link.Node) *outcome.End {
	o := outcome.Judge(root)
	if f := o.FindMainFailure(); o.IsUndelivered() && f.Place == outcome.Stream && f.Event.Error != "" {
		return f
	}
	return nil
}

func eachEvent(root *link.Node, f func(*trace.Event)) {
	if root == nil {
		return
	}
	root.Walk(func(n *link.Node) {
		for i := range n.Message.Events {
			f(&n.Message.Events[i])
		}
	})
}

// describeUnseen names the places on the request's path where a response may have been sent without a trace. root may
// be nil.
func describeUnseen(root *link.Node) (lines []string) {
	if root == nil {
		return []string{"No trace came back: the server has no system account, or its trace view is none."}
	}
	add := func(format, name string) { lines = append(lines, fmt.Sprintf(format, link.ShortName(name))) }
	root.Walk(func(n *link.Node) {
		switch ending, account := n.Ending(); {
		case n.IsGap():
			lines = append(lines, "The request crossed a tracing domain that shows no trace.")
		case n.Missing:
			add("No trace came from server %.200q.", n.Name())
		case !n.Message.AwaitsResponse && mayHaveReceiver(n):
			add("Server %.200q does not trace this response: it, or a server before it, is no current midge, or has reached a limit; or the request crossed a stream import, "+
				"or a leafnode connection that denies the reply subject.", n.Name())
		case ending == link.InDomain:
			add("The opaque domain %.200q shows no receiver.", n.Name())
		case ending == link.InAccount:
			add("The trace ends at account %.200q, unless its export has allow_trace.", account)
		case len(n.Responses) > 0 && n.Responses[0].Message.Ingress().Kind == trace.Account:
			add("The way through account %.200q is not shown, unless its export has allow_trace.", n.Responses[0].Message.Ingress().Name)
		}
	})
	eachEvent(root, func(e *trace.Event) {
		if trace.IsWarning(e.Error) {
			add("Server %.200q was sent the request without a trace.", e.Name)
		}
	})
	return lines
}

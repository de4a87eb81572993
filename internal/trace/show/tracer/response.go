package tracer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
)

// wayBackTimeout is how long the traces of a response may come after the response. Nothing announces whether any will.
const wayBackTimeout = 2 * time.Second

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
	isSettled := func() bool {
		return s.reply != nil || outcome.FindDroppedResponse(&s.Collector) != nil || outcome.HasReachedNobody(&s.Collector)
	}
	if err := t.receiveUntil(context.Background(), t.request.ResponseTimeout, isSettled); err != nil {
		return nil, err
	}
	if s.reply == nil && isSettled() && t.nc.FlushTimeout(timeout) == nil { // a response in hand overrules the traces
		for pending := len(t.traces); pending > 0; pending-- {
			t.addTrace(<-t.traces)
		}
	}
	dropped := outcome.FindDroppedResponse(&s.Collector)
	t.awaiting = nil
	if probe != nil && probe.Collector.Root() == nil {
		timeout = min(timeout, wayBackTimeout)
	}
	if err := t.receiveUntil(context.Background(), timeout-time.Since(s.Published), s.Collector.Complete); err != nil {
		return nil, err
	}
	isAnswered := s.reply != nil && !isNoResponders(s.reply)
	if root := s.Collector.Root(); root != nil && root.Message.AwaitsResponse && isAnswered {
		hasWayBack := func() bool { return outcome.HasWayBack(&s.Collector) }
		if err := t.receiveUntil(context.Background(), min(timeout, wayBackTimeout), hasWayBack); err != nil {
			return nil, err
		}
	}
	if s.reply == nil && s.Collector.Root() == nil && t.permissionErr != nil {
		return nil, t.errNoTrace()
	}
	s.Reply, s.Response = t.request.Reply, s.judgeResponse(&t.request, dropped)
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
		e := &InboxError{Dest: t.request.Reply, Pattern: t.request.Reply, Subscribe: true, IsReply: true, Err: err}
		return remedy.With(e, "%s", outcome.AdviseOnDeniedReply(e.Pattern, false))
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

// judgeResponse returns the verdict. dropped is that on a response that was dropped in time, or nil.
func (s *Message) judgeResponse(request *Request, dropped *watch.Response) *outcome.Response {
	facts := outcome.Request{
		Traces: &s.Collector, Reply: request.Reply, Timeout: request.ResponseTimeout, Dropped: dropped,
		FormatCommand: func(name, flags string) string { return s.formatCommand(name, request, flags) },
	}
	if m := s.reply; m != nil && isNoResponders(m) {
		facts.HasNoResponders = true
	} else if m != nil {
		facts.Answer = &outcome.Answer{
			Payload: m.Data, RoundTrip: s.replyTime, Error: m.Header.Get(watch.ServiceErrorHeader), ErrorCode: m.Header.Get(watch.ServiceErrorCodeHeader),
		}
	}
	return outcome.DecideRequest(facts)
}

// FormatExplainCommand returns the command that explains the request's subject.
func (s *Message) FormatExplainCommand(request *Request) string {
	return s.formatCommand("explain", request, "")
}

// formatCommand returns a command of midge about the request's subject and account.
func (s *Message) formatCommand(name string, request *Request, flags string) string {
	account := "ACCOUNT" // a tracing domain hides the name
	if root := s.Collector.Root(); root != nil {
		account = cmp.Or(root.Message.Ingress().Account, account)
	}
	return "midge " + name + " " + shell.Quote(request.Subject) + " --account " + shell.Quote(account) + flags + request.ServerFlags
}

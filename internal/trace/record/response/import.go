package response

// This file follows a request and its response through a service import; see response.go. [I-42]

import (
	"math/rand/v2"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/trace"
)

// traceReturnTime is how long the trace messages of a response may need to return through an import.
const traceReturnTime = 10 * time.Second

// ImportRequest implements core.ResponseTracer. It returns the entry with which the requester's trace follows a
// response out of the exporting account, or nil if the requester does not follow it or a limit has been reached.
func (tr *Tracer) ImportRequest(im *core.ServiceImport, n, m *core.Msg) core.ImportedRequest {
	f := findRequests(m)[mark.ForRequester]
	if f == nil {
		return nil
	}
	e := f.newAwaitedReply(m, m.Account, nil)
	e.isSingleton = im.Export.Response == core.ResponseSingle
	if n.Account.IsSystem() {
		e.responders = []responder{{name: describeService(n.Subject), since: e.created}}
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if !tr.addLocked(e) {
		f.giveUp()
		return nil
	}
	return e
}

// TraceLifetime implements core.ImportedRequest.
func (e *awaitedReply) TraceLifetime() time.Duration { return e.mark.Timeout + traceReturnTime }

// HoldTraceSlot implements core.ImportedRequest. It ties the life of the slot to that of e.
func (e *awaitedReply) HoldTraceSlot(expireWithin func(time.Duration)) {
	e.tracer.mu.Lock()
	defer e.tracer.mu.Unlock()
	e.expireTraceSlot = expireWithin
}

// Forget implements core.ImportedRequest.
func (e *awaitedReply) Forget() { e.tracer.remove(e) }

// ImportResponse implements core.ResponseTracer. It continues the traces of m with n. If the requester's trace did not
// enter the exporting account, it resumes here.
func (tr *Tracer) ImportResponse(p *core.Publisher, n, m *core.Msg, request core.ImportedRequest) {
	e, _ := request.(*awaitedReply)
	all := findTraces(m)
	for _, t := range all {
		if !t.sees(m) {
			continue
		}
		if t.follower != mark.ForWatch {
			if e == nil || e.mark.RequestID != t.mark.RequestID {
				t.outcome.Ends = true
				continue
			}
			t.account = n.Account
			t.mark.Dest = e.mark.Dest
			t.mark.View = max(t.mark.View, e.mark.View)
			t.recorder.SetView(t.mark.View)
			t.outcome.Singleton = t.outcome.Singleton || e.isSingleton
		}
		t.recorder.ServiceImport(n.Account.Name(), string(m.Subject), string(n.Subject))
	}
	if e == nil || !tr.remove(e) || all[mark.ForRequester] != nil {
		return
	}
	k := e.mark
	k.ResponseID = rand.Uint64()
	t := tr.attachResponseTrace(p, n, mark.ForRequester, k, trace.Ingress{Kind: trace.Account, Name: m.Account.Name()}, true)
	t.outcome.Singleton = e.isSingleton
	t.outcome.ServiceTime = max(time.Since(e.created), 1)
	if len(e.responders) > 0 {
		t.outcome.Responder = e.responders[0].name
	}
}

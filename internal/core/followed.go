package core

// This file shows traced requests, and the messages that may be their responses, to the broker's ResponseTracer. It is
// on the hot path of message handling. [I-40] [I-41]

import (
	"cmp"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
)

// SetResponseTracer sets the broker's ResponseTracer. Call it before the first connection is created.
func (b *Broker) SetResponseTracer(t ResponseTracer) { b.responseTracer = t }

// SetAwaitedReplies sets the reply subjects on which the ResponseTracer awaits a response in the account; nil means
// none.
func (a *Account) SetAwaitedReplies(r AwaitedReplies) {
	if r == nil {
		a.awaited.Store(nil)
		return
	}
	a.awaited.Store(&r)
}

// AwaitedReplies returns the value of SetAwaitedReplies.
func (a *Account) AwaitedReplies() AwaitedReplies {
	if r := a.awaited.Load(); r != nil {
		return *r
	}
	return nil
}

// mayAwaitResponse reports whether subj could be an awaited reply subject.
func (a *Account) mayAwaitResponse(subj []byte) bool {
	r := a.awaited.Load()
	return r != nil && (*r).MayHave(subj)
}

// TraceDest returns the subject, in m's account, to which the trace messages of the traced message m go.
func (m *Msg) TraceDest() string { return cmp.Or(m.traceDest, m.Trace.Dest()) }

// awaitResponseFrom calls ResponseTracer.DeliverRequest if the traced message m is a request.
func (p *Publisher) awaitResponseFrom(sub *Subscription, m *Msg) (_ *trace.Responder, settle func(accepted bool)) {
	if t := p.broker.responseTracer; t != nil && len(m.Reply) > 0 {
		return t.DeliverRequest(sub, m)
	}
	return nil, nil
}

// recordIfResponse starts the traces of m if it is an awaited response, and reports whether it has started one.
func (p *Publisher) recordIfResponse(m *Msg) (started bool) {
	if m.Account == nil || !m.Account.mayAwaitResponse(m.Subject) {
		return false
	}
	if p.isCurrentMsgTraceOnly() || m.Account.isLogin(m.Subject) {
		return false
	}
	return p.broker.responseTracer.RecordResponse(p, m)
}

// responseTrace returns the observer that traces m as a response, or nil.
func (m *Msg) responseTrace() ResponseTrace {
	if o := m.Observation(); o != nil {
		return o.Response
	}
	return nil
}

func (p *Publisher) traceImportedResponse(n, m *Msg, e ImportedRequest) {
	if t := p.broker.responseTracer; t != nil {
		t.ImportResponse(p, n, m, e)
	}
}

// publishPossibleResponse starts the traces of m if it is an awaited response. If done is true, it has published m.
func (p *Publisher) publishPossibleResponse(m *Msg) (done, delivered bool) {
	if before := m.Trace; !p.recordIfResponse(m) || before != nil {
		return false, false
	}
	return true, p.publishAndFinishTrace(m)
}

// publishAndFinishTrace publishes m and finishes its trace. No message lower on the stack may share that trace.
func (p *Publisher) publishAndFinishTrace(m *Msg) (delivered bool) {
	delivered = p.Publish(m)
	p.FinishTrace(m.Trace)
	m.Trace = nil
	return delivered
}

// publishImportedResponse publishes n, the copy of the response m for the importing account. e is the entry of the
// requester's trace in the import's slot, or nil.
func (p *Publisher) publishImportedResponse(n, m *Msg, e ImportedRequest) (delivered bool) {
	before := n.Trace
	p.traceImportedResponse(n, m, e)
	if n.Trace == before {
		return p.Publish(n)
	}
	return p.publishAndFinishTrace(n)
}

// dropImportedResponse is like publishImportedResponse, for a copy that the importing account's mappings have made
// undeliverable.
func (p *Publisher) dropImportedResponse(n, m *Msg, e ImportedRequest, why drops.Reason) {
	before := n.Trace
	p.traceImportedResponse(n, m, e)
	p.recordIfResponse(n)
	p.RecordDrop(n, why, nil)
	if n.Trace != before {
		p.FinishTrace(n.Trace)
	}
}

// NameExporter returns the name of the exporting account. The current message must be an imported response.
func (p *Publisher) NameExporter() string {
	if p.depth < 2 || p.frames[p.depth-2].Account == nil {
		return ""
	}
	return p.frames[p.depth-2].Account.name
}

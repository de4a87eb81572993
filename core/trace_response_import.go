package core

// This file follows a response through a service import; see trace_response.go. [I-42]

import (
	"math/rand/v2"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/trace"
)

// publishImportedResponse publishes n, the copy of the response m for the importing account. e is the entry of the
// requester's trace in the import's slot, or nil.
func (p *Publisher) publishImportedResponse(n, m *Msg, e *awaitedReply) (delivered bool) {
	before := n.Trace
	if p.traceImportedResponse(n, m, e); n.Trace == before {
		return p.Publish(n)
	}
	return p.publishAndFinishTrace(n)
}

// dropImportedResponse is like publishImportedResponse, for a copy that the importing account's mappings have made undeliverable.
func (p *Publisher) dropImportedResponse(n, m *Msg, e *awaitedReply, why drops.Reason) {
	before := n.Trace
	p.traceImportedResponse(n, m, e)
	p.recordIfResponse(n)
	if p.RecordDrop(n, why, nil); n.Trace != before {
		p.FinishTrace(n.Trace)
	}
}

// traceImportedResponse continues the traces of m with n. If the requester's trace did not enter the exporting account, it
// resumes here.
func (p *Publisher) traceImportedResponse(n, m *Msg, e *awaitedReply) {
	traces := m.responseTraces()
	for _, t := range traces {
		switch {
		case !t.sees(m):
			continue
		case t.follower == followerWatch:
		case e == nil || e.mark.request != t.mark.request:
			t.outcome.Ends = true
			continue
		default:
			t.account, t.mark.dest, t.mark.view = n.Account, e.mark.dest, max(t.mark.view, e.mark.view)
			t.recorder.SetView(t.mark.view)
			t.outcome.Singleton = t.outcome.Singleton || e.isSingleton
		}
		t.recorder.ServiceImport(n.Account.name, string(m.Subject), string(n.Subject))
	}
	if e == nil || !p.broker.requests.remove(e) || traces[followerRequester] != nil {
		return
	}
	k := e.mark
	k.response = rand.Uint64()
	t := p.attachResponseTrace(n, followerRequester, k, trace.Ingress{Kind: trace.Account, Name: m.Account.name}, true)
	t.outcome.Singleton = e.isSingleton
	if t.outcome.ServiceTime = max(time.Since(e.created), 1); len(e.responders) > 0 {
		t.outcome.Responder = e.responders[0].name
	}
}

// nameExporter returns the account out of which the current message, an imported response, has come.
func (p *Publisher) nameExporter() string {
	if p.depth < 2 || p.frames[p.depth-2].Account == nil {
		return ""
	}
	return p.frames[p.depth-2].Account.name
}

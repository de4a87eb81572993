package core

// This file tells the followers of a request what this server has done with the response; see trace_response.go.

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/tracereport"
	"github.com/midge-nats/midge/trace"
)

// finishResponseTraces completes the traces of a response. r is the Recorder that has the state s.
func (p *Publisher) finishResponseTraces(s *watchedMsg, r *trace.Recorder) {
	export := s.export
	for _, t := range s.responses {
		if t == nil {
			continue
		}
		if export = cmp.Or(export, t.recorder.Export()); t.ingress.Kind != trace.Account {
			t.recorder.Fail(r.Failure())
		}
		// The ledger does not count a server's own message that nobody wants.
		if o := &t.outcome; s.Receivers == 0 && !t.isForwarded && !o.Ends && len(o.Drops) == 0 {
			o.Drops = []string{drops.NoInterest.String()}
		}
	}
	if t := s.responses[followerRequester]; t != nil {
		t.finishForRequester(p)
	}
	if t := s.responses[followerWatch]; t != nil {
		t.recorder.SetExport(export) // so that the watch exports no second span [D-26]
		t.finishForWatch(p)
	}
}

// finishForWatch reports to the entry server of the request, which may be this server.
func (t *responseTrace) finishForWatch(p *Publisher) {
	summary := t.recorder.Summarize()
	t.End, t.Redact, t.TraceMessage = summary.End, p.broker.tracePolicy.Load().Redact, p.encodeWatchTrace(t.recorder)
	t.Elapsed = summary.End.Sub(summary.Start) + t.outcome.ServiceTime
	t.recorder.Free()
	if t.inbox == p.broker.reportInbox {
		p.broker.requests.addReport(p, &t.Report)
	} else {
		t.sendReport(p)
	}
}

// finishForRequester publishes as much of the trace as its view allows, and exports its span. [D-11]
func (t *responseTrace) finishForRequester(p *Publisher) {
	server := p.broker.server.Load()
	switch {
	case server == nil:
	case t.mark.view == trace.ViewFull:
		p.publishTraceTo(t.account, t.mark.dest, server, t.recorder, time.Now())
	case t.mark.view == trace.ViewOpaque:
		t.finishOpaque(p, server)
	}
	if !p.exportTrace(server, t.recorder) {
		t.recorder.Free()
	}
}

// finishOpaque is like finishOpaqueTrace, for a response. The domain's name stands for the responder and for its server,
// because the requester knows neither. [D-6] [D-7]
func (t *responseTrace) finishOpaque(p *Publisher, server *trace.Server) {
	summary := t.recorder.Summarize()
	t.Receivers, t.FirstDelivery = summary.Receivers, summary.FirstDelivery
	if !t.isEntryServer() {
		t.sendReport(p)
		return
	}
	domain := cmp.Or(p.broker.tracePolicy.Load().Domain, server.Cluster, server.Name)
	in, outcome := trace.Ingress{Kind: trace.Client}, &trace.Response{ID: t.outcome.ID, RequestHop: t.outcome.RequestHop}
	if t.mark.position != "" { // a server outside the domain has traced the response so far
		in = trace.Ingress{Kind: t.ingress.Kind, Name: t.ingress.Name}
	} else if outcome.ServiceTime = t.outcome.ServiceTime; t.ingress.Kind != trace.Leaf {
		outcome.Responder = domain
	}
	opaque := trace.NewRecorder(trace.WatchHeaders(nil, t.mark.position), in, 0, summary.Start)
	opaque.SetResponse(outcome)
	t.awaitReports(p, &p.broker.domainReports, func(p *Publisher, reports []*tracereport.Report, missing int) {
		for _, x := range mergeDomainEgresses(reports, domain) {
			opaque.AddOpaqueEgress(trace.Egress{Kind: x.Kind, Name: x.Name, Hop: x.Hop, Error: x.Error}, x.Time)
		}
		outcome.Ends = missing > 0
		for _, r := range reports {
			if part := r.Response; part != nil {
				outcome.Received, outcome.Ends = outcome.Received || part.Received, outcome.Ends || part.Ends
				outcome.Drops = appendDistinct(outcome.Drops, part.Drops...)
			}
		}
		hidden := server.Opaque(domain)
		hidden.Name = domain
		p.publishTraceTo(t.account, t.mark.dest, hidden, opaque, time.Now())
	})
}

package response

// This file tells the followers of a request what this server has done with the response; see response.go.

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/domain"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/trace"
)

// Finish implements core.MsgObserver.
func (s *traces) Finish(p *core.Publisher) {
	export := s.observation.Export
	for _, t := range s.byFollower {
		if t == nil {
			continue
		}
		export = cmp.Or(export, t.recorder.Export())
		if t.ingress.Kind != trace.Account {
			t.recorder.Fail(s.observation.Recorder.Failure())
		}
		// The ledger does not count a server's own message that nobody wants.
		reachedNobody := s.observation.Receivers == 0 && !t.isForwarded
		if o := &t.outcome; reachedNobody && !o.Ends && len(o.Drops) == 0 {
			o.Drops = []string{drops.NoInterest.String()}
		}
	}
	if t := s.byFollower[mark.ForRequester]; t != nil {
		t.finishForRequester(p)
	}
	if t := s.byFollower[mark.ForWatch]; t != nil {
		t.recorder.SetExport(export) // so that the watch exports no second span [D-26]
		if t.successor != nil && !t.isLost() {
			t.successor.tracer.remove(t.successor)
		}
		t.finishForWatch(p)
	}
}

// isLost reports whether this server has kept the response from a requester that may still be waiting.
func (t *responseTrace) isLost() bool {
	return !t.outcome.Received && !t.isForwarded && slices.ContainsFunc(t.outcome.Drops, drops.IsLoss)
}

// finishForWatch reports to the entry server of the request, which may be this server.
func (t *responseTrace) finishForWatch(p *core.Publisher) {
	summary := t.recorder.Summarize()
	t.End = summary.End
	t.Redact = t.reports.Broker.TracePolicy().Redact
	t.Elapsed = summary.End.Sub(summary.Start) + t.outcome.ServiceTime
	if t.Inbox == t.reports.Inbox {
		t.reports.AddResponseReport(p, &t.Report, t.recorder)
	} else {
		t.TraceMessage = t.reports.EncodeTrace(t.recorder)
		t.reports.Send(p, &t.Reporter)
	}
	t.recorder.Free()
}

// finishForRequester publishes as much of the trace as its view allows, and exports its span. [D-11]
func (t *responseTrace) finishForRequester(p *core.Publisher) {
	server := t.reports.Broker.TraceServerInfo()
	if server != nil {
		switch t.mark.View {
		case trace.ViewFull:
			p.PublishTrace(t.account, t.mark.Dest, server, t.recorder, time.Now())
		case trace.ViewOpaque:
			t.finishOpaque(p, server)
		}
	}
	if !p.ExportTrace(server, t.recorder) {
		t.recorder.Free()
	}
}

// finishOpaque reports to the entry server of an opaque domain, or publishes the trace there. The domain's name stands
// for the responder and for its server, because the requester knows neither. [D-6] [D-7]
func (t *responseTrace) finishOpaque(p *core.Publisher, server *trace.Server) {
	summary := t.recorder.Summarize()
	t.Receivers, t.FirstDelivery = summary.Receivers, summary.FirstDelivery
	if !t.IsEntryServer() {
		t.reports.Send(p, &t.Reporter)
		return
	}
	name := domain.Name(t.reports.Broker, server)
	in, outcome := trace.Ingress{Kind: trace.Client}, &trace.Response{ID: t.outcome.ID, RequestHop: t.outcome.RequestHop}
	if t.mark.Position != "" { // a server outside the domain has traced the response so far
		in = trace.Ingress{Kind: t.ingress.Kind, Name: t.ingress.Name}
	} else {
		outcome.ServiceTime = t.outcome.ServiceTime
		if t.ingress.Kind != trace.Leaf {
			outcome.Responder = name
		}
	}
	opaque := trace.NewRecorder(trace.WatchHeaders(nil, t.mark.Position), in, 0, summary.Start)
	opaque.SetResponse(outcome)
	t.Await(p, &t.reports.Domains, func(p *core.Publisher, reports []*report.Report, missing int) {
		domain.AddEgresses(opaque, reports, name)
		outcome.Ends = missing > 0
		for _, r := range reports {
			if part := r.Response; part != nil {
				outcome.Received, outcome.Ends = outcome.Received || part.Received, outcome.Ends || part.Ends
				outcome.Drops = distinct.Append(outcome.Drops, part.Drops...)
			}
		}
		hidden := server.Opaque(name)
		hidden.Name = name
		p.PublishTrace(t.account, t.mark.Dest, hidden, opaque, time.Now())
	})
}

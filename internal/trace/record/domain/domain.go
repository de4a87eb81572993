// Package domain follows a trace through a tracing domain, which is a group of servers that may appear in traces as a
// single hop. The operator's settings are in [core.TracePolicy]. [trace-control.md 1]
package domain

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/trace"
)

// Attach makes the broker of x apply its tracing domain to traces. Call it before the first connection is created.
func Attach(x *report.Exchange) { x.Broker.SetTraceDomain(border{x}) }

// border implements core.TraceDomain.
type border struct{ reports *report.Exchange }

// domainTrace is the state of a trace that passes through a tracing domain. It exists only if the server or the account
// has configured a domain, a trace.View, or users who may request full traces.
type domainTrace struct {
	report.Reporter
	reports    *report.Exchange
	view       trace.View
	fromClient bool // the message entered the domain from a client
	innerHops  int  // number of hop ids issued for servers inside the domain
}

// Enter implements core.TraceDomain. The first server of the domain to receive the message chooses the trace.View, and
// passes it to the others in the message's envelope. Those servers also update h from the envelope, because a domain
// that hides its hops does not update the message's headers. [D-1] [D-2] [D-4]
func (b border) Enter(c *core.Conn, m *core.Msg, h trace.Headers) (core.DomainTrace, trace.Headers) {
	inside := c.IsInTraceDomain()
	if k := mark.Decode(c.ReceivedMarks(m)).Domain; k != nil && inside {
		d := &domainTrace{reports: b.reports, view: k.View, fromClient: k.FromClient}
		d.ID = k.ID
		d.Hop = k.Hop
		d.Inbox = k.Inbox
		if d.isOpaque() && k.Inbox == "" {
			d.view = trace.ViewNone // with an empty inbox, IsEntryServer would wrongly report true
		}
		h.Parent = k.Parent
		if d.isOpaque() && k.FromClient {
			h.Hop = ""
		}
		return d, h
	}
	if !m.Account.HasTracePolicy() {
		return nil, h
	}
	d := &domainTrace{reports: b.reports, view: m.Account.DefaultTraceView(), fromClient: c.Kind().IsClient()}
	switch {
	case inside && d.isOpaque():
		// The message comes from inside the domain, but has no mark. An opaque trace that started here would reveal the
		// name of this inner server.
		d.view = trace.ViewNone
	case h.FullView && c.MayRequestFullTrace():
		d.view = trace.ViewFull
	}
	return d, h
}

// View implements core.DomainTrace.
func (d *domainTrace) View() trace.View { return d.view }

// isOpaque reports whether the trace must hide the hops between the domain's servers.
func (d *domainTrace) isOpaque() bool { return d.view != trace.ViewFull }

// Forward implements core.DomainTrace.
func (d *domainTrace) Forward(x core.Crossing) string {
	inside := x.Link().IsInTraceDomain()
	if inside && d.isOpaque() {
		return d.forwardOpaque(x)
	}
	if inside {
		// If there is no space for the mark, the receiver chooses a view that is at least as strict.
		x.AddMarks(mark.Set{Domain: new(mark.Trace)}.Encode())
	}
	e, failed := x.SendWithHop()
	if d.view == trace.ViewOpaque {
		d.Exits = append(d.Exits, NewExit(e))
	}
	return failed
}

// NewExit returns the exit for a copy that has just left the domain with the egress e.
func NewExit(e trace.Egress) report.DomainExit {
	return report.DomainExit{Time: time.Now(), Kind: e.Kind, Name: e.Name, Hop: e.Hop, Error: e.Error}
}

// forwardOpaque sends a traced message to another server of the domain without changing its headers. [D-9]
func (d *domainTrace) forwardOpaque(x core.Crossing) string {
	r := x.Msg.Trace
	d.innerHops++
	k := mark.Trace{View: d.view, FromClient: d.fromClient, Hop: strings.TrimPrefix(d.Hop+"."+strconv.Itoa(d.innerHops), ".")}
	reports := d.view == trace.ViewOpaque && r.Dest() != ""
	if reports {
		k.Inbox, reports = d.NextInbox(&d.reports.Domains, r)
		k.ID = d.ID
	}
	k.Parent = mark.AnnounceSpan(r.Export())
	if !x.AddMarks(mark.Set{Domain: &k}.Encode()) {
		return x.SendUntraced()
	}
	e := x.Link().NewEgress(k.Hop)
	e.Error = x.SendUnchanged()
	if e.Error == "" && reports {
		d.Forwarded = append(d.Forwarded, k.Hop)
	}
	r.Egress(e)
	return e.Error
}

// FinishOpaque implements core.DomainTrace. It reports to the entry server, which publishes the domain's trace message
// when it has all reports. [D-5]
func (d *domainTrace) FinishOpaque(p *core.Publisher, server *trace.Server, r *trace.Recorder) {
	summary := r.Summarize()
	d.Receivers, d.FirstDelivery = summary.Receivers, summary.FirstDelivery
	if !d.IsEntryServer() {
		d.reports.Send(p, &d.Reporter)
		return
	}
	b := d.reports.Broker
	opaque, name := r.Opaque(), Name(b, server)
	d.Await(p, &d.reports.Domains, func(p *core.Publisher, reports []*report.Report, _ int) {
		AddEgresses(opaque, reports, name)
		p.PublishTrace(b.LookupAccount(opaque.Account()), opaque.Dest(), server.Opaque(name), opaque, time.Now())
	})
}

// Name returns the name under which the domain of a server appears in an opaque trace.
func Name(b *core.Broker, server *trace.Server) string {
	return cmp.Or(b.TracePolicy().Domain, server.Cluster, server.Name)
}

// AddEgresses adds the egress events of the named domain to its opaque trace: one for each copy that left the domain
// over a link, and one for all receivers inside the domain. The events are sorted by time, so that their order does not
// reveal which copies left from the same server. [D-7]
func AddEgresses(opaque *trace.Recorder, reports []*report.Report, name string) {
	var exits []report.DomainExit
	var first time.Time
	for _, r := range reports {
		exits = append(exits, r.Exits...)
		if r.Receivers > 0 && (first.IsZero() || r.FirstDelivery.Before(first)) {
			first = r.FirstDelivery
		}
	}
	if !first.IsZero() {
		exits = append(exits, report.DomainExit{Time: first, Kind: trace.Client, Name: name})
	}
	slices.SortStableFunc(exits, func(a, b report.DomainExit) int { return a.Time.Compare(b.Time) })
	for _, x := range exits {
		opaque.AddOpaqueEgress(trace.Egress{Kind: x.Kind, Name: x.Name, Hop: x.Hop, Error: x.Error}, x.Time)
	}
}

package core

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/tracereport"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// These constants limit the time and the memory that the entry server of an opaque domain spends on waiting for
// reports. At either limit, the server publishes the trace without the missing reports. [D-5]
const (
	domainReportTimeout  = time.Second
	maxDomainReportBytes = 64 << 20
)

// domainTrace is the state of a trace that passes through a tracing domain. It exists only if the server or the account
// has configured a domain, a trace.View, or users who may request full traces.
type domainTrace struct {
	traceReporter
	view       trace.View
	fromClient bool // the message entered the domain from a client
	innerHops  int  // number of hop ids issued for servers inside the domain
}

// isOpaque reports whether the trace must hide the hops between the domain's servers. d may be nil.
func (d *domainTrace) isOpaque() bool { return d != nil && d.view != trace.ViewFull }

// enterTraceDomain returns the domainTrace for a traced message that was received on c, or nil if none is needed. The
// first server of the domain to receive the message chooses the trace.View, and passes it to the others in the
// message's envelope. Those servers also update h from the envelope, because a domain that hides its
// hops does not update the message's headers. [D-1] [D-2] [D-4]
func (c *Conn) enterTraceDomain(acc *Account, h *trace.Headers, queues [][]byte) *domainTrace {
	inside := c.isInTraceDomain()
	if k := c.readEnvelope(queues).domain; k != nil && inside {
		d := &domainTrace{traceReporter: traceReporter{Report: tracereport.Report{ID: k.id, Hop: k.hop}, inbox: k.inbox}, view: k.view, fromClient: k.fromClient}
		if d.isOpaque() && k.inbox == "" {
			d.view = trace.ViewNone // with an empty inbox, isEntryServer would wrongly report true
		}
		if h.Parent = k.parent; d.isOpaque() && k.fromClient {
			h.Hop = ""
		}
		return d
	}
	if !acc.hasTracePolicy() {
		return nil
	}
	d := &domainTrace{view: acc.DefaultTraceView(), fromClient: c.Kind().IsClient()}
	switch {
	case inside && d.isOpaque():
		// The message comes from inside the domain, but has no mark. An opaque trace that started here would reveal the
		// name of this inner server.
		d.view = trace.ViewNone
	case h.FullView && c.mayRequestFullTrace():
		d.view = trace.ViewFull
	}
	return d
}

// removeViewHeader removes trace.ViewHeader from m, in any spelling that a client library might accept. A service may
// copy a request's headers into its own messages. If the header stayed, a service that is allowed full traces would
// then request one for a user who is not. [D-2]
func (m *Msg) removeViewHeader() {
	if m.Account != nil && m.Account.hasTracePolicy() && protocol.HasIdentity(m.Header(), trace.ViewHeader) {
		normalized := protocol.AppendWithIdentity(nil, m.Header(), trace.ViewHeader, "")
		m.ReplaceHeader(protocol.AppendWithoutHeader(nil, normalized, trace.ViewHeader))
	}
}

// mayTraceInto reports whether the trace that m's publisher has requested continues through an import into the account
// acc. allowTrace is the setting of the import or export. [T-44] [T-49] [D-2]
func (m *Msg) mayTraceInto(acc *Account, allowTrace bool) bool {
	return allowTrace && acc.DefaultTraceView() <= max(m.Trace.View(), m.Account.DefaultTraceView())
}

// forwardWithDomainTrace sends a traced message from a server of a tracing domain over a link. It returns "", or a
// trace.NotDelivered reason.
func (p *Publisher) forwardWithDomainTrace(t *linkTarget, m *Msg, d *domainTrace) string {
	inside := t.conn.isInTraceDomain()
	if inside && d.isOpaque() {
		return p.forwardWithOpaqueTrace(t, m, d)
	}
	if inside {
		// If there is no space for the mark, the receiver chooses a view that is at least as strict.
		p.addTraceMarks(t, m, traceMarks{domain: new(traceMark)})
	}
	e, failed := p.sendAndRecordEgress(t, m)
	if d.view == trace.ViewOpaque {
		d.Exits = append(d.Exits, tracereport.DomainExit{Time: time.Now(), Kind: e.Kind, Name: e.Name, Hop: e.Hop, Error: e.Error})
	}
	return failed
}

// forwardWithOpaqueTrace sends a traced message to another server of the domain without changing its headers. [D-9]
func (p *Publisher) forwardWithOpaqueTrace(t *linkTarget, m *Msg, d *domainTrace) string {
	r := m.Trace
	d.innerHops++
	k := traceMark{view: d.view, fromClient: d.fromClient, hop: strings.TrimPrefix(d.Hop+"."+strconv.Itoa(d.innerHops), ".")}
	reports := d.view == trace.ViewOpaque && r.Dest() != ""
	if reports {
		k.inbox, reports = d.reportInbox(p.broker, &p.broker.domainReports, r)
		k.id = d.ID
	}
	k.parent = announceSpan(r.Export())
	if !p.addTraceMarks(t, m, traceMarks{domain: &k}) {
		return p.sendUntraced(t, m)
	}
	e := t.conn.newEgress(k.hop)
	if e.Error = p.sendToTarget(t, m); e.Error == "" && reports {
		d.Forwarded = append(d.Forwarded, k.hop)
	}
	r.Egress(e)
	return e.Error
}

// finishOpaqueTrace reports the completed trace r to the entry server. The entry server publishes the domain's trace
// message when it has all reports. [D-5]
func (p *Publisher) finishOpaqueTrace(server *trace.Server, r *trace.Recorder, d *domainTrace) {
	summary := r.Summarize()
	d.Receivers, d.FirstDelivery = summary.Receivers, summary.FirstDelivery
	if !d.isEntryServer() {
		d.sendReport(p)
		return
	}
	opaque, domain := r.Opaque(), cmp.Or(p.broker.tracePolicy.Load().Domain, server.Cluster, server.Name)
	d.awaitReports(p, &p.broker.domainReports, func(p *Publisher, reports []*tracereport.Report, _ int) {
		for _, x := range mergeDomainEgresses(reports, domain) {
			opaque.AddOpaqueEgress(trace.Egress{Kind: x.Kind, Name: x.Name, Hop: x.Hop, Error: x.Error}, x.Time)
		}
		p.publishTrace(server.Opaque(domain), opaque, time.Now())
	})
}

// mergeDomainEgresses returns the egress events of an opaque domain: one for each copy that left the domain over a link, and
// one for all receivers inside the domain. The events are sorted by time, so that their order does not reveal which
// copies left from the same server. [D-7]
func mergeDomainEgresses(reports []*tracereport.Report, domain string) (exits []tracereport.DomainExit) {
	var first time.Time
	for _, r := range reports {
		exits = append(exits, r.Exits...)
		if r.Receivers > 0 && (first.IsZero() || r.FirstDelivery.Before(first)) {
			first = r.FirstDelivery
		}
	}
	if !first.IsZero() {
		exits = append(exits, tracereport.DomainExit{Time: first, Kind: trace.Client, Name: domain})
	}
	slices.SortStableFunc(exits, func(a, b tracereport.DomainExit) int { return a.Time.Compare(b.Time) })
	return exits
}

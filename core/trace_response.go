package core

// This file traces a response for the followers of its request; see trace_request.go.
//
// A response is recorded like a watched message, so that none of its bytes change: it has a watch's Recorder, and the next
// server learns of it from the envelope. Each follower has a Recorder of its own beside that, which gets only what the follower
// may see. [I-42]

import (
	"cmp"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/tracereport"
	"github.com/midge-nats/midge/internal/pubsub/watch"
	"github.com/midge-nats/midge/trace"
)

// responseTrace is one follower's trace of a response on this server.
type responseTrace struct {
	// traceReporter reports to the entry server of the watch or, for the requester, to that of an opaque domain.
	traceReporter
	follower follower
	mark     responseMark
	recorder *trace.Recorder
	ingress  trace.Ingress
	outcome  trace.Response

	account     *Account // where the response is now, and mark.dest belongs
	requester   uint64   // the id of the requester's connection, if this is the entry server of a watch
	isForwarded bool
	gotRequest  bool // the response is from a receiver of the request on this server
	innerHops   int  // number of hop ids issued for servers inside the tracing domain
}

// responseTraces returns the traces of m as a response, indexed by follower.
func (m *Msg) responseTraces() (all [followerCount]*responseTrace) {
	if s := m.watchState(); s != nil {
		return s.responses
	}
	return all
}

// sees reports whether the follower learns what happens to the copy m of the response. t may be nil.
func (t *responseTrace) sees(m *Msg) bool {
	return t != nil && (t.follower == followerWatch || t.account == m.Account)
}

// publishPossibleResponse starts the traces of m if it is an awaited response. If done is true, it has published m.
func (p *Publisher) publishPossibleResponse(m *Msg) (done, delivered bool) {
	if before := m.Trace; !p.recordIfResponse(m) || before != nil {
		return false, false
	}
	return true, p.publishAndFinishTrace(m)
}

// publishAndFinishTrace publishes m, whose Recorder belongs to no message below it on the stack.
func (p *Publisher) publishAndFinishTrace(m *Msg) (delivered bool) {
	delivered = p.Publish(m)
	p.FinishTrace(m.Trace)
	m.Trace = nil
	return delivered
}

// recordIfResponse starts a trace of m for each follower that awaits it, and reports whether it has started one.
//
// The response belongs to the oldest request that its sender got. Failing that, a watch takes any message on the reply subject,
// because a service may respond on another connection. The requester must not learn of such a message.
func (p *Publisher) recordIfResponse(m *Msg) (started bool) {
	if m.Account == nil || !m.Account.mayAwaitResponse(m.Subject) || p.isCurrentMsgTraceOnly() {
		return false
	}
	var from msgSource
	switch {
	case !m.From.IsClient() && !m.From.IsLink():
		from.kind = classifyServerMsg(m)
	case p.conn == nil:
		return false
	default:
		from.conn = p.conn.id
	}
	traces := m.responseTraces()
	if traces == [followerCount]*responseTrace{} && !m.Account.awaitsResponseFrom(m.Subject, from) {
		return false
	}
	for who, t := range traces {
		e := m.Account.takeAwaited(m.Subject, follower(who), func(e *awaitedReply) bool {
			if t != nil {
				return e.mark.request == t.mark.request
			}
			return e.findResponderLocked(from) != nil
		})
		switch {
		case e != nil || follower(who) != followerWatch:
		case t == nil:
			e = m.Account.takeAwaited(m.Subject, followerWatch, func(*awaitedReply) bool { return true })
		case t.inbox == p.broker.reportInbox && t.requester == 0:
			// The responder's server has named an earlier request with this reply subject, which somebody else has answered.
			if e = m.Account.takeAwaited(m.Subject, followerWatch, func(e *awaitedReply) bool { return e.open != nil }); e != nil {
				t.recorder.Free()
				t = nil
			}
		}
		if e == nil {
			continue
		}
		if t == nil {
			t, started = p.startResponse(m, e, from), true
		}
		t.noteArrival(e)
	}
	return started
}

// startResponse starts the trace of the response m for the entry e, which has been taken.
func (p *Publisher) startResponse(m *Msg, e *awaitedReply, from msgSource) *responseTrace {
	receiver := e.findResponderLocked(from)
	by := cmp.Or(receiver, &responder{since: e.created})
	var in trace.Ingress
	var name string
	switch {
	case from.kind == importedResponse: // no server has seen who sent it in the exporting account
		in = trace.Ingress{Kind: trace.Account, Name: p.nameExporter()}
	case from.conn == 0:
		name = cmp.Or(by.name, "server")
		in = trace.Ingress{Kind: trace.System, Name: name}
	default:
		if in = p.conn.newIngress(); m.From.IsClient() {
			name = p.conn.describeResponder()
		}
	}
	k := e.mark
	k.response = rand.Uint64()
	t := p.attachResponseTrace(m, e.follower, k, in, true)
	t.outcome.Responder, t.outcome.ServiceTime = name, max(time.Since(by.since), 1)
	t.gotRequest = receiver != nil
	return t
}

// noteArrival tells the entry server of a watch that the response has come to the request's entry e.
func (t *responseTrace) noteArrival(e *awaitedReply) {
	if e.open != nil {
		t.requester = e.requester
		e.open.noteArrival(t.outcome.ID)
	}
}

// traceReceiver is the Peer of a link.
type traceReceiver interface {
	// AllowsTraceDest reports whether the other server may have trace messages published on dest in acc. [T-14]
	AllowsTraceDest(acc *Account, dest string) bool
}

// applyResponseMark continues the trace of a response that another server has sent over c. k may be nil.
func (c *Conn) applyResponseMark(m *Msg, who follower, mark *responseMark) {
	if mark == nil || m.Account == nil || !trace.IsPosition(cmp.Or(mark.hop, mark.position)) {
		return
	}
	k := *mark
	if who == followerWatch && (k.inbox == "" || c.unwatchableLinkWarning() != "") {
		return
	}
	if peer, ok := c.peer.(traceReceiver); who == followerRequester && (!ok || !c.isValidTraceDest(k.dest) || !peer.AllowsTraceDest(m.Account, k.dest)) {
		return
	}
	e := m.Account.takeAwaited(m.Subject, who, func(e *awaitedReply) bool { return e.mark.request == k.request })
	switch {
	case who == followerWatch:
	case !c.isInTraceDomain(): // the response enters the domain, and has the view that its request had here [D-4]
		k.traceMark = traceMark{view: m.Account.DefaultTraceView(), parent: k.parent}
		if e != nil {
			k.view, k.dest, k.parent = e.mark.view, e.mark.dest, cmp.Or(k.parent, e.mark.parent)
		}
	case k.view == trace.ViewOpaque && k.inbox == "":
		k.view = trace.ViewNone
	case e != nil:
		k.parent = cmp.Or(k.parent, e.mark.parent)
	}
	if t := c.publisher.attachResponseTrace(m, who, k, c.newIngress(), c.isTrustedServer()); e != nil {
		t.noteArrival(e)
	}
}

func (c *Conn) isValidTraceDest(dest string) bool {
	return len(dest) <= c.broker.MaxSubjectLen() && subject.ValidLiteral(dest)
}

// attachResponseTrace starts a follower's trace of m. If m had no Recorder, the caller must release the one that it gets.
// isAdmitted is true if a trusted server has admitted the span in k.parent for export.
func (p *Publisher) attachResponseTrace(m *Msg, who follower, k responseMark, in trace.Ingress, isAdmitted bool) *responseTrace {
	in.Account, in.Subject = m.Account.name, string(m.Subject)
	s, now := m.watchState(), time.Now()
	if s == nil {
		s = new(watchedMsg)
		m.attachUnwatchedRecorder(s, in)
	}
	t := &responseTrace{follower: who, mark: k, ingress: in, account: m.Account}
	t.outcome = trace.Response{ID: strconv.FormatUint(k.response, markBase), RequestHop: k.requestHop}
	t.traceReporter = traceReporter{Report: tracereport.Report{ID: k.id, Hop: k.hop, Response: &t.outcome}, inbox: k.inbox}
	if who == followerWatch {
		h := trace.WatchHeaders(m.Header(), k.position)
		h.Redact(p.broker.tracePolicy.Load().Redact)
		t.ID, t.recorder = k.request, trace.NewRecorder(h, in, m.Size(), now)
	} else { // the requester finds the headers and the size in the response, if it may have that
		t.recorder = trace.NewRecorder(trace.WatchHeaders(nil, k.position), in, 0, now)
		t.recorder.SetView(k.view)
		t.recorder.SetExport(p.broker.admitResponseSpan(m.Account, k.parent, isAdmitted))
	}
	t.recorder.SetResponse(&t.outcome)
	s.responses[who] = t
	return t
}

// attachUnwatchedRecorder gives m a watch's Recorder with the state s, although no watch has selected m.
func (m *Msg) attachUnwatchedRecorder(s *watchedMsg, in trace.Ingress) {
	start := time.Now()
	if m.Trace != nil {
		start = m.Trace.Start()
	}
	r := trace.NewRecorder(trace.WatchHeaders(m.Header(), ""), in, m.Size(), start)
	r.SetWatch(r)
	r.SetState(s)
	if m.Trace != nil {
		m.Trace.SetWatch(r)
	} else {
		m.Trace = r
	}
}

// admitResponseSpan returns this server's span for a response, as a child of the announced span, or nil if it exports none.
func (b *Broker) admitResponseSpan(acc *Account, parent string, isAdmitted bool) *trace.Export {
	x := b.spanExport.Load()
	a, ok := trace.ParseAnnouncement(parent)
	if x == nil || !ok || !x.Admit(acc.name, isAdmitted) {
		return nil
	}
	e := &trace.Export{Span: a.SpanContext, Parent: a.SpanID, Position: trace.Origin}
	e.Span.SpanID = trace.NewSpanID()
	return e
}

// recordDeniedResponse traces m, which its client may not publish, if it is an awaited response.
func (p *Publisher) recordDeniedResponse(m *Msg) {
	if p.recordIfResponse(m); m.responseTraces() == [followerCount]*responseTrace{} {
		return
	}
	g := p.conn.Grant()
	if g.Permissions.MayRespond() {
		m.recordResponseDetail(watch.DetailAllowResponses)
	}
	// allow_trace shows an importer the exporter's connections, but not its users and configuration.
	isForImporter := subject.HasPrefix(TrimGatewayPrefix(m.Subject), replyPrefix)
	for _, t := range m.responseTraces() {
		if t == nil || (t.follower == followerRequester && isForImporter) {
			continue
		}
		if t.outcome.User = p.conn.Identify().User; p.broker.locateRule != nil {
			t.outcome.Rule = p.broker.locateRule(g, string(m.Subject), true)
		}
		if !g.Permissions.MayRespond() || !t.gotRequest {
			continue
		}
		if limits := g.Permissions.Responses(); limits.Expires > 0 && t.outcome.ServiceTime > limits.Expires {
			t.outcome.ExpiredAfter = limits.Expires
		} else {
			t.outcome.UsedUpAfter = max(limits.Max, 0)
		}
	}
}

// recordResponseDetail narrows down why m is about to be dropped, if it is traced as a response.
func (m *Msg) recordResponseDetail(detail string) {
	for _, t := range m.responseTraces() {
		if t.sees(m) {
			t.outcome.Detail = detail
		}
	}
}

// recordResponseDrop records why m was dropped. What a client refuses is left to recordResponseDelivery.
func (s *watchedMsg) recordResponseDrop(m *Msg, why drops.Reason, to *Conn) {
	for _, t := range s.responses {
		if !t.sees(m) || (to != nil && !to.Kind().IsLink()) {
			continue
		}
		// Only the entry server can rule out a link: elsewhere, the rule that stops the response may also hide the requester.
		if to != nil && t.requester != 0 && !t.mayLeadToRequester(to, m) {
			continue
		}
		if t.outcome.Drops = appendDistinct(t.outcome.Drops, why.String()); to != nil {
			t.recorder.SetLinkRule(to.id, to.describeSendRule(m.Account, TrimGatewayPrefix(m.Subject)), false)
		} else if why == drops.NoInterest {
			t.recorder.SetLinkRule(0, m.Account.describeHidingRule(m.Subject, nil), false)
		}
	}
}

// recordResponseDelivery records the egress e to the client of sub. Only the requester decides the outcome, and the requester
// learns of no other subscriber.
func (m *Msg) recordResponseDelivery(sub *Subscription, e trace.Egress) {
	for _, t := range m.responseTraces() {
		if !t.sees(m) {
			continue
		}
		isRequester := t.isRequester(sub)
		if isRequester || t.follower == followerWatch {
			t.recorder.Egress(e)
		}
		if isRequester && e.Error == "" {
			t.outcome.Received = true
		} else if isRequester {
			t.outcome.Drops = appendDistinct(t.outcome.Drops, drops.ReasonFromTrace(e.Error).String())
		}
	}
}

// recordHandledResponse records that the handler of sub, such as a stream, has accepted m.
func (s *watchedMsg) recordHandledResponse(sub *Subscription, m *Msg) {
	if t := s.responses[followerWatch]; t != nil && !subject.HasPrefix(m.Subject, replyPrefix) && t.isRequester(sub) {
		t.outcome.Received = true
	}
}

// forwardResponse sends a traced response over a link. It returns "", or a trace.NotDelivered reason.
func (p *Publisher) forwardResponse(link *linkTarget, m *Msg, s *watchedMsg) (failed string) {
	var egresses [followerCount]*trace.Egress
	for who, t := range s.responses {
		switch {
		case !t.sees(m):
		case t.follower == followerRequester && link.imported:
			t.outcome.Ends = true
		default:
			egresses[who] = t.markForLink(p, link, m)
		}
	}
	failed = p.forwardTraced(link, m, s)
	for who, e := range egresses {
		if e != nil {
			s.responses[who].recordForward(link.conn, m, *e, failed)
		}
	}
	return failed
}

// staysHidden reports whether the link c leads to another server of a domain that hides its servers from the follower.
func (t *responseTrace) staysHidden(c *Conn) bool {
	return t.mark.view != trace.ViewFull && c.isInTraceDomain()
}

// markForLink adds the trace to the envelope of m, and returns the egress. That has a warning if the trace ends at the link.
func (t *responseTrace) markForLink(p *Publisher, link *linkTarget, m *Msg) *trace.Egress {
	c, k := link.conn, t.mark
	e := c.newEgress("")
	k.traceMark = traceMark{parent: cmp.Or(announceSpan(t.recorder.Export()), k.parent)}
	switch {
	case t.follower == followerWatch:
		e.Hop, e.Error = t.recorder.NextHop(), c.unwatchableLinkWarning()
		if k.inbox, k.hop, k.position = t.inbox, e.Hop, e.Hop; c.id == t.requester {
			k.receiver = anyReceiver
		}
	case t.staysHidden(c):
		t.innerHops++
		e.Hop = strings.TrimPrefix(t.Hop+"."+strconv.Itoa(t.innerHops), ".")
		if k.view, k.hop = t.mark.view, e.Hop; k.view == trace.ViewOpaque {
			inbox, ok := t.reportInbox(p.broker, &p.broker.domainReports, t.recorder)
			if k.inbox, k.id = inbox, t.ID; !ok {
				e.Error = trace.DeliveredWatchLimit
			}
		}
	default:
		if e.Hop = t.recorder.NextHop(); t.mark.view != trace.ViewFull {
			k.parent = "" // it would name a span inside the domain [D-9]
		}
		k.position = e.Hop
	}
	var marks traceMarks
	switch marks.response[t.follower] = &k; {
	case e.Error != "":
	case !c.SupportsEnvelopes():
		e.Error = trace.DeliveredNoResponseTrace
	case !p.addTraceMarks(link, m, marks):
		e.Error = trace.DeliveredWatchLimit
	}
	return &e
}

// recordForward records the egress e from markForLink. failed is "", or the reason why the link c has refused the response.
func (t *responseTrace) recordForward(c *Conn, m *Msg, e trace.Egress, failed string) {
	switch {
	case failed != "":
		e.Error = failed
	case e.Error != "" && c.id == t.requester: // the requester is a leafnode outside the watch
		t.outcome.Received = true
	case e.Error != "":
		t.outcome.Ends = t.outcome.Ends || t.mayLeadToRequester(c, m)
	case t.follower == followerWatch || t.staysHidden(c):
		t.Forwarded = append(t.Forwarded, e.Hop)
	}
	t.isForwarded = t.isForwarded || failed == ""
	t.recorder.Egress(e)
	if t.mark.view == trace.ViewOpaque && !c.isInTraceDomain() {
		t.Exits = append(t.Exits, tracereport.DomainExit{Time: time.Now(), Kind: e.Kind, Name: e.Name, Hop: e.Hop, Error: e.Error})
	}
}

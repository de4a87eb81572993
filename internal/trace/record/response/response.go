package response

// This file traces a response for the followers of its request; see request.go.
//
// A response has a core.Observation, so that none of its bytes change, and the next server learns of it from the
// envelope. Each follower has a Recorder of its own beside that, which gets only what the follower may see. [I-42]

import (
	"cmp"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// idBase is the base in which the ids of responses are written.
const idBase = 36

// responseTrace is one follower's trace of a response on this server.
type responseTrace struct {
	// Reporter reports to the entry server of the watch or, for the requester, to that of an opaque domain.
	report.Reporter
	reports  *report.Exchange
	follower mark.Follower
	mark     mark.Response
	recorder *trace.Recorder
	ingress  trace.Ingress
	outcome  trace.Response

	account     *core.Account     // where the response is now, and mark.Dest belongs
	requester   uint64            // the id of the requester's connection, if this is the entry server of a watch
	successor   *awaitedReply     // see takeForWatch
	sender      disclosure.Sender // of the request; unknown unless the response began on this server
	isForwarded bool
	gotRequest  bool // the response is from a receiver of the request on this server
	innerHops   int  // number of hop ids issued for servers inside the tracing domain
}

// traces holds the traces of one response on this server. It implements core.ResponseTrace.
type traces struct {
	observation *core.Observation
	byFollower  [mark.FollowerCount]*responseTrace
}

// findTraces returns the traces of m as a response, indexed by follower.
func findTraces(m *core.Msg) (all [mark.FollowerCount]*responseTrace) {
	if o := m.Observation(); o != nil && o.Response != nil {
		return o.Response.(*traces).byFollower
	}
	return all
}

// sees reports whether the follower learns what happens to the copy m of the response. t may be nil.
func (t *responseTrace) sees(m *core.Msg) bool {
	return t != nil && (t.follower == mark.ForWatch || t.account == m.Account)
}

// RecordResponse implements core.ResponseTracer. It starts a trace of m for each follower that awaits it.
//
// The response belongs to the oldest request that its sender got. Failing that, a watch takes any message on the reply
// subject, because a service may respond on another connection. The requester must not learn of such a message.
func (tr *Tracer) RecordResponse(p *core.Publisher, m *core.Msg) (started bool) {
	var from msgSource
	switch {
	case !m.From.IsClient() && !m.From.IsLink():
		from.kind = classifyServerMsg(m)
	case p.Conn() == nil:
		return false
	default:
		from.conn = p.Conn().ID()
	}
	all := findTraces(m)
	if all == [mark.FollowerCount]*responseTrace{} && !findTable(m.Account).awaits(m.Subject, from) {
		return false
	}
	for who, t := range all {
		var e, successor *awaitedReply
		if t == nil && mark.Follower(who) == mark.ForWatch {
			e, successor = tr.takeForWatch(m.Account, m.Subject, from)
		} else {
			e = tr.takeAwaited(m.Account, m.Subject, mark.Follower(who), func(e *awaitedReply) bool {
				if t != nil {
					return e.mark.RequestID == t.mark.RequestID
				}
				return e.findResponderLocked(from) != nil
			})
		}
		if e == nil && mark.Follower(who) == mark.ForWatch {
			switch {
			case t == nil:
				e = tr.takeAwaited(m.Account, m.Subject, mark.ForWatch, func(*awaitedReply) bool { return true })
			case t.Inbox == tr.reports.Inbox && t.requester == 0:
				// The responder's server has named an earlier request with this reply subject. Somebody else has
				// answered that one.
				e = tr.takeAwaited(m.Account, m.Subject, mark.ForWatch, func(e *awaitedReply) bool { return e.onArrival != nil })
				if e != nil {
					t.recorder.Free()
					t = nil
				}
			}
		}
		if e == nil {
			continue
		}
		if t == nil {
			t, started = tr.startResponse(p, m, e, from), true
			t.successor = successor
		}
		t.noteArrival(e)
	}
	return started
}

// startResponse starts the trace of the response m for the entry e, which has been taken.
func (tr *Tracer) startResponse(p *core.Publisher, m *core.Msg, e *awaitedReply, from msgSource) *responseTrace {
	receiver := e.findResponderLocked(from)
	by := cmp.Or(receiver, &responder{since: e.created})
	var in trace.Ingress
	var name, stream string
	switch {
	case from.kind == importedResponse: // no server has seen who sent it in the exporting account
		in = trace.Ingress{Kind: trace.Account, Name: p.NameExporter()}
	case from.conn == 0:
		name, stream = cmp.Or(by.name, "server"), by.stream
		in = trace.Ingress{Kind: trace.System, Name: name}
	default:
		in = p.Conn().NewIngress()
		if m.From.IsClient() {
			name = describeClient(p.Conn())
		}
	}
	k := e.mark
	k.ResponseID = rand.Uint64()
	t := tr.attachResponseTrace(p, m, e.follower, k, in, true)
	t.outcome.Responder, t.outcome.ServiceTime = name, max(time.Since(by.since), 1)
	t.outcome.ResponderStream = stream
	t.gotRequest, t.sender = receiver != nil, e.sender
	return t
}

// noteArrival tells the entry server of a watch that the response has come to the request's entry e.
func (t *responseTrace) noteArrival(e *awaitedReply) {
	if e.onArrival != nil {
		t.requester = e.requester
		e.onArrival(t.outcome.ID)
	}
}

// traceReceiver is the Peer of a link.
type traceReceiver interface {
	// AllowsTraceDest reports whether the other server may have trace messages published on dest in acc. [T-14]
	AllowsTraceDest(acc *core.Account, dest string) bool
}

// ReadMarks implements core.ResponseTracer.
func (tr *Tracer) ReadMarks(c *core.Conn, m *core.Msg, marks string) {
	for who, k := range mark.Decode(marks).Response {
		if k != nil {
			tr.applyResponseMark(c, m, mark.Follower(who), *k)
		}
	}
}

// applyResponseMark continues the trace of a response that another server has sent over c.
func (tr *Tracer) applyResponseMark(c *core.Conn, m *core.Msg, who mark.Follower, k mark.Response) {
	if m.Account == nil || !trace.IsPosition(cmp.Or(k.Hop, k.Position)) {
		return
	}
	if who == mark.ForWatch && (k.Inbox == "" || tr.reports.CheckLink(c) != "") {
		return
	}
	if who == mark.ForRequester {
		peer, ok := c.Peer().(traceReceiver)
		if !ok || !isValidTraceDest(c, k.Dest) || !peer.AllowsTraceDest(m.Account, k.Dest) {
			return
		}
	}
	e := tr.takeAwaited(m.Account, m.Subject, who, func(e *awaitedReply) bool { return e.mark.RequestID == k.RequestID })
	if who != mark.ForWatch {
		switch {
		case !c.IsInTraceDomain(): // the response enters the domain, and has the view that its request had here [D-4]
			k.Trace = mark.Trace{View: m.Account.DefaultTraceView(), Parent: k.Parent}
			if e != nil {
				k.View = e.mark.View
				k.Dest = e.mark.Dest
				k.Parent = cmp.Or(k.Parent, e.mark.Parent)
			}
		case k.View == trace.ViewOpaque && k.Inbox == "":
			k.View = trace.ViewNone
		case e != nil:
			k.Parent = cmp.Or(k.Parent, e.mark.Parent)
		}
	}
	t := tr.attachResponseTrace(c.Publisher(), m, who, k, c.NewIngress(), c.IsTrustedServer())
	if e != nil {
		t.noteArrival(e)
	}
}

func isValidTraceDest(c *core.Conn, dest string) bool {
	return len(dest) <= c.Broker().MaxSubjectLen() && subject.ValidLiteral(dest)
}

// attachResponseTrace starts a follower's trace of m. If m had no Recorder, the caller must release the one that it
// gets. isAdmitted is true if a trusted server has admitted the span in k.Parent for export.
func (tr *Tracer) attachResponseTrace(p *core.Publisher, m *core.Msg, who mark.Follower, k mark.Response, in trace.Ingress, isAdmitted bool) *responseTrace {
	in.Account, in.Subject = m.Account.Name(), string(m.Subject)
	now := time.Now()
	o := p.Observe(m, in, "")
	if o.Response == nil {
		o.Response = &traces{observation: o}
	}
	t := &responseTrace{reports: tr.reports, follower: who, mark: k, ingress: in, account: m.Account}
	t.outcome = trace.Response{ID: strconv.FormatUint(k.ResponseID, idBase), RequestHop: k.RequestHop}
	t.Reporter = report.Reporter{Report: report.Report{ID: k.ID, Hop: k.Hop, Response: &t.outcome}, Inbox: k.Inbox}
	if who == mark.ForWatch {
		h := trace.WatchHeaders(m.Header(), k.Position)
		h.RedactFunc(tr.reports.Broker.TracePolicy().Redact.HidesInWatch)
		t.ID, t.recorder = k.RequestID, trace.NewRecorder(h, in, m.Size(), now)
		t.outcome.ServiceError = tr.findServiceError(m.Header())
	} else { // the requester finds the headers and the size in the response, if it may have that
		t.recorder = trace.NewRecorder(trace.WatchHeaders(nil, k.Position), in, 0, now)
		t.recorder.SetView(k.View)
		t.recorder.SetExport(tr.reports.Broker.AdmitResponseSpan(m.Account, k.Parent, isAdmitted))
	}
	t.recorder.SetResponse(&t.outcome)
	o.Response.(*traces).byFollower[who] = t
	return t
}

// findServiceError returns trace.Response.ServiceError for a response with the given header block.
func (tr *Tracer) findServiceError(header []byte) string {
	description, code := protocol.HeaderValue(header, watch.ServiceErrorHeader), protocol.HeaderValue(header, watch.ServiceErrorCodeHeader)
	found := watch.FindServiceError(string(description), string(code))
	if found != "" && tr.reports.Broker.TracePolicy().Redact.HidesInTrace(watch.ServiceErrorCodeHeader) {
		return watch.UnknownErrorCode
	}
	return found
}

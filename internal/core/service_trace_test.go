package core

import (
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// tracedRequest makes m send a request to subj with the trace destination "my.traces".
func (m *benchConn) tracedRequest(subj string) {
	m.bench.t.Helper()
	m.tracedRequestWithHeader(subj, "Nats-Trace-Dest: my.traces")
}

// tracedRequestWithHeader is like tracedRequest, but the caller supplies the header line that asks for tracing.
func (m *benchConn) tracedRequestWithHeader(subj, header string) {
	m.bench.t.Helper()
	hdr := []byte("NATS/1.0\r\n" + header + "\r\n\r\n")
	h, ok := trace.Scan(hdr)
	if !ok {
		m.bench.t.Fatal("not traced")
	}
	p := m.Publisher()
	msg := p.PushFrame()
	msg.Account, msg.Subject = m.Account(), []byte(subj)
	msg.SetContent(hdr, []byte("ask"))
	msg.Trace = trace.NewRecorder(h, trace.Ingress{Kind: trace.Client, Account: m.Account().Name(), Subject: subj}, msg.Size(), time.Now())
	p.Publish(msg)
	p.PopFrame()
	p.EndBatch()
	m.bench.awaitWrites()
}

// addRouteWithInterest adds a route to a fake server that subscribes to subj in the account. The traces argument says
// whether that server supports tracing.
func (b *bench) addRouteWithInterest(account, subj string, traces bool) *benchConn {
	b.t.Helper()
	m := b.unauthenticatedConn(KindRoute)
	m.ConfigureAsLink(protocol.AppendRouteMsg, true, traces)
	if err := m.AdmitLeafnode(b.grant(account)); err != nil {
		b.t.Fatal(err)
	}
	if err := m.AddInterest(b.broker.Account(account), []byte(subj), nil, nil, []byte(account+" "+subj), 1); err != nil {
		b.t.Fatal(err)
	}
	return m
}

// traceOf returns the trace message of a downstream server that received the message with the given hop id, and
// forwarded it with the hop ids in more.
func traceOf(hop string, more ...string) string {
	text := `{"request":{"header":{"Nats-Trace-Hop":["` + hop + `"]}},"events":[{"type":"in","ts":"2026-11-22T03:34:16Z","kind":1,"cid":2}`
	for _, id := range more {
		text += `,{"type":"eg","ts":"2026-11-22T03:34:16Z","kind":1,"cid":3,"hop":"` + id + `"}`
	}
	return text + "]}"
}

// The response table entry that routes trace messages back to the requester is kept until every server that received
// the request, directly or indirectly, has sent its trace message. Then it is removed. [T-44] [T-46]
func TestTracesOfAllServersComeBack(t *testing.T) {
	b := newBench(t)
	b.broker.SetTraceServerInfo(&trace.Server{Name: "one"})
	b.importService("svc", "", &Export{AllowTrace: true})
	far, asker := b.addRouteWithInterest("EXP", "svc", true), b.join(KindClient, "IMP")
	asker.sub("my.traces 1")
	asker.tracedRequest("svc")
	exp := b.broker.Account("EXP")
	if n := exp.PendingResponses(); n != 1 {
		t.Fatalf("%d ways back", n)
	}
	var back string
	for _, r := range exp.responses.Load().slots {
		if r.id != 0 {
			back = string(r.id.Append(exp.responses.Load().prefix))
		}
	}
	_ = asker.takeReceived() // the trace of this server
	for i, step := range []struct {
		body string
		left int
	}{{"garbage", 1}, {traceOf("1", "1.1"), 1}, {traceOf("1.1"), 0}, {traceOf("1.1"), 0}} {
		far.queueIn(exp, back, step.body)
		if n := exp.PendingResponses(); n != step.left {
			t.Errorf("step %d: %d ways back, want %d", i, n, step.left)
		}
	}
	asker.expectReceived("1 my.traces garbage", "1 my.traces "+traceOf("1", "1.1"), "1 my.traces "+traceOf("1.1"))
}

// No response table entry for trace messages is kept if the request goes to no other server, or only to one that does
// not support tracing. [T-46]
func TestNoTracesComeBack(t *testing.T) {
	for _, there := range []bool{false, true} {
		b := newBench(t)
		b.importService("svc", "", &Export{AllowTrace: true})
		if there {
			b.addRouteWithInterest("EXP", "svc", false)
		}
		b.join(KindClient, "IMP").tracedRequest("svc")
		if n := b.broker.Account("EXP").PendingResponses(); n != 0 {
			t.Errorf("another server %v: %d ways back", there, n)
		}
	}
}

// A request that is traced only for the export of spans has no trace destination, so the servers that receive it after
// the import are not asked to publish trace messages. [O-2]
func TestExportedRequestWantsNoTraces(t *testing.T) {
	b := newBench(t)
	b.importService("svc", "", &Export{AllowTrace: true})
	far := b.addRouteWithInterest("EXP", "svc", true)
	b.join(KindClient, "IMP").tracedRequestWithHeader("svc", "traceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
	if got := string(far.sock.take()); !strings.Contains(got, "traceparent") || strings.Contains(got, trace.DestHeader) {
		t.Errorf("the server behind got %q, want a traceparent and no %s", got, trace.DestHeader)
	}
	if n := b.broker.Account("EXP").PendingResponses(); n != 0 {
		t.Errorf("%d ways back", n)
	}
}

// If an export allows tracing, the subscription for returning trace messages exists before the first traced request.
// Otherwise the subscription could travel by a different path than the request, and reach another server too late.
func TestTraceReturnSubscriptionExistsInAdvance(t *testing.T) {
	for _, traced := range []bool{false, true} {
		b := newBench(t)
		b.importService("svc", "", &Export{AllowTrace: traced})
		exp := b.broker.Account("EXP")
		if got := exp.HasInterest([]byte("_R_." + string(exp.replyToken.Append(nil)) + ".x")); got != traced {
			t.Errorf("allow_trace %v: interest in traces %v", traced, got)
		}
	}
}

// queueIn publishes a message in the given account, as a link does with the messages that it receives.
func (m *benchConn) queueIn(acc *Account, subj, payload string) {
	p := m.Publisher()
	msg := p.PushFrame()
	msg.Account, msg.Subject = acc, []byte(subj)
	msg.SetContent(nil, []byte(payload))
	p.Publish(msg)
	p.PopFrame()
	p.EndBatch()
}

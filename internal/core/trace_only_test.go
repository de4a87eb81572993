package core

import (
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

const traceOnlyHeaders = "Nats-Trace-Dest: my.traces\r\nNats-Trace-Only: true"

// However a handler subscribes and wherever a trace-only message comes from, the handler sees it only on request.
// [T-32]
func TestHandlersDoNotSeeTraceOnly(t *testing.T) {
	for _, opts := range [][]HandlerOption{nil, {WithTraceOnly}} {
		b := newBench(t)
		b.importService("svc", "", &Export{AllowTrace: true})
		acc, calls := b.broker.Account("EXP"), 0
		count := func(*Publisher, *Subscription, *Msg) bool { calls++; return true }
		acc.AddHandler("svc", "", count, opts...)
		acc.AddHandler("svc", "queue", count, opts...)
		acc.AddPrivateHandler("svc", count, opts...)
		acc.AddHandlerWithImports("svc", "", count, opts...)
		for _, from := range []*benchConn{
			b.join(KindClient, "EXP"), b.join(KindClient, "IMP"), b.join(KindRoute, "EXP"), b.join(KindGateway, "EXP"), b.join(KindLeafHub, "EXP"),
		} {
			calls = 0
			from.tracedRequestWithHeader("svc", traceOnlyHeaders)
			traced := calls
			from.tracedRequest("svc")
			if traced != 4*len(opts) || calls-traced != 4 {
				t.Errorf("options %v, from %v: %d calls for a trace-only message, %d for a real one", opts, from.Kind(), traced, calls-traced)
			}
		}
	}
}

// whileTraceOnly runs f while m's publisher handles a trace-only message.
func (m *benchConn) whileTraceOnly(subj, reply string, f func(*Msg)) {
	p := m.Publisher()
	msg := p.PushFrame()
	msg.Account = m.Account()
	msg.Subject = []byte(subj)
	msg.Reply = []byte(reply)
	msg.SetContent([]byte("NATS/1.0\r\n"+traceOnlyHeaders+"\r\n\r\n"), nil)
	msg.Trace = trace.NewRecorder(trace.Headers{Only: true}, trace.Ingress{}, msg.Size(), time.Now())
	f(msg)
	p.PopFrame()
	p.EndBatch()
	m.bench.awaitWrites()
}

func TestTraceOnlyUsesNoResponse(t *testing.T) {
	b := newBench(t)
	svc, asker := b.join(KindClient, "", access.Rules{Responses: &access.Responses{Max: 1}}), b.join(KindClient, "")
	svc.sub("req 1")
	request(asker, svc, "rep")
	svc.whileTraceOnly("rep", "", func(*Msg) {
		if svc.countResponses("rep") < 2 || svc.countResponses("other") != 0 {
			t.Error("trace-only responses are counted, or not checked")
		}
	})
	if n := svc.countResponses("rep"); n != 1 {
		t.Errorf("%d responses are left, want 1", n)
	}
}

func TestTraceOnlyGrantsNoResponse(t *testing.T) {
	b := newBench(t)
	leaf, asker := b.join(KindLeafHub, "", access.Rules{Responses: &access.Responses{}}), b.join(KindClient, "")
	leaf.ConfigureAsLink(protocol.AppendLeafMsg, true, true)
	asker.whileTraceOnly("req", "rep", func(m *Msg) {
		if !asker.Publisher().ForwardTo(leaf.Conn, m, nil) {
			t.Error("not forwarded")
		}
	})
	if leaf.AdmitResponse([]byte("rep")) {
		t.Error("the leafnode may respond")
	}
}

func TestTraceOnlyEndsNoMeasurement(t *testing.T) {
	const reply = "_R_.a.b.server.T"
	svc := newBench(t).join(KindClient, "")
	svc.recordRequestTime([]byte(reply))
	svc.tracedRequestWithHeader(reply, traceOnlyHeaders)
	if _, found := svc.requestTimes.Load().PopStart([]byte(reply)); !found {
		t.Error("the real response would not be measured")
	}
}

// A link without header support would turn a trace-only message into a real one.
func TestTraceOnlyNeedsLinkWithHeaders(t *testing.T) {
	for _, headers := range []bool{true, false} {
		b := newBench(t)
		b.addRouteWithInterest("A", "s", true).ConfigureAsLink(protocol.AppendRouteMsg, headers, true)
		from := b.join(KindClient, "A")
		from.whileTraceOnly("s", "", func(m *Msg) {
			if sent := from.Publisher().Publish(m); sent != headers {
				t.Errorf("headers %v: sent %v", headers, sent)
			}
		})
	}
}

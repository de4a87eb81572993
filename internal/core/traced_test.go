package core

import (
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/trace"
)

// If several reasons prevent a delivery, the trace reports "no echo" (the sender does not want its own messages) in
// preference to the others. This holds for both trace-only and normal messages. [T-31]
func TestTraceReportsNoEchoBeforeOtherReasons(t *testing.T) {
	b := newBench(t)
	c, other := b.join(KindClient, "A", access.Rules{SubscribeDeny: []string{"a.secret"}}), b.join(KindClient, "A")
	c.SetDeliveryOptions(true, false)
	c.sub("a.* 1")
	sub := c.Subscriptions()[0]
	for from, want := range map[*benchConn]string{c: trace.NotDeliveredNoEcho, other: trace.NotDeliveredSubscriptionDenied} {
		p := from.Publisher()
		m := p.PushFrame()
		m.Account, m.Subject = c.Account(), []byte("a.secret")
		m.SetContent(nil, []byte("x"))
		if got, only := p.deliver(sub, m), p.simulateDelivery(sub, m); got != want || only != want {
			t.Errorf("from %s: %q, traced only %q, want %q", from, got, only, want)
		}
		p.PopFrame()
	}
}

// A trace-only message is not sent to a server that does not support tracing. Publish then reports the message as
// undelivered, whether that server has a plain subscription or a queue group for it. [T-33]
func TestTraceOnlyMessageSkipsServerWithoutTracing(t *testing.T) {
	hdr := []byte("NATS/1.0\r\nNats-Trace-Dest: my.traces\r\nNats-Trace-Only: true\r\n\r\n")
	h, ok := trace.Scan(hdr)
	if !ok {
		t.Fatal("not traced")
	}
	for _, traces := range []bool{false, true} {
		b := newBench(t)
		asker, other := b.join(KindClient, "A"), b.addRouteWithInterest("A", "plain", traces)
		if err := other.AddInterest(other.Account(), []byte("shared"), []byte("workers"), nil, []byte("key"), 1); err != nil {
			t.Fatal(err)
		}
		for _, subject := range []string{"plain", "shared"} {
			p := asker.Publisher()
			m := p.PushFrame()
			m.Account, m.Subject = asker.Account(), []byte(subject)
			m.SetContent(hdr, []byte("ask"))
			m.Trace = trace.NewRecorder(h, trace.Ingress{Kind: trace.Client, Account: "A", Subject: subject}, m.Size(), time.Now())
			if delivered := p.Publish(m); delivered != traces {
				t.Errorf("%s, to a server that traces (%t): delivered %t", subject, traces, delivered)
			}
			p.PopFrame()
			p.EndBatch()
		}
	}
}

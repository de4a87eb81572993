package jetstream_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/trace"
)

// traceOnly publishes a trace-only request, and waits for the trace message of each server that it reaches.
func traceOnly(t *testing.T, nc *nats.Conn, subject, body string) {
	t.Helper()
	traces := harness.Subscribe(t, nc, nc.NewInbox())
	harness.PublishMsg(t, nc, &nats.Msg{Subject: subject, Reply: "responses", Data: []byte(body), Header: nats.Header{
		trace.DestHeader: {traces.Subject}, trace.OnlyHeader: {"true"},
	}})
	for due := 1; due > 0; due-- {
		due += must[*trace.Message](t)(trace.Parse(harness.Next(t, traces).Data, "")).Hops
	}
}

// Neither the publisher's server nor one behind a route executes a trace-only request. [trace.md 13]
func TestTraceOnlyHasNoEffect(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		ctx, js := t.Context(), s.clients[0]
		st := must[jetstream.Stream](t)(js.CreateStream(ctx,
			jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Retention: jetstream.WorkQueuePolicy, AllowDirect: true}))
		c := must[jetstream.Consumer](t)(st.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "c"}))
		for range 2 {
			must[*jetstream.PubAck](t)(js.Publish(ctx, "s", nil))
		}
		job := fetch(t, c, 1)[0]
		victim := must[uint64](t)(s.conns[0].GetClientID())
		for i, nc := range s.conns {
			responses := harness.Subscribe(t, nc, "responses")
			for _, body := range []string{"+ACK", "-NAK", "+TERM", "+NXT"} {
				traceOnly(t, nc, job.Reply(), body)
			}
			traceOnly(t, nc, "$JS.API.CONSUMER.MSG.NEXT.S.c", "1")
			traceOnly(t, nc, "$JS.API.DIRECT.GET.S", `{"seq":1}`)
			sys := harness.Connect(t, s.servers[i], nats.UserInfo("sys", "sys"))
			sysResponses := harness.Subscribe(t, sys, "responses")
			prefix := "$SYS.REQ.SERVER." + s.conns[0].ConnectedServerId()
			traceOnly(t, sys, prefix+".KICK", fmt.Sprintf(`{"cid":%d}`, victim))
			traceOnly(t, sys, prefix+".RELOAD", "")
			harness.Request(t, sys, prefix+".VARZ", "")
			if info := must[*jetstream.ConsumerInfo](t)(c.Info(ctx)); info.NumAckPending != 1 || info.NumPending != 1 || info.Delivered.Consumer != 1 {
				t.Fatalf("traces on N%d changed the consumer: %+v", i+1, info)
			}
			harness.ExpectNothing(t, nc, responses)
			harness.ExpectNothing(t, sys, sysResponses)
		}
		if s.conns[0].Stats().Reconnects != 0 {
			t.Error("the client was kicked")
		}
	})
}

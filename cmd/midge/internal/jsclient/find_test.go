package jsclient_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/show/finder"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

// All consumers and matches are listed although few fit in one response. That takes hundreds of round trips in a row,
// whose duration on real time would depend on the host's load. [I-3]
func TestSmallMaxPayload(t *testing.T) {
	const maxPayload, consumers, messages = 2048, 300, 10
	test.Synctest(t, func(t *testing.T) {
		srv := testutil.MustIn[*server.Server](t)(server.NewServer(&server.Options{
			DontListen: true, JetStream: true, StoreDir: t.TempDir(), MaxPayload: maxPayload,
		}))
		srv.SetLogger(nil, false, false)
		srv.Start()
		defer srv.Shutdown()
		nc := testutil.MustIn[*nats.Conn](t)(nats.Connect("", nats.InProcessServer(srv)))
		defer nc.Close()
		publisher := testutil.MustIn[*nats.Conn](t)(nats.Connect("", nats.InProcessServer(srv))) // a search omits its own drops
		defer publisher.Close()
		js := testutil.MustIn[nats.JetStreamContext](t)(publisher.JetStream())
		testutil.MustIn[*nats.StreamInfo](t)(js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"S.>"}, Storage: nats.MemoryStorage}))
		for i := range consumers {
			testutil.MustIn[*nats.ConsumerInfo](t)(js.AddConsumer("S",
				&nats.ConsumerConfig{Durable: fmt.Sprint("consumer-", i), AckPolicy: nats.AckExplicitPolicy}))
		}
		for i := range messages {
			m := &nats.Msg{Subject: "S.a", Header: nats.Header{"K": {"v"}}, Data: []byte(harness.Canary)}
			switch i {
			case 0:
				m.Header.Set(nats.MsgIdHdr, strings.Repeat("<", 1900)) // six times as long in JSON
			case 1:
				m.Header.Set(nats.MsgIdHdr, "sent-twice")
				testutil.MustIn[*nats.PubAck](t)(js.PublishMsg(m))
			}
			testutil.MustIn[*nats.PubAck](t)(js.PublishMsg(m))
		}

		spy := harness.Subscribe(t, nc, "_INBOX.>")
		query := finder.Query{Limit: finder.DefaultLimit}
		query.Header = &api.FindHeader{Name: "K", Value: "v"}
		began := time.Now()
		result := finder.New(&jsclient.FindAPI{Client: jsclient.New(nc, api.Prefix, time.Minute)}, query).Run(t.Context())
		if waited := time.Since(began); waited != 0 {
			t.Errorf("the search has waited %v for timers", waited)
		}
		if len(result.Messages) != messages || len(result.Unknown) != 0 {
			t.Fatalf("found %d messages, want %d; unknown: %v", len(result.Messages), messages, result.DescribeUnknown())
		}
		if len(result.Drops) != 1 || result.Drops[0].Reason != "duplicate" {
			t.Errorf("found the drops %+v, want one duplicate", result.Drops)
		}
		for i, m := range result.Messages {
			names := map[string]bool{}
			for _, c := range m.Consumers {
				names[c.Name] = true
			}
			if m.Seq != uint64(messages-i) || len(m.Consumers) != consumers || len(names) != consumers {
				t.Errorf("match %d has sequence %d, and %d consumers with %d names", i, m.Seq, len(m.Consumers), len(names))
			}
		}

		synctest.Wait()
		responses, _, _ := spy.Pending()
		if responses <= messages {
			t.Errorf("only %d responses were seen", responses)
		}
		for range responses {
			if m := harness.Next(t, spy); len(m.Data) > maxPayload || harness.HasCanary(string(m.Data)) {
				t.Errorf("a response has %d bytes: %s", len(m.Data), m.Data)
			}
		}
	})
}

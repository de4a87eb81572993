package tracer

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/dev/testutil"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/watch"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

// traceWithConfig traces a request to a service on a server with the given configuration.
func traceWithConfig(t *testing.T, config, reply string) *Response {
	o, _, err := conf.Parse(config, "server.conf")
	testutil.Check(t, err)
	o.DontListen, o.NoLog, o.NoSigs = true, true, true
	srv := testutil.Must(server.NewServer(o))
	srv.Start()
	defer srv.Shutdown()
	service := testutil.Must(nats.Connect("", nats.InProcessServer(srv), nats.NoReconnect()))
	defer service.Close()
	testutil.Must(service.Subscribe("price", func(m *nats.Msg) { testutil.Check(t, m.Respond(nil)) }))
	testutil.Check(t, service.Flush())
	requester := testutil.Must(nats.Connect("", nats.InProcessServer(srv), nats.NoReconnect()))
	defer requester.Close()
	r := Request{Subject: "price", Reply: reply, Deliver: true, ResponseTimeout: time.Minute}
	return testutil.Must(testutil.Must(New(requester, r, nil)).TraceRequest(time.Minute)).Response
}

// [I-17] [I-40]
func TestRemedyForLengthenedReplySubjectWorks(t *testing.T) {
	test.Synctest(t, func(t *testing.T) {
		const config = `mappings: {"back.*": "back.{{wildcard(1)}}.{{wildcard(1)}}.{{wildcard(1)}}"}`
		token := strings.Repeat("x", 1500)
		r := traceWithConfig(t, config, "back."+token)
		if r.Reason != drops.SubjectTooLong.String() || r.Remedy != "Keep the reply subject out of the account's mappings." {
			t.Fatalf("want subject_too_long and its remedy, got %+v", r)
		}
		if traceWithConfig(t, config, "back.short").Outcome == watch.Delivered {
			t.Error("a shorter reply subject helps, which the remedy does not say")
		}
		if r := traceWithConfig(t, config, "other."+token); r.Outcome != watch.Delivered {
			t.Errorf("after the remedy: %+v", r)
		}
	})
}

package jetstream_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/trace"
)

// The waits of a message fit into the time that its publisher waited, and the majority has only servers that run.
// [D-30]
func TestTraceHasStreamDetail(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3, 0)
	ctx, js := t.Context(), s.clients[0]
	traces := harness.Subscribe(t, s.conns[0], "trace.here")
	publish := func(subject, id, detail string) trace.StreamDetail {
		t.Helper()
		began := time.Now()
		must[*jetstream.PubAck](t)(js.PublishMsg(ctx, &nats.Msg{Subject: subject, Header: nats.Header{
			trace.DestHeader: {"trace.here"}, trace.DetailHeader: {detail}, "Nats-Msg-Id": {id},
		}}))
		took := time.Since(began)
		for {
			for _, e := range must[*trace.Message](t)(trace.Parse(harness.Next(t, traces).Data, "")).Events {
				if e.TurnWait+e.DiskWait+e.MajorityWait > took {
					t.Errorf("%+v, but the publish took only %v", e, took)
				}
				if e.Type == trace.JetStreamType {
					return e.StreamDetail
				}
			}
		}
	}
	var st jetstream.Stream
	for _, c := range []jetstream.StreamConfig{{Name: "FILE"}, {Name: "MEMORY", Storage: jetstream.MemoryStorage}, {Name: "R3", Replicas: 3}} {
		st = must[jetstream.Stream](t)(js.CreateStream(ctx, c))
		if d := publish(c.Name, "1", ""); d != (trace.StreamDetail{}) {
			t.Errorf("%s without asking: %+v", c.Name, d)
		}
		if d := publish(c.Name, "2", "true"); d.Seq != 2 || d.Duplicate || d.TurnWait <= 0 ||
			(d.DiskWait > 0) != (c.Name != "MEMORY") || (d.Replicas != "") != (c.Replicas > 1) {
			t.Errorf("%s: %+v", c.Name, d)
		}
		if d := publish(c.Name, "1", "true"); d.Seq != 1 || !d.Duplicate {
			t.Errorf("%s, duplicate: %+v", c.Name, d)
		}
	}
	var group *jetstream.ClusterInfo
	harness.WaitUntil(t, "all replicas are current", func() bool {
		group = must[*jetstream.StreamInfo](t)(st.Info(ctx)).Cluster
		return len(group.Replicas) == 2 && group.Replicas[0].Current && group.Replicas[1].Current
	})
	away, want := 2, []string{"N1", "N2"}
	if group.Leader == "N3" {
		away, want = 1, []string{"N1", "N3"}
	}
	s.servers[away].Stop(t)
	if d := publish("R3", "3", "true"); !slices.Equal(slices.Sorted(slices.Values(d.Replicas.List())), want) {
		t.Errorf("%+v, want the replicas %v", d, want)
	}
}

// Republishing is a lifecycle event, also in an atomic batch. The republished message is not traced again. [T-40]
func TestLifecycleTraceOfRepublish(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		ctx, js := open(t, harness.StartEmbedded(t, withStreams(t)+"\ntrace { jetstream: lifecycle }"))
		nc := js.Conn()
		harness.Request(t, nc, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.*"],"allow_atomic":true,"republish":{"src":"s.yes","dest":"out"}}`)
		traces, out := harness.Subscribe(t, nc, "trace.here"), harness.Subscribe(t, nc, "out")
		for i, h := range []nats.Header{{}, {"Nats-Batch-Id": {"b"}, "Nats-Batch-Sequence": {"1"}, "Nats-Batch-Commit": {"1"}}} {
			h.Set(trace.DestHeader, "trace.here")
			must[*jetstream.PubAck](t)(js.PublishMsg(ctx, &nats.Msg{Subject: "s.yes", Header: h}))
			both := string(harness.Next(t, traces).Data) + string(harness.Next(t, traces).Data)
			if !strings.Contains(both, `"type":"republish"`) || !strings.Contains(both, fmt.Sprintf(`"seq":%d,"subject":"s.yes","to":"out"`, i+1)) {
				t.Errorf("traces: %s", both)
			}
			if h := harness.Next(t, out).Header; h.Get(trace.DestHeader) != trace.DestDisabled || h.Get("Midge-Trace-Dest") != "" {
				t.Errorf("republished with %v", h)
			}
		}
		must[*jetstream.PubAck](t)(js.PublishMsg(ctx, &nats.Msg{Subject: "s.no", Header: nats.Header{trace.DestHeader: {"trace.here"}}}))
		harness.Next(t, traces)
		harness.ExpectNothing(t, nc, traces)
	})
}

// In an opaque domain only an insider gets lifecycle messages. A destination that was stored under another view gets
// none, from the stream or from its mirror. [D-11]
func TestLifecycleTraceInOpaqueDomain(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		config := withStreams(t) + "\naccounts { A { jetstream: enabled, users: [{user: a, password: a}] } }\nno_auth_user: a\ntrace { jetstream: lifecycle"
		srv := harness.StartEmbedded(t, config+" }")
		ctx, js := open(t, srv)
		nc := js.Conn()
		st := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S"}))
		publish := func(dest, name, value string) *nats.Subscription {
			traces := harness.Subscribe(t, nc, dest)
			must[*jetstream.PubAck](t)(js.PublishMsg(ctx, &nats.Msg{Subject: "S", Header: nats.Header{trace.DestHeader: {dest}, name: {value}}}))
			harness.Next(t, traces)
			return traces
		}
		earlier := publish("earlier", "Midge-Trace-Insider", "true")
		srv.Reload(t, config+", view: opaque, insiders: [A] }")
		outsider, insider := publish("outsider", "Midge-Trace-Insider", "true"), publish("insider", trace.ViewHeader, "full")
		mirror := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "S"}}))
		for _, from := range []jetstream.Stream{mirror, st} {
			c := must[jetstream.Consumer](t)(from.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "c"}))
			for _, m := range fetch(t, c, 3) {
				check(t, m.DoubleAck(ctx))
				if strings.Contains(fmt.Sprint(m.Headers()), "Midge-") {
					t.Errorf("delivered with %v", m.Headers())
				}
			}
		}
		if got := string(harness.Next(t, insider).Data); !strings.Contains(got, `"stream":"S","seq":3`) {
			t.Errorf("the insider got %s", got)
		}
		harness.ExpectNothing(t, nc, earlier)
		harness.ExpectNothing(t, nc, outsider)
	})
}

package jetstream_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// With trace { jetstream: lifecycle } a traced message is followed after it was stored: each delivery, each
// acknowledgement, its sourcing and its removal are reported to its trace destination, and to nobody else.
func TestLifecycleTrace(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, fmt.Sprintf("jetstream { store_dir: %q }\ntrace { jetstream: lifecycle }", t.TempDir()))
	ctx, js := open(t, srv)
	nc := js.Conn()
	s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}}))
	c := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "c", AckPolicy: jetstream.AckExplicitPolicy}))
	traces := harness.Subscribe(t, nc, "trace.here")
	m := nats.NewMsg("s")
	m.Header["Nats-Trace-Dest"] = []string{"trace.here", "just data"}
	m.Header["Midge-Trace-Dest"] = []string{"somewhere.else"} // not trusted
	must[*jetstream.PubAck](t)(js.PublishMsg(ctx, m))
	if first := harness.Next(t, traces); !strings.Contains(string(first.Data), `"type":"js"`) {
		t.Fatalf("the message's own trace: %s", first.Data)
	}
	harness.ExpectNothing(t, nc, traces)
	got := fetch(t, c, 1)[0]
	if h := got.Headers(); h.Get("Midge-Trace-Dest") != "" || !slices.Equal(h["Nats-Trace-Dest"], []string{"trace disabled", "just data"}) {
		t.Errorf("delivered headers %v", h)
	}
	expectLifecycleEvent(t, traces, "deliver c 1")
	check(t, got.Nak())
	expectLifecycleEvent(t, traces, "nak c 1")
	again := fetch(t, c, 1)[0]
	expectLifecycleEvent(t, traces, "redeliver c 2")
	check(t, again.DoubleAck(ctx))
	expectLifecycleEvent(t, traces, "ack c 2")
	raw := must[*jetstream.RawStreamMsg](t)(s.GetMsg(ctx, 1))
	if raw.Header.Get("Midge-Trace-Dest") != "" {
		t.Errorf("stored headers are shown: %v", raw.Header)
	}
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "S"}}))
	expectLifecycleEvent(t, traces, "mirror")
	check(t, s.DeleteMsg(ctx, 1))
	expectLifecycleEvent(t, traces, "delete")
}

// expectLifecycleEvent waits for the next event and compares its type, consumer and
// deliveries.
func expectLifecycleEvent(t *testing.T, traces *nats.Subscription, want string) {
	t.Helper()
	var e struct {
		Server struct{ Name string }
		JS     struct {
			Type, Consumer string
			Deliveries     int
			Seq            uint64
		}
	}
	check(t, json.Unmarshal(harness.Next(t, traces).Data, &e))
	have := e.JS.Type
	if e.JS.Consumer != "" {
		have += fmt.Sprintf(" %s %d", e.JS.Consumer, e.JS.Deliveries)
	}
	if have != want || e.JS.Seq != 1 || e.Server.Name == "" {
		t.Fatalf("event %q of sequence %d, want %q", have, e.JS.Seq, want)
	}
}

// On a replicated stream, consumer events are reported once they are committed, with the time at which they happened.
func TestLifecycleTraceOfReplicatedStream(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0, "trace { jetstream: lifecycle }")
		ctx, js := t.Context(), s.clients[0]
		st := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: 3}))
		c := must[jetstream.Consumer](t)(st.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "c"}))
		traces := harness.Subscribe(t, s.conns[0], "trace.here")
		for range 20 {
			must[*jetstream.PubAck](t)(js.PublishMsg(ctx, &nats.Msg{Subject: "s", Header: nats.Header{"Nats-Trace-Dest": {"trace.here"}}}))
			m := fetch(t, c, 1)[0]
			time.Sleep(time.Millisecond)
			check(t, m.DoubleAck(ctx))
			type event struct {
				Server struct{ Name string }
				JS     struct {
					Type string
					Time time.Time `json:"ts"`
				}
			}
			var delivered, e event
			for e.JS.Type != "ack" {
				e = event{}
				check(t, json.Unmarshal(harness.Next(t, traces).Data, &e))
				if e.JS.Type == "deliver" {
					delivered = e
				}
			}
			// Compare the times only if one server reported both events, since the clocks of two leaders may differ.
			if e.Server == delivered.Server && !e.JS.Time.After(delivered.JS.Time) {
				t.Errorf("delivered at %v, and acknowledged at %v", delivered.JS.Time, e.JS.Time)
			}
		}
	})
}

// The API belongs to another account, which a trace-only message does not
// reach. [T-43]
func TestTraceOnlyAPIRequest(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	k := newPipelinedClient(t, srv)
	_, err := k.nc.RequestMsg(&nats.Msg{Subject: "$JS.API.STREAM.CREATE.S", Data: []byte(`{"name":"S"}`), Header: nats.Header{
		"Nats-Trace-Dest": {"trace.here"}, "Nats-Trace-Only": {"true"},
	}}, timeout)
	if !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("the response is %v, want that nobody is there", err)
	}
	k.send(t, "$JS.API.STREAM.INFO.S", "")
	k.expect(t, "to.1 stream_info 10059")
}

// A trace-only message is reported as stored even if the stream is full, since nats-server runs only the checks that
// precede the store. [T-41] With the header Midge-Trace-Room, which "midge trace" sets, the server also checks for
// space. A message that replaces another one on its subject passes that check. The stream never changes.
func TestTraceOnlyIntoFullStream(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	for name, storage := range map[string]jetstream.StorageType{"FILE": jetstream.FileStorage, "MEMORY": jetstream.MemoryStorage} {
		s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{
			Name: name, Subjects: []string{name + ".*"}, Storage: storage, MaxMsgs: 1, MaxMsgsPerSubject: 1, Discard: jetstream.DiscardNew,
		}))
		must[*jetstream.PubAck](t)(js.Publish(ctx, name+".old", nil))
		traces := harness.Subscribe(t, js.Conn(), "trace."+name)
		ask := func(subject string, header nats.Header) string {
			header["Nats-Trace-Dest"], header["Nats-Trace-Only"] = []string{"trace." + name}, []string{"true"}
			harness.PublishMsg(t, js.Conn(), &nats.Msg{Subject: name + subject, Header: header})
			_, event, _ := strings.Cut(string(harness.Next(t, traces).Data), `"type":"js"`)
			return event
		}
		for _, header := range []nats.Header{{}, {"Midge-Trace-Room": {"true"}}} {
			for _, subject := range []string{".new", ".old"} {
				full := len(header) > 0 && subject == ".new"
				got := ask(subject, maps.Clone(header))
				if strings.Contains(got, `"error":"maximum messages exceeded"`) != full || strings.Contains(got, `"subject":"`+name+subject+`"`) == full {
					t.Errorf("%s%s with %v: the event ends with %s", name, subject, header, got)
				}
			}
		}
		if info := must[*jetstream.StreamInfo](t)(s.Info(ctx)); info.State.Msgs != 1 || info.State.LastSeq != 1 {
			t.Errorf("%s has changed: %+v", name, info.State)
		}
	}
}

// Every end of a message is reported: termination by a consumer, max_deliver, max_age, and sourcing by another stream.
func TestLifecycleTraceOfEnds(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, fmt.Sprintf("jetstream { store_dir: %q }\ntrace { jetstream: lifecycle }", t.TempDir()))
	ctx, js := open(t, srv)
	s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, AllowMsgTTL: true}))
	traces := harness.Subscribe(t, js.Conn(), "trace.here")
	publish := func(ttl string) {
		m := nats.NewMsg("s")
		m.Header["Nats-Trace-Dest"] = []string{"trace.here"}
		m.Header["Nats-TTL"] = []string{ttl}
		must[*jetstream.PubAck](t)(js.PublishMsg(ctx, m))
		if first := harness.Next(t, traces); !strings.Contains(string(first.Data), `"type":"js"`) {
			t.Fatalf("the message's own trace: %s", first.Data)
		}
	}
	publish("1h")
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "C", Sources: []*jetstream.StreamSource{{Name: "S"}}}))
	expectLifecycleEvent(t, traces, "source")
	c := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{
		Durable: "c", AckPolicy: jetstream.AckExplicitPolicy, MaxDeliver: 1, AckWait: 200 * time.Millisecond,
	}))
	fetch(t, c, 1)
	expectLifecycleEvent(t, traces, "deliver c 1")
	expectLifecycleEvent(t, traces, "max_deliveries c 1")
	d := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "d", AckPolicy: jetstream.AckExplicitPolicy}))
	check(t, fetch(t, d, 1)[0].Term())
	expectLifecycleEvent(t, traces, "deliver d 1")
	expectLifecycleEvent(t, traces, "term d 1")
	check(t, s.Purge(ctx))
	check(t, js.DeleteStream(ctx, "C"))
	check(t, js.DeleteStream(ctx, "S"))
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, AllowMsgTTL: true}))
	publish("1s")
	expectLifecycleEvent(t, traces, "expire")
}

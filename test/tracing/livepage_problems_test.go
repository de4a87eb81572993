package tracing_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/show/livepage"
)

// Each kind of note that makes midge explain fail needs attention, although no consumer is stuck. That holds for a
// stream without a backlog among more than the page lists, and beside many problems of another kind. [I-1] [I-15]
func TestProblemsNeedAttention(t *testing.T) {
	t.Parallel()
	srv := harness.StartBinary(t, fmt.Sprintf("ui: true\njetstream { store_dir: %q }", t.TempDir()))
	js, err := jetstream.New(harness.Connect(t, srv))
	check(t, err)
	addStream := func(s jetstream.StreamConfig, consumers ...jetstream.ConsumerConfig) {
		s.Storage = jetstream.MemoryStorage
		_, err := js.CreateStream(t.Context(), s)
		check(t, err)
		for _, c := range consumers {
			_, err := js.CreateConsumer(t.Context(), s.Name, c)
			check(t, err)
		}
	}
	publish := func(subject string, n int) {
		for range n {
			_, err := js.Publish(t.Context(), subject, nil)
			check(t, err)
		}
	}
	for i := range 100 {
		addStream(jetstream.StreamConfig{Name: fmt.Sprint("A", i)})
	}
	var misspelled []jetstream.ConsumerConfig
	for i := range 25 {
		misspelled = append(misspelled, jetstream.ConsumerConfig{Durable: fmt.Sprintf("c%02d", i), FilterSubject: "other"})
	}
	addStream(jetstream.StreamConfig{Name: "EMPTY"}, misspelled...)
	addStream(jetstream.StreamConfig{Name: "FULL", MaxMsgs: 2, Discard: jetstream.DiscardNew})
	publish("FULL", 2)
	if _, err := js.Publish(t.Context(), "FULL", nil); err == nil {
		t.Fatal("the full stream has stored a message")
	}
	addStream(jetstream.StreamConfig{Name: "STALLED", Mirror: &jetstream.StreamSource{Name: "GONE"}})
	addStream(jetstream.StreamConfig{Name: "BLOCKED", MaxMsgs: 1, Discard: jetstream.DiscardNew, Sources: []*jetstream.StreamSource{{Name: "FULL"}}})
	addStream(jetstream.StreamConfig{Name: "SMALL", MaxMsgs: 2}, jetstream.ConsumerConfig{Durable: "slow", AckWait: time.Hour})
	publish("SMALL", 3)
	harness.Request(t, js.Conn(), "$JS.API.CONSUMER.MSG.NEXT.SMALL.slow", "1") // a client that holds a message is present

	p := openPage(t, srv, 1)
	for pattern, address := range map[string]string{
		"^The limit max_msgs of SMALL has removed 1 message that the consumer slow had not had": "consumers/$G/SMALL/slow",
		"^EMPTY > c00 .*matches none of the stream's subjects":                                  "consumers/$G/EMPTY/c00",
		"^FULL is at a limit, and has refused 1 message":                                        "streams/$G/FULL",
		"^STALLED does not get all of its origin: .*that mirror is stalled":                     "streams/$G/STALLED",
		"^BLOCKED .*(cannot store the next message|is at a limit)":                              "streams/$G/BLOCKED",
	} {
		if f := p.awaitFinding(t, pattern); f.Address != address {
			t.Errorf("%q leads to %s, want %s", f.Title, f.Address, address)
		}
	}

	// The refusal is still noted, but is no problem of the stream once it stores messages.
	awaitProblem := func(what string, want bool) {
		p.await(t, what, func(v *livepage.View) bool {
			return want == slices.ContainsFunc(v.Streams, func(s livepage.StreamView) bool { return s.Name == "FULL" && len(s.Problems) > 0 })
		})
	}
	awaitProblem("the stream has a problem", true)
	harness.Request(t, js.Conn(), "$JS.API.STREAM.PURGE.FULL", "")
	publish("FULL", 1)
	awaitProblem("the problem has ended", false)
}

// An explanation that quotes several long subjects is shown to its end. [I-1]
func TestLongExplanationIsComplete(t *testing.T) {
	t.Parallel()
	srv := harness.StartBinary(t, fmt.Sprintf("ui: true\njetstream { store_dir: %q }", t.TempDir()))
	nc, prefix := harness.Connect(t, srv), "orders."+strings.Repeat("x", 200)
	harness.Request(t, nc, "$JS.API.STREAM.CREATE.S", `{"name": "S", "storage": "memory", "subjects": ["orders.>"]}`)
	harness.Request(t, nc, "$JS.API.CONSUMER.CREATE.S.c", fmt.Sprintf(
		`{"stream_name": "S", "config": {"durable_name": "c", "ack_policy": "explicit", "filter_subjects": ["%sa", "%[1]sb", "%[1]sc"]}}`, prefix))
	for i := range 3 {
		harness.Request(t, nc, fmt.Sprint(prefix, i), "")
	}
	if got := openPage(t, srv, 1).consumer(t, "$G/S/c").Verdict; !strings.Contains(got, "the nearest subjects are") || !strings.HasSuffix(got, ".") {
		t.Errorf("the page says %q", got)
	}
}

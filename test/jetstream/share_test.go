package jetstream_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Requests that wait at one consumer get the same number of messages. [J-39]
func TestWaitingPullsShare(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	nc := js.Conn()
	s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}}))
	c := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckExplicitPolicy}))
	const clients, messages = 4, 42
	var inboxes []*nats.Subscription
	for range clients {
		in := harness.Subscribe(t, nc, nc.NewInbox())
		check(t, nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", in.Subject, fmt.Appendf(nil, `{"batch":%d}`, messages)))
		inboxes = append(inboxes, in)
	}
	harness.WaitUntil(t, "all of them wait", func() bool { return must[*jetstream.ConsumerInfo](t)(c.Info(ctx)).NumWaiting == clients })
	for range messages {
		must[jetstream.PubAckFuture](t)(js.PublishAsync("s", nil))
	}
	harness.WaitUntil(t, "all is delivered", func() bool { return must[*jetstream.ConsumerInfo](t)(c.Info(ctx)).NumAckPending == messages })
	harness.Flush(t, nc)
	for i, in := range inboxes {
		if n, _, err := in.Pending(); err != nil || (n != messages/clients && n != messages/clients+1) {
			t.Errorf("client %d has %d of %d messages, %v", i, n, messages, err)
		}
	}
}

// A mirror on the same server serves direct gets for its origin, and the consumer by which it reads is hidden. [J-94]
// [J-95]
func TestMirrorSharesDirectGets(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	origin := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORIGIN", Subjects: []string{"o"}, AllowDirect: true}))
	must[*jetstream.PubAck](t)(js.Publish(ctx, "o", []byte("x")))
	mirror := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "MIRROR", Mirror: &jetstream.StreamSource{Name: "ORIGIN"}}))
	if !mirror.CachedInfo().Config.MirrorDirect {
		t.Error("the mirror does not do as its origin")
	}
	responded := map[string]bool{}
	harness.WaitUntil(t, "both have responded", func() bool {
		m := must[*nats.Msg](t)(js.Conn().Request("$JS.API.DIRECT.GET.ORIGIN.o", nil, timeout))
		if string(m.Data) != "x" {
			t.Fatalf("response %q %v", m.Data, m.Header)
		}
		responded[m.Header.Get("Nats-Stream")] = true
		return len(responded) == 2
	})
	if n := must[*jetstream.StreamInfo](t)(origin.Info(ctx)).State.Consumers; n != 0 {
		t.Errorf("the origin shows %d consumers", n)
	}
	for name := range origin.ConsumerNames(ctx).Name() {
		t.Errorf("the origin lists consumer %q", name)
	}
}

// A mirror that transforms subjects does not serve direct gets for its origin: it has no message under the original
// subject. [J-94]
func TestMirrorWithOtherSubjectsIsNotAsked(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORIGIN", Subjects: []string{"o.*"}, AllowDirect: true}))
	must[*jetstream.PubAck](t)(js.Publish(ctx, "o.1", nil))
	mirror := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "MIRROR", Mirror: &jetstream.StreamSource{
		Name: "ORIGIN", SubjectTransforms: []jetstream.SubjectTransformConfig{{Source: "o.*", Destination: "m.{{wildcard(1)}}"}},
	}}))
	harness.WaitUntil(t, "it is mirrored", func() bool { return must[*jetstream.StreamInfo](t)(mirror.Info(ctx)).State.Msgs == 1 })
	for range 50 {
		if m := must[*nats.Msg](t)(js.Conn().Request("$JS.API.DIRECT.GET.ORIGIN.o.1", nil, timeout)); m.Header.Get("Nats-Stream") != "ORIGIN" {
			t.Fatalf("response %v", m.Header)
		}
	}
}

// A stream's max_consumers applies, or else the server's default. [J-50]
func TestConsumersAreCounted(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, fmt.Sprintf("jetstream { store_dir: %q, limits { default_max_consumers: 2 } }", t.TempDir()))
	ctx, js := open(t, srv)
	for stream, want := range map[string]int{"DEFAULT": 2, "OWN": 3} {
		cfg := jetstream.StreamConfig{Name: stream}
		if stream == "OWN" {
			cfg.MaxConsumers = want
		}
		s := must[jetstream.Stream](t)(js.CreateStream(ctx, cfg))
		made := 0
		for ; made < 5; made++ {
			_, err := s.CreateConsumer(ctx, jetstream.ConsumerConfig{AckPolicy: jetstream.AckExplicitPolicy, InactiveThreshold: time.Hour})
			if e := (jetstream.JetStreamError)(nil); errors.As(err, &e) && e.APIError().ErrorCode == 10026 {
				break
			}
			check(t, err)
		}
		if made != want {
			t.Errorf("stream %s has %d consumers, want %d", stream, made, want)
		}
	}
}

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

// fetch pulls n messages.
func fetch(t *testing.T, c jetstream.Consumer, n int) []jetstream.Msg {
	t.Helper()
	batch := must[jetstream.MessageBatch](t)(c.Fetch(n, jetstream.FetchMaxWait(timeout)))
	var msgs []jetstream.Msg
	for m := range batch.Messages() {
		msgs = append(msgs, m)
	}
	check(t, batch.Error())
	if len(msgs) != n {
		t.Fatalf("fetched %d messages, want %d", len(msgs), n)
	}
	return msgs
}

// createFilledStream makes a stream with n messages, number i on subject c.<i mod 3>.
func createFilledStream(t *testing.T, srv harness.Server, n int) (jetstream.Stream, jetstream.JetStream) {
	t.Helper()
	ctx, js := open(t, srv)
	s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "C", Subjects: []string{"c.*"}}))
	for i := range n {
		must[*jetstream.PubAck](t)(js.Publish(ctx, fmt.Sprintf("c.%d", i%3), fmt.Append(nil, i)))
	}
	return s, js
}

// All ways to get messages from a consumer.
func TestConsume(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	const n = 300
	s, _ := createFilledStream(t, srv, n)
	ctx := t.Context()
	c := must[jetstream.Consumer](t)(s.CreateConsumer(ctx,
		jetstream.ConsumerConfig{AckPolicy: jetstream.AckExplicitPolicy, InactiveThreshold: time.Minute}))
	next := must[jetstream.Msg](t)(c.Next(jetstream.FetchMaxWait(timeout)))
	check(t, next.Ack())
	some := must[jetstream.MessageBatch](t)(c.FetchNoWait(9))
	got := 1
	for m := range some.Messages() {
		check(t, m.Ack())
		got++
	}
	if got != 10 {
		t.Fatalf("%d messages, want 10", got)
	}
	bytes := must[jetstream.MessageBatch](t)(c.FetchBytes(1024, jetstream.FetchMaxWait(timeout)))
	for m := range bytes.Messages() {
		check(t, m.Ack())
		got++
	}
	it := must[jetstream.MessagesContext](t)(c.Messages(jetstream.PullMaxMessages(50)))
	for got < n/2 {
		check(t, must[jetstream.Msg](t)(it.Next()).Ack())
		got++
	}
	it.Stop()
	// Messages that the iterator had pulled but not returned are redelivered later; a second consumer reads the
	// whole stream by callback.
	all := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy}))
	msgs := make(chan string, n)
	cc := must[jetstream.ConsumeContext](t)(all.Consume(func(m jetstream.Msg) { msgs <- string(m.Data()) }))
	for i := range n {
		if m := harness.Receive(t, "message", msgs); m != fmt.Sprint(i) {
			t.Fatalf("message %d is %q", i, m)
		}
	}
	cc.Stop()
}

// A message that gets a nak is redelivered, after a delay if requested, up to max_deliver times.
func TestRedelivery(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	s, _ := createFilledStream(t, srv, 3)
	c := must[jetstream.Consumer](t)(s.CreateConsumer(t.Context(), jetstream.ConsumerConfig{
		Durable: "d", AckPolicy: jetstream.AckExplicitPolicy, AckWait: 200 * time.Millisecond, MaxDeliver: 3, MaxAckPending: 1,
	}))
	m := fetch(t, c, 1)[0]
	check(t, m.Nak())
	again := fetch(t, c, 1)[0]
	if meta := must[*jetstream.MsgMetadata](t)(again.Metadata()); meta.Sequence.Stream != 1 || meta.NumDelivered != 2 {
		t.Fatalf("after nak: %+v", meta)
	}
	check(t, again.NakWithDelay(10*time.Millisecond))
	third := fetch(t, c, 1)[0] // and is not acknowledged: it is given up
	if meta := must[*jetstream.MsgMetadata](t)(third.Metadata()); meta.NumDelivered != 3 {
		t.Fatalf("third: %+v", meta)
	}
	second := fetch(t, c, 1)[0]
	if string(second.Data()) != "1" {
		t.Fatalf("behind the message that was given up comes %q", second.Data())
	}
	check(t, second.InProgress())
	check(t, second.TermWithReason("broken"))
	check(t, fetch(t, c, 1)[0].DoubleAck(t.Context()))
}

// Messages removed by a limit, by age or by a rollup no longer count against max_ack_pending. [J-42]
func TestRemovedMessagesAreNotAckPending(t *testing.T) {
	ctx, js := open(t, harness.StartEmbedded(t, withStreams(t)))
	for name, cfg := range map[string]jetstream.StreamConfig{
		"messages": {MaxMsgs: 2},
		"bytes":    {MaxBytes: 2 * int64(30+len("bytes.0")+1)},
		"subject":  {MaxMsgsPerSubject: 1},
		"several":  {MaxMsgsPerSubject: 2},
		"age":      {MaxAge: 500 * time.Millisecond, Duplicates: 100 * time.Millisecond},
		"rollup":   {AllowRollup: true},
		"new":      {}, // the limit comes later
	} {
		t.Run(name, func(t *testing.T) {
			cfg.Name, cfg.Subjects = name, []string{name + ".*"}
			s := must[jetstream.Stream](t)(js.CreateStream(ctx, cfg))
			c := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{
				Durable: "c", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Hour, MaxAckPending: 1,
			}))
			publish := func(token string) {
				m := nats.NewMsg(name + "." + token)
				m.Data = []byte(token)
				if cfg.AllowRollup && token == "2" {
					m.Header.Set("Nats-Rollup", "all")
				}
				must[*jetstream.PubAck](t)(js.PublishMsg(ctx, m))
			}
			publish("0")
			if got := fetch(t, c, 1)[0]; string(got.Data()) != "0" {
				t.Fatalf("first comes %q", got.Data())
			}
			for _, token := range []string{"1", "0", "0", "2"} {
				publish(token)
			}
			if name == "new" {
				cfg.MaxMsgs = 1
				must[jetstream.Stream](t)(js.UpdateStream(ctx, cfg))
			}
			harness.WaitUntil(t, "nothing is waited for", func() bool {
				return must[*jetstream.ConsumerInfo](t)(c.Info(ctx)).NumAckPending == 0
			})
			publish("3")
			if got := fetch(t, c, 1)[0]; must[*jetstream.MsgMetadata](t)(got.Metadata()).Sequence.Stream < 2 {
				t.Errorf("then comes %q again", got.Data())
			}
		})
	}
}

// Several filters yield one ordered sequence of messages, without duplicates.
func TestFilters(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	s, _ := createFilledStream(t, srv, 30)
	c := must[jetstream.Consumer](t)(s.CreateConsumer(t.Context(), jetstream.ConsumerConfig{
		FilterSubjects: []string{"c.0", "c.2"}, AckPolicy: jetstream.AckExplicitPolicy,
	}))
	if n := must[*jetstream.ConsumerInfo](t)(c.Info(t.Context())).NumPending; n != 20 {
		t.Errorf("%d pending, want 20", n)
	}
	last := -1
	for _, m := range fetch(t, c, 20) {
		var i int
		if _, err := fmt.Sscan(string(m.Data()), &i); err != nil || i <= last || i%3 == 1 {
			t.Fatalf("%q after %d (%v)", m.Data(), last, err)
		}
		last = i
	}
}

// An ordered consumer survives the deletion of its consumer, without a gap.
func TestOrderedConsumerSurvives(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	const n = 200
	s, _ := createFilledStream(t, srv, n)
	c := must[jetstream.Consumer](t)(s.OrderedConsumer(t.Context(), jetstream.OrderedConsumerConfig{}))
	it := must[jetstream.MessagesContext](t)(c.Messages(jetstream.PullMaxMessages(10), jetstream.PullHeartbeat(500*time.Millisecond)))
	defer it.Stop()
	for i := range n {
		if i == n/2 {
			check(t, s.DeleteConsumer(t.Context(), c.CachedInfo().Name))
		}
		if m := must[jetstream.Msg](t)(it.Next()); string(m.Data()) != fmt.Sprint(i) {
			t.Fatalf("message %d is %q", i, m.Data())
		}
	}
}

// Consumers are created idempotently, updated, paused, listed and deleted.
func TestConsumerLife(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	s, js := createFilledStream(t, srv, 3)
	ctx := t.Context()
	cfg := jetstream.ConsumerConfig{Durable: "d", AckPolicy: jetstream.AckExplicitPolicy}
	c := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, cfg))
	cfg.Description = "other"
	if _, err := s.CreateConsumer(ctx, cfg); !errors.Is(err, jetstream.ErrConsumerExists) {
		t.Errorf("another configuration: %v", err)
	}
	must[jetstream.Consumer](t)(s.UpdateConsumer(ctx, cfg))
	p := must[*jetstream.ConsumerPauseResponse](t)(s.PauseConsumer(ctx, "d", time.Now().Add(time.Hour)))
	if !p.Paused {
		t.Errorf("not paused: %+v", p)
	}
	batch := must[jetstream.MessageBatch](t)(c.FetchNoWait(1))
	must[*jetstream.ConsumerPauseResponse](t)(s.ResumeConsumer(ctx, "d"))
	for m := range batch.Messages() {
		t.Logf("the waiting pull got %q", m.Data())
	}
	var names []string
	for n := range s.ConsumerNames(ctx).Name() {
		names = append(names, n)
	}
	if len(names) != 1 || names[0] != "d" {
		t.Errorf("names %q", names)
	}
	check(t, js.DeleteConsumer(ctx, "C", "d"))
	if _, err := js.Consumer(ctx, "C", "d"); !errors.Is(err, jetstream.ErrConsumerNotFound) {
		t.Errorf("after delete: %v", err)
	}
}

// A work queue delivers each message to one consumer and then removes it.
func TestWorkQueue(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "W", Subjects: []string{"w"}, Retention: jetstream.WorkQueuePolicy}))
	for range 10 {
		must[*jetstream.PubAck](t)(js.Publish(ctx, "w", nil))
	}
	c := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "d", AckPolicy: jetstream.AckExplicitPolicy}))
	for _, m := range fetch(t, c, 10) {
		check(t, m.DoubleAck(ctx))
	}
	if n := must[*jetstream.StreamInfo](t)(s.Info(ctx)).State.Msgs; n != 0 {
		t.Errorf("%d messages are left", n)
	}
}

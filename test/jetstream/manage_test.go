package jetstream_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// drainLister reads a lister's channel to its end, and then looks for its error.
func drainLister[T any](t *testing.T, ch <-chan T, failed func() error) (list []T) {
	t.Helper()
	for v := range ch {
		list = append(list, v)
	}
	check(t, failed())
	return list
}

// Streams and consumers are listed, over an API prefix too, and every request can be traced by the client.
func TestListing(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	pending := make(map[string]int)
	nc := harness.Connect(t, srv)
	js := must[jetstream.JetStream](t)(jetstream.NewWithAPIPrefix(nc, "$JS.API", jetstream.WithDefaultTimeout(timeout),
		jetstream.WithClientTrace(&jetstream.ClientTrace{
			RequestSent:      func(subj string, _ []byte) { pending[subj]++ },
			ResponseReceived: func(subj string, _ []byte, _ nats.Header) { pending[subj]-- },
		})))
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	for _, name := range []string{"A", "B", "C"} {
		s := must[jetstream.Stream](t)(js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name + ".*"}}))
		must[jetstream.Consumer](t)(s.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{Durable: "c" + name}))
		must[jetstream.Consumer](t)(js.CreateOrUpdateConsumer(ctx, name, jetstream.ConsumerConfig{Durable: "c" + name, Description: "changed"}))
		must[jetstream.Consumer](t)(js.UpdateConsumer(ctx, name, jetstream.ConsumerConfig{Durable: "c" + name, Description: "again"}))
		consumers := s.ListConsumers(ctx)
		if list := drainLister(t, consumers.Info(), consumers.Err); len(list) != 1 || list[0].Name != "c"+name || list[0].Config.Description != "again" {
			t.Errorf("consumers of %s: %+v", name, list)
		}
		names := s.ConsumerNames(ctx)
		if list := drainLister(t, names.Name(), names.Err); !slices.Equal(list, []string{"c" + name}) {
			t.Errorf("consumers of %s: %q", name, list)
		}
	}
	streams := js.ListStreams(ctx, jetstream.WithStreamListSubject("B.*"))
	if list := drainLister(t, streams.Info(), streams.Err); len(list) != 1 || list[0].Config.Name != "B" {
		t.Errorf("streams with B.*: %+v", list)
	}
	names := js.StreamNames(ctx)
	if list := drainLister(t, names.Name(), names.Err); !slices.Equal(list, []string{"A", "B", "C"}) {
		t.Errorf("streams %q", list)
	}
	if pending["$JS.API.STREAM.CREATE.A"] != 0 || len(pending) < 10 || !strings.HasPrefix(js.Options().APIPrefix, "$JS.API") {
		t.Errorf("requests without a response among %v, options %+v", pending, js.Options())
	}
}

// The remaining stream requests: single messages, deleted sequences, purges up to a sequence.
func TestStreamDetails(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	s, _ := createFilledStream(t, srv, 9)
	ctx := t.Context()
	if m := must[*jetstream.RawStreamMsg](t)(s.GetMsg(ctx, 3, jetstream.WithGetMsgSubject("c.0"))); m.Sequence != 4 {
		t.Errorf("the next of c.0 from 3 is %d", m.Sequence)
	}
	check(t, s.DeleteMsg(ctx, 5))
	if st := must[*jetstream.StreamInfo](t)(s.Info(ctx, jetstream.WithDeletedDetails(true))).State; !slices.Equal(st.Deleted, []uint64{5}) ||
		st.NumDeleted != 1 {
		t.Errorf("deleted: %+v", st)
	}
	check(t, s.Purge(ctx, jetstream.WithPurgeSequence(8)))
	if st := must[*jetstream.StreamInfo](t)(s.Info(ctx)).State; st.FirstSeq != 8 || st.Msgs != 2 {
		t.Errorf("purged up to 8: %+v", st)
	}
}

// A consumer can be reset.
func TestReset(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	s, js := createFilledStream(t, srv, 6)
	ctx := t.Context()
	c := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "c", AckPolicy: jetstream.AckExplicitPolicy}))
	first := func(want string) {
		t.Helper()
		if m := fetch(t, c, 1)[0]; string(m.Data()) != want {
			t.Errorf("the first message is %q, want %s", m.Data(), want)
		}
	}
	for _, m := range fetch(t, c, 4) {
		check(t, m.DoubleAck(ctx))
	}
	must[*jetstream.ConsumerResetResponse](t)(s.ResetConsumer(ctx, "c"))
	first("4") // acknowledged messages stay acknowledged
	must[*jetstream.ConsumerResetResponse](t)(js.ResetConsumerToSequence(ctx, "C", "c", 2))
	first("1")
	must[*jetstream.ConsumerResetResponse](t)(s.ResetConsumerToSequence(ctx, "c", 3))
	first("2")
	must[*jetstream.ConsumerResetResponse](t)(js.ResetConsumer(ctx, "C", "c"))
	first("2")
	if p := must[*jetstream.ConsumerPauseResponse](t)(js.PauseConsumer(ctx, "C", "c", time.Now().Add(time.Hour))); !p.Paused {
		t.Errorf("pause: %+v", p)
	}
	if p := must[*jetstream.ConsumerPauseResponse](t)(js.ResumeConsumer(ctx, "C", "c")); p.Paused {
		t.Errorf("resume: %+v", p)
	}
}

// Push consumers deliver by themselves, under either manager.
func TestPushConsumers(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	s, js := createFilledStream(t, srv, 5)
	ctx := t.Context()
	cfg := func(name string) jetstream.ConsumerConfig {
		return jetstream.ConsumerConfig{Durable: name, DeliverSubject: "to." + name, AckPolicy: jetstream.AckExplicitPolicy, IdleHeartbeat: time.Second}
	}
	changed := func(name string) jetstream.ConsumerConfig {
		c := cfg(name)
		c.Description = "changed"
		return c
	}
	must[jetstream.PushConsumer](t)(s.CreatePushConsumer(ctx, cfg("a")))
	must[jetstream.PushConsumer](t)(s.UpdatePushConsumer(ctx, changed("a")))
	must[jetstream.PushConsumer](t)(s.CreateOrUpdatePushConsumer(ctx, changed("a")))
	must[jetstream.PushConsumer](t)(js.CreatePushConsumer(ctx, "C", cfg("b")))
	must[jetstream.PushConsumer](t)(js.UpdatePushConsumer(ctx, "C", changed("b")))
	must[jetstream.PushConsumer](t)(js.CreateOrUpdatePushConsumer(ctx, "C", changed("b")))
	for _, c := range []jetstream.PushConsumer{
		must[jetstream.PushConsumer](t)(s.PushConsumer(ctx, "a")), must[jetstream.PushConsumer](t)(js.PushConsumer(ctx, "C", "b")),
	} {
		if c.CachedInfo().Config.Description != "changed" {
			t.Errorf("the update does not show: %+v", c.CachedInfo().Config)
		}
		got := make(chan error, 5)
		cc := must[jetstream.ConsumeContext](t)(c.Consume(func(m jetstream.Msg) { got <- m.DoubleAck(ctx) }))
		for range 5 {
			check(t, harness.Receive(t, "message", got))
		}
		if i := must[*jetstream.ConsumerInfo](t)(c.Info(ctx)); i.AckFloor.Stream != 5 || !i.PushBound {
			t.Errorf("after five acknowledgements: %+v", i)
		}
		cc.Drain()
		harness.Receive(t, "the end", cc.Closed())
	}
}

// Pulls are limited by bytes, by a context and by max_waiting. A drained iterator returns the messages that it has.
func TestPullOptions(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	s, js := createFilledStream(t, srv, 20)
	ctx := t.Context()
	c := must[jetstream.Consumer](t)(js.CreateConsumer(ctx, "C", jetstream.ConsumerConfig{Durable: "c", AckPolicy: jetstream.AckExplicitPolicy}))
	short, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	batch := must[jetstream.MessageBatch](t)(c.Fetch(2, jetstream.FetchContext(short), jetstream.FetchHeartbeat(time.Second)))
	if list := drainLister(t, batch.Messages(), batch.Error); len(list) != 2 {
		t.Errorf("%d messages, want 2", len(list))
	}
	batch = must[jetstream.MessageBatch](t)(c.Fetch(20, jetstream.FetchMaxBytes(300), jetstream.FetchMaxWait(timeout)))
	if list := drainLister(t, batch.Messages(), batch.Error); len(list) == 0 || len(list) > 10 {
		t.Errorf("%d messages in 300 bytes", len(list))
	}
	it := must[jetstream.MessagesContext](t)(c.Messages(jetstream.PullMaxMessagesWithBytesLimit(4, 1<<20),
		jetstream.WithMessagesErrOnMissingHeartbeat(true)))
	check(t, must[jetstream.Msg](t)(it.Next(jetstream.NextContext(short))).Term())
	check(t, must[jetstream.Msg](t)(it.Next(jetstream.NextMaxWait(timeout))).Ack())
	it.Drain()
	for {
		if _, err := it.Next(); errors.Is(err, jetstream.ErrMsgIteratorClosed) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
	o := must[jetstream.Consumer](t)(js.OrderedConsumer(ctx, "C", jetstream.OrderedConsumerConfig{FilterSubjects: []string{"c.1"}}))
	if m := must[jetstream.Msg](t)(o.Next(jetstream.FetchMaxWait(timeout))); string(m.Data()) != "1" {
		t.Errorf("the first of c.1 is %q", m.Data())
	}
	must[jetstream.Consumer](t)(s.Consumer(ctx, "c"))
}

// Priority groups support the overflow, prioritized and pinned client policies.
func TestPriorityGroups(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	s, _ := createFilledStream(t, srv, 10)
	ctx := t.Context()
	group := func(name string, policy jetstream.PriorityPolicy) jetstream.Consumer {
		return must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{
			Durable: name, AckPolicy: jetstream.AckExplicitPolicy, PriorityPolicy: policy, PriorityGroups: []string{"g"}, PinnedTTL: time.Minute,
		}))
	}
	g := jetstream.FetchPriorityGroup("g")
	over := group("overflow", jetstream.PriorityPolicyOverflow)
	for opt, want := range map[string]int{"pending": 2, "ack pending": 0} {
		limit := jetstream.FetchMinPending(5)
		if opt == "ack pending" {
			limit = jetstream.FetchMinAckPending(100)
		}
		batch := must[jetstream.MessageBatch](t)(over.Fetch(2, g, limit, jetstream.FetchMaxWait(time.Second)))
		if list := drainLister(t, batch.Messages(), batch.Error); len(list) != want {
			t.Errorf("overflow by %s: %d messages, want %d", opt, len(list), want)
		}
	}
	first := group("prioritized", jetstream.PriorityPolicyPrioritized)
	batch := must[jetstream.MessageBatch](t)(first.Fetch(1, g, jetstream.FetchPrioritized(1), jetstream.FetchMaxWait(timeout)))
	if list := drainLister(t, batch.Messages(), batch.Error); len(list) != 1 {
		t.Errorf("prioritized: %d messages", len(list))
	}
	pinned := group("pinned", jetstream.PriorityPolicyPinned)
	batch = must[jetstream.MessageBatch](t)(pinned.Fetch(1, g, jetstream.FetchMaxWait(timeout)))
	if list := drainLister(t, batch.Messages(), batch.Error); len(list) != 1 || list[0].Headers().Get("Nats-Pin-Id") == "" {
		t.Errorf("pinned: %d messages", len(list))
	}
	if i := must[*jetstream.ConsumerInfo](t)(pinned.Info(ctx)); len(i.PriorityGroups) != 1 || i.PriorityGroups[0].PinnedClientID == "" {
		t.Errorf("nobody is pinned: %+v", i.PriorityGroups)
	}
	check(t, s.UnpinConsumer(ctx, "pinned", "g"))
}

// Asynchronous publishers get a result for each message, respect their limit, and can be cleaned up.
func TestAsyncOptions(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	acks, errs := make(chan string, 10), make(chan string, 10)
	js := must[jetstream.JetStream](t)(jetstream.New(harness.Connect(t, srv),
		jetstream.WithPublishAsyncMaxPending(2), jetstream.WithPublishAsyncTimeout(timeout),
		jetstream.WithPublishAsyncAckHandler(func(_ jetstream.JetStream, m *nats.Msg, a *jetstream.PubAck) {
			acks <- fmt.Sprintf("%s %d", m.Data, a.Sequence)
		}),
		jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, m *nats.Msg, err error) { errs <- fmt.Sprintf("%s: %v", m.Data, err) })))
	must[jetstream.Stream](t)(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "A", Subjects: []string{"a.*"}, AllowMsgTTL: true}))
	f := must[jetstream.PubAckFuture](t)(js.PublishMsgAsync(&nats.Msg{Subject: "a.1", Data: []byte("one")},
		jetstream.WithMsgTTL(time.Hour), jetstream.WithStallWait(timeout)))
	if got := harness.Receive(t, "acknowledgement", acks); got != "one 1" || string(f.Msg().Data) != "one" {
		t.Errorf("the handler is told %q", got)
	}
	must[jetstream.PubAckFuture](t)(js.PublishAsync("a.2", []byte("two"), jetstream.WithExpectLastSequenceForSubject(1, "a.1")))
	harness.Receive(t, "acknowledgement", acks)
	must[jetstream.PubAckFuture](t)(js.PublishAsync("a.2", []byte("three"), jetstream.WithExpectLastSequence(7), jetstream.WithRetryWait(time.Millisecond)))
	var apiErr jetstream.JetStreamError
	if got := harness.Receive(t, "error", errs); got != "three: nats: API error: code=400 err_code=10071 description=wrong last sequence: 2" {
		t.Errorf("the handler is told %q", got)
	}
	if _, err := js.Publish(t.Context(), "a.2", nil, jetstream.WithExpectLastSequence(7)); !errors.As(err, &apiErr) ||
		apiErr.APIError().ErrorCode != 10071 {
		t.Errorf("a wrong sequence: %v", err)
	}
	if n := js.PublishAsyncPending(); n != 0 {
		t.Errorf("%d are pending", n)
	}
	js.CleanupPublisher()
}

// Messages can be scheduled once, repeatedly, or from the last message of another subject.
func TestSchedules(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{
		Name: "S", Subjects: []string{"plan.*", "out.*", "last"}, AllowMsgSchedules: true, AllowMsgTTL: true, AllowRollup: true,
	}))
	must[*jetstream.PubAck](t)(js.Publish(ctx, "last", []byte("sampled")))
	once := jetstream.WithScheduleAt(time.Now().Add(50 * time.Millisecond))
	for name, opts := range map[string][]jetstream.PublishOpt{
		"at":     {once, jetstream.WithScheduleTTL(time.Hour)},
		"never":  {once, jetstream.WithScheduleTTLNever()},
		"rollup": {once, jetstream.WithScheduleRollup()},
		"source": {once, jetstream.WithScheduleSource("last")},
		"every":  {jetstream.WithScheduleEvery(time.Second)},
		"cron":   {jetstream.WithScheduleCron("* * * * * *"), jetstream.WithScheduleTimeZone("Europe/Paris")},
	} {
		must[*jetstream.PubAck](t)(js.Publish(ctx, "plan."+name, []byte(name), append(opts, jetstream.WithScheduleTarget("out."+name))...))
		want := name
		if name == "source" {
			want = "sampled"
		}
		harness.WaitUntil(t, "the message of "+name, func() bool {
			m, err := s.GetLastMsgForSubject(ctx, "out."+name)
			return err == nil && string(m.Data) == want
		})
	}
}

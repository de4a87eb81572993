package jetstream_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A stream is created, looked up, updated and deleted, and stores what is published.
func TestStreamLife(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	cfg := jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, AllowDirect: true}
	s := must[jetstream.Stream](t)(js.CreateStream(ctx, cfg))
	for i := range 10 {
		ack := must[*jetstream.PubAck](t)(js.Publish(ctx, fmt.Sprintf("orders.%d", i%2), []byte{byte('a' + i)}))
		if ack.Sequence != uint64(i+1) || ack.Stream != "ORDERS" {
			t.Fatalf("ack %+v", ack)
		}
	}
	must[jetstream.Stream](t)(js.CreateStream(ctx, cfg)) // the same again
	cfg.MaxMsgs = 4
	if _, err := js.CreateStream(ctx, cfg); !errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) {
		t.Errorf("another configuration: %v", err)
	}
	must[jetstream.Stream](t)(js.UpdateStream(ctx, cfg))
	info := must[*jetstream.StreamInfo](t)(s.Info(ctx, jetstream.WithSubjectFilter("orders.>")))
	if st := info.State; st.Msgs != 4 || st.FirstSeq != 7 || st.LastSeq != 10 || st.Subjects["orders.0"] != 2 {
		t.Errorf("state %+v", st)
	}
	m := must[*jetstream.RawStreamMsg](t)(s.GetLastMsgForSubject(ctx, "orders.1"))
	if m.Sequence != 10 || string(m.Data) != "j" {
		t.Errorf("last of orders.1: %d %q", m.Sequence, m.Data)
	}
	check(t, s.DeleteMsg(ctx, 8))
	if _, err := s.GetMsg(ctx, 8); !errors.Is(err, jetstream.ErrMsgNotFound) {
		t.Errorf("deleted message: %v", err)
	}
	check(t, s.SecureDeleteMsg(ctx, 9))
	check(t, s.Purge(ctx, jetstream.WithPurgeSubject("orders.0")))
	check(t, s.Purge(ctx, jetstream.WithPurgeKeep(0)))
	name := must[string](t)(js.StreamNameBySubject(ctx, "orders.7"))
	var names []string
	for n := range js.StreamNames(ctx).Name() {
		names = append(names, n)
	}
	if name != "ORDERS" || !slices.Equal(names, []string{"ORDERS"}) {
		t.Errorf("names %q, by subject %q", names, name)
	}
	check(t, js.DeleteStream(ctx, "ORDERS"))
	if _, err := js.Stream(ctx, "ORDERS"); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("after delete: %v", err)
	}
}

// Publishes with unmet expectations are refused, and message IDs deduplicate.
func TestPublishExpectations(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "E", Subjects: []string{"e.*"}}))
	must[*jetstream.PubAck](t)(js.Publish(ctx, "e.1", nil, jetstream.WithMsgID("one")))
	again := must[*jetstream.PubAck](t)(js.Publish(ctx, "e.1", nil, jetstream.WithMsgID("one")))
	if !again.Duplicate || again.Sequence != 1 {
		t.Errorf("the same id: %+v", again)
	}
	must[*jetstream.PubAck](t)(js.Publish(ctx, "e.2", nil,
		jetstream.WithExpectStream("E"), jetstream.WithExpectLastSequence(1), jetstream.WithExpectLastMsgID("one")))
	for what, option := range map[string]jetstream.PublishOpt{
		"stream": jetstream.WithExpectStream("X"), "sequence": jetstream.WithExpectLastSequence(7),
		"subject sequence": jetstream.WithExpectLastSequencePerSubject(9), "id": jetstream.WithExpectLastMsgID("nine"),
	} {
		var apiErr *jetstream.APIError
		if _, err := js.Publish(ctx, "e.1", nil, option); !errors.As(err, &apiErr) {
			t.Errorf("wrong %s: %v", what, err)
		}
	}
	if _, err := js.Publish(ctx, "nobody.listens", nil, jetstream.WithRetryAttempts(0)); !errors.Is(err, jetstream.ErrNoStreamResponse) {
		t.Errorf("no stream: %v", err)
	}
}

// Thousands of publishes may be in flight at once; each is acknowledged once.
func TestAsyncPublish(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "A", Subjects: []string{"a"}}))
	const n = 4000
	var futures []jetstream.PubAckFuture
	for i := range n {
		futures = append(futures, must[jetstream.PubAckFuture](t)(js.PublishAsync("a", fmt.Append(nil, i))))
	}
	select {
	case <-js.PublishAsyncComplete():
	case <-time.After(timeout):
		t.Fatal("publishes are not acknowledged")
	}
	for i, f := range futures {
		select {
		case ack := <-f.Ok():
			if ack.Sequence != uint64(i+1) {
				t.Fatalf("publish %d has sequence %d", i, ack.Sequence)
			}
		case err := <-f.Err():
			t.Fatal(err)
		}
	}
	if got := must[*jetstream.StreamInfo](t)(s.Info(ctx)).State.Msgs; got != n {
		t.Errorf("%d messages stored, want %d", got, n)
	}
}

// What was acknowledged is there after a restart, consumers continue where they were, and no sequence is used twice.
func TestRestartKeepsEverything(t *testing.T) {
	t.Parallel()
	config := withStreams(t)
	srv := harness.Start(t, config)
	ctx, js := open(t, srv)
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "R", Subjects: []string{"r.*"}}))
	for i := range 10 {
		must[*jetstream.PubAck](t)(js.Publish(ctx, "r.1", fmt.Append(nil, i)))
	}
	c := must[jetstream.Consumer](t)(js.CreateConsumer(ctx, "R", jetstream.ConsumerConfig{Durable: "d", AckPolicy: jetstream.AckExplicitPolicy}))
	for i, m := range fetch(t, c, 4) {
		if i != 2 {
			check(t, m.DoubleAck(ctx))
		}
	}
	srv.Stop(t)
	srv = harness.Start(t, config)
	ctx, js = open(t, srv)
	if ack := must[*jetstream.PubAck](t)(js.Publish(ctx, "r.2", []byte("new"))); ack.Sequence != 11 {
		t.Errorf("after the restart sequence %d, want 11", ack.Sequence)
	}
	c = must[jetstream.Consumer](t)(js.Consumer(ctx, "R", "d"))
	info := must[*jetstream.ConsumerInfo](t)(c.Info(ctx))
	if info.NumAckPending != 1 || info.AckFloor.Stream != 2 || info.NumPending != 7 {
		t.Errorf("consumer after the restart: pending %d, floor %d, to come %d", info.NumAckPending, info.AckFloor.Stream, info.NumPending)
	}
}

// The legacy API: publish, subscribe by push and pull, ordered.
func TestLegacyInterface(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	nc := harness.Connect(t, srv)
	js := must[nats.JetStreamContext](t)(nc.JetStream())
	must[*nats.StreamInfo](t)(js.AddStream(&nats.StreamConfig{Name: "L", Subjects: []string{"l.>"}}))
	for i := range 5 {
		must[*nats.PubAck](t)(js.Publish(fmt.Sprintf("l.%d", i), fmt.Append(nil, i)))
	}
	push := must[*nats.Subscription](t)(js.SubscribeSync("l.>", nats.Durable("push"), nats.AckExplicit()))
	for i := range 5 {
		m := must[*nats.Msg](t)(push.NextMsg(timeout))
		if m.Subject != fmt.Sprintf("l.%d", i) {
			t.Fatalf("push delivered %q as number %d", m.Subject, i)
		}
		check(t, m.AckSync())
	}
	pull := must[*nats.Subscription](t)(js.PullSubscribe("l.>", "pull"))
	msgs := must[[]*nats.Msg](t)(pull.Fetch(5, nats.MaxWait(timeout)))
	if len(msgs) != 5 {
		t.Fatalf("fetched %d", len(msgs))
	}
	ordered := must[*nats.Subscription](t)(js.SubscribeSync("l.>", nats.OrderedConsumer()))
	for i := range 5 {
		if m := must[*nats.Msg](t)(ordered.NextMsg(timeout)); string(m.Data) != fmt.Sprint(i) {
			t.Fatalf("ordered delivered %q as number %d", m.Data, i)
		}
	}
	queue := must[*nats.Subscription](t)(js.QueueSubscribeSync("l.>", "workers"))
	must[*nats.Msg](t)(queue.NextMsg(timeout))
	if info := must[*nats.AccountInfo](t)(js.AccountInfo()); info.Streams != 1 || info.API.Level < 1 {
		t.Errorf("account %+v", info)
	}
	m := must[*nats.RawStreamMsg](t)(js.GetLastMsg("L", "l.3"))
	if string(m.Data) != "3" {
		t.Errorf("last of l.3 is %q", m.Data)
	}
	check(t, js.PurgeStream("L"))
	check(t, js.DeleteConsumer("L", "pull"))
	check(t, js.DeleteStream("L"))
}

// A purge up to a future sequence makes the stream continue from there, and a consumer skips the purged messages of
// its subjects. [J-14]
func TestPurgePositions(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	k := newPipelinedClient(t, srv)
	k.send(t, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.*"]}`)
	k.send(t, "$JS.API.CONSUMER.CREATE.S.a", `{"stream_name":"S","config":{"durable_name":"a","ack_policy":"explicit","filter_subject":"s.a"}}`)
	k.send(t, "$JS.API.CONSUMER.CREATE.S.all", `{"stream_name":"S","config":{"durable_name":"all","ack_policy":"explicit"}}`)
	k.expect(t, "to.1 stream_create", "to.2 consumer_create", "to.3 consumer_create")
	for i := range 6 {
		k.send(t, []string{"s.a", "s.b"}[i%2], "")
	}
	k.expect(t, "to.1 stored 1", "to.2 stored 2", "to.3 stored 3", "to.4 stored 4", "to.5 stored 5", "to.6 stored 6")
	floor := func(consumer string) uint64 {
		var info struct {
			Floor struct {
				Stream uint64 `json:"stream_seq"`
			} `json:"ack_floor"`
		}
		harness.RequestJSON(t, k.nc, "$JS.API.CONSUMER.INFO.S."+consumer, "", &info)
		return info.Floor.Stream
	}
	k.send(t, "$JS.API.STREAM.PURGE.S", `{"filter":"s.a","keep":1}`)
	k.expect(t, "to.1 stream_purge")
	if a, all := floor("a"), floor("all"); a != 4 || all != 1 {
		t.Errorf("the floors are %d and %d, want just below what is left, 5 and 2", a, all)
	}
	k.send(t, "$JS.API.STREAM.PURGE.S", `{"seq":100}`)
	k.send(t, "$JS.API.STREAM.PURGE.S", `{"seq":9223372036854775808}`)
	k.expect(t, "to.1 stream_purge", "to.2 stream_purge 10003")
	k.send(t, "s.a", "")
	k.expect(t, "to.1 stored 100")
	if a, all := floor("a"), floor("all"); a != 99 || all != 99 {
		t.Errorf("the floors are %d and %d, want 99", a, all)
	}
}

// A create checks the stream's name first, and an update its configuration. [J-10] [J-12]
func TestOrderOfStreamChecks(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	k := newPipelinedClient(t, srv)
	k.send(t, "$JS.API.STREAM.CREATE.S", `{"name":"T","max_age":5}`)
	k.send(t, "$JS.API.STREAM.UPDATE.S", `{"name":"T","max_age":5}`)
	k.send(t, "$JS.API.STREAM.UPDATE.S", `{"name":"T"}`)
	k.send(t, "$JS.API.STREAM.UPDATE.S", `{"name":"S"}`)
	k.expect(t, "to.1 stream_create 10056", "to.2 stream_update 10052", "to.3 stream_update 10056", "to.4 stream_update 10059")
}

package tracing_test

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Each state of a consumer is told apart, and what was given up is never called acknowledged. [I-21]
func TestConsumerStates(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "ORDERS"})
		create := func(c jetstream.ConsumerConfig) jetstream.Consumer { return createConsumer(t, stream, c) }
		isIdle := func(i *jetstream.ConsumerInfo) bool { return i.NumAckPending == 0 }
		s.publish(t, "ORDERS.new", "o-1")
		create(jetstream.ConsumerConfig{Durable: "returns", FilterSubject: "ORDERS.returned"})
		create(jetstream.ConsumerConfig{Durable: "late", DeliverPolicy: jetstream.DeliverNewPolicy})
		create(jetstream.ConsumerConfig{Durable: "archive"})
		next(t, create(jetstream.ConsumerConfig{Durable: "slow"}))
		check(t, next(t, create(jetstream.ConsumerConfig{Durable: "packing"})).DoubleAck(t.Context()))
		want := map[string]string{"returns": "filtered", "late": "before_start", "archive": "waiting", "slow": "unacknowledged", "packing": "acknowledged"}
		m := s.find(t, notDone, "--id", "o-1").expect(t, "ORDERS:1")
		m.expectStates(t, want)
		if m.State != "stored" || m.Subject != "ORDERS.new" || m.ID != "o-1" || time.Since(m.Time).Abs() > time.Hour {
			t.Errorf("%+v", m)
		}

		picky, billing := create(jetstream.ConsumerConfig{Durable: "picky"}), create(jetstream.ConsumerConfig{Durable: "billing", MaxDeliver: 2})
		check(t, next(t, picky).Term())
		check(t, next(t, billing).Nak())
		check(t, next(t, billing).Nak())
		must[jetstream.MessageBatch](t)(billing.FetchNoWait(1))
		awaitConsumer(t, picky, isIdle)
		awaitConsumer(t, billing, isIdle)
		want["picky"], want["billing"] = "terminated", "max_deliveries"
		s.find(t, 1, "--stream", "ORDERS", "--seq", "1").expect(t, "ORDERS:1").expectStates(t, want)
		s.publish(t, "ORDERS.new", "o-2")
		s.publish(t, "ORDERS.new", "o-1")
		expectText(t, s.run(t, 1, "--id", "o-1").Stdout(), "ORDERS 1  ORDERS.new  stored ", "; sent again at ", ", a duplicate, from ",
			"  billing   given up at ", "after 2 deliveries", "  packing   acknowledged\n", "  returns   does not match its filter ORDERS.returned\n",
			"back to ")
		expectText(t, s.run(t, notDone, "--id", "o-2").Stdout(), "  archive   waiting, behind 1 other\n")

		s.replaceLeader(t, "ORDERS")
		states := s.find(t, anyVerdict, "--id", "o-1").expect(t, "ORDERS:1").states()
		for name, state := range want {
			if got := states[name]; got != state {
				t.Errorf("%s was %s, and is %s under the new leader", name, state, got)
			}
		}
	})
}

// replaceLeader restarts a single server, or makes a stream's leader step down.
func (s *system) replaceLeader(t *testing.T, stream string) {
	t.Helper()
	if len(s.servers) == 1 {
		s.cluster.RestartInTurn()
		s.js = s.connect(t, "app")
		return
	}
	leader := func() string {
		if found, err := s.js.Stream(t.Context(), stream); err == nil {
			return found.CachedInfo().Cluster.Leader
		}
		return ""
	}
	old := leader()
	harness.Request(t, s.js.Conn(), "$JS.API.STREAM.LEADER.STEPDOWN."+stream, "")
	harness.WaitUpTo(t, timeout, "a new leader", func() bool { now := leader(); return now != "" && now != old })
}

// A removed message is found by its sequence and by its id, with the cause and the consumer that has missed it. [I-22]
// [I-23]
func TestRemovalCauses(t *testing.T) {
	publishNext := func(header ...string) func(*testing.T, *system, jetstream.Stream) {
		return func(t *testing.T, s *system, stream jetstream.Stream) {
			s.publish(t, stream.CachedInfo().Config.Name+".a", "", header...)
		}
	}
	awaitExpiry := func(t *testing.T, _ *system, stream jetstream.Stream) { awaitMessages(t, stream, 0) }
	cases := map[string]struct {
		config jetstream.StreamConfig
		header []string
		remove func(t *testing.T, s *system, stream jetstream.Stream)
	}{
		"max_age":              {config: jetstream.StreamConfig{MaxAge: 200 * time.Millisecond}, remove: awaitExpiry},
		"ttl":                  {config: jetstream.StreamConfig{AllowMsgTTL: true}, header: []string{"Nats-TTL", "1"}, remove: awaitExpiry},
		"max_msgs":             {config: jetstream.StreamConfig{MaxMsgs: 1, Storage: jetstream.MemoryStorage}, remove: publishNext()},
		"max_bytes":            {config: jetstream.StreamConfig{MaxBytes: 130}, remove: publishNext()},
		"max_msgs_per_subject": {config: jetstream.StreamConfig{MaxMsgsPerSubject: 1}, remove: publishNext()},
		"rollup":               {config: jetstream.StreamConfig{AllowRollup: true}, remove: publishNext("Nats-Rollup", "sub")},
		"purge":                {remove: func(t *testing.T, _ *system, stream jetstream.Stream) { check(t, stream.Purge(t.Context())) }},
		"delete":               {remove: func(t *testing.T, _ *system, stream jetstream.Stream) { check(t, stream.DeleteMsg(t.Context(), 1)) }},
	}
	onOneAndThree(t, func(t *testing.T, s *system) {
		for cause, c := range cases {
			t.Run(cause, func(t *testing.T) {
				c.config.Name = cause
				stream := s.createStream(t, c.config)
				createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "idle"})
				createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "other", FilterSubject: cause + ".b"})
				s.publish(t, cause+".a", "id-"+cause, c.header...)
				c.remove(t, s, stream)
				createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "late"})
				// The consumer moves past the gap.
				if m, err := stream.Consumer(t.Context(), "idle"); cause == "purge" && err == nil {
					s.publish(t, cause+".a", "")
					check(t, next(t, m).DoubleAck(t.Context()))
				}
				status, state := 1, "lost: it was removed"
				if cause == "max_msgs_per_subject" || cause == "rollup" { // what a configuration asks for is no loss [I-26]
					status, state = notDone, "not delivered: a newer value has replaced it"
				}
				text := s.run(t, status, "--id", "id-"+cause).Stdout()
				limit := map[string]string{"max_age": "200ms", "max_msgs": "1", "max_bytes": "130", "max_msgs_per_subject": "1"}[cause]
				numRemedies := strings.Count(text, "  Remedy: ")
				expectText(t, text, "  idle    "+state)
				if strings.Contains(text, "waiting") || (numRemedies == 1) != (status == 1) || numRemedies > 1 ||
					strings.Contains(text, "; the limit is "+limit+"\n") != (limit != "") {
					t.Errorf("want no waiting consumer, one remedy for the loss and the limit %q in:\n%s", limit, text)
				}
				for _, args := range [][]string{{"--stream", cause, "--seq", "1"}, {"--id", "id-" + cause}} {
					m := s.find(t, status, args...).expect(t, cause+":1")
					if m.State != "removed" || m.RemovedBy != cause || time.Since(m.RemovedAt).Abs() > time.Hour {
						t.Errorf("%v: %+v", args, m)
					}
					if isAsked := cause == "purge" || cause == "delete"; isAsked != (m.RequestedBy.User == "app") {
						t.Errorf("requested by %+v", m.RequestedBy)
					}
					m.expectStates(t, map[string]string{"idle": "waiting", "other": "filtered", "late": "before_start"})
				}
			})
		}
		for name, retention := range map[string]jetstream.RetentionPolicy{"QUEUE": jetstream.WorkQueuePolicy, "INTEREST": jetstream.InterestPolicy} {
			stream := s.createStream(t, jetstream.StreamConfig{Name: name, Retention: retention})
			worker := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "worker"})
			s.publish(t, name+".a", name)
			check(t, next(t, worker).DoubleAck(t.Context()))
			m := s.find(t, 0, "--id", name).expect(t, name+":1")
			m.expectStates(t, map[string]string{"worker": "acknowledged"})
			if m.RemovedBy != "acknowledged" {
				t.Errorf("%+v", m)
			}
		}
		held := s.createStream(t, jetstream.StreamConfig{Name: "HELD"})
		s.publish(t, "HELD.a", "held")
		next(t, createConsumer(t, held, jetstream.ConsumerConfig{Durable: "slow"}))
		check(t, held.DeleteMsg(t.Context(), 1))
		s.find(t, 1, "--id", "held").expect(t, "HELD:1").expectStates(t, map[string]string{"slow": "unacknowledged"})

		// Only the record of the loss leads from a trace id to a removed message.
		s.createStream(t, jetstream.StreamConfig{Name: "TRACED", MaxMsgs: 1})
		must[jetstream.Consumer](t)(s.js.CreateConsumer(t.Context(), "TRACED", jetstream.ConsumerConfig{Durable: "idle"}))
		s.publish(t, "TRACED.a", "traced", "traceparent", "00-"+traceID+"-00f067aa0ba902b7-00")
		s.publish(t, "TRACED.a", "")
		if m := s.find(t, 1, "--trace-id", traceID).expect(t, "TRACED:1"); m.RemovedBy != "max_msgs" || m.ID != "traced" {
			t.Errorf("%+v", m)
		}

		s.createStream(t, jetstream.StreamConfig{Name: "UNWANTED", Retention: jetstream.InterestPolicy})
		s.publish(t, "UNWANTED.a", "unwanted")
		if a := s.find(t, 1, "--id", "unwanted"); len(a.Drops) != 1 || a.Drops[0].Reason != "stream_no_interest" {
			t.Errorf("%+v", a.Drops)
		}

		s.find(t, 1, "--stream", "purge", "--seq", "3").expect(t, "")

		s.replaceLeader(t, "purge")
		m := s.find(t, anyVerdict, "--stream", "purge", "--seq", "1").expect(t, "purge:1")
		if m.RemovedBy != "purge" || m.states()["idle"] != "waiting" { // [I-91]
			t.Errorf("under the new leader: %+v", m)
		}
	})
}

// A message that never reached a stream is found among the drops, and is no loss once a retry has stored it. [I-23]
func TestDrops(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "FULL", MaxMsgs: 1, Discard: jetstream.DiscardNew})
		s.publish(t, "FULL.a", "first")
		if _, err := s.js.Publish(t.Context(), "FULL.a", nil, jetstream.WithMsgID("second")); err == nil {
			t.Fatal("the full stream has stored a message")
		}
		a := s.find(t, 1, "--id", "second")
		a.expect(t, "")
		if len(a.Drops) != 1 || a.Drops[0].Reason != "stream_limits" || a.Drops[0].Subject != "FULL.a" || a.Drops[0].Time.IsZero() {
			t.Errorf("%+v", a.Drops)
		}
		check(t, stream.Purge(t.Context()))
		s.publish(t, "FULL.a", "second")
		s.find(t, 0, "--id", "second").expect(t, "FULL:2")

		publishCore(t, s.connect(t, "blind").Conn(), "denied.a", "third")
		a = s.find(t, 1, "--id", "third", "--stream", "FULL")
		if len(a.Drops) != 1 || a.Drops[0].Reason != "publish_denied" || a.Drops[0].From.User != "blind" {
			t.Errorf("%+v", a.Drops)
		}
		expectText(t, s.run(t, 1, "--id", "third").Stdout(), "denied.a", "its sender may not publish it", "mailer")

		// This account has no JetStream, and sees only its own drops.
		publishCore(t, s.connect(t, "partner").Conn(), "nobody.listens", "third")
		a = s.find(t, 1, as("partner", "--id", "third")...)
		if len(a.Drops) != 1 || a.Drops[0].Reason != "no_interest" {
			t.Errorf("%+v", a.Drops)
		}
	})
}

func TestDropsWithoutJetStream(t *testing.T) {
	t.Parallel()
	s := &system{servers: []harness.Server{harness.StartEmbedded(t, "authorization { user: app, password: app }")}}
	publishCore(t, s.connect(t, "app").Conn(), "nobody.listens", "lost")
	if a := s.find(t, 1, "--id", "lost"); len(a.Drops) != 1 {
		t.Errorf("%+v", a.Drops)
	}
	expectText(t, s.run(t, 1, "--id", "other").Stdout(), "Nothing found", "no JetStream here", "--js-domain")
	s.run(t, 2, "--id", "other", "--stream", "ORDERS")
}

// No pull request would get these messages, so the lack of one is not given as the reason. [I-21]
func TestWaitAtMaxAckPending(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
	c := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "C", MaxAckPending: 1, AckWait: time.Hour})
	for _, id := range []string{"held", "next", "last"} {
		s.publish(t, "S.a", id)
	}
	held := next(t, c)
	const reason = ": the consumer has reached its max_ack_pending of 1\n"
	expectText(t, s.run(t, notDone, "--id", "next").Stdout(), "waiting, next in line"+reason, "`C` has not delivered it.")
	expectText(t, s.run(t, notDone, "--id", "last").Stdout(), "waiting, behind 1 other"+reason)

	check(t, held.DoubleAck(t.Context()))
	expectText(t, s.run(t, notDone, "--id", "next").Stdout(), "waiting, next in line\n", "`C` has not pulled it.")

	if _, err := stream.PauseConsumer(t.Context(), "C", time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	expectText(t, s.run(t, notDone, "--id", "next").Stdout(), "waiting, next in line: the consumer is paused\n", "`C` has not delivered it.")
}

package jetstream_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
)

// lifeReader reads the events of followed messages.
type lifeReader struct {
	t       *testing.T
	sub     *nats.Subscription
	results []watch.Result
	ids     []string
}

// expect waits for the events, which are in the form of describeLife. Those of different consumers may come in any
// order.
func (r *lifeReader) expect(want ...string) {
	r.t.Helper()
	var got []string
	for len(got) < len(want) {
		m, err := r.sub.NextMsg(trace.MaxFollowTime + time.Minute)
		if err != nil {
			r.t.Fatalf("got %q, want %q: %v", got, want, err)
		}
		var result watch.Result
		switch l, ok := trace.ParseLife(m.Data); {
		case ok && l.Type == trace.LifeClient:
			// A fast answer overtakes the name of a client on another server.
			attempt := fmt.Sprintf(" %s#%d", l.Consumer, l.Deliveries)
			for i, text := range got {
				if strings.HasSuffix(text, attempt) && !strings.Contains(text, "deliver") {
					got[i] += " " + l.Client.Name + " " + l.Client.User
				}
			}
		case ok && l.Type != trace.LifeHeartbeat:
			got = append(got, describeLife(&l))
			r.ids = append(r.ids, l.FollowID)
		case json.Unmarshal(m.Data, &result) == nil && result.Subject != "":
			r.results = append(r.results, result)
		}
	}
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		r.t.Fatalf("got %q, want %q", got, want)
	}
}

func describeLife(l *trace.Life) string {
	words := []string{string(l.Type), l.To, l.Reason}
	if l.To == "" && l.Consumer != "" {
		words = append(words, fmt.Sprintf("%s#%d", l.Consumer, l.Deliveries))
	}
	if l.Type != trace.LifeDeliver && l.Type != trace.LifeRedeliver { // a client on another server is named later
		words = append(words, l.Client.Name, l.Client.User)
	}
	if l.Implied {
		words = append(words, "implied")
	}
	if l.Matches != nil {
		var names []string
		for _, c := range l.Matches.Consumers {
			names = append(names, c.Name)
			if c.IsCopy {
				names[len(names)-1] = ">" + c.To
			}
		}
		slices.Sort(names)
		words = append(words, names[:min(len(names), 4)]...)
		if l.Matches.Omitted > 0 {
			words = append(words, fmt.Sprintf("+%d", l.Matches.Omitted))
		}
	}
	return strings.Join(strings.Fields(strings.Join(words, " ")), " ")
}

// followScene is a server with default settings, the stream S on the subjects s.*, and a reader of the subject "life".
type followScene struct {
	*lifeReader
	srv    harness.Server
	js     jetstream.JetStream
	stream jetstream.Stream
}

func runFollowScene(t *testing.T, config string, cfg jetstream.StreamConfig, scenario func(t *testing.T, s *followScene)) {
	harness.Simulate(t, func(t *testing.T) {
		srv := harness.StartEmbedded(t, fmt.Sprintf("jetstream { store_dir: %q }\n%s", t.TempDir(), config))
		nc := harness.Connect(t, srv, nats.Name("worker"))
		js := must[jetstream.JetStream](t)(jetstream.New(nc))
		cfg.Name = "S"
		cfg.Subjects = []string{"s.*"}
		cfg.Storage = jetstream.MemoryStorage
		stream := must[jetstream.Stream](t)(js.CreateStream(t.Context(), cfg))
		scenario(t, &followScene{&lifeReader{t: t, sub: harness.Subscribe(t, nc, "life")}, srv, js, stream})
	})
}

func (s *followScene) addConsumer(cfg jetstream.ConsumerConfig) jetstream.Consumer {
	return must[jetstream.Consumer](s.t)(s.stream.CreateConsumer(s.t.Context(), cfg))
}

func (s *followScene) publish(follow string) {
	header := nats.Header{trace.DestHeader: {"life"}, trace.FollowHeader: {follow}}
	must[*jetstream.PubAck](s.t)(s.js.PublishMsg(s.t.Context(), &nats.Msg{Subject: "s.a", Header: header}))
}

// Each way in which an attempt ends is reported once, with or without the option lifecycle. [D-40]
func TestFollowReportsAttempts(t *testing.T) {
	for _, config := range []string{"", "trace { jetstream: lifecycle }"} {
		runFollowScene(t, config, jetstream.StreamConfig{}, func(t *testing.T, s *followScene) {
			slow := s.addConsumer(jetstream.ConsumerConfig{Durable: "slow", AckWait: time.Second, MaxDeliver: 2})
			none := s.addConsumer(jetstream.ConsumerConfig{Durable: "none", AckPolicy: jetstream.AckNonePolicy})
			picky := s.addConsumer(jetstream.ConsumerConfig{Durable: "picky"})
			s.addConsumer(jetstream.ConsumerConfig{Durable: "idle"})
			s.addConsumer(jetstream.ConsumerConfig{Durable: "other", FilterSubject: "s.b"})
			s.publish("1m")
			s.expect("stored idle none picky slow")
			check(t, fetch(t, slow, 1)[0].Nak())
			fetch(t, slow, 1)
			s.expect("deliver slow#1", "nak slow#1 worker", "redeliver slow#2", "timeout slow#2 worker", "max_deliveries slow#2 worker")
			fetch(t, none, 1)
			check(t, fetch(t, picky, 1)[0].Term())
			s.expect("deliver none#1 implied", "deliver picky#1", "term picky#1 worker")
			check(t, s.stream.DeleteConsumer(t.Context(), "idle"))
			s.expect("skip consumer_deleted idle#0", "end done")
		})
	}
}

// A late answer is about its own delivery, not about the one that another client has. [D-40]
func TestFollowReportsLateAnswers(t *testing.T) {
	for typ, answer := range map[string]func(jetstream.Msg) error{"ack": jetstream.Msg.Ack, "nak": jetstream.Msg.Nak, "term": jetstream.Msg.Term} {
		runFollowScene(t, "", jetstream.StreamConfig{}, func(t *testing.T, s *followScene) {
			c := s.addConsumer(jetstream.ConsumerConfig{Durable: "c", AckWait: time.Second})
			other := must[jetstream.JetStream](t)(jetstream.New(harness.Connect(t, s.srv, nats.Name("other"))))
			s.publish("1m")
			first := fetch(t, c, 1)[0]
			s.expect("stored c", "deliver c#1", "timeout c#1 worker")
			fetch(t, must[jetstream.Consumer](t)(other.Consumer(t.Context(), "S", "c")), 1)
			check(t, answer(first))
			s.expect("redeliver c#2", typ+" c#1 worker")
		})
	}
}

// [D-40]
func TestFollowReportsAnAckAfterTheLastAckWait(t *testing.T) {
	for _, retention := range []jetstream.RetentionPolicy{jetstream.LimitsPolicy, jetstream.WorkQueuePolicy} {
		runFollowScene(t, "", jetstream.StreamConfig{Retention: retention}, func(t *testing.T, s *followScene) {
			c := s.addConsumer(jetstream.ConsumerConfig{Durable: "c", AckWait: time.Second, MaxDeliver: 1})
			s.publish("1m")
			m := fetch(t, c, 1)[0]
			s.expect("stored c", "deliver c#1", "timeout c#1 worker", "max_deliveries c#1 worker")
			time.Sleep(10 * time.Second) // simulated
			check(t, m.Ack())
			s.expect("ack c#1 worker", "end done")
		})
	}
}

func TestFollowReportsEachMessageOfACumulativeAck(t *testing.T) {
	runFollowScene(t, "", jetstream.StreamConfig{Retention: jetstream.InterestPolicy}, func(t *testing.T, s *followScene) {
		c := s.addConsumer(jetstream.ConsumerConfig{Durable: "c", AckPolicy: jetstream.AckAllPolicy})
		s.publish("1m")
		s.publish("1m")
		check(t, fetch(t, c, 2)[1].Ack())
		s.expect("stored c", "stored c", "deliver c#1", "deliver c#1", "ack c#1 implied", "ack c#1 worker", "end done", "end done")
	})
}

func TestFollowReportsCopies(t *testing.T) {
	for _, retention := range []jetstream.RetentionPolicy{jetstream.LimitsPolicy, jetstream.InterestPolicy} {
		cfg := jetstream.StreamConfig{Retention: retention, RePublish: &jetstream.RePublish{Source: "s.*", Destination: "out.{{wildcard(1)}}"}}
		runFollowScene(t, "", cfg, func(t *testing.T, s *followScene) {
			origin := &jetstream.StreamSource{Name: "S"}
			must[jetstream.Stream](t)(s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "M", Mirror: origin}))
			full := must[jetstream.Stream](t)(s.js.CreateStream(t.Context(), jetstream.StreamConfig{
				Name: "ALL", Sources: []*jetstream.StreamSource{origin}, MaxMsgs: 1, Discard: jetstream.DiscardNew,
			}))
			time.Sleep(time.Second) // simulated
			s.publish("1m")
			s.expect("stored >ALL >M", "republish out.a", "copy M", "copy ALL", "end done")
			s.publish("1m")
			s.expect("stored >ALL >M", "republish out.a", "copy M")
			time.Sleep(time.Second)
			for n, _, _ := s.sub.Pending(); n > 0; n-- {
				if l, _ := trace.ParseLife(harness.Next(t, s.sub).Data); l.Type == trace.LifeCopy {
					t.Fatalf("a full stream has a copy: %+v", l)
				}
			}
			check(t, full.Purge(t.Context()))
			s.expect("copy ALL", "end done")
		})
	}
}

// A source that is past a message need not have stored it. [D-40]
func TestFollowReportsDiscardedCopies(t *testing.T) {
	for _, retention := range []jetstream.RetentionPolicy{jetstream.LimitsPolicy, jetstream.InterestPolicy} {
		runFollowScene(t, "", jetstream.StreamConfig{Retention: retention}, func(t *testing.T, s *followScene) {
			sources := []*jetstream.StreamSource{{Name: "S"}}
			for _, cfg := range []jetstream.StreamConfig{
				{Name: "UNWANTED", Sources: sources, Retention: jetstream.InterestPolicy},
				{Name: "TAKEN", Sources: sources, Subjects: []string{"taken"}, Duplicates: time.Minute},
			} {
				must[jetstream.Stream](t)(s.js.CreateStream(t.Context(), cfg))
			}
			must[*jetstream.PubAck](t)(s.js.Publish(t.Context(), "taken", nil, jetstream.WithMsgID("m")))
			time.Sleep(time.Second) // simulated
			header := nats.Header{trace.DestHeader: {"life"}, trace.FollowHeader: {"1m"}, jetstream.MsgIDHeader: {"m"}}
			must[*jetstream.PubAck](t)(s.js.PublishMsg(t.Context(), &nats.Msg{Subject: "s.a", Header: header}))
			s.expect("stored >TAKEN >UNWANTED", "discard TAKEN duplicate", "discard UNWANTED stream_no_interest", "end done")
		})
	}
}

// A schedule that fires once is followed until it has. [D-40]
func TestFollowReportsFiring(t *testing.T) {
	runFollowScene(t, "", jetstream.StreamConfig{AllowMsgSchedules: true}, func(t *testing.T, s *followScene) {
		at := "@at " + time.Now().Add(time.Minute).UTC().Format(time.RFC3339)
		header := nats.Header{trace.DestHeader: {"life"}, trace.FollowHeader: {"2m"}, "Nats-Schedule": {at}, "Nats-Schedule-Target": {"s.due"}}
		must[*jetstream.PubAck](t)(s.js.PublishMsg(t.Context(), &nats.Msg{Subject: "s.a", Header: header}))
		s.expect("stored", "fire s.due", "end done")
	})
}

// Whatever ends following before the consumers have finished is named. [D-41]
func TestFollowSaysWhyItEnds(t *testing.T) {
	runFollowScene(t, "", jetstream.StreamConfig{MaxMsgsPerSubject: 1}, func(t *testing.T, s *followScene) {
		s.publish("1m")
		s.expect("stored", "end done")
		s.addConsumer(jetstream.ConsumerConfig{Durable: "idle"})
		s.publish("1m")
		s.publish("1m")
		s.expect("stored idle", "remove max_msgs_per_subject", "end removed", "stored idle")
		check(t, s.stream.Purge(t.Context()))
		s.expect("remove purge", "end removed")
		began := time.Now()
		s.publish("100h")
		s.expect("stored idle", "end time_limit")
		if took := time.Since(began); took < trace.MaxFollowTime || took > trace.MaxFollowTime+time.Second {
			t.Errorf("followed for %v", took)
		}
		s.publish("1m")
		check(t, s.js.DeleteStream(t.Context(), "S"))
		s.expect("stored idle", "end stopped")
	})
}

func TestFollowLimits(t *testing.T) {
	runFollowScene(t, "", jetstream.StreamConfig{}, func(t *testing.T, s *followScene) {
		s.addConsumer(jetstream.ConsumerConfig{Durable: "a"})
		for range 2048 {
			s.publish("1m")
			s.expect("stored a")
		}
		for i := range trace.MaxFollowedConsumers + 1 {
			s.addConsumer(jetstream.ConsumerConfig{Durable: fmt.Sprintf("c%03d", i), MemoryStorage: true})
		}
		s.publish("1m")
		s.expect("end message_limit", "stored a c000 c001 c002 +2")
	})
}

// A publisher gets no events unless it asks for them, and an outsider of a tracing domain gets none at all. [D-11]
func TestFollowNeedsARequestAndAFullView(t *testing.T) {
	for config, values := range map[string][]string{"": {"", "0s", "-1s", "yes"}, "trace { view: opaque }": {"1m"}} {
		runFollowScene(t, config, jetstream.StreamConfig{}, func(t *testing.T, s *followScene) {
			c := s.addConsumer(jetstream.ConsumerConfig{Durable: "c"})
			for _, value := range values {
				s.publish(value)
				check(t, fetch(t, c, 1)[0].DoubleAck(t.Context()))
				if _, isLife := trace.ParseLife(harness.Next(t, s.sub).Data); isLife {
					t.Fatalf("%q with %q is followed", config, value)
				}
				harness.ExpectNothing(t, s.js.Conn(), s.sub)
			}
		})
	}
}

// A watch follows a message whose publisher, leader and worker are on three servers, and does not alter it. A watch of
// all subjects has no results for pulls and acknowledgements. [D-39] [D-42]
func TestWatchFollowsInCluster(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		ctx := t.Context()
		stream := s.create(jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: 3}, 0)
		s.moveLeaderTo("S", 1)
		worker := must[jetstream.JetStream](t)(jetstream.New(harness.Connect(t, s.servers[2], nats.UserInfo("a", "a"), nats.Name("worker"))))
		c := must[jetstream.Consumer](t)(worker.CreateConsumer(ctx, "S", jetstream.ConsumerConfig{Durable: "c", MaxDeliver: 5}))
		sys := s.connectAsSystem(0)
		r := &lifeReader{t: t, sub: harness.Subscribe(t, sys, watch.ResultPrefix+"w")}
		harness.Request(t, sys, watch.RequestSubject(sys.ConnectedServerId()), `{"id":"w","account":"A","subject":">","follow":true}`)
		time.Sleep(time.Second) // simulated

		must[*jetstream.PubAck](t)(s.clients[0].Publish(ctx, "s", nil))
		first := fetch(t, c, 1)[0]
		time.Sleep(time.Second)
		check(t, first.Nak())
		check(t, fetch(t, c, 1)[0].DoubleAck(ctx))
		r.expect("stored c", "deliver c#1", "nak c#1 worker a", "redeliver c#2", "ack c#2 worker a", "end done")
		if len(r.results) != 1 || r.results[0].FollowID == "" || !slices.Equal(slices.Compact(r.ids), []string{r.results[0].FollowID}) {
			t.Errorf("results %+v for events with the ids %q", r.results, r.ids)
		}

		must[*jetstream.PubAck](t)(s.clients[0].Publish(ctx, "s", nil))
		s.moveLeaderTo("S", 2)
		r.expect("stored c", "end leader_change")
		if stored := must[*jetstream.RawStreamMsg](t)(stream.GetMsg(ctx, 1)); len(stored.Header)+len(first.Headers()) > 0 {
			t.Errorf("stored with %v, delivered with %v", stored.Header, first.Headers())
		}
	})
}

// A message that is both followed and traced by its headers has one removal for each. [D-40]
func TestFollowReportsRemovalOfTracedMessage(t *testing.T) {
	runFollowScene(t, "trace { jetstream: lifecycle }", jetstream.StreamConfig{MaxAge: 10 * time.Second}, func(t *testing.T, s *followScene) {
		c := s.addConsumer(jetstream.ConsumerConfig{Durable: "c"})
		s.publish("1m")
		s.expect("stored c", "remove max_age", "end removed", "expire")
		s.publish("1m")
		held := fetch(t, c, 1)[0]
		check(t, s.stream.DeleteMsg(t.Context(), 2))
		s.expect("stored c", "deliver c#1", "remove delete", "delete")
		check(t, held.Ack())
		s.expect("ack c#1", "end removed")
	})
}

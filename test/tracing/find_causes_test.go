package tracing_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// expectCause runs midge find for an id, and checks its exit status and text.
func (s *system) expectCause(t *testing.T, status int, id string, parts ...string) string {
	t.Helper()
	text := s.run(t, status, "--id", id).Stdout()
	expectText(t, text, parts...)
	return text
}

// publishRefused publishes a message that a stream refuses. header has pairs of name and value.
func (s *system) publishRefused(t *testing.T, subject, id string, size int, header ...string) {
	t.Helper()
	m := &nats.Msg{Subject: subject, Header: nats.Header{"Nats-Msg-Id": {id}}, Data: make([]byte, size)}
	for i := 0; i < len(header); i += 2 {
		m.Header.Add(header[i], header[i+1])
	}
	if _, err := s.js.PublishMsg(t.Context(), m); err == nil {
		t.Fatalf("%s was stored", id)
	}
}

// A refusal names the setting and its value. [I-1]
func TestRefusalNamesSetting(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	for i, c := range []struct {
		config jetstream.StreamConfig
		header []string
		want   string
	}{
		{jetstream.StreamConfig{MaxMsgs: 1, Discard: jetstream.DiscardNew}, nil, "max_msgs is 1, and discard is new"},
		{jetstream.StreamConfig{MaxBytes: 500, Discard: jetstream.DiscardNew}, nil, "max_bytes is 500, of which "},
		{jetstream.StreamConfig{MaxMsgsPerSubject: 1, Discard: jetstream.DiscardNew, DiscardNewPerSubject: true}, nil, "max_msgs_per_subject is 1, and "},
		{header: []string{"Nats-TTL", "5s"}, want: "allow_msg_ttl is false"},
		{header: []string{"Nats-Rollup", "sub"}, want: "allow_rollup_hdrs is false"},
		{header: []string{"Nats-Incr", "+1"}, want: "allow_msg_counter is false"},
		{header: []string{"Nats-Batch-Id", "b", "Nats-Batch-Sequence", "1"}, want: "allow_atomic is false"},
		{header: []string{"Nats-Schedule", "@every 1m", "Nats-Schedule-Target", "x"}, want: "allow_msg_schedules is false"},
		{header: []string{"Nats-Expected-Stream", "OTHER"}, want: "its Nats-Expected-Stream is not S"},
		{header: []string{"Nats-Expected-Last-Subject-Sequence", "0"}, want: `wrong last sequence: 1: its Nats-Expected-Last-Subject-Sequence is "0"`},
	} {
		name := fmt.Sprint("S", i)
		c.config.Name = name
		s.createStream(t, c.config)
		s.publish(t, name+".a", "")
		s.publishRefused(t, name+".a", name, 400, c.header...)
		s.expectCause(t, 1, name, c.want)
	}
}

func TestRefusalNamesQuota(t *testing.T) {
	t.Parallel()
	config := fmt.Sprintf("jetstream { store_dir: %q, max_memory_store: 20000 }\n%s", t.TempDir(),
		strings.Replace(findAccounts, "jetstream: enabled", "jetstream { max_store: 10000 }", 1))
	s := &system{servers: []harness.Server{harness.StartEmbedded(t, config)}}
	s.js = s.connect(t, "app")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "FILE"})
	s.createStream(t, jetstream.StreamConfig{Name: "MEMORY", Storage: jetstream.MemoryStorage})
	s.publish(t, "FILE.a", "")
	s.publishRefused(t, "FILE.a", "account", 10000)
	s.publishRefused(t, "MEMORY.a", "server", 30000)
	used := must[*jetstream.StreamInfo](t)(stream.Info(t.Context())).State.Bytes
	s.expectCause(t, 1, "account", fmt.Sprintf("the account's max_store is 10000 bytes, of which %d are used; the message takes 10", used),
		"Remedy: Raise the limit of the account or the server", "max_store may be written as max_file")
	s.expectCause(t, 1, "server", "the server's max_memory_store of 20000 bytes is used up", "Remedy: Raise the limit of the account or the server")
}

// The line of a consumer says how it has failed on the message. [I-21]
func TestHowDeliveriesEnded(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "SECRET"})
		s.publish(t, "SECRET.a", "m")
		end := func(name string, ackWait time.Duration, answer func(jetstream.Msg) error) {
			c := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: name, MaxDeliver: 1, AckWait: ackWait})
			check(t, answer(next(t, c)))
			awaitConsumer(t, c, func(i *jetstream.ConsumerInfo) bool { return i.NumAckPending == 0 })
		}
		end("nak", 0, jetstream.Msg.Nak)
		end("delay", 0, func(m jetstream.Msg) error { return m.NakWithDelay(time.Millisecond) })
		end("slow", 20*time.Millisecond, func(jetstream.Msg) error { return nil })
		end("term", 0, func(m jetstream.Msg) error { return m.TermWithReason("no such customer") })
		createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "young", DeliverPolicy: jetstream.DeliverNewPolicy})
		lines := strings.Split(s.expectCause(t, 1, "m", "Remedy: Find out why the client sends a NAK"), "\n")
		lines = slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, "Remedy: ") })
		for i, want := range []string{
			"refused the last one with NAK", "refused the last one with NAK", "arrived in time; the ack wait is 20ms",
			`with the reason "no such customer"`, "it starts at sequence 2, and its deliver_policy is new",
		} {
			expectText(t, lines[1+i], want)
		}
		// The reason may quote the message. [I-3]
		if text := s.run(t, 1, as("blind", "--stream", "SECRET", "--seq", "1")...).Stdout(); strings.Contains(text, "customer") {
			t.Errorf("a user who may not get the message sees the reason:\n%s", text)
		}
	})
}

func TestAcknowledgedByAnotherInstance(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S", Retention: jetstream.WorkQueuePolicy})
	mine := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "C"})
	js := must[jetstream.JetStream](t)(jetstream.New(harness.Connect(t, s.servers[0], nats.UserInfo("app", "app"), nats.Name("staging"))))
	for i, c := range []jetstream.Consumer{mine, must[jetstream.Consumer](t)(js.Consumer(t.Context(), "S", "C"))} {
		s.publish(t, "S.a", fmt.Sprint(i))
		check(t, next(t, c).DoubleAck(t.Context()))
	}
	s.expectCause(t, 0, "1", "acknowledged; it was delivered to client staging (user app)")
}

// A message that waits has the words of midge explain beside it, if the user may ask for them. [I-1]
func TestStuckConsumerIsExplained(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
		must[jetstream.PushConsumer](t)(stream.CreatePushConsumer(t.Context(), jetstream.ConsumerConfig{
			Durable: "idle", DeliverSubject: "to", Metadata: map[string]string{"midge.stuck_after": "1ns"},
		}))
		s.publish(t, "S.a", "1")
		s.publish(t, "S.a", "2")
		explain := harness.StartCommand(t, "explain", "-s", s.servers[0].URL(), "--user", "app", "--password", "app", "--stream", "S", "--consumer", "idle")
		explain.Wait(t)
		_, words, _ := strings.Cut(explain.Stdout(), " is stuck: ")
		_, remedy, _ := strings.Cut(words, "Remedy: ")
		text := s.run(t, notDone, "--subject", "S.a").Stdout()
		expectText(t, text, "The consumer is stuck (no_client): "+words[:strings.Index(words, "for")],
			"2 messages wait", "Remedy: "+remedy[:strings.Index(remedy, "\n")])
		if strings.Count(text, "is stuck") != 1 {
			t.Errorf("want the cause once in:\n%s", text)
		}
		if text := s.run(t, notDone, as("searcher", "--id", "1")...).Stdout(); strings.Contains(text, "stuck") || !strings.Contains(text, "waiting") {
			t.Errorf("a user who may not ask for the cause gets:\n%s", text)
		}
	})
}

func TestSubjectWithoutStream(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	s.createStream(t, jetstream.StreamConfig{Name: "orders", Subjects: []string{"jobs.*"}})
	s.createStream(t, jetstream.StreamConfig{Name: "in", SubjectTransform: &jetstream.SubjectTransformConfig{Source: "in.>", Destination: "stored.>"}})
	s.createStream(t, jetstream.StreamConfig{Name: "unwanted", Retention: jetstream.InterestPolicy})
	for _, subj := range []string{"order.new", "jobs.eu.1", "weather.today", "late.a"} {
		publishCore(t, s.js.Conn(), subj, subj)
	}
	s.publish(t, "in.a", "")
	s.publish(t, "unwanted.a", "unwanted")
	s.createStream(t, jetstream.StreamConfig{Name: "late"})
	s.expectCause(t, 1, "order.new", "the nearest is orders.>, of stream orders.")
	s.expectCause(t, 1, "jobs.eu.1", "the nearest is jobs.*, of stream orders.")
	s.expectCause(t, 1, "weather.today", "No stream has this subject.\n")
	s.expectCause(t, 1, "late.a", "It matches late.> of stream late, which was created later")
	expectText(t, s.run(t, 1, "--subject", "in.a").Stdout(), "stores this subject as stored.a")
	if text := s.expectCause(t, 1, "unwanted", "but not stored: the stream has interest retention"); strings.Contains(text, "unknown") {
		t.Errorf("a known cause is called unknown:\n%s", text)
	}

	partner := s.connect(t, "partner").Conn()
	publishCore(t, partner, "orders.new", "astray")
	check(t, partner.Flush())
	expectText(t, s.run(t, 1, as("partner", "--id", "astray", "--js-api-prefix", "JS.SHOP.API")...).Stdout(),
		"of stream orders of the other account, but was dropped in this account")
}

func TestMissingCopies(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	s.createStream(t, jetstream.StreamConfig{Name: "S"})
	s.publish(t, "S.a", "")
	s.publish(t, "S.a", "m")
	origin := []*jetstream.StreamSource{{Name: "S"}}
	s.createStream(t, jetstream.StreamConfig{Name: "FILTERED", Mirror: &jetstream.StreamSource{Name: "S", FilterSubject: "S.b"}})
	s.createStream(t, jetstream.StreamConfig{Name: "LATER", Sources: []*jetstream.StreamSource{{Name: "S", OptStartSeq: 3}}})
	awaitMessages(t, s.createStream(t, jetstream.StreamConfig{Name: "WELL", Sources: origin}), 2)
	s.createStream(t, jetstream.StreamConfig{Name: "FULL", Sources: origin, MaxMsgs: 1, Discard: jetstream.DiscardNew})
	var text string
	harness.WaitUpTo(t, timeout, "the full stream lags", func() bool {
		text = s.run(t, notDone, "--id", "m").Stdout()
		return strings.Contains(text, "No copy was found in stream FULL: ")
	})
	expectText(t, text, "Stream FILTERED has no copy: the message does not match its filter S.b.",
		"Stream LATER has no copy: the message lies before its opt_start_seq", "WELL 2 ")
	if strings.Contains(text, "Stream WELL") {
		t.Errorf("a copy is called missing:\n%s", text)
	}
}

func TestDeniedPublishNamesRule(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	nc := harness.Connect(t, s.servers[0], nats.UserInfo("blind", "blind"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	publishCore(t, nc, "denied.a", "m")
	check(t, nc.Flush())
	s.expectCause(t, 1, "m", "the user's publish permissions do not allow it (", ".conf:")
}

// A message that no consumer has handled does not pass for a consumed one. [I-1]
func TestMessageWithoutConsumer(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	s.createStream(t, jetstream.StreamConfig{Name: "S"})
	s.publish(t, "S.a", "stored")
	s.expectCause(t, 0, "stored", "The stream has no consumer.")

	stream := s.createStream(t, jetstream.StreamConfig{Name: "I", Retention: jetstream.InterestPolicy})
	createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "C"})
	s.publish(t, "I.a", "released")
	check(t, stream.DeleteConsumer(t.Context(), "C"))
	s.expectCause(t, notDone, "released", "None of the present consumers has handled it")
}

// A drop names the subject before a mapping, but only to those who may see it. [I-3]
func TestMappedSubject(t *testing.T) {
	t.Parallel()
	s := &system{servers: []harness.Server{harness.StartEmbedded(t, `accounts {
		APP {
			users: [ { user: app, password: app }, { user: deaf, password: deaf, permissions: { subscribe: { deny: "old.>" } } } ]
			mappings { "old.*": new, split: [ { destination: left, weight: 75% }, { destination: right, weight: 25% } ], same: same, "svc.b": moved }
			exports: [ { service: "svc.*" } ]
		}
		WEB { users: [ { user: web, password: web } ], imports: [ { service: { account: APP, subject: "svc.*" }, to: "private.*" } ] } }`)}}
	nc, web := s.connect(t, "app").Conn(), s.connect(t, "web").Conn()
	for _, subject := range []string{"old.1", "other", "split", "same"} {
		publishCore(t, nc, subject, strings.ReplaceAll(subject, "old.1", "mapped"))
	}
	publishCore(t, web, "private.a", "imported")
	publishCore(t, web, "private.b", "both")
	check(t, nc.Flush())
	check(t, web.Flush())
	const remedy = "Remedy: Correct or remove the mapping"
	s.expectCause(t, 1, "mapped", "  new  no_interest", `it was sent to "old.1", and the mapping of "old.*" has given it this subject`, remedy)
	text := s.expectCause(t, 1, "split", remedy)
	expectText(t, text, map[bool]string{true: "gives 75 % of", false: "gives 25 % of"}[strings.Contains(text, "  left  ")])
	expectText(t, s.run(t, 1, "--subject", "old.1").Stdout(), "  new  id mapped")
	for _, id := range []string{"other", "same"} {
		if text := s.expectCause(t, 1, id); strings.Contains(text, "mapping") {
			t.Errorf("no mapping has changed the subject in:\n%s", text)
		}
	}
	text = s.expectCause(t, 1, "imported", "a service import has brought it", "Remedy: Check that the service runs") +
		s.expectCause(t, 1, "both", `here it was sent to "svc.b"`, remedy)
	if strings.Contains(text, "private") {
		t.Errorf("the other account's subject is in:\n%s", text)
	}
	text = s.run(t, 1, as("deaf", "--id", "mapped")...).Stdout()
	expectText(t, text, "a mapping has given it this subject", remedy)
	if strings.Contains(text, "old.") {
		t.Errorf("the hidden subject is in:\n%s", text)
	}
	s.find(t, 1, as("deaf", "--subject", "old.1")...).expectNothing(t)
}

// [I-3]
func TestTracingDomainHidesMapping(t *testing.T) {
	t.Parallel()
	s := &system{servers: []harness.Server{harness.StartEmbedded(t, `trace { domain: inner, view: opaque }
		accounts { APP { users: [ { user: app, password: app } ], mappings { "old.*": new } } }`)}}
	nc := s.connect(t, "app").Conn()
	publishCore(t, nc, "old.1", "mapped")
	check(t, nc.Flush())
	text := s.expectCause(t, 1, "mapped", "no_interest") + s.run(t, 1, "--id", "mapped", "--json").Stdout()
	if strings.Contains(text, "mapping") || strings.Contains(text, "old.") {
		t.Errorf("the mapping shows in:\n%s", text)
	}
	s.find(t, 1, "--subject", "old.1").expectNothing(t)
}

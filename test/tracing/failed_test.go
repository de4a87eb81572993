package tracing_test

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
	"github.com/midge-nats/midge/jetstream/api"
)

// failedList is the JSON of midge failed.
type failedList struct {
	api.FailedCounts
	Failed []struct {
		api.FailedMessage
		Data []byte
	}
	Redacted     bool
	Unselectable int
	Consumers    []struct {
		Stream, Consumer string
		Total            int
	}
}

// retryProof is the JSON of midge retry.
type retryProof struct {
	Retried, Acknowledged, Failed, Open int
	NotStored                           int `json:"not_stored"`
}

// startTool starts a command as app through the last server, unless args say otherwise.
func (s *system) startTool(t *testing.T, name string, args ...string) *harness.Command {
	t.Helper()
	url := s.servers[len(s.servers)-1].URL()
	return harness.StartCommand(t, append([]string{name, "-s", url, "--user", "app", "--password", "app", "--timeout", timeout.String()}, args...)...)
}

// expectStatus waits for a command, and returns its output.
func expectStatus(t *testing.T, c *harness.Command, want int) string {
	t.Helper()
	if got := c.Wait(t); got != want {
		t.Fatalf("exit status %d, want %d:\n%s%s", got, want, c.Stdout(), c.Stderr())
	}
	return c.Stdout() + c.Stderr()
}

// expectFailed checks the sequences that midge failed lists.
func (s *system) expectFailed(t *testing.T, want []uint64, args ...string) (l failedList) {
	t.Helper()
	c := s.startTool(t, "failed", append(args, "--json")...)
	expectStatus(t, c, min(len(want), 1))
	check(t, json.Unmarshal([]byte(c.Stdout()), &l))
	var got []uint64
	for _, m := range l.Failed {
		got = append(got, m.Seq)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("failed %v lists %v, want %v", args, got, want)
	}
	return l
}

func expectProof(t *testing.T, c *harness.Command, status int, want retryProof) {
	t.Helper()
	expectStatus(t, c, status)
	var got retryProof
	check(t, json.Unmarshal([]byte(c.Stdout()), &got))
	if got != want {
		t.Fatalf("the proof is %+v, want %+v", got, want)
	}
}

// expectDelivery returns the next message of c, which must be the given delivery of a sequence.
func expectDelivery(t *testing.T, c jetstream.Consumer, seq, count uint64) jetstream.Msg {
	t.Helper()
	m := next(t, c)
	if meta := must[*jetstream.MsgMetadata](t)(m.Metadata()); meta.Sequence.Stream != seq || meta.NumDelivered != count {
		t.Fatalf("got delivery %d of message %d, want %d of %d", meta.NumDelivered, meta.Sequence.Stream, count, seq)
	}
	return m
}

func expectNoDelivery(t *testing.T, c jetstream.Consumer) {
	t.Helper()
	for m := range must[jetstream.MessageBatch](t)(c.FetchNoWait(1)).Messages() {
		t.Fatalf("%s got %s", c.CachedInfo().Name, m.Reply())
	}
}

// answer sends the answer to a delivery, and waits until the server has it.
func (s *system) answer(t *testing.T, m jetstream.Msg, body string) {
	t.Helper()
	harness.Request(t, s.js.Conn(), m.Reply(), body)
}

// addFailed publishes n messages with the ids m1 and so on, which the new consumer C gives up.
func (s *system) addFailed(t *testing.T, config jetstream.StreamConfig, n uint64) (jetstream.Stream, jetstream.Consumer) {
	t.Helper()
	stream := s.createStream(t, config)
	c := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "C", MaxDeliver: 1})
	for seq := uint64(1); seq <= n; seq++ {
		s.publish(t, fmt.Sprint(config.Name, ".", seq%2), fmt.Sprint("m", seq))
		s.answer(t, expectDelivery(t, c, seq, 1), "-NAK")
	}
	return stream, c
}

// The whole way: list, retry under another leader, fail again, retry, and prove. [J-183] [J-184] [I-93]
func TestRetryRepairsOneConsumer(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
		c := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "C", MaxDeliver: 2})
		other := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "other"})
		for i, answers := range [][]string{{"-NAK", "-NAK"}, {"+ACK"}, {"+TERM"}} {
			seq := uint64(i + 1)
			s.publish(t, "S.a", fmt.Sprint("m", seq), "Customer", "42")
			s.answer(t, next(t, other), "+ACK")
			for j, body := range answers {
				s.answer(t, expectDelivery(t, c, seq, uint64(j+1)), body)
			}
		}
		l := s.expectFailed(t, []uint64{1, 3}, "S", "C")
		a, b := l.Failed[0], l.Failed[1]
		if l.Total != 2 || a.Cause != "max_deliveries" || b.Cause != "terminated" || !a.Stored || a.ID != "m1" || a.Subject != "S.a" {
			t.Errorf("the list is %+v", l)
		}
		expectText(t, expectStatus(t, s.startTool(t, "failed"), 1), "S > C", "1 given up, 1 terminated", "midge failed S C")

		expectProof(t, s.startTool(t, "retry", "S", "C", "--seq", "2", "--json"), notDone, retryProof{})
		for range 2 {
			expectProof(t, s.startTool(t, "retry", "S", "C", "--all", "--wait", "1ms", "--json"), notDone, retryProof{Retried: 2, Open: 2})
		}
		s.replaceLeader(t, "S")
		c, other = must[jetstream.Consumer](t)(s.js.Consumer(t.Context(), "S", "C")), must[jetstream.Consumer](t)(s.js.Consumer(t.Context(), "S", "other"))
		m := expectDelivery(t, c, 1, 3)
		if string(m.Data()) != harness.Canary || m.Headers().Get("Customer") != "42" {
			t.Errorf("the retry has %q and %v", m.Data(), m.Headers())
		}
		s.answer(t, m, "+ACK")
		s.answer(t, expectDelivery(t, c, 3, 2), "-NAK")
		s.answer(t, expectDelivery(t, c, 3, 3), "-NAK")
		expectNoDelivery(t, c)
		s.expectFailed(t, []uint64{3}, "S", "C")
		if text := s.run(t, 0, "m1").Stdout(); strings.Contains(text, "end unknown") {
			t.Errorf("the NAK before the retry is forgotten:\n%s", text)
		}
		s.find(t, 1, "m3")

		for i, end := range []struct {
			body   string
			status int
			proof  retryProof
		}{{"+TERM", 1, retryProof{Retried: 1, Failed: 1}}, {"+ACK", 0, retryProof{Retried: 1, Acknowledged: 1}}} {
			retry := s.startTool(t, "retry", "S", "C", "--all", "--wait", timeout.String(), "--json")
			s.answer(t, expectDelivery(t, c, 3, uint64(4+i)), end.body)
			expectProof(t, retry, end.status, end.proof)
		}
		s.expectFailed(t, nil, "S", "C")
		s.find(t, 0, "m3")
		expectNoDelivery(t, other)
	})
}

// Retried and new messages take turns, and together stay within max_ack_pending. [J-184]
func TestRetriesTakeTurnsWithNewMessages(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	stream, c := s.addFailed(t, jetstream.StreamConfig{Name: "S", Retention: jetstream.WorkQueuePolicy}, 3)
	config := c.CachedInfo().Config
	config.MaxAckPending = 2
	must[jetstream.Consumer](t)(stream.UpdateConsumer(t.Context(), config))
	s.publish(t, "S.new", "")
	s.publish(t, "S.new", "")
	expectStatus(t, s.startTool(t, "retry", "S", "C", "--all"), 0)
	for _, pair := range [][2]uint64{{1, 4}, {2, 5}} {
		retried, fresh := expectDelivery(t, c, pair[0], 2), expectDelivery(t, c, pair[1], 1)
		expectNoDelivery(t, c)
		s.answer(t, retried, "+ACK")
		s.answer(t, fresh, "+ACK")
	}
	s.answer(t, expectDelivery(t, c, 3, 2), "+ACK")
	awaitMessages(t, stream, 0)
}

// With ack_policy all, the acknowledgement of a later message does not cover one that has failed, nor a retry that was
// delivered after it. The consumer is a push consumer. [J-183] [J-184]
func TestRetryWithCumulativeAcks(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	stream, sub := s.createStream(t, jetstream.StreamConfig{Name: "S"}), harness.Subscribe(t, s.js.Conn(), "push")
	config := jetstream.ConsumerConfig{Durable: "C", DeliverSubject: "push", AckPolicy: jetstream.AckAllPolicy, MaxDeliver: 1, AckWait: time.Hour}
	must[jetstream.PushConsumer](t)(stream.CreatePushConsumer(t.Context(), config))
	answer := func(m *nats.Msg, body string) { harness.Request(t, s.js.Conn(), m.Reply, body) }
	take := func(subject string) *nats.Msg {
		s.publish(t, subject, "")
		return harness.Expect(t, sub, subject, harness.Canary)
	}
	answer(take("S.1"), "-NAK")
	answer(take("S.2"), "+ACK")
	s.expectFailed(t, []uint64{1}, "S", "C")
	third := take("S.3")
	expectStatus(t, s.startTool(t, "retry", "S", "C", "--all"), 0)
	retried := harness.Expect(t, sub, "S.1", harness.Canary)
	answer(third, "+ACK")
	s.expectFailed(t, []uint64{1}, "S", "C")
	answer(retried, "+ACK")
	s.expectFailed(t, nil, "S", "C")
}

// With ack_policy all, the acknowledgement of a later message does not cover a retry that was refused. [J-184]
func TestRefusedRetryOutlastsCumulativeAck(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	for i, nak := range []string{"-NAK", `-NAK {"delay": 3600000000000}`} {
		name := fmt.Sprint("S", i)
		config := jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckAllPolicy, MaxDeliver: 2}
		c := createConsumer(t, s.createStream(t, jetstream.StreamConfig{Name: name}), config)
		for range 2 {
			s.publish(t, name+".a", "")
			s.answer(t, next(t, c), "-NAK")
			s.answer(t, next(t, c), "-NAK")
		}
		expectStatus(t, s.startTool(t, "retry", name, "C", "--all"), 0)
		first, second := expectDelivery(t, c, 1, 3), expectDelivery(t, c, 2, 3)
		s.answer(t, first, nak)
		s.answer(t, second, "+ACK")
		s.expectFailed(t, []uint64{1}, name, "C")
	}
}

// Nor does it cover one that has come again since, or of which only an earlier leader knows a NAK. [J-184]
func TestCumulativeAckCoversOnlyWhatCameBefore(t *testing.T) {
	t.Parallel()
	for _, restarts := range []bool{false, true} {
		s := startSystem(t, 1, "")
		config := jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckAllPolicy, MaxDeliver: 2, AckWait: time.Hour}
		c := createConsumer(t, s.createStream(t, jetstream.StreamConfig{Name: "S"}), config)
		s.publish(t, "S.a", "")
		s.answer(t, next(t, c), "-NAK")
		s.answer(t, next(t, c), "-NAK")
		expectStatus(t, s.startTool(t, "retry", "S", "C", "--all", "--wait", "0"), notDone)
		retried := expectDelivery(t, c, 1, 3)
		s.publish(t, "S.a", "")
		later := expectDelivery(t, c, 2, 1)
		s.answer(t, retried, "-NAK")
		if restarts {
			s.restartInTurn(t)
		} else {
			expectDelivery(t, c, 1, 4)
		}
		harness.Request(t, s.js.Conn(), later.Reply(), "+ACK")
		s.expectFailed(t, []uint64{1}, "S", "C")
		text := expectStatus(t, s.startTool(t, "explain", "--stream", "S", "--consumer", "C"), 1)
		if !strings.Contains(text, "A retry is under way") || strings.Contains(text, "again and again") {
			t.Errorf("restarted: %v, explain says:\n%s", restarts, text)
		}
	}
}

// All tools know of a retry that is under way, until it is dismissed or its message is gone. [I-1] [J-184]
func TestToolsFollowARetry(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	stream, c := s.addFailed(t, jetstream.StreamConfig{Name: "S"}, 2)
	expectStatus(t, s.startTool(t, "retry", "S", "C", "--all"), 0)
	expectText(t, expectStatus(t, s.startTool(t, "explain", "--stream", "S", "--consumer", "C"), 1), "2 messages wait")
	held := expectDelivery(t, c, 1, 2)
	for _, id := range []string{"m1", "m2"} {
		if text := s.run(t, notDone, id).Stdout(); strings.Contains(text, "midge retry") {
			t.Errorf("a retry is advised during one:\n%s", text)
		}
	}

	expectStatus(t, s.startTool(t, "failed", "S", "C", "--dismiss", "--seq", "1"), 0)
	s.answer(t, held, "-NAK")
	s.expectFailed(t, []uint64{2}, "S", "C")
	expectText(t, s.run(t, 1, "m1").Stdout(), "dismissed")

	check(t, stream.Purge(t.Context()))
	if info := must[*jetstream.ConsumerInfo](t)(c.Info(t.Context())); info.NumPending > 0 || info.NumAckPending > 0 {
		t.Errorf("the consumer of an empty stream is %+v", info)
	}
	s.run(t, 1, "--stream", "S", "--seq", "2")
	expectText(t, expectStatus(t, s.startTool(t, "failed", "S", "C"), 1), "1 given up.", "--dismiss --all")
}

// The wait outlasts its server. If that does not come back, the end is unknown. [I-93]
func TestWaitForRetryOutlastsItsServer(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 3, "")
	_, c := s.addFailed(t, jetstream.StreamConfig{Name: "S"}, 2)
	retry := s.startTool(t, "retry", "S", "C", "--seq", "1", "--wait", timeout.String(), "--timeout", "1s", "--json")
	m := expectDelivery(t, c, 1, 2)
	retry.AwaitOutput(t, "1 open")
	s.servers[2].Stop(t)
	harness.WaitUpTo(t, timeout, "the acknowledgement", func() bool {
		_, err := s.js.Conn().Request(m.Reply(), []byte("+ACK"), time.Second)
		return err == nil
	})
	expectProof(t, retry, 0, retryProof{Retried: 1, Acknowledged: 1})

	retry = s.startTool(t, "retry", "S", "C", "--all", "--wait", "1h", "--timeout", "1s", "-s", s.servers[0].URL())
	retry.AwaitOutput(t, "1 open")
	s.servers[0].Stop(t)
	s.servers[1].Stop(t)
	retry.InterruptWithStatus(t, 2)
	expectText(t, retry.Stderr(), "its end is unknown", "midge failed")
}

// The list selects, limits and shows messages, whose text stays text. [I-93]
func TestFailedSelectsAndShows(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	stream, c := s.addFailed(t, jetstream.StreamConfig{Name: "S"}, 5)
	third := must[*jetstream.RawStreamMsg](t)(stream.GetMsg(t.Context(), 3)).Time.Format(time.RFC3339Nano)
	s.expectFailed(t, []uint64{2, 4}, "S", "C", "--subject", "*.0")
	s.expectFailed(t, []uint64{3, 4, 5}, "S", "C", "--since", third)
	s.expectFailed(t, []uint64{1, 3}, "S", "C", "--until", third, "--subject", "S.1")
	s.expectFailed(t, []uint64{1, 4, 5}, "S", "C", "--seq", "4-9,1", "--limit", "1000000000")
	s.expectFailed(t, nil, "S", "C", "--subject", "other")
	if l := s.expectFailed(t, []uint64{1, 2}, "S", "C", "--limit", "2", "--show"); l.Total != 5 || string(l.Failed[1].Data) != harness.Canary {
		t.Errorf("the list is %+v", l)
	}

	const hostile = "\x1b[2J\u202e"
	must[*jetstream.PubAck](t)(s.js.Publish(t.Context(), "S.x", []byte("one\ntwo"+hostile), jetstream.WithMsgID("id"+hostile)))
	s.answer(t, next(t, c), "+TERM")
	text := expectStatus(t, s.startTool(t, "failed", "S", "C", "--seq", "6", "--show"), 1)
	expectText(t, text, "    Nats-Msg-Id: id", "    | one\n    | two")
	if strings.ContainsAny(text, "\x1b\u202e") {
		t.Errorf("the output is not escaped: %q", text)
	}

	check(t, stream.Purge(t.Context(), jetstream.WithPurgeSequence(3)))
	if l := s.expectFailed(t, []uint64{4}, "S", "C", "--subject", "S.0"); l.Unselectable != 2 {
		t.Errorf("%d messages may match, want 2", l.Unselectable)
	}
	expectProof(t, s.startTool(t, "retry", "S", "C", "--seq", "1-2", "--wait", "1m", "--json"), 1, retryProof{NotStored: 2})
	if l := s.expectFailed(t, []uint64{1}, "S", "C", "--seq", "1"); l.Failed[0].Stored {
		t.Error("a purged message is called stored")
	}
}

// Given-up messages are a finding and on the page until they are repaired or dismissed, also after a restart. A
// dismissed one is not done, and an advisory says who has asked. [I-57] [I-93] [J-184]
func TestGivenUpIsAFindingUntilItIsHandled(t *testing.T) {
	t.Parallel()
	s := startSystemWith(t, harness.JetStreamOptions{Size: 1, Starter: harness.StartBinary, Config: findAccounts + "ui: true"})
	s.addFailed(t, jetstream.StreamConfig{Name: "S"}, 2)
	s.replaceLeader(t, "S")
	p := openPage(t, s.servers[0], 1)
	f := p.awaitFinding(t, "^S > C has given up 2 messages")
	expectText(t, f.Detail, "midge retry S C --all")
	if v := p.consumer(t, f.Address).Failed; v == nil || v.Total != 2 || v.Oldest[1].ID.Text != "m2" || v.Retry != "midge retry S C --all --wait 1m" {
		t.Errorf("the page has %+v", v)
	}

	advisories := harness.Subscribe(t, s.js.Conn(), "$JS.EVENT.ADVISORY.CONSUMER.*.S.C")
	expectStatus(t, s.startTool(t, "failed", as("blind", "S", "C", "--dismiss", "--seq", "1")...), 0)
	expectStatus(t, s.startTool(t, "retry", "S", "C", "--all"), 0)
	for _, want := range [][2]string{{"DISMISSED", "blind"}, {"RETRIED", "app"}} {
		var a struct {
			Messages int
			Client   struct{ User string }
		}
		m := harness.Next(t, advisories)
		check(t, json.Unmarshal(m.Data, &a))
		if !strings.Contains(m.Subject, want[0]) || a.Client.User != want[1] || a.Messages != 1 {
			t.Errorf("%s has %s, want %v", m.Subject, m.Data, want)
		}
	}
	expectText(t, expectStatus(t, s.startTool(t, "flows"), 1), "has given up 1 message")
	c := must[jetstream.Consumer](t)(s.js.Consumer(t.Context(), "S", "C"))
	s.answer(t, expectDelivery(t, c, 2, 2), "+ACK")
	expectNoDelivery(t, c)
	expectStatus(t, s.startTool(t, "flows"), 0)
	expectText(t, s.run(t, 1, "m1").Stdout(), "dismissed")
}

// The commands work through an import and for another domain. Subjects, ids and payloads need the permission to get the
// messages, and a retry or dismissal needs its own. [I-2] [I-3] [I-93]
func TestFailedFollowsPermissions(t *testing.T) {
	t.Parallel()
	config := strings.Replace(findAccounts, "{ user: app,", `{ user: viewer, password: viewer, permissions: { publish: { deny: "$JS.API.CONSUMER.RETRY.>" } } }
		{ user: app,`, 1)
	s := startSystemWith(t, harness.JetStreamOptions{Size: 3, JetStream: "domain: hub", Config: config})
	_, c := s.addFailed(t, jetstream.StreamConfig{Name: "SECRET"}, 2)
	both := []uint64{1, 2}

	if l := s.expectFailed(t, both, as("blind", "SECRET", "C")...); !l.Redacted || l.Failed[0].ID+l.Failed[0].Subject != "" {
		t.Errorf("a user who may not get the messages sees %+v", l)
	}
	for _, flag := range []string{"--show", "--subject=SECRET.1"} {
		expectText(t, expectStatus(t, s.startTool(t, "failed", as("blind", "SECRET", "C", flag)...), 2), "$JS.API.STREAM.MSG.GET.SECRET")
	}
	for _, subject := range []string{"CONSUMER.FAILED.SECRET.C", "STREAM.EXPLAIN.SECRET.C"} {
		text := string(harness.Request(t, s.connect(t, "blind").Conn(), api.Prefix+subject, "").Data)
		if strings.Contains(text, "m1") || strings.Contains(text, "SECRET.1") {
			t.Errorf("%s without a permit has %s", subject, text)
		}
	}
	for _, prefix := range [][]string{nil, {"--js-domain", "hub"}} {
		args := as("viewer", append(prefix, "SECRET", "C", "--all")...)
		expectText(t, expectStatus(t, s.startTool(t, "retry", args...), 2), "CONSUMER.RETRY.SECRET.C")
		expectStatus(t, s.startTool(t, "failed", append(args, "--dismiss")...), 2)
	}
	s.expectFailed(t, both, as("viewer", "SECRET", "C")...)
	expectNoDelivery(t, c)

	for i, args := range [][]string{as("partner", "--js-api-prefix", "JS.SHOP.API"), {"--js-domain", "hub"}} {
		args = append(args, "SECRET", "C")
		if l := s.expectFailed(t, both[i:], args...); l.Failed[0].ID == "" {
			t.Errorf("%v: the list is %+v", args, l)
		}
		retry := s.startTool(t, "retry", append(args, "--seq", fmt.Sprint(both[i]), "--wait", timeout.String(), "--json")...)
		s.answer(t, expectDelivery(t, c, both[i], 2), "+ACK")
		expectProof(t, retry, 0, retryProof{Retried: 1, Acknowledged: 1})
	}
}

// [I-2] [I-93]
func TestRetryInOperatorMode(t *testing.T) {
	t.Parallel()
	srv, writeCreds := startOperatorServer(t)
	creds := writeCreds("app")
	s := &system{servers: []harness.Server{srv}}
	s.js = must[jetstream.JetStream](t)(jetstream.New(harness.Connect(t, srv, nats.UserCredentials(creds))))
	_, c := s.addFailed(t, jetstream.StreamConfig{Name: "S"}, 1)
	start := func(creds string, args ...string) *harness.Command {
		return harness.StartCommand(t, append(args, "S", "C", "-s", srv.URL(), "--creds", creds)...)
	}
	viewer := writeCreds("viewer", "$JS.API.CONSUMER.RETRY.>")
	expectText(t, expectStatus(t, start(viewer, "failed"), 1), "m1")
	expectStatus(t, start(viewer, "retry", "--all"), 2)
	retry := start(creds, "retry", "--all", "--wait", timeout.String(), "--json")
	s.answer(t, expectDelivery(t, c, 1, 2), "+ACK")
	expectProof(t, retry, 0, retryProof{Retried: 1, Acknowledged: 1})
}

// The list outlasts an update, and a reset past the messages. [J-183]
func TestFailedOutlastsChangesOfTheConsumer(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		stream, c := s.addFailed(t, jetstream.StreamConfig{Name: "S"}, 2)
		config := c.CachedInfo().Config
		config.MaxDeliver, config.FilterSubject = 5, "S.*"
		must[jetstream.Consumer](t)(stream.UpdateConsumer(t.Context(), config))
		s.publish(t, "S.a", "skipped")
		harness.Request(t, s.js.Conn(), "$JS.API.CONSUMER.RESET.S.C", `{"seq":4}`)
		s.replaceLeader(t, "S")
		s.expectFailed(t, []uint64{1, 2}, "S", "C")
		s.find(t, 1, "m1")
		if a := s.find(t, anyVerdict, "skipped"); a.Verdict == "done" {
			t.Error("a message that the reset has passed over is done")
		}
		expectStatus(t, s.startTool(t, "retry", "S", "C", "--seq", "2"), 0)
		c = must[jetstream.Consumer](t)(s.js.Consumer(t.Context(), "S", "C"))
		s.answer(t, expectDelivery(t, c, 2, 2), "+ACK")
		s.expectFailed(t, []uint64{1}, "S", "C")
	})
}

// Wrong requests and command lines get an error that says what to do. [J-184] [I-93]
func TestFailedRefusesBadInput(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	_, c := s.addFailed(t, jetstream.StreamConfig{Name: "S"}, 1)
	for line, want := range map[string]string{
		"retry S C":                             "one of --seq and --all",
		"retry S C --all --seq 1":               "one of --seq and --all",
		"retry S --all":                         "a stream and a consumer",
		"retry S C --seq 3-2":                   "is no sequence",
		"retry S missing --all":                 `consumer "missing" not found`,
		"failed MISSING":                        `stream "MISSING" not found`,
		"failed S --show":                       "needs a stream and a consumer",
		"failed S C --dismiss":                  "one of --seq and --all",
		"failed S C --dismiss --all --since=1h": "is for listing",
	} {
		args := strings.Fields(line)
		expectText(t, expectStatus(t, s.startTool(t, args[0], args[1:]...), 2), want)
	}
	for _, body := range []string{"", "{", `{"ranges":[[0,1]]}`, `{"ranges":[[2,1]]}`, `{"all":true,"ranges":[[1,1]]}`} {
		var r api.Response
		harness.RequestJSON(t, s.js.Conn(), api.Prefix+"CONSUMER.RETRY.S.C", body, &r)
		if r.Error == nil {
			t.Errorf("%q is accepted", body)
		}
	}
	expectNoDelivery(t, c)
	s.expectFailed(t, []uint64{1}, "S", "C")
}

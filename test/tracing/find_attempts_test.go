package tracing_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// connectWorker connects a client with a name to the ith server, counted round.
func (s *system) connectWorker(t *testing.T, name string, i int) *nats.Conn {
	t.Helper()
	return harness.Connect(t, s.servers[i%len(s.servers)], nats.UserInfo("app", "app"), nats.Name(name))
}

// pullAs gets the next message of the consumer C of the stream S.
func (s *system) pullAs(t *testing.T, name string, i int) jetstream.Msg {
	t.Helper()
	js := must[jetstream.JetStream](t)(jetstream.New(s.connectWorker(t, name, i)))
	return next(t, must[jetstream.Consumer](t)(js.Consumer(t.Context(), "S", "C")))
}

func (s *system) findSeq(t *testing.T, seq int) api.FoundMessage {
	t.Helper()
	ask := func(after string) api.FoundMessage {
		return askWithPermit(t, s.js.Conn(), "S", fmt.Sprintf(`{"seq":%d,"consumers_after":%q}`, seq, after)).Messages[0]
	}
	m := ask("")
	for m.MoreConsumers { // a response has as many as the stream had time for
		rest := ask(m.Consumers[len(m.Consumers)-1].Name)
		m.Consumers = append(m.Consumers, rest.Consumers...)
		m.MoreConsumers = rest.MoreConsumers
	}
	return m
}

// expectAttempts waits until the first consumer of a message has attempts such as "anna refused, ? open".
func (s *system) expectAttempts(t *testing.T, seq int, want string) (list []api.Attempt) {
	t.Helper()
	last := ""
	harness.WaitUpTo(t, timeout, "the attempts "+want, func() bool {
		var parts []string
		list = s.findSeq(t, seq).Consumers[0].Attempts
		for _, a := range list {
			name := "?"
			if a.Client != nil {
				name = a.Client.Name
			}
			parts = append(parts, name+" "+string(a.End))
		}
		if got := strings.Join(parts, ", "); got != last {
			last = got
			t.Log(got)
		}
		return last == want
	})
	return list
}

// Two workers do one job, because the first is too slow. [I-90]
func TestAttemptsOfRepeatedJob(t *testing.T) {
	const ackWait = 50 * time.Millisecond
	onOneAndThree(t, func(t *testing.T, s *system) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
		createConsumer(t, stream, jetstream.ConsumerConfig{
			Durable: "C", AckWait: ackWait, MaxDeliver: 5, BackOff: []time.Duration{ackWait, time.Hour},
		})
		s.publish(t, "S.a", "job")
		anna, bert := s.pullAs(t, "anna", 0), s.pullAs(t, "bert", 1)
		s.expectAttempts(t, 1, "anna timed_out, bert open")
		expectText(t, s.run(t, notDone, "--id", "job").Stdout(), "unacknowledged, after 2 deliveries, the last to bert")

		check(t, anna.DoubleAck(t.Context()))
		s.expectAttempts(t, 1, "anna timed_out, bert unknown")
		check(t, bert.DoubleAck(t.Context()))
		list := s.expectAttempts(t, 1, "anna timed_out, bert acknowledged")
		if list[0].Duration > ackWait || list[0].AcknowledgedAfter <= list[0].Duration || list[1].Start.Before(list[0].Start) ||
			list[1].Duration <= 0 {
			t.Errorf("the times are wrong: %+v", list)
		}
		expectText(t, s.run(t, 0, "--id", "job").Stdout(), " acknowledged, after 2 deliveries, the last to bert")

		// A consumer that starts again has made no attempt, also for its next leader.
		harness.Request(t, s.js.Conn(), "$JS.API.CONSUMER.RESET.S.C", `{"seq":1}`)
		s.expectAttempts(t, 1, "")
		s.replaceLeader(t, "S")
		s.expectAttempts(t, 1, "")
	})
}

// Somebody who listens to a deliver subject is not the consumer's client, wherever that is connected. [I-90]
func TestAttemptsIgnoreListeners(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
		for i := range s.servers {
			nc := s.connectWorker(t, "listener", i)
			must[*nats.Subscription](t)(nc.SubscribeSync("push.jobs"))
			must[*nats.Subscription](t)(nc.SubscribeSync("push.*"))
			check(t, nc.Flush())
		}
		must[jetstream.PushConsumer](t)(stream.CreatePushConsumer(t.Context(), jetstream.ConsumerConfig{
			Durable: "C", DeliverSubject: "push.jobs", DeliverGroup: "workers", AckWait: time.Hour,
		}))
		for i := range s.servers {
			name := fmt.Sprint("worker", i)
			nc := s.connectWorker(t, name, i)
			sub := must[*nats.Subscription](t)(nc.QueueSubscribeSync("push.jobs", "workers"))
			check(t, nc.Flush())
			// The previous worker's server may not have withdrawn its interest yet.
			var m *nats.Msg
			harness.WaitUpTo(t, timeout, "a delivery", func() bool {
				s.publish(t, "S.a", "")
				m, _ = sub.NextMsg(time.Second)
				return m != nil
			})
			seq := must[*nats.MsgMetadata](t)(m.Metadata()).Sequence.Stream
			s.expectAttempts(t, int(seq), name+" open")
			nc.Close()
		}
	})
}

// All that find says of finished and removed messages outlasts a rolling restart. [I-91]
func TestOutcomesSurviveRollingRestart(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
		createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "C", MaxDeliver: 2})
		for range 6 {
			s.publish(t, "S.a", "")
		}
		check(t, s.pullAs(t, "anna", 0).DoubleAck(t.Context()))
		check(t, s.pullAs(t, "anna", 0).Nak())
		s.expectAttempts(t, 2, "anna refused")
		check(t, s.pullAs(t, "bert", 1).Nak())
		s.expectAttempts(t, 2, "anna refused, bert given_up")
		check(t, s.pullAs(t, "carl", 2).TermWithReason("no such customer"))
		s.expectAttempts(t, 3, "carl terminated")
		check(t, stream.DeleteMsg(t.Context(), 5))
		check(t, stream.Purge(t.Context(), jetstream.WithPurgeSequence(2)))
		s.pullAs(t, "dora", 0)
		s.expectAttempts(t, 4, "dora open")
		describe := func() (list []string) {
			for _, seq := range []int{1, 2, 3, 5} {
				list = append(list, string(must[[]byte](t)(json.Marshal(s.findSeq(t, seq)))))
			}
			return list
		}
		before := describe()
		expectText(t, before[3], `"removed_by":"delete"`, `"name":"mailer"`, `"missed":true`)

		s.restartInTurn(t)
		if after := describe(); !reflect.DeepEqual(after, before) {
			t.Errorf("before:\n%s\nafter:\n%s", strings.Join(before, "\n"), strings.Join(after, "\n"))
		}
		s.expectAttempts(t, 4, "dora open")

		// A new consumer of the same name inherits nothing.
		stream = must[jetstream.Stream](t)(s.js.Stream(t.Context(), "S"))
		check(t, stream.DeleteConsumer(t.Context(), "C"))
		createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "C", DeliverPolicy: jetstream.DeliverNewPolicy})
		s.replaceLeader(t, "S")
		s.expectAttempts(t, 2, "")
	})
}

// restartWithoutOutcomes restarts a single server, which then knows as little as after a crash.
func (s *system) restartWithoutOutcomes(t *testing.T) {
	t.Helper()
	s.servers[0].Stop(t)
	for _, name := range must[[]string](t)(filepath.Glob(filepath.Join(s.cluster.Dirs[0], "jetstream", "*", "*", "outcomes.*"))) {
		check(t, os.Remove(name))
	}
	s.replaceLeader(t, "")
}

// restartInTurn restarts one server after the other, and waits until the stream S has a leader.
func (s *system) restartInTurn(t *testing.T) {
	t.Helper()
	s.cluster.RestartInTurn()
	s.js = s.connect(t, "app")
	harness.WaitUpTo(t, timeout, "the stream", func() bool {
		_, err := s.js.Consumer(t.Context(), "S", "C")
		return err == nil
	})
}

// Each message counts once as delivered and once as acknowledged, also if a later acknowledgement covers it. [I-92]
func TestLatencyHistograms(t *testing.T) {
	t.Parallel()
	config := fmt.Sprintf("jetstream { store_dir: %q }\n%s", t.TempDir(), findAccounts)
	s := &system{servers: []harness.Server{harness.StartBinary(t, config)}} // an embedded server has no /metrics
	s.js = s.connect(t, "app")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
	c := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckAllPolicy})
	for range 3 {
		s.publish(t, "S.a", "")
	}
	check(t, next(t, c).Nak())
	next(t, c)
	check(t, next(t, c).DoubleAck(t.Context()))
	next(t, c)

	req := must[*http.Request](t)(http.NewRequestWithContext(t.Context(), http.MethodGet, s.servers[0].MonitorURL()+"/metrics", nil))
	resp, err := http.DefaultClient.Do(req)
	check(t, err)
	defer func() { check(t, resp.Body.Close()) }()
	counts := make(map[string]string)
	for line := range strings.Lines(string(must[[]byte](t)(io.ReadAll(resp.Body)))) {
		name, rest, _ := strings.Cut(line, "{")
		if strings.HasPrefix(name, "midge_stream_") && strings.HasSuffix(name, "_count") && strings.Contains(rest, `stream_name="S"`) {
			counts[name] = strings.Fields(rest)[1]
		}
	}
	want := map[string]string{"midge_stream_first_delivery_seconds_count": "3", "midge_stream_acknowledgement_seconds_count": "2"}
	if !reflect.DeepEqual(counts, want) {
		t.Errorf("the counts are %v, want %v", counts, want)
	}
}

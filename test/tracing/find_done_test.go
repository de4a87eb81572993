package tracing_test

// The exit status is 0 only if all is known to be done. [D-44]

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestJobIsNotDoneUntilTaken(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	for _, c := range []jetstream.StreamConfig{{Name: "MSGS", MaxMsgs: 1}, {Name: "SUBJECT", MaxMsgsPerSubject: 1}} {
		c.Retention = jetstream.WorkQueuePolicy
		stream := s.createStream(t, c)
		first, third := []string{"--stream", c.Name, "--seq", "1"}, []string{"--stream", c.Name, "--seq", "3"}
		s.publish(t, c.Name+".a", "")
		expectText(t, s.run(t, notDone, first...).Stdout(), "it waits in the work queue")
		s.publish(t, c.Name+".a", "")
		expectText(t, s.run(t, 1, first...).Stdout(), "before any consumer took it", "Remedy: ")
		worker := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "worker"})
		s.publish(t, c.Name+".a", "")
		if m := s.find(t, 1, "--stream", c.Name, "--seq", "2").expect(t, c.Name+":2"); len(m.Consumers) != 1 || !m.Consumers[0].Missed {
			t.Errorf("the worker has not missed %+v", m)
		}
		s.run(t, notDone, third...)
		check(t, next(t, worker).DoubleAck(t.Context()))
		s.run(t, 0, third...)
	}
}

func TestGroupIsAsBadAsItsWorst(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	c := createConsumer(t, s.createStream(t, jetstream.StreamConfig{Name: "S"}), jetstream.ConsumerConfig{Durable: "C"})
	for i := range 4 {
		s.publish(t, "S.a", fmt.Sprint(i))
		check(t, next(t, c).DoubleAck(t.Context()))
	}
	expect := func(status int, verdict, text string) {
		t.Helper()
		expectText(t, s.run(t, status, "--subject", "S.a").Stdout(), text)
		if got := s.find(t, status, "--subject", "S.a").Verdict; got != verdict {
			t.Errorf("the verdict is %s, want %s", got, verdict)
		}
	}
	expect(0, "done", ": 4 done.")
	s.run(t, notDone, "--subject", "S.a", "--limit", "2")
	s.publish(t, "S.a", "last")
	expect(notDone, "open", ": 1 under way, 4 done.")
	harness.Request(t, s.js.Conn(), next(t, c).Reply(), "+TERM")
	expect(1, "failed", ": 1 failed, 4 done.")
}

// The page and the exit status of midge trace --follow agree.
func TestFollowedMessageSetsExitStatus(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	s.createStream(t, jetstream.StreamConfig{Name: "LOG"})
	createConsumer(t, s.createStream(t, jetstream.StreamConfig{Name: "WAITS"}), jetstream.ConsumerConfig{Durable: "C"})
	s.createStream(t, jetstream.StreamConfig{Name: "JOBS", Retention: jetstream.WorkQueuePolicy})
	s.createStream(t, jetstream.StreamConfig{Name: "LATER", AllowMsgSchedules: true})
	for _, c := range []struct {
		subject, class string
		status         int
		header         []string
	}{
		{"LOG.a", "good", 0, nil}, {"WAITS.a", "partly", notDone, nil}, {"JOBS.a", "partly", notDone, nil}, {"nobody", "bad", 1, nil},
		{"LATER.a", "partly", notDone, []string{"-H", "Nats-Schedule:@at 2099-01-01T00:00:00Z", "-H", "Nats-Schedule-Target:LATER.b"}},
	} {
		t.Run(c.subject, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "trace.html")
			args := as("app", "-s", s.servers[0].URL(), "--timeout", timeout.String(), "--deliver", "--follow", "1s", "--html", file)
			status := harness.StartCommand(t, append(append([]string{"trace", c.subject}, args...), c.header...)...).Wait(t)
			page := string(must[[]byte](t)(os.ReadFile(file)))
			if status != c.status || !strings.Contains(page, `class="verdict `+c.class+`"`) {
				t.Errorf("exit status %d, want %d and a page that is %s", status, c.status, c.class)
			}
			if c.status != 1 {
				s.run(t, c.status, "--subject", c.subject)
			}
		})
	}
}

// With ack_policy all, only the message that was answered is known to be done.
func TestImpliedAcknowledgementIsNotDone(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	c := createConsumer(t, s.createStream(t, jetstream.StreamConfig{Name: "S"}), jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckAllPolicy})
	for _, id := range []string{"nak", "silent", "answered"} {
		s.publish(t, "S.a", id)
	}
	harness.Request(t, s.js.Conn(), next(t, c).Reply(), `-NAK {"delay":3600000000000}`)
	next(t, c)
	check(t, next(t, c).DoubleAck(t.Context()))
	expectText(t, s.run(t, 1, "nak").Stdout(), "will not redeliver it after its NAK", "Remedy: ")
	s.run(t, notDone, "silent")
	s.run(t, 0, "answered")
}

func TestMessageLeftByConsumerIsNotDone(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "S", Retention: jetstream.InterestPolicy})
		good := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "good"})
		createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "idle"})
		s.publish(t, "S.a", "left")
		check(t, next(t, good).DoubleAck(t.Context()))
		check(t, stream.DeleteConsumer(t.Context(), "idle"))
		s.publish(t, "S.a", "taken")
		check(t, next(t, good).DoubleAck(t.Context()))
		awaitMessages(t, stream, 0)
		expectText(t, s.run(t, notDone, "left").Stdout(), "needed it any more, at", "A consumer may have left it unacknowledged")
		expectText(t, s.run(t, 0, "taken").Stdout(), "(acknowledged)")
	})
}

func TestMessageSkippedByResetIsNotDone(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	for name, seq := range map[string]string{"WITHIN": "2", "BEYOND": "9"} {
		createConsumer(t, s.createStream(t, jetstream.StreamConfig{Name: name}), jetstream.ConsumerConfig{Durable: "C"})
		s.publish(t, name+".a", name)
		harness.Request(t, s.js.Conn(), "$JS.API.CONSUMER.RESET."+name+".C", `{"seq":`+seq+`}`)
		expectText(t, s.run(t, notDone, name).Stdout(), "moved past it")
	}
	stream := s.createStream(t, jetstream.StreamConfig{Name: "NEW"})
	s.publish(t, "NEW.a", "earlier")
	createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "C", DeliverPolicy: jetstream.DeliverNewPolicy})
	s.run(t, 0, "earlier")
}

func TestTraceAndFindAgree(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	s.createStream(t, jetstream.StreamConfig{Name: "TARGET", Retention: jetstream.WorkQueuePolicy})
	for _, c := range []struct {
		stream               jetstream.StreamConfig
		consumer             jetstream.ConsumerConfig
		isPurged, isAnswered bool
		status               int
	}{
		{stream: jetstream.StreamConfig{Name: "NONE"}, consumer: jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckNonePolicy}, status: notDone},
		{
			stream:   jetstream.StreamConfig{Name: "ORDERED"},
			consumer: jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy, MemoryStorage: true},
		},
		{
			stream:     jetstream.StreamConfig{Name: "REP", RePublish: &jetstream.RePublish{Source: "REP.>", Destination: "TARGET.>"}},
			isAnswered: true, status: notDone,
		},
		{stream: jetstream.StreamConfig{Name: "HELD"}, consumer: jetstream.ConsumerConfig{Durable: "C"}, isPurged: true, status: 1},
		{stream: jetstream.StreamConfig{Name: "LATE"}, consumer: jetstream.ConsumerConfig{Durable: "C"}, isPurged: true, isAnswered: true},
	} {
		name := c.stream.Name
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			stream := s.createStream(t, c.stream)
			c.consumer.InactiveThreshold = time.Hour
			consumer := createConsumer(t, stream, c.consumer)
			args := as("app", "-s", s.servers[0].URL(), "--timeout", timeout.String(), "--deliver", "--follow", "3s", "-H", "Nats-Msg-Id:"+name)
			tracer := harness.StartCommand(t, append([]string{"trace", name + ".a"}, args...)...)
			m := next(t, consumer)
			if c.isPurged {
				check(t, stream.Purge(t.Context()))
			}
			if c.isAnswered {
				check(t, m.DoubleAck(t.Context()))
			}
			if status := tracer.Wait(t); status != c.status {
				t.Errorf("exit status %d, want %d:\n%s", status, c.status, tracer.Stdout())
			}
			s.run(t, c.status, name)
		})
	}
}

// An order is done only if all with its trace id is known to be. [I-20]
func TestTraceIDOfAcknowledgedJob(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		jobs := s.createStream(t, jetstream.StreamConfig{Name: "JOBS", Retention: jetstream.WorkQueuePolicy})
		worker := createConsumer(t, jobs, jetstream.ConsumerConfig{Durable: "C"})
		header := []string{"traceparent", "00-" + traceID + "-00f067aa0ba902b7-00"}
		s.publish(t, "JOBS.order", "order", header...)
		s.publish(t, "JOBS.order", "plain")
		check(t, next(t, worker).DoubleAck(t.Context()))
		check(t, next(t, worker).DoubleAck(t.Context()))
		awaitMessages(t, jobs, 0)
		expectText(t, s.run(t, 0, "plain").Stdout(), "related messages were not searched")
		expectText(t, s.run(t, 0, "order").Stdout(), "trace id "+traceID, "JetStream domains were not searched")
		s.run(t, 0, as("deaf", "plain")...)
		expectText(t, s.run(t, notDone, as("deaf", "order")...).Stdout(), "Unknown: ", "may hide drops")

		s.publish(t, "JOBS.shipment", "shipment", header...)
		harness.Request(t, s.js.Conn(), next(t, worker).Reply(), "+TERM")
		expectText(t, s.run(t, 1, "order").Stdout(), "With the same trace id", "terminated")
	})
}

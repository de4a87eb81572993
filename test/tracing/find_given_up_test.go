package tracing_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A new leader knows that a message was given up, unless the consumer has gone back to the message. [I-21]
func TestGivenUpUnderEarlierLeader(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 3, "")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
	s.publish(t, "S.a", "m")
	create := func(name string) jetstream.Consumer {
		return createConsumer(t, stream, jetstream.ConsumerConfig{Durable: name, MaxDeliver: 1})
	}
	consumers := map[string]jetstream.Consumer{}
	for _, name := range []string{"late", "purged", "reset", "recreated"} {
		c := create(name)
		m := next(t, c)
		harness.Request(t, s.js.Conn(), m.Reply(), "-NAK")
		awaitConsumer(t, c, func(i *jetstream.ConsumerInfo) bool { return i.NumAckPending == 0 })
		consumers[name] = c
		if name == "late" {
			check(t, m.DoubleAck(t.Context()))
		}
	}
	check(t, stream.DeleteConsumer(t.Context(), "recreated"))
	check(t, next(t, create("recreated")).DoubleAck(t.Context()))
	check(t, next(t, create("fine")).DoubleAck(t.Context()))

	s.replaceLeader(t, "S")
	harness.Request(t, s.js.Conn(), "$JS.API.CONSUMER.RESET.S.reset", `{"seq":1}`)
	check(t, next(t, consumers["reset"]).DoubleAck(t.Context()))
	want := map[string]string{"late": "acknowledged", "purged": "max_deliveries", "reset": "acknowledged", "recreated": "acknowledged", "fine": "acknowledged"}
	s.find(t, 1, "--id", "m").expect(t, "S:1").expectStates(t, want)
	check(t, stream.Purge(t.Context()))
	s.find(t, 1, "--stream", "S", "--seq", "1").expect(t, "S:1").expectStates(t, want)
	s.expectCause(t, 1, "m", "  purged      given up at ")
}

// A late acknowledgement takes back the drop of its own consumer and no other, also for a user who is not told the
// consumers. [I-21]
func TestLateAckIsNoLossForAnyUser(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "SECRET", Retention: jetstream.InterestPolicy})
	var consumers []jetstream.Consumer
	for _, name := range []string{"a", "b"} {
		consumers = append(consumers, createConsumer(t, stream, jetstream.ConsumerConfig{Durable: name, FilterSubject: "SECRET.hidden", MaxDeliver: 1}))
	}
	s.publish(t, "SECRET.hidden", "m")
	var givenUp []jetstream.Msg
	for _, c := range consumers {
		m := next(t, c)
		harness.Request(t, s.js.Conn(), m.Reply(), "-NAK")
		awaitConsumer(t, c, func(i *jetstream.ConsumerInfo) bool { return i.NumAckPending == 0 })
		givenUp = append(givenUp, m)
	}
	expectDrops := func(want int) {
		t.Helper()
		// The consumers that are left out for the second user may not be done.
		for i, args := range [][]string{{"m"}, as("blind", "--stream", "SECRET", "--seq", "1")} {
			if a := s.find(t, cmp.Or(want, i*notDone), args...); len(a.Drops) != want {
				t.Errorf("%s: want %d drops, got %+v", args, want, a.Drops)
			}
		}
	}
	check(t, givenUp[0].DoubleAck(t.Context()))
	expectDrops(1)
	check(t, givenUp[1].DoubleAck(t.Context()))
	expectDrops(0)
	s.replaceLeader(t, "SECRET")
	expectDrops(0)
}

// A job that a limit has removed from under its worker is not lost if the worker acknowledges it, also for a new
// leader. [I-33]
func TestAckAfterRemovalIsNoLoss(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 3, "")
	c := createConsumer(t, s.createStream(t, jetstream.StreamConfig{Name: "S", MaxMsgs: 1}), jetstream.ConsumerConfig{Durable: "C"})
	s.publish(t, "S.a", "done")
	done := next(t, c)
	s.publish(t, "S.a", "held")
	next(t, c)
	s.publish(t, "S.a", "last")
	s.expectCause(t, 1, "done", "may have been handled", "Check whether the client has handled it")
	check(t, done.DoubleAck(t.Context()))
	expectAnswers := func() {
		t.Helper()
		for _, args := range [][]string{{"done"}, {"--stream", "S", "--seq", "1"}} {
			text := s.run(t, 0, args...).Stdout()
			expectText(t, text, "acknowledged: after the stream had removed it")
			if strings.Contains(text, "Remedy") {
				t.Errorf("%s: a remedy for a job that was done:\n%s", args, text)
			}
		}
		s.expectCause(t, 1, "held", "may have been", "handled")
	}
	expectAnswers()
	s.replaceLeader(t, "S")
	expectAnswers()
}

// After a crash, a leader may not know why a message is gone. The history has the purge, the consumer knows that it has
// delivered the message, and the text allows for work that was done anyway. [I-1] [I-21] [I-22]
func TestPurgedUnderEarlierLeader(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
	s.publish(t, "S.a", "m")
	next(t, createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "delivered"}))
	check(t, stream.Purge(t.Context()))
	s.restartWithoutOutcomes(t)
	text := s.run(t, 1, "--stream", "S", "--seq", "1").Stdout()
	expectText(t, text, "removed by a purge", "it was delivered and then removed, and may have been handled")

	s.publish(t, "S.a", "n")
	s.publish(t, "S.a", "o")
	check(t, must[jetstream.Stream](t)(s.js.Stream(t.Context(), "S")).DeleteMsg(t.Context(), 2))
	s.restartWithoutOutcomes(t)
	text = s.run(t, 1, "--stream", "S", "--seq", "2").Stdout()
	expectText(t, text, "removed by a delete", "Remedy: If the consumer needs it, publish the message again")
}

// A message that an earlier filter may have excluded is not called lost, also after a restart or a change of leader.
// [I-1] [I-21]
func TestFilterChangedUnderEarlierLeader(t *testing.T) {
	onOneAndThree(t, testFilterChanged)
}

func testFilterChanged(t *testing.T, s *system) {
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S", MaxMsgs: 1})
	config := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "widened", FilterSubject: "S.a"}).CachedInfo().Config
	s.publish(t, "S.b", "m")
	s.publish(t, "S.a", "n")
	config.FilterSubject = ""
	must[jetstream.Consumer](t)(stream.UpdateConsumer(t.Context(), config))
	expectText(t, s.run(t, notDone, "--stream", "S", "--seq", "1").Stdout(), "was done with it, or its filter excluded it")
	s.replaceLeader(t, "S")
	expectText(t, s.run(t, notDone, "--stream", "S", "--seq", "1").Stdout(), "was done with it, or its filter excluded it")
	if len(s.servers) == 1 {
		s.restartWithoutOutcomes(t)
		expectText(t, s.run(t, notDone, "--stream", "S", "--seq", "1").Stdout(), "had another filter then")
	}
}

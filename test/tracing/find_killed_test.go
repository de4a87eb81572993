package tracing_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// What a stream forgets in a kill does not improve a verdict. [I-22] [I-32]
func TestUnhandledMessagesAfterKill(t *testing.T) {
	t.Parallel()
	s := startSystemWith(t, harness.JetStreamOptions{Size: 1, Starter: harness.StartBinary, Config: findAccounts})
	interest := s.createStream(t, jetstream.StreamConfig{Name: "I", Retention: jetstream.InterestPolicy})
	createConsumer(t, interest, jetstream.ConsumerConfig{Durable: "c"})
	s.publish(t, "I.a", "left")
	check(t, interest.DeleteConsumer(t.Context(), "c"))
	awaitMessages(t, interest, 0)
	createConsumer(t, interest, jetstream.ConsumerConfig{Durable: "c"})
	s.createStream(t, jetstream.StreamConfig{Name: "Q", Retention: jetstream.WorkQueuePolicy, MaxMsgs: 1})
	s.publish(t, "Q.a", "job")
	s.publish(t, "Q.a", "next")
	expect := func() {
		t.Helper()
		s.run(t, notDone, "--stream", "I", "--seq", "1")
		expectText(t, s.run(t, 1, "job").Stdout(), "removed by max_msgs", "before any consumer took it")
	}
	expect()
	harness.Kill(t, s.servers[0])
	s.cluster.Start(0)
	harness.AwaitHealthy(t, s.servers...)
	expect()
}

// The history has what a purge, a delete or a deleted consumer has left undone. [I-25] [I-32]
func TestRequestedEndsOutlastKill(t *testing.T) {
	t.Parallel()
	s := startSystemWith(t, harness.JetStreamOptions{Size: 1, Starter: harness.StartBinary, Config: findAccounts})
	s.createStream(t, jetstream.StreamConfig{Name: "O"})
	queue := s.createStream(t, jetstream.StreamConfig{Name: "Q", Retention: jetstream.WorkQueuePolicy})
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
	c := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "c", FilterSubject: "S.c.*"})
	createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "d", FilterSubject: "S.d"})
	for i, subject := range []string{"S.c.handled", "S.c.deleted", "S.c.purged", "S.d", "Q.a"} {
		header := []string{"traceparent", fmt.Sprintf("00-%032x-00f067aa0ba902b7-00", i+1)}
		s.publish(t, "O.a", subject, header...)
		s.publish(t, subject, "", header...)
	}
	s.publish(t, "Q.a", "job")
	check(t, next(t, c).DoubleAck(t.Context()))
	check(t, stream.DeleteMsg(t.Context(), 2))
	check(t, stream.Purge(t.Context(), jetstream.WithPurgeSubject("S.c.*")))
	check(t, stream.DeleteConsumer(t.Context(), "d"))
	check(t, queue.Purge(t.Context()))
	expect := func() {
		t.Helper()
		for order, status := range map[string]int{"S.c.handled": 0, "S.c.deleted": 1, "S.c.purged": 1, "S.d": notDone, "Q.a": 1} {
			s.run(t, status, order)
		}
		s.run(t, notDone, "--stream", "S", "--seq", "4")
		expectText(t, s.run(t, 1, "job").Stdout(), "removed by a purge", "before any consumer took it")
	}
	expect()
	harness.Kill(t, s.servers[0])
	s.cluster.Start(0)
	harness.AwaitHealthy(t, s.servers...)
	expect()
}

// A kill takes nothing from the count. [J-183]
func TestTerminationsAfterKill(t *testing.T) {
	t.Parallel()
	s := startSystemWith(t, harness.JetStreamOptions{Size: 1, Starter: harness.StartBinary, Config: findAccounts})
	s.createStream(t, jetstream.StreamConfig{Name: "S"})
	terminate := func() {
		c := must[jetstream.Consumer](t)(s.js.CreateOrUpdateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "c"}))
		s.publish(t, "S.a", "")
		harness.Request(t, s.js.Conn(), next(t, c).Reply(), "+TERM")
	}
	terminate()
	harness.Kill(t, s.servers[0])
	s.cluster.Start(0)
	harness.AwaitHealthy(t, s.servers...)
	s.js = s.connect(t, "app")
	terminate()
	expectText(t, string(harness.Request(t, s.js.Conn(), "$JS.API.STREAM.EXPLAIN.S.c", "").Data), "a client terminated 2 messages")
}

// The records of a memory stream stay off the disk, also if the stream is gone before the history writes. [J-76]
func TestPurgeOfMemoryStreamIsNotSaved(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S", Storage: jetstream.MemoryStorage, Retention: jetstream.WorkQueuePolicy})
	for _, id := range []string{"first", "job"} { // the history pauses after it has taken the first
		s.publish(t, "S.a", id)
		check(t, stream.Purge(t.Context()))
	}
	check(t, s.js.DeleteStream(t.Context(), "S"))
	s.awaitRecord(t, "job", drops.Removed)
	s.replaceLeader(t, "S")
	if list := findRecords(t, s.js.Conn(), "job"); len(list) > 0 {
		t.Errorf("the records are %+v", list)
	}
}

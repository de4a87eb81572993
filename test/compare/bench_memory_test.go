package main_test

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The memory budget of a server with file streams, in bytes. docs/how-to/tune.md promises the same numbers.
const (
	serverBytes   = 64 << 20 // fixed part, independent of the stored data
	subjectBytes  = 128      // for each subject with messages
	messageBytes  = 2
	consumerBytes = 160 << 10
)

// The full load for which the memory budget is promised. By default, as in CI, the test uses 1/ciFraction of this load.
const (
	fullMessages  = 5_000_000
	fullSubjects  = 1_000_000
	fullConsumers = 1_000
	ciFraction    = 50
	payloadBytes  = 128
)

// A server with many messages, subjects and consumers stays within its budget.
// The whole load takes two minutes and 2 GB of disk:
//
//	MIDGE_TEST_FRACTION=1 go test -run TestStreamMemory -v ./test/compare
func TestStreamMemory(t *testing.T) {
	harness.MarkAsWorkload(t)
	fraction := ciFraction
	if s := os.Getenv("MIDGE_TEST_FRACTION"); s != "" {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			t.Fatalf("MIDGE_TEST_FRACTION=%q: want a number, 1 for the whole load", s)
		}
		fraction = n
	}
	messages := fullMessages / fraction
	subjects := fullSubjects / fraction
	consumers := fullConsumers / fraction
	srv := harness.StartBinary(t, fmt.Sprintf("jetstream { store_dir: %q, sync_interval: \"2m\" }", t.TempDir()))
	nc := harness.Connect(t, srv)
	js, err := jetstream.New(nc)
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "MANY", Subjects: []string{"device.>"}})
	check(t, err)
	budget := int64(serverBytes)
	within := func(what string, n, bytes int) {
		t.Helper()
		budget += int64(n) * int64(bytes)
		used := harness.MemoryUsage(t, srv)
		t.Logf("with %d %s: %d of %d MB", n, what, used>>20, budget>>20)
		if used > budget {
			t.Errorf("with %d %s the server uses %d MB, its budget is %d MB", n, what, used>>20, budget>>20)
		}
	}
	publishMany(t, nc, messages, subjects)
	budget += int64(subjects) * subjectBytes
	within("messages", messages, messageBytes)
	for i := range consumers {
		filter := "device.>"
		if i%2 == 1 {
			filter = fmt.Sprintf("device.%d.>", i)
		}
		createConsumerWithUnacked(ctx, t, stream, jetstream.ConsumerConfig{
			Durable: fmt.Sprintf("C%d", i), FilterSubject: filter, AckPolicy: jetstream.AckExplicitPolicy,
		})
	}
	within("consumers", consumers, consumerBytes)
}

// Once a mirror has caught up, it releases the memory that it used for catching up, except for at most 10 MB.
func TestMirrorsReleaseMemory(t *testing.T) {
	harness.MarkAsWorkload(t)
	const messages, mirrors, mirrorBytes = 100_000, 3, 10 << 20
	srv := harness.StartBinary(t, fmt.Sprintf("jetstream { store_dir: %q, sync_interval: \"2m\" }", t.TempDir()))
	nc := harness.Connect(t, srv)
	js, err := jetstream.New(nc)
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "MANY", Subjects: []string{"device.>"}})
	check(t, err)
	publishMany(t, nc, messages, fullConsumers)
	for i := range mirrors {
		cfg := jetstream.StreamConfig{Name: fmt.Sprintf("MIRROR%d", i), Mirror: &jetstream.StreamSource{Name: "MANY"}}
		if i == 0 {
			cfg.Mirror, cfg.Sources = nil, []*jetstream.StreamSource{cfg.Mirror}
		}
		stream, err := js.CreateStream(ctx, cfg)
		check(t, err)
		harness.WaitUntil(t, "it has caught up", func() bool {
			info, err := stream.Info(ctx)
			check(t, err)
			return info.State.Msgs == messages
		})
	}
	budget := int64(serverBytes + (mirrors+1)*(mirrorBytes+messages*messageBytes))
	harness.WaitUntil(t, "the memory is given back", func() bool { return harness.MemoryUsage(t, srv) <= budget })
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// publishMany publishes the given number of messages, rotating through the given number of subjects. It returns when
// all messages have been acknowledged.
func publishMany(t *testing.T, nc *nats.Conn, messages, subjects int) {
	t.Helper()
	waiting := make(chan struct{}, 4096)
	inbox := nc.NewInbox()
	sub, err := nc.Subscribe(inbox, func(*nats.Msg) { <-waiting })
	check(t, err)
	payload := make([]byte, payloadBytes)
	for i := range messages {
		n := i % subjects
		waiting <- struct{}{}
		check(t, nc.PublishRequest(fmt.Sprintf("device.%d.%d", n%fullConsumers, n/fullConsumers), inbox, payload))
	}
	for range cap(waiting) {
		waiting <- struct{}{}
	}
	check(t, sub.Unsubscribe())
}

// createConsumerWithUnacked creates a consumer and fetches 100 messages from it without acknowledging them.
func createConsumerWithUnacked(ctx context.Context, t *testing.T, stream jetstream.Stream, cfg jetstream.ConsumerConfig) {
	t.Helper()
	c, err := stream.CreateConsumer(ctx, cfg)
	check(t, err)
	const some = 100
	batch, err := c.Fetch(some)
	check(t, err)
	got := 0
	for range batch.Messages() {
		got++
	}
	if got != some {
		t.Fatalf("consumer %s got %d messages, want %d: %v", cfg.Durable, got, some, batch.Error())
	}
}

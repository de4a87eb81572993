package tracing_test

// This file tests how long /metrics has the series of a flow.

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/monitor/metrics"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

const monitored = "http: \"127.0.0.1:-1\"\n"

func startWithMetrics(t *testing.T, config string) harness.Server {
	t.Helper()
	return harness.StartPrepared(t, config, func(s *server.Server) { s.HandleHTTP("/metrics", metrics.Handler(s.MonitorSnapshot, s.FlowTotals)) })
}

// scrapeMessages returns the number and the sum of the series of midge_flow_messages_total that have a text.
func scrapeMessages(t *testing.T, srv harness.Server, text string) (numSeries, sum int) {
	t.Helper()
	_, body := harness.Get(t, srv, "/metrics")
	for line := range strings.Lines(string(body)) {
		if strings.HasPrefix(line, "midge_flow_messages_total") && strings.Contains(line, text) {
			_, value, _ := strings.Cut(strings.TrimSpace(line), "} ")
			numSeries++
			sum += testutil.Must(strconv.Atoi(value))
		}
	}
	return numSeries, sum
}

func expectSeries(t *testing.T, srv harness.Server, text string, want int) {
	t.Helper()
	harness.WaitUntil(t, fmt.Sprintf("%d series have %s", want, text), func() bool {
		n, _ := scrapeMessages(t, srv, text)
		return n == want
	})
}

func TestSeriesEndsWithItsSubscriptionConsumerOrAccount(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const others = "accounts { SYS {} }, system_account: SYS"
		base := monitored + storeConfig(t.TempDir())
		srv := startWithMetrics(t, base+flowsAccounts)
		nc := connectWithName(t, srv, "a", "page")
		s := declareStream(t, nc, jetstream.StreamConfig{Name: "S", Subjects: []string{"chat.*"}})
		sub := harness.Subscribe(t, nc, "chat.alice")
		send(t, nc, "chat.alice", 1)
		testutil.Must(testutil.Must(s.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "bob"})).Next())
		time.Sleep(time.Hour)
		expectSeries(t, srv, "alice", 1)
		expectSeries(t, srv, "bob", 1)

		if err := sub.Unsubscribe(); err != nil {
			t.Fatal(err)
		}
		expectSeries(t, srv, "alice", 0)
		if err := s.DeleteConsumer(t.Context(), "bob"); err != nil {
			t.Fatal(err)
		}
		expectSeries(t, srv, "bob", 0)
		expectSeries(t, srv, `client="page"`, 1)
		srv.Reload(t, base+others)
		expectSeries(t, srv, `account="A"`, 0)
	})
}

func TestPastFlowsLeaveRoomForPresentOnes(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const numPast = 1500
		srv := startWithMetrics(t, monitored)
		app := connectWithName(t, srv, "", "app")
		for i := range numPast {
			nc := connectWithName(t, srv, "", fmt.Sprint("page-", i%10))
			harness.Subscribe(t, nc, "chat."+tenant(i))
			send(t, nc, "chat."+tenant(i), 1)
			nc.Close()
			time.Sleep(10 * time.Second)
		}
		subscribeAndWait(t, connectWithName(t, srv, "", "billing"), "orders")
		send(t, app, "orders", 1)
		time.Sleep(flows.Step)
		if _, sum := scrapeMessages(t, srv, `role="receive"`); sum != numPast+1 {
			t.Errorf("the first scrape has %d received messages", sum)
		}
		expectSeries(t, srv, `client="billing"`, 1)
		expectSeries(t, srv, "chat.", 0)
	})
}

// The only sample of the job's subscription is 0, so its messages have to count elsewhere.
func TestFlowThatEndsAfterOneScrapeIsNotLost(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const received = `role="receive"`
		srv := startWithMetrics(t, monitored)
		scrapeMessages(t, srv, received)
		job := connectWithName(t, srv, "", "job")
		harness.Subscribe(t, job, "work")
		send(t, job, "work", 7)
		time.Sleep(flows.Step)
		if n, sum := scrapeMessages(t, srv, received); n != 1 || sum != 0 {
			t.Errorf("%d series begin with %d messages", n, sum)
		}
		job.Close()
		time.Sleep(flows.Step)
		scrapeMessages(t, srv, received)
		if _, sum := scrapeMessages(t, srv, received); sum != 7 {
			t.Errorf("%d messages were received", sum)
		}
	})
}

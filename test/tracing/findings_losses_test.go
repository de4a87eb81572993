package tracing_test

// This file tests the findings about lost work, with many consumers and in earlier periods. [I-57]

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// declareSmallStream creates a stream that keeps 10 messages, with a durable consumer for each filter.
func declareSmallStream(t *testing.T, nc *nats.Conn, name string, filters ...string) {
	js := testutil.Must(jetstream.New(nc))
	s := testutil.Must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{name + ".*"}, MaxMsgs: 10}))
	for i, filter := range filters {
		testutil.Must(s.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: fmt.Sprint("c", i), FilterSubject: filter}))
	}
}

func storeMessages(t *testing.T, nc *nats.Conn, subject string, n int) {
	js := testutil.Must(jetstream.New(nc))
	for range n {
		testutil.Must(js.Publish(t.Context(), subject, nil))
	}
}

func TestLimitIsOneFindingForAllConsumers(t *testing.T) {
	for _, numConsumers := range []int{2, 100, 300, 700} {
		harness.Simulate(t, func(t *testing.T) {
			nc := connectWithName(t, harness.StartEmbedded(t, storeConfig(t.TempDir())+flowsAccounts), "a", "shop")
			var filters []string
			for i := range numConsumers {
				filters = append(filters, fmt.Sprint("S.", i%2))
			}
			declareSmallStream(t, nc, "S", filters...)
			storeMessages(t, nc, "S.0", 30)
			storeMessages(t, nc, "S.unwanted", 7)
			storeMessages(t, nc, "S.1", 30)
			time.Sleep(flows.Step)
			expectOpenFindings(t, nc, fmt.Sprintf("with %d consumers", numConsumers),
				`A removed: The limit max_msgs of S has removed 50 messages that some of its consumers had not had\.`)
		})
	}
}

func TestLossesOfManyStreamsAddUp(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		nc := connectWithName(t, harness.StartEmbedded(t, storeConfig(t.TempDir())+flowsAccounts), "a", "shop")
		for i := range 40 {
			declareSmallStream(t, nc, fmt.Sprint("S", i), "")
		}
		for range 3 {
			for i := range 40 {
				storeMessages(t, nc, fmt.Sprintf("S%d.x", i), 5)
			}
			time.Sleep(time.Second)
		}
		expectOpenFindings(t, nc, "with 40 streams", strings.Repeat(`A removed: The limit max_msgs of S\d+ has removed 5 messages .*\n`, 32)+
			`A removed: The limits of other streams have removed 40 messages that a consumer had not had\.`)
	})
}

func TestLossesBelongToTheirPeriod(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		config := storeConfig(t.TempDir()) + onDisk + flowsAccounts
		srv := harness.StartEmbedded(t, config)
		nc := connectWithName(t, srv, "a", "shop")
		began := time.Now()
		expect := func(from, to time.Duration, want string) {
			t.Helper()
			got := describeFindings(askFlows(t, nc, flows.Query{Findings: true, Since: began.Add(from), Until: began.Add(to)}).Findings)
			if !regexp.MustCompile("^" + want + "$").MatchString(got) {
				t.Errorf("from %v to %v, the findings are %q, want %q", from, to, got, want)
			}
		}
		declareSmallStream(t, nc, "S", "", "")
		for range 2 {
			storeMessages(t, nc, "S.x", 15)
			time.Sleep(10 * time.Minute)
		}
		const cause = `A removed: The limit max_msgs of S has removed 20 messages .*`
		expectOpenFindings(t, nc, "ten minutes later", cause)
		expect(0, 20*time.Minute, cause)
		expect(2*time.Minute, 8*time.Minute, "")
		expect(15*time.Minute, 20*time.Minute, "")
		if r := askFlows(t, nc, flows.Query{Findings: true, Since: began.Add(15 * time.Minute)}); len(r.Findings) != 1 {
			t.Errorf("a period without an end lacks the finding that is open: %+v", r.Findings)
		}

		srv.Stop(t)
		nc = connectWithName(t, harness.StartEmbedded(t, config), "a", "shop")
		expect(0, 20*time.Minute, `A removed: S > c0 has lost at least 20 messages to max_deliver or a limit of its stream; likewise 1 other consumer\.`)
		expect(2*time.Minute, 8*time.Minute, "")

		storeMessages(t, nc, "S.x", 1)
		time.Sleep(flows.Step)
		expect(0, time.Hour, `A removed: S > c0 has lost at least 21 messages .* That includes: The limit max_msgs of S has removed 1 message .*`)
	})
}

func TestListThatIsCutSaysSo(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		nc := connectWithName(t, harness.StartEmbedded(t, storeConfig(t.TempDir())+flowsAccounts), "a", "shop")
		declareSmallStream(t, nc, "S")
		js := testutil.Must(jetstream.New(nc))
		for i := range 120 {
			config := jetstream.ConsumerConfig{Durable: fmt.Sprint("c", i), Metadata: map[string]string{"midge.stuck_after": "10s"}}
			testutil.Must(js.CreateConsumer(t.Context(), "S", config))
		}
		storeMessages(t, nc, "S.x", 1)
		time.Sleep(time.Minute)
		expectOpenFindings(t, nc, "with 120 stuck consumers", `(A stuck: .*\n){99}A stuck: .* More findings of this kind are not listed\.`)
	})
}

func TestNothingIsLostBeforeTheStartTime(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		nc := connectWithName(t, harness.StartEmbedded(t, storeConfig(t.TempDir())+flowsAccounts), "a", "shop")
		declareSmallStream(t, nc, "S")
		config := jetstream.ConsumerConfig{Durable: "c", DeliverPolicy: jetstream.DeliverByStartTimePolicy, OptStartTime: new(time.Now().Add(time.Hour))}
		testutil.Must(testutil.Must(jetstream.New(nc)).CreateConsumer(t.Context(), "S", config))
		storeMessages(t, nc, "S.x", 30)
		time.Sleep(flows.Step)
		expectOpenFindings(t, nc, "before its start", "")
	})
}

package sandbox_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/sandbox"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// addJob creates the stream S with one message, and its consumer C.
func (c *cluster) addJob(config string) {
	nc := c.connect(0, "app")
	testutil.Must(c.addStream(nc, nats.StreamConfig{}).Publish("s.job", nil, nats.RetryAttempts(100)))
	callAPI(c.t, nc, "CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"%s}}`, config)
}

// work starts a client named "worker" on the last server, which pulls batches from C and passes the nth delivery to
// handle. It returns the number of deliveries, once that is 1.
func (c *cluster) work(batch int32, handle func(n int32, m *nats.Msg)) *atomic.Int32 {
	nc, deliveries := c.connect(len(c.servers)-1, "worker"), new(atomic.Int32)
	pull := func() { nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", "jobs", fmt.Append(nil, batch)) }
	testutil.Must(nc.Subscribe("jobs", func(m *nats.Msg) {
		if m.Reply == "" { // the consumer has no leader yet
			pull()
			return
		}
		n := deliveries.Add(1)
		handle(n, m)
		if n%batch == 0 {
			nc.Request("service.bookkeeping", nil, timeout)
			pull()
		}
	}))
	pull()
	harness.WaitUntil(c.t, "the first delivery arrives", func() bool { return deliveries.Load() == 1 })
	return deliveries
}

func expectContains(t *testing.T, got any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), part) {
			t.Fatalf("%q is missing from: %v", part, got)
		}
	}
}

// [B-4]
func TestAdvanceWaitsForWorker(t *testing.T) {
	for name, test := range map[string]struct {
		servers int
		batch   int32
		config  string
	}{
		"one pull": {1, 500, ""}, "a pull for each job": {1, 1, ""}, "ack wait beyond the advance": {1, 500, `,"ack_wait":36000000000000`},
		"replicated": {3, 500, ""}, "replicated, a pull for each job": {3, 1, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t, test.servers)
			c.SetResponseTimeout(timeout)
			c.addJob(test.config)
			// The worker calls slow services, during every fourth job and before each pull.
			c.inject(sandbox.Fault{Subject: "service.job", Action: sandbox.Delay, Delay: 80 * time.Millisecond})
			c.inject(sandbox.Fault{Subject: "service.bookkeeping", Action: sandbox.Delay, Delay: 5 * time.Millisecond})
			caller := c.connect(0, "caller")
			deliveries := c.work(test.batch, func(n int32, m *nats.Msg) {
				if n%4 == 1 {
					caller.Request("service.job", nil, timeout)
				}
				m.NakWithDelay(5 * time.Minute)
			})
			warnings, err := c.Clock.AdvanceWithWarnings(t.Context(), 151*time.Minute)
			check(t, err)
			expect(t, "deliveries", deliveries.Load(), 31)
			expect(t, "warnings", strings.Join(warnings, "; "), "")
		})
	}
}

func TestAdvanceNamesWorkerThatStops(t *testing.T) {
	c := startCluster(t, 1)
	c.SetResponseTimeout(400 * time.Millisecond)
	c.addJob("")
	subscribe(t, c.connect(0, "observer"), "jobs") // a second receiver of each delivery
	c.work(500, func(n int32, m *nats.Msg) {
		if n < 4 {
			m.NakWithDelay(time.Minute)
		}
	})
	err := c.Clock.Advance(t.Context(), time.Hour)
	expect(t, "the worker is too slow", errors.Is(err, sandbox.ErrSlowWorker), true)
	expectContains(t, err, `client "worker" on n0`, `consumer "C" of stream "S"`, "stopped after")
	c.advance(time.Hour) // a test that expects the silence goes on
}

func TestAdvanceFailsAfterLateResponse(t *testing.T) {
	c := startCluster(t, 1)
	c.SetResponseTimeout(400 * time.Millisecond)
	c.addJob("")
	subscribe(t, c.connect(0, "observer"), "jobs") // a second receiver of each delivery
	var first *nats.Msg
	c.work(500, func(n int32, m *nats.Msg) {
		if n == 1 {
			first = m
		} else {
			first.InProgress()
		}
	})
	expectContains(t, c.Clock.Advance(t.Context(), time.Hour), `client "worker" on n0 responded to message 1`)
}

func TestAdvanceWarnsOfSilentClient(t *testing.T) {
	c := startCluster(t, 1)
	c.SetResponseTimeout(50 * time.Millisecond)
	c.addJob(`,"ack_wait":600000000000`)
	deliveries := c.work(500, func(int32, *nats.Msg) {})
	warnings, err := c.Clock.AdvanceWithWarnings(t.Context(), 24*time.Hour+time.Minute)
	check(t, err)
	expectContains(t, warnings, `without a response from client "worker" on n0`)
	harness.WaitUntil(t, "each ack wait has led to a delivery", func() bool { return deliveries.Load() == 145 })
}

// An advance that waited for any of these clients would run into its own limit.
func TestAdvanceSkipsClientsThatCannotRespond(t *testing.T) {
	for name, disturb := range map[string]func(*cluster){
		"stalled":      func(c *cluster) { c.StallClients("", "worker") },
		"disconnected": func(c *cluster) { c.DisconnectClients("", "worker") },
	} {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t, 1)
			c.SetResponseTimeout(time.Hour)
			c.addJob("")
			c.work(500, func(int32, *nats.Msg) {})
			disturb(c)
			c.advance(time.Hour)
		})
	}
}

func TestLostDeliveryAndLostAckAreRedelivered(t *testing.T) {
	c := startCluster(t, 3)
	c.SetResponseTimeout(time.Hour)
	c.addJob("")
	var count atomic.Uint64
	deliveries := c.work(500, func(n int32, m *nats.Msg) {
		if n == 1 {
			c.inject(sandbox.Fault{Subject: "$JS.ACK.>", Action: sandbox.Drop, Count: 1})
			c.inject(sandbox.Fault{Subject: "s.job", Action: sandbox.DropDelivery, Client: "worker", Count: 2})
		}
		count.Store(testutil.Must(m.Metadata()).NumDelivered)
		m.Ack()
	})
	c.advance(time.Hour)
	expect(t, "deliveries that arrived", deliveries.Load(), 2)
	expect(t, "delivery count", count.Load(), 4)
}

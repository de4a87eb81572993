package sandbox_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/sandbox"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

func (c *cluster) advance(d time.Duration) {
	c.t.Helper()
	check(c.t, c.Clock.Advance(c.t.Context(), d))
}

// callAPI sends a request to the JetStream API until it succeeds.
func callAPI(t *testing.T, nc *nats.Conn, subject, format string, args ...any) {
	t.Helper()
	harness.WaitUntil(t, subject+" succeeds", func() bool {
		m, err := nc.Request("$JS.API."+subject, fmt.Appendf(nil, format, args...), timeout)
		return err == nil && !strings.Contains(string(m.Data), `"error"`)
	})
}

// addSchedule creates a stream with a schedule, whose messages are republished to "fired" with the stream's name as
// their payload.
func (c *cluster) addSchedule(nc *nats.Conn, stream, pattern string) {
	callAPI(c.t, nc, "STREAM.CREATE."+stream,
		`{"name":"%s","subjects":["%[1]s.*"],"allow_msg_schedules":true,"republish":{"src":"%[1]s.out","dest":"fired"},"num_replicas":%d}`,
		stream, len(c.servers))
	m := &nats.Msg{
		Subject: stream + ".schedule", Data: []byte(stream), Header: nats.Header{"Nats-Schedule": {pattern}, "Nats-Schedule-Target": {stream + ".out"}},
	}
	testutil.Must(testutil.Must(nc.JetStream(nats.MaxWait(timeout))).PublishMsg(m, nats.RetryAttempts(100)))
}

func TestAdvanceFiresSchedulesInOrder(t *testing.T) {
	c := startCluster(t, 1)
	nc := c.connect(0, "app")
	js, fired := testutil.Must(nc.JetStream(nats.MaxWait(timeout))), subscribe(t, nc, "fired")
	c.addSchedule(nc, "a", "@every 10m")
	c.addSchedule(nc, "b", "@every 27m")
	c.addSchedule(nc, "c", "@at "+c.Clock.Now().Add(35*time.Minute).Format(time.RFC3339))
	c.advance(61 * time.Minute)
	state := testutil.Must(js.StreamInfo("a")).State
	expect(t, "schedule and its messages", state.Msgs, 7)
	expect(t, "time of the last message", state.LastTime.Sub(state.FirstTime).Round(time.Minute), time.Hour)
	expect(t, "order", receive(t, fired, 9), "aabacaaba")
}

func TestAdvanceOverLeaderChangeAndRestart(t *testing.T) {
	c := startCluster(t, 3)
	c.addSchedule(c.connect(0, "app"), "a", "@every 10m")
	for round := range uint64(2) {
		c.advance(61 * time.Minute)
		leader := -1
		harness.WaitUntil(t, "the stream has a leader", func() bool {
			leader = slices.IndexFunc(c.servers, func(s *server.Server) bool { return s.JetStreamIsStreamLeader("A", "a") })
			return leader >= 0
		})
		c.servers[leader].Shutdown()
		c.advance(time.Hour)
		js := testutil.Must(c.connect((leader+1)%3, "app").JetStream(nats.MaxWait(timeout)))
		expect(t, "messages", testutil.Must(js.StreamInfo("a")).State.Msgs, 13+12*round)
		c.start(leader)
		harness.WaitUntil(t, "the server has caught up", func() bool { return c.servers[leader].JetStreamIsStreamCurrent("A", "a") })
	}
}

func TestAdvanceExpiresOnAllReplicas(t *testing.T) {
	c := startCluster(t, 3)
	nc := c.connect(0, "app")
	js := c.addStream(nc, nats.StreamConfig{MaxAge: 3 * time.Hour, Duplicates: time.Hour, AllowMsgTTL: true})
	testutil.Must(js.Publish("s.ttl", nil, nats.MsgTTL(time.Hour), nats.MsgId("id"), nats.RetryAttempts(100)))
	c.advance(50 * time.Minute)
	expect(t, "duplicate within the window", testutil.Must(js.Publish("s.a", nil, nats.MsgId("id"))).Duplicate, true)
	expect(t, "messages within the TTL", testutil.Must(js.StreamInfo("S")).State.Msgs, 1)
	c.advance(10 * time.Minute)
	expect(t, "messages after the TTL", testutil.Must(js.StreamInfo("S")).State.Msgs, 0)
	publish(t, nc, "s.a", strings.Repeat("x", 3000))
	expect(t, "sequence after the window", testutil.Must(js.Publish("s.a", nil, nats.MsgId("id"))).Sequence, 3002)
	began := time.Now()
	c.advance(3 * time.Hour)
	gaveUp := time.Since(began) >= sandbox.MaxFollowerWait // possible on an overloaded machine
	for _, s := range c.servers {
		harness.WaitUntil(t, "the follower catches up", func() bool { return !gaveUp || testutil.Must(s.Jsz(nil)).Messages == 0 })
		expect(t, "messages on "+s.Name(), testutil.Must(s.Jsz(nil)).Messages, 0)
	}
}

func TestAdvanceEndsPauseAndBackoff(t *testing.T) {
	c := startCluster(t, 1)
	nc := c.connect(0, "app")
	js, sub := c.addStream(nc, nats.StreamConfig{}), subscribe(t, nc, "out")
	c.advance(24 * time.Hour)
	callAPI(t, nc, "CONSUMER.CREATE.S.C",
		`{"stream_name":"S","config":{"durable_name":"C","deliver_subject":"out","ack_policy":"explicit","backoff":[%d,%d],"max_deliver":5,"pause_until":%q}}`,
		time.Hour, 2*time.Hour, c.Clock.Now().Add(time.Hour).Format(time.RFC3339))
	testutil.Must(js.Publish("s.a", nil))
	for _, step := range []struct {
		advance    time.Duration
		deliveries int
	}{{30 * time.Minute, 0}, {time.Hour, 1}, {time.Hour, 2}, {time.Hour, 2}, {time.Hour, 3}, {100 * time.Hour, 5}} {
		c.advance(step.advance)
		check(t, nc.FlushTimeout(timeout))
		n, _, err := sub.Pending()
		check(t, err)
		expect(t, fmt.Sprint("deliveries at ", c.Clock.Offset()), n, step.deliveries)
	}
}

func TestPullsAndInactivityKeepRealTime(t *testing.T) {
	c := startCluster(t, 1)
	nc := c.connect(0, "app")
	js, inbox := c.addStream(nc, nats.StreamConfig{}), subscribe(t, nc, "inbox")
	for _, name := range []string{"waiting", "idle"} {
		testutil.Must(js.AddConsumer("S", &nats.ConsumerConfig{Name: name, AckPolicy: nats.AckExplicitPolicy, InactiveThreshold: time.Hour}))
	}
	check(t, nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.waiting",
		"inbox", fmt.Appendf(nil, `{"batch":1,"expires":%d,"idle_heartbeat":%d}`, time.Hour, 10*time.Minute)))
	expect(t, "waiting pulls", testutil.Must(js.ConsumerInfo("S", "waiting")).NumWaiting, 1)
	c.advance(1000 * time.Hour)
	short := testutil.Must(nc.Request("$JS.API.CONSUMER.MSG.NEXT.S.idle", []byte(`{"batch":1,"expires":1000000}`), timeout))
	expect(t, "status of a short pull", short.Header.Get("Status"), "408")
	testutil.Must(js.Publish("s.a", []byte("1")))
	expect(t, "first response to the waiting pull", receive(t, inbox, 1), "1")
}

func TestClockKeepsRunningAfterRestart(t *testing.T) {
	c := startCluster(t, 1)
	testutil.Must(c.addStream(c.connect(0, "app"), nats.StreamConfig{MaxAge: time.Hour}).Publish("s.a", nil))
	c.servers[0].Shutdown()
	c.advance(time.Hour - 200*time.Millisecond)
	c.start(0)
	harness.WaitUntil(t, "the message expires", func() bool {
		info := testutil.Must(c.servers[0].Jsz(nil))
		return info.Streams == 1 && info.Messages == 0
	})
}

func TestAdvanceLimits(t *testing.T) {
	c := startCluster(t, 1)
	const year = 365 * 24 * time.Hour
	c.advance(99 * year)
	for _, d := range []time.Duration{-1, 2 * year, 1<<63 - 1} {
		expect(t, fmt.Sprint("refusal of ", d), errors.Is(c.Clock.Advance(t.Context(), d), sandbox.ErrInvalidAdvance), true)
	}
	expect(t, "offset", c.Clock.Offset(), 99*year)
	c.Reset()
	expect(t, "offset after a reset", c.Clock.Offset(), 0)
	c.Clock.SetMaxSteps(100)
	c.addSchedule(c.connect(0, "app"), "a", "@every 1s")
	if err := c.Clock.Advance(t.Context(), year); !errors.Is(err, sandbox.ErrInvalidAdvance) || !strings.Contains(err.Error(), "stopped after") {
		t.Errorf("a year of seconds: %v", err)
	}
}

// An advance runs a timer at the very moment of its deadline, so a deadline that is a little early would show.
func TestAdvanceFiresCronScheduleOncePerTime(t *testing.T) {
	c := startCluster(t, 1)
	nc := c.connect(0, "app")
	js := testutil.Must(nc.JetStream(nats.MaxWait(timeout)))
	c.addSchedule(nc, "a", "@hourly")
	c.advance(200 * time.Hour)
	hour := testutil.Must(js.GetMsg("a", 1)).Time.Truncate(time.Hour)
	for i := range uint64(199) {
		hour = hour.Add(time.Hour)
		if at := testutil.Must(js.GetMsg("a", i+2)).Time; !at.Truncate(time.Hour).Equal(hour) {
			t.Fatalf("the message for %v has the time %v", hour, at)
		}
	}
}

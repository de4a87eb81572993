package server_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// When Flush returns the server has processed everything before it.
func TestFlushIsABarrier(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	sender, receiver := harness.Connect(t, srv), harness.Connect(t, srv)
	sub := harness.Subscribe(t, receiver, "f")
	total := 0
	for round := range 50 {
		for range round {
			if err := sender.Publish("f", nil); err != nil {
				t.Fatal(err)
			}
		}
		harness.Flush(t, sender)
		harness.Flush(t, receiver)
		total += round
		if pendingMessages(t, sub) != total {
			t.Fatalf("%d messages are here, want %d", pendingMessages(t, sub), total)
		}
	}
}

// A client measures its round trip, and so does the server.
func TestRTT(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, `ping_interval: "50ms", ping_max: 1000`)
	nc := harness.Connect(t, srv)
	if rtt, err := nc.RTT(); err != nil || rtt <= 0 {
		t.Errorf("rtt %v (%v)", rtt, err)
	}
	harness.WaitUntil(t, "the server has measured", func() bool {
		list := harness.Connz(t, srv, "")
		if len(list) != 1 || list[0].RTT == "" {
			return false
		}
		rtt, err := time.ParseDuration(list[0].RTT)
		return err == nil && rtt > 0
	})
}

// A client that knows max_payload respects it, and one that exceeds it is closed. [P-9]
func TestMaxPayload(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, `max_payload: 100`)
	nc := harness.Connect(t, srv)
	sub := harness.Subscribe(t, nc, "p")
	if err := nc.Publish("p", make([]byte, 101)); !errors.Is(err, nats.ErrMaxPayload) {
		t.Errorf("publish: %v, want %v", err, nats.ErrMaxPayload)
	}
	exact := strings.Repeat("x", 100)
	harness.Publish(t, nc, "p", exact)
	harness.Expect(t, sub, "p", exact)

	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"verbose":false,"name":"greedy"}|PUB p 101|`)
	w.ExpectLines(t, "-ERR 'Maximum Payload Violation'")
	if rest := w.ReadUntilClosed(t); len(rest) != 0 {
		t.Errorf("then %q", rest)
	}
	if reason := harness.AwaitCloseReason(t, srv, "greedy", 0); reason != "Maximum Message Payload Exceeded" {
		t.Errorf("reason %q", reason)
	}
	harness.ExpectNothing(t, nc, sub)
}

// The server keeps sending PINGs to quiet clients. The deadline for a PONG is tested on fake time, in package core.
func TestPingPong(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, `ping_interval: "100ms", ping_max: 1000`)
	nc := harness.Connect(t, srv, nats.NoReconnect())
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"verbose":false}|`)
	for range 10 {
		w.ExpectLines(t, "PING")
		w.Send(t, "PONG|")
	}
	harness.Flush(t, nc)
}

// A client that does not respond to PINGs is closed as a stale connection. [P-23]
func TestStaleConnection(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, `ping_interval: "50ms", ping_max: 2`)
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"verbose":false}|`)
	w.ExpectLines(t, "PING", "PING", "-ERR 'Stale Connection'")
	w.Drain(t)
	if reason := harness.AwaitCloseReason(t, srv, "", w.Info.ClientID); reason != "Stale Connection" {
		t.Errorf("reason %q", reason)
	}
}

// A server responds to the client's own pings, however often they come.
func TestClientPings(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	nc := harness.Connect(t, srv, nats.PingInterval(time.Millisecond), nats.MaxPingsOutstanding(1000), nats.NoReconnect())
	for range 200 {
		harness.Flush(t, nc)
	}
	if err := nc.LastError(); err != nil || !nc.IsConnected() {
		t.Errorf("connected %v, error %v", nc.IsConnected(), err)
	}
}

// A client that stops reading is closed, without an -ERR, when too much is pending for it. Others are unaffected.
// [P-24]
func TestSlowConsumer(t *testing.T) {
	const config = `max_pending: 1MB, max_payload: 64KB, write_deadline: "10s"`
	t.Parallel()
	srv := harness.Start(t, config)
	slow := harness.OpenWire(t, srv)
	slow.Send(t, `CONNECT {"verbose":false,"name":"slow"}|SUB flood 1|PING|`)
	slow.ExpectLines(t, "PONG")
	reader, sender := harness.Connect(t, srv), harness.Connect(t, srv)
	sub := harness.Subscribe(t, reader, "flood")
	if err := sub.SetPendingLimits(-1, -1); err != nil {
		t.Fatal(err)
	}
	payload := bytes.Repeat([]byte("x"), 32<<10)
	const burst = 16 // half of max_pending, so the other reader is safe however late it reads
	harness.WaitUntil(t, "the slow reader is closed", func() bool {
		for range burst {
			if err := sender.Publish("flood", payload); err != nil {
				t.Fatal(err)
			}
		}
		for range burst {
			if m := harness.Next(t, sub); len(m.Data) != len(payload) {
				t.Fatalf("a message of the other reader has %d bytes", len(m.Data))
			}
		}
		return len(harness.Connz(t, srv, "state=open")) == 2
	})
	if reason := harness.AwaitCloseReason(t, srv, "slow", 0); reason != "Slow Consumer (Pending Bytes)" {
		t.Errorf("reason %q", reason)
	}
	var varz struct {
		Slow int `json:"slow_consumers"`
	}
	harness.GetJSON(t, srv, "/varz", &varz)
	if varz.Slow == 0 {
		t.Error("/varz counts no slow consumer")
	}
}

// A subscription whose callback is too slow loses messages in the client library and says so; the connection stays.
func TestSlowCallback(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	errs := make(chan error, 10)
	nc := harness.Connect(t, srv, nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { errs <- err }))
	hold := make(chan struct{})
	sub, err := nc.Subscribe("s", func(*nats.Msg) { <-hold })
	if err != nil {
		t.Fatal(err)
	}
	if err := sub.SetPendingLimits(5, -1); err != nil {
		t.Fatal(err)
	}
	for range 20 {
		harness.Publish(t, nc, "s", "x")
	}
	if err := harness.Receive(t, "the client reports a slow consumer", errs); !errors.Is(err, nats.ErrSlowConsumer) {
		t.Errorf("error %v, want %v", err, nats.ErrSlowConsumer)
	}
	close(hold)
	harness.Flush(t, nc)
}

// Two thousand clients each have an inbox, and all receive their messages.
func TestTwoThousandConnections(t *testing.T) {
	const n = 2000
	t.Parallel()
	srv := harness.Start(t, "")
	harness.SkipIfFileLimitBelow(t, 2*n+500)
	options := []nats.Option{nats.PingInterval(time.Hour), nats.SyncQueueLen(8), nats.WriteBufferSize(512)}
	subs := make([]*nats.Subscription, n)
	conns := make([]*nats.Conn, n)
	harness.Parallel(t, n, 16, func(i int) error {
		nc, err := harness.Dial(srv, options...)
		if err != nil {
			return err
		}
		conns[i] = nc
		subs[i], err = nc.SubscribeSync("all")
		if err != nil {
			return err
		}
		_, err = nc.SubscribeSync(fmt.Sprint("one.", i))
		if err != nil {
			return err
		}
		return nc.Flush()
	})
	t.Cleanup(func() {
		for _, nc := range conns {
			if nc != nil {
				nc.Close()
			}
		}
	})
	var varz struct {
		Connections   int `json:"connections"`
		Subscriptions int `json:"subscriptions"`
	}
	harness.GetJSON(t, srv, "/varz", &varz)
	if varz.Connections != n || varz.Subscriptions < 2*n {
		t.Errorf("/varz shows %d connections and %d subscriptions", varz.Connections, varz.Subscriptions)
	}
	if err := conns[0].Publish("all", []byte("hello")); err != nil {
		t.Fatal(err)
	}
	for i, sub := range subs {
		if m, err := sub.NextMsg(responseTimeout); err != nil || string(m.Data) != "hello" {
			t.Fatalf("client %d: %v (%v)", i, m, err)
		}
	}
	for _, nc := range conns {
		nc.Close()
	}
	harness.WaitUntil(t, "all are gone", func() bool {
		harness.GetJSON(t, srv, "/varz", &varz)
		return varz.Connections == 0
	})
}

package tracer

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

// inBubble runs check in a synctest bubble, with a tracer for the request and a subscription to the request's subject.
func inBubble(t *testing.T, r Request, check func(*testing.T, *Tracer, *nats.Subscription)) {
	test.Synctest(t, func(t *testing.T) {
		srv, err := server.NewServer(&server.Options{DontListen: true, NoLog: true, NoSigs: true})
		if err != nil {
			t.Fatal(err)
		}
		srv.Start()
		defer srv.Shutdown()
		nc, err := nats.Connect("", nats.InProcessServer(srv))
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		sub, err := nc.SubscribeSync(r.Subject)
		if err != nil {
			t.Fatal(err)
		}
		tr, err := New(nc, r, nil)
		if err != nil {
			t.Fatal(err)
		}
		check(t, tr, sub)
	})
}

func expectDelivered(t *testing.T, sub *nats.Subscription, want int) {
	t.Helper()
	synctest.Wait()
	if got, _, err := sub.Pending(); err != nil || got != want {
		t.Errorf("%d messages were delivered, want %d; error %v", got, want, err)
	}
}

// Probes reach no subscriber: only the message itself does, and only with Deliver.
func TestTraceDeliversAtMostOnce(t *testing.T) {
	for deliver, want := range map[bool]int{false: 0, true: 1} {
		inBubble(t, Request{Subject: "foo", Deliver: deliver}, func(t *testing.T, tr *Tracer, sub *nats.Subscription) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			m, err := tr.Trace(ctx)
			if err != nil || !m.Collector.Complete() || len(m.Raw) != 1 {
				t.Fatalf("deliver %v: got %+v, %v, want one complete trace", deliver, m, err)
			}
			expectDelivered(t, sub, want)
		})
	}
}

// If the connected server sends no trace, as with the view none, the probe is not repeated. [D-10]
func TestSilentServerGetsOneProbe(t *testing.T) {
	for deliver, want := range map[bool]uint64{false: 1, true: 2} {
		inBubble(t, Request{Subject: "foo", Deliver: deliver}, func(t *testing.T, tr *Tracer, _ *nats.Subscription) {
			tr.traces = nil // no trace arrives
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if _, err := tr.Trace(ctx); err == nil || tr.Conn().Stats().OutMsgs != want {
				t.Errorf("deliver %v: %d messages were sent, want %d; error %v", deliver, tr.Conn().Stats().OutMsgs, want, err)
			}
		})
	}
}

// A hub with the view none looks like one that does not know the inbox yet. So probes go on, but ever more rarely.
// [D-10]
func TestProbesBackOffWhileHubIsSilent(t *testing.T) {
	const (
		leafTrace = `{"events":[{"type":"in","kind":0},{"type":"eg","kind":4,"hop":"1"}]}`
		hubTrace  = `{"request":{"header":{"Nats-Trace-Hop":["1"]}},"events":[{"type":"in","kind":4}]}`
		timeout   = 5 * time.Second
	)
	for silence, want := range map[time.Duration]int{0: 1, time.Second: 6, timeout: 7} {
		inBubble(t, Request{Subject: "foo"}, func(t *testing.T, tr *Tracer, _ *nats.Subscription) {
			start, traces := time.Now(), make(chan *nats.Msg, 2)
			tr.traces = traces // replaces the traces of the real server
			if _, err := tr.Conn().Subscribe(tr.inbox+".*", func(m *nats.Msg) {
				traces <- &nats.Msg{Subject: m.Subject, Data: []byte(leafTrace)}
				if time.Since(start) >= silence {
					traces <- &nats.Msg{Subject: m.Subject, Data: []byte(hubTrace)}
				}
			}); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			m, err := tr.Trace(ctx)
			if err != nil || len(tr.sent) != want || m.Collector.Complete() != (silence < timeout) {
				t.Errorf("silent for %v: %d probes, want %d; result %+v, %v", silence, len(tr.sent), want, m, err)
			}
		})
	}
}

func TestRepeatTracesEachMessage(t *testing.T) {
	inBubble(t, Request{Subject: "foo"}, func(t *testing.T, tr *Tracer, sub *nats.Subscription) {
		list, err := tr.TraceRepeatedly(3, time.Second, time.Minute)
		if err != nil || len(list) != 3 {
			t.Fatalf("got %d messages, %v, want 3", len(list), err)
		}
		for i, m := range list {
			if !m.Collector.Complete() {
				t.Errorf("the trace of message %d is incomplete", i)
			}
		}
		expectDelivered(t, sub, 0)
	})
}

// Anyone may publish to the trace destination: FollowStreamEvents keeps the stream events and ignores the rest.
func TestFollowCollectsStreamEvents(t *testing.T) {
	inBubble(t, Request{Subject: "foo", Deliver: true}, func(t *testing.T, tr *Tracer, _ *nats.Subscription) {
		m, err := tr.Trace(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, body := range []string{"junk", `{}`, `{"js":{"type":"expire","stream":"S","seq":7}}`} {
			if err := tr.Conn().Publish(m.dest, []byte(body)); err != nil {
				t.Fatal(err)
			}
		}
		if err := tr.FollowStreamEvents(time.Minute, time.Minute, func() bool { return false }); err != nil {
			t.Fatal(err)
		}
		if len(m.Events) != 1 || m.Events[0].Seq != 7 {
			t.Errorf("got events %+v, want that of message 7", m.Events)
		}
	})
}

func TestLostConnectionIsNotPermissionError(t *testing.T) {
	lost, errs := errors.New("connection lost: EOF"), make(chan error, 1)
	errs <- lost
	tr := &Tracer{asyncErrors: errs}
	if err := tr.receiveUntil(t.Context(), time.Minute, func() bool { return false }); err == nil || err.Error() != lost.Error() {
		t.Errorf("got %v, want %v", err, lost)
	}
}

package server_test

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

// usePooledTimers makes the three kinds of calls for which nats.go takes a timer from its pool. The last one times out.
func usePooledTimers(t *testing.T, timeout time.Duration) {
	t.Helper()
	srv := test.RunServer(&server.Options{DontListen: true, JetStream: true, StoreDir: t.TempDir(), NoLog: true})
	defer srv.Shutdown()
	nc, err := nats.Connect("", nats.InProcessServer(srv), nats.Timeout(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	sub, err := nc.SubscribeSync("silent")
	if err != nil {
		t.Fatal(err)
	}
	if err := nc.Flush(); err != nil {
		t.Fatal(err)
	}
	if _, err := nc.Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S"}`), time.Minute); err != nil {
		t.Fatal(err)
	}
	if _, err := sub.NextMsg(timeout); !errors.Is(err, nats.ErrTimeout) {
		t.Fatalf("got %v, want a timeout", err)
	}
}

// Bubbles alternate with tests in real time, sequential and parallel, in one process. [E-8]
func TestBubblesAmongOtherTests(t *testing.T) {
	for range 5 {
		t.Run("parallel", func(t *testing.T) {
			t.Parallel()
			usePooledTimers(t, time.Millisecond)
		})
		usePooledTimers(t, time.Millisecond)
		for range 2 {
			t.Run("bubble", func(t *testing.T) {
				test.Synctest(t, func(t *testing.T) { usePooledTimers(t, time.Hour) })
			})
		}
	}
}

func TestBubbleRefusesParallelTest(t *testing.T) {
	t.Parallel()
	defer func() {
		if recover() == nil {
			t.Error("no panic")
		}
	}()
	test.Synctest(t, func(*testing.T) {})
}

// The clock goes on while the server holds back a publisher, here for a subscriber that does not read.
func TestBubbleWithStalledPublisher(t *testing.T) {
	test.Synctest(t, func(t *testing.T) {
		srv := test.RunServer(&server.Options{DontListen: true, MaxPending: 1 << 20, NoLog: true})
		defer srv.Shutdown()
		subscriber := testutil.Must(srv.InProcessConn())
		defer subscriber.Close()
		testutil.Must(io.WriteString(subscriber, "CONNECT {\"verbose\":false}\r\nSUB a 1\r\n"))
		synctest.Wait()
		nc := testutil.Must(nats.Connect("", nats.InProcessServer(srv)))
		defer nc.Close()
		start := time.Now()
		for range 100 {
			if err := nc.Publish("a", make([]byte, 64<<10)); err != nil {
				t.Fatal(err)
			}
		}
		if err := nc.FlushTimeout(time.Hour); err != nil || time.Since(start) == 0 {
			t.Errorf("after %v: %v; want no error after a delay", time.Since(start), err)
		}
	})
}

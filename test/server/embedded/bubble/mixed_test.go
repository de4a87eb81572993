package bubble_test

import (
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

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

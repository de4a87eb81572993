package security_test

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Silent clients do not slow down others, and are disconnected when their time is over.
// [P-21]
func TestSilence(t *testing.T) {
	const config = `authorization { user: a, password: pw, timeout: 2 }`
	t.Parallel()
	srv := harness.Start(t, config)
	var silent []*harness.Wire
	for range 100 {
		silent = append(silent, harness.OpenWire(t, srv))
	}
	// A client that is not silent is served meanwhile.
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"verbose":false,"user":"a","pass":"pw"}|PING|`)
	w.ExpectLines(t, "PONG")
	for _, s := range silent {
		expectClose(t, srv, s, "Authentication Timeout", "Authentication Timeout")
	}
	w.ExpectAlive(t)
}

// A client that sends one byte at a time is slow, but valid. Each byte is a separate packet; the next response shows
// that all have arrived.
func TestOneByteAtATime(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	others := newWitness(t, srv)
	w := harness.OpenWire(t, srv)
	text := connectLine("drip") + "SUB drip.* q 1\r\nPUB drip.x reply.to 5\r\nh\r\nlo\r\nHPUB drip.h 12 14\r\nNATS/1.0\r\n\r\nhi\r\nUNSUB 1\r\nPING\r\n"
	for i := range len(text) {
		w.SendBytes(t, []byte{text[i]})
	}
	w.ExpectLines(t, "MSG drip.x 1 reply.to 5", "h", "lo", "HMSG drip.h 1 12 14", "NATS/1.0", "", "hi", "PONG")
	others.expectDelivery(t)
}

// One byte of a bad operation at a time is refused as soon as it is bad.
func TestOneBadByteAtATime(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "max_control_line: 64")
	w := harness.OpenWire(t, srv)
	for range 200 {
		w.SendBytes(t, []byte("X"))
	}
	expectCloseOrReset(t, srv, w, "Unknown Protocol Operation", "Protocol Violation")
	w = harness.OpenWire(t, srv)
	for _, b := range []byte("SUB " + strings.Repeat("a", 200)) {
		w.SendBytes(t, []byte{b})
	}
	expectCloseOrReset(t, srv, w, "maximum control line exceeded", "Maximum Control Line Exceeded")
}

// Five thousand connections open and close: some cleanly, some at once, some in the middle of an operation. None is
// leaked. [P-29]
func TestFiveThousandReconnects(t *testing.T) {
	const n = 5000
	t.Parallel()
	srv := harness.StartBinary(t, "")
	others := newWitness(t, srv)
	expectBoundedMemory(t, srv, 128*megabyte, func() {
		harness.Parallel(t, n, 8, func(i int) error {
			nc, err := net.Dial("tcp", srv.Addr())
			if err != nil {
				return err
			}
			defer nc.Close()
			switch i % 4 {
			case 0: // gone at once
			case 1:
				_, err = fmt.Fprintf(nc, "CONNECT {}\r\nSUB witness.> %d\r\nPI", i)
			case 2:
				_, err = fmt.Fprintf(nc, "CONNECT {}\r\nPUB a 10\r\nabc")
			case 3:
				_, err = fmt.Fprintf(nc, "%sPING\r\n", connectLine("polite"))
				if err == nil {
					_, err = nc.Read(make([]byte, 1))
				}
			}
			return err
		})
		// The last ones may still wait to be accepted.
		harness.WaitUntil(t, "all of them have come and gone", func() bool {
			var varz struct {
				Total int64 `json:"total_connections"`
			}
			harness.GetJSON(t, srv, "/varz", &varz)
			return varz.Total >= n && len(harness.Connz(t, srv, "")) == 2
		})
	})
	others.expectDelivery(t)
	for _, c := range harness.Connz(t, srv, "state=closed&limit=20000") {
		// A client that leaves with unread data resets the connection.
		if c.Reason != "Client Closed" && c.Reason != "Read Error" && c.Reason != "Write Error" {
			t.Errorf("connection %d was closed because of %q", c.CID, c.Reason)
			break
		}
	}
}

// A hundred readers stop, others continue reading what the same publisher sends. [P-24]
func TestReadersThatStop(t *testing.T) {
	const config = "max_pending: 512KB\nmax_payload: 64KB"
	t.Parallel()
	srv := harness.StartBinary(t, config)
	const stopped = 20
	others := newWitness(t, srv)
	expectBoundedMemory(t, srv, 64*megabyte, func() {
		var readers []*harness.Wire
		for i := range stopped {
			w := harness.OpenWire(t, srv)
			w.Send(t, connectLine(fmt.Sprint("stopped ", i))+"SUB witness.flood 1|PING|")
			w.ExpectLines(t, "PONG")
			readers = append(readers, w)
		}
		if err := others.sub.SetPendingLimits(-1, -1); err != nil {
			t.Fatal(err)
		}
		payload := make([]byte, 60<<10)
		harness.WaitUntil(t, "those that stopped are gone", func() bool {
			for range 20 {
				if err := others.from.Publish("witness.flood", payload); err != nil {
					t.Fatal(err)
				}
				if m := harness.Next(t, others.sub); len(m.Data) != len(payload) {
					t.Fatalf("the other reader got %d bytes", len(m.Data))
				}
			}
			return len(harness.Connz(t, srv, "")) == 2
		})
		for i, w := range readers {
			if reason := harness.AwaitCloseReason(t, srv, fmt.Sprint("stopped ", i), 0); !strings.HasPrefix(reason, "Slow Consumer (") {
				t.Errorf("reader %d was closed because of %q", i, reason)
			}
			w.Close()
		}
	})
	others.expectDelivery(t)
}

// A publisher that never reads is closed when its own responses pile up.
func TestWriterThatNeverReads(t *testing.T) {
	const config = "max_pending: 256KB\nmax_payload: 64KB\nwrite_deadline: \"1s\""
	t.Parallel()
	srv := harness.Start(t, config)
	others := newWitness(t, srv)
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"verbose":true,"name":"deaf"}|SUB deaf 1|`)
	message := []byte(fmt.Sprintf("PUB deaf %d\r\n%s\r\n", 32<<10, strings.Repeat("x", 32<<10)))
	harness.WaitUntil(t, "the deaf publisher is gone", func() bool {
		for range 10 {
			w.SendBytes(t, message)
		}
		return len(harness.Connz(t, srv, "")) == 2
	})
	if reason := harness.AwaitCloseReason(t, srv, "deaf", 0); !strings.HasPrefix(reason, "Slow Consumer (") {
		t.Errorf("reason %q", reason)
	}
	others.expectDelivery(t)
}

// max_subscriptions limits the subscriptions of one client. They are all removed when the client disconnects. [P-30]
func TestSubscriptionFlood(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "max_subscriptions: 1000")
	others := newWitness(t, srv)
	w := harness.OpenWire(t, srv)
	w.Send(t, connectLine("flood"))
	var b strings.Builder
	for i := range 1005 {
		fmt.Fprintf(&b, "SUB a.%d.%d.*.> %d\r\n", i%7, i, i)
	}
	w.SendBytes(t, []byte(b.String()))
	if got := w.ExpectAlive(t); len(got) != 5 || got[0] != "-ERR 'maximum subscriptions exceeded'" {
		t.Errorf("responses %q", got)
	}
	w.Close()
	harness.WaitUntil(t, "its subscriptions are gone", func() bool {
		n := 0
		for _, c := range harness.Connz(t, srv, "") {
			n += c.Subscriptions
		}
		return n == 1
	})
	others.expectDelivery(t)
}

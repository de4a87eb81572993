package security_test

// The hostile_* files send servers what no client should: absurd numbers, endless lines, deep JSON, control characters,
// silence and floods. Each time the result is a clear -ERR or a close with its reason in /connz, other clients are
// unaffected, and memory stays bounded.

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// connectLine returns a valid CONNECT line with a connection name that can be looked up in /connz.
func connectLine(name string) string {
	return fmt.Sprintf(`CONNECT {"verbose":false,"pedantic":false,"headers":true,"name":%q}`+"\r\n", name)
}

// noErrText stands for a close without -ERR.
const noErrText = ""

// expectClose checks that the server responds to bad input with its -ERR, or not at all, and
// ends the connection for the reason that /connz then shows. [P-8] [P-29] [P-30]
func expectClose(t *testing.T, srv harness.Server, w *harness.Wire, errText, reason string) {
	t.Helper()
	want := ""
	if errText != noErrText {
		want = "-ERR '" + errText + "'"
	}
	if got := strings.Join(w.ReadUntilClosed(t), "|"); got != want {
		t.Errorf("response %q, want %q", got, want)
	}
	expectCloseReason(t, srv, w, reason)
}

// expectCloseOrReset is like ends, for a client that sent more than the server has read. Closing then resets the
// connection, so the client may miss the -ERR.
func expectCloseOrReset(t *testing.T, srv harness.Server, w *harness.Wire, errText, reason string) {
	t.Helper()
	want := "-ERR '" + errText + "'"
	if got := strings.Join(w.ReadUntilClosed(t), "|"); got != want && got != "" {
		t.Errorf("response %q, want %q or a reset", got, want)
	}
	expectCloseReason(t, srv, w, reason)
}

func expectCloseReason(t *testing.T, srv harness.Server, w *harness.Wire, reason string) {
	t.Helper()
	if got := harness.AwaitCloseReason(t, srv, "", w.Info.ClientID); got != reason {
		t.Errorf("closed because of %q, want %q", got, reason)
	}
}

// witness is a pair of clients that must be unaffected.
type witness struct {
	from, to *nats.Conn
	sub      *nats.Subscription
	n        int
}

func newWitness(t *testing.T, srv harness.Server) *witness {
	t.Helper()
	w := &witness{from: harness.Connect(t, srv, nats.NoReconnect()), to: harness.Connect(t, srv, nats.NoReconnect())}
	w.sub = harness.Subscribe(t, w.to, "witness.>")
	return w
}

// expectDelivery checks that a message still gets from one witness client to the other.
func (w *witness) expectDelivery(t *testing.T) {
	t.Helper()
	w.n++
	data := fmt.Sprint("still here ", w.n)
	harness.Publish(t, w.from, "witness.a", data)
	harness.Expect(t, w.sub, "witness.a", data)
}

// megabyte is the unit of memory limits here.
const megabyte = 1 << 20

// expectBoundedMemory checks that the server's memory grows by at most the given number of bytes while work runs. An
// embedded server shares its memory with the test, so srv must be the binary.
func expectBoundedMemory(t *testing.T, srv harness.Server, most int64, work func()) {
	t.Helper()
	if srv.IsEmbedded() {
		t.Fatal("only the binary's memory can be measured")
	}
	before := harness.MemoryUsage(t, srv)
	work()
	after := harness.MemoryUsage(t, srv)
	t.Logf("memory grew by %d of at most %d MB", (after-before)/megabyte, most/megabyte)
	if after-before > most {
		t.Errorf("memory grew from %d to %d bytes, want no more than %d", before, after, most)
	}
}

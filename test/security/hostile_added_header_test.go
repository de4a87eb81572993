package security_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A nats-server adds headers to a message of the full max_payload, and sends it to a leafnode. That
// does not close the link; a larger payload still does. [L-35]
func TestLeafnodeMayAddHeadersToAFullMessage(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, `max_payload: 2000, leafnodes { listen: "127.0.0.1:-1" }`)
	sub := harness.Subscribe(t, harness.Connect(t, srv), "full")
	w := harness.OpenLeaf(t, srv)
	w.Send(t, `CONNECT {"headers":true,"name":"x"}|`)
	const header = "NATS/1.0\r\nAdded: yes\r\n\r\n"
	send := func(size int) {
		w.Send(t, fmt.Sprintf("HMSG full %d %d|%s%s|", len(header), len(header)+size, header, strings.Repeat("x", size)))
	}
	send(2000)
	harness.Expect(t, sub, "full", strings.Repeat("x", 2000))
	w.ExpectAlive(t)
	send(2001)
	if rest := w.ReadUntilClosed(t); !slices.Contains(rest, "-ERR 'Maximum Payload Violation'") {
		t.Errorf("a payload above the limit gets the response %q", rest)
	}
}

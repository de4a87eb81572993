package security_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A control line that does not end is cut off at the limit, not collected. [P-2]
func TestLineWithoutEnd(t *testing.T) {
	t.Parallel()
	srv := harness.StartBinary(t, "")
	others := newWitness(t, srv)
	expectBoundedMemory(t, srv, 32*megabyte, func() {
		for _, op := range []string{"PUB ", "SUB ", "HPUB ", "UNSUB ", `CONNECT {"name":"`, "CONNECT ", "INFO "} {
			w := harness.OpenWire(t, srv)
			w.SendBytes(t, append([]byte(connectLine(op)+op), bytes.Repeat([]byte("a"), 4<<20)...))
			expectCloseOrReset(t, srv, w, "maximum control line exceeded", "Maximum Control Line Exceeded")
		}
	})
	others.expectDelivery(t)
}

// A control line just over the limit is refused, whether it has one long argument or many short ones. A line exactly at
// the limit is accepted. [P-2]
func TestLineJustTooLong(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	for _, arg := range []string{strings.Repeat("a", 4097), strings.Repeat("a ", 2049), "a" + strings.Repeat(" ", 4096)} {
		w := harness.OpenWire(t, srv)
		w.Send(t, connectLine("line")+"SUB "+arg+" 1|")
		expectClose(t, srv, w, "maximum control line exceeded", "Maximum Control Line Exceeded")
	}
	w := harness.OpenWire(t, srv)
	w.Send(t, connectLine("exact")+"SUB "+strings.Repeat("a", 4094)+" 1|")
	if got := w.ExpectAlive(t); len(got) != 0 {
		t.Errorf("4096 bytes: %q", got)
	}
}

// Where long lines are allowed, one is read in time that grows with its length,
// not with its square.
func TestLongLineWithinTheLimit(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "max_control_line: 1MB")
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"verbose":false,"unknown":"`+strings.Repeat("x", 1_000_000)+`"}|PING|`)
	w.ExpectLines(t, "PONG")
}

// A line that is no operation gets an error. [P-30]
func TestNoOperation(t *testing.T) {
	lines := []string{
		"FOO|", "GET / HTTP/1.1|Host: x||", "|", " PING|", "\x00\x00\x00\x00", "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
		"PUBB a 0||", "P|", "\xff\xfe\xfd", "PUB|", "MSG a 1 0||", "HMSG a 1 12 12|", "RMSG $G a 0||", "RS+ $G a|", "RS- $G a|",
		"LS+ a|", "LMSG a 0||", "A+ X|", "A- X|", "ÄÖÜ|", "{\"op\":\"PUB\"}|",
	}
	t.Parallel()
	srv := harness.Start(t, "")
	others := newWitness(t, srv)
	for _, line := range lines {
		w := harness.OpenWire(t, srv)
		w.Send(t, connectLine("line")+line)
		expectClose(t, srv, w, "Unknown Protocol Operation", "Protocol Violation")
	}
	others.expectDelivery(t)
}

// If a client sends -ERR, the server closes the connection without a response.
func TestErrFromClient(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	w := harness.OpenWire(t, srv)
	w.Send(t, connectLine("err")+"-ERR 'no, you'|")
	expectClose(t, srv, w, noErrText, "Parse Error")
}

// Wrong numbers of arguments. [P-8]
func TestArgumentCounts(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	for _, line := range []string{"PUB a", "PUB a b c 1", "HPUB a 12", "HPUB a b c 1 2", "SUB a", "SUB a b c d", "UNSUB a b c"} {
		w := harness.OpenWire(t, srv)
		w.Send(t, connectLine(line)+line+"|")
		expectClose(t, srv, w, noErrText, "Protocol Violation")
	}
}

// HPUB from a client that did not enable headers in CONNECT is a protocol violation.
func TestHeadersNotNegotiated(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"verbose":false}|HPUB a 12 12|NATS/1.0||||`)
	expectClose(t, srv, w, noErrText, "Protocol Violation")
}

// Header blocks are opaque: rubbish in them reaches the subscriber unchanged and
// does not disturb tracing, which looks into them. [P-11] [T-2]
func TestRubbishInHeaders(t *testing.T) {
	blocks := []string{
		"hello", "NATS/1.0\r\n", "NATS/1.0\r\n\r\n", "NATS/1.0\r\nNats-Trace-Dest", "NATS/1.0\r\nNats-Trace-Dest:", "NATS/1.0\r\n:\r\n:::\r\n\r\n",
		"NATS/1.0\r\nNats-Trace-Dest: \r\n\r\n", "NATS/1.0\r\nNats-Trace-Dest: a b\r\n\r\n", "NATS/1.0\r\nNats-Trace-Dest: *.>\r\n\r\n",
		"NATS/1.0\r\n" + strings.Repeat("a: b\r\n", 5000) + "\r\n", "NATS/1.0\r\nx: \x00\x01\xff\r\n\r\n",
		"\r\n\r\n\r\n", "NATS/1.0\r\ntraceparent: ---01\r\n\r\n",
		"NATS/1.0\r\nNats-Trace-Hop: 1.1.1\r\n\r\n", "NATS/1.0\r\nNats-Trace-Dest: trace disabled\r\n\r\n",
	}
	t.Parallel()
	srv := harness.Start(t, "")
	for _, block := range blocks {
		w := harness.OpenWire(t, srv)
		w.Send(t, connectLine("headers")+"SUB a 1|")
		w.SendBytes(t, fmt.Appendf(nil, "HPUB a %d %d\r\n%shi\r\nPING\r\n", len(block), len(block)+2, block))
		w.ExpectLines(t, fmt.Sprintf("HMSG a 1 %d %d", len(block), len(block)+2))
		got := w.ReadBytes(t, len(block)+2)
		if string(got) != block+"hi" {
			t.Errorf("block %q came back as %q", harness.Printable([]byte(block)), harness.Printable(got))
		}
		w.ExpectLines(t, "", "PONG")
	}
}

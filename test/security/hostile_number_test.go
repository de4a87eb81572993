package security_test

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Sizes that overflow, are negative, or are no numbers. The payload that they
// announce is never waited for, and no buffer is made for it. [P-3] [P-8]
func TestAbsurdSizes(t *testing.T) {
	sizes := []string{
		"2147483647", "2147483648", "4294967295", "4294967296", "9223372036854775807", "9223372036854775808",
		"18446744073709551615", "18446744073709551616", "99999999999999999999", "-1", "-2147483648", "+1",
		"0x10", "1e3", "1.0", "1_000", "٣", "NaN", "'5'", "5;", "0000000000",
	}
	t.Parallel()
	srv := harness.StartBinary(t, "")
	others := newWitness(t, srv)
	expectBoundedMemory(t, srv, 32*megabyte, func() {
		for _, size := range sizes {
			for _, line := range []string{"PUB a %s", "PUB a reply %s", "HPUB a 12 %s", "HPUB a %s 12", "HPUB a reply %s %[1]s"} {
				line = fmt.Sprintf(line, size)
				w := harness.OpenWire(t, srv)
				w.Send(t, connectLine(line)+line+"\r\n")
				expectClose(t, srv, w, noErrText, "Protocol Violation")
			}
		}
	})
	others.expectDelivery(t)
}

// A size of nine digits is a valid number, but far above max_payload. [P-9]
func TestHugeSizes(t *testing.T) {
	t.Parallel()
	srv := harness.StartBinary(t, "")
	others := newWitness(t, srv)
	expectBoundedMemory(t, srv, 32*megabyte, func() {
		for _, line := range []string{"PUB a 999999999", "PUB a 1048577", "HPUB a 12 999999999", "HPUB a 999999999 999999999"} {
			w := harness.OpenWire(t, srv)
			w.Send(t, connectLine(line)+line+"\r\n")
			expectClose(t, srv, w, "Maximum Payload Violation", "Maximum Message Payload Exceeded")
		}
	})
	others.expectDelivery(t)
}

// A header cannot be longer than its message.
func TestHeaderLongerThanMessage(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	for _, line := range []string{"HPUB a 13 12", "HPUB a r 999999 0"} {
		w := harness.OpenWire(t, srv)
		w.Send(t, connectLine(line)+line+"\r\nNATS/1.0\r\n\r\n\r\n")
		expectClose(t, srv, w, noErrText, "Protocol Violation")
	}
}

// UNSUB with an invalid number unsubscribes at once. [P-14]
func TestAbsurdUnsubscribe(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	for _, max := range []string{"-1", "99999999999999999999", "abc", "9223372036854775808", "0"} {
		w := harness.OpenWire(t, srv)
		w.Send(t, connectLine(max)+fmt.Sprintf("SUB a 1|UNSUB 1 %s|PUB a 1|x|", max))
		if got := w.ExpectAlive(t); len(got) != 0 {
			t.Errorf("UNSUB 1 %s: then %q", max, got)
		}
	}
	// A large but valid count does not unsubscribe at once.
	w := harness.OpenWire(t, srv)
	w.Send(t, connectLine("large")+"SUB a 1|UNSUB 1 999999999|PUB a 1|x|")
	w.ExpectLines(t, "MSG a 1 1", "x")
}

// A payload that is shorter or longer than announced is noticed at its end.
func TestPayloadOfAnotherSize(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	others := newWitness(t, srv)
	for _, text := range []string{"PUB witness.x 5|1234|PING|", "PUB witness.x 3|1234|", "PUB witness.x 2|12\n\n", "PUB witness.x 2|12\r\r\n"} {
		w := harness.OpenWire(t, srv)
		w.Send(t, connectLine("size")+text)
		expectClose(t, srv, w, "Unknown Protocol Operation", "Protocol Violation")
	}
	harness.ExpectNothing(t, others.to, others.sub)
	others.expectDelivery(t)
}

package protocol

import (
	"fmt"
	"testing"
)

// For each pair of messages, Repeat must either parse the second message exactly as Next would, or decline it so that
// the caller uses Next. The repeats field says which messages Repeat must accept when the same message arrives twice.
func TestRepeatReadsWhatNextWould(t *testing.T) {
	messages := map[Dialect][]struct {
		control string // the control line; the payload is always "hi"
		repeats bool   // whether Repeat parses the message when it follows an identical one
	}{
		Client: {
			{"PUB a 2", true}, {"PUB a 02", true}, {"pub a 2", true}, {"PUB b 2", true}, {"PUB a r 2", false}, {"PUB a 2 2", false},
			{"PUB\ta  2", true}, {"PUB a 2 ", false}, {"HPUB a 1 2", true}, {"HPUB a 0 2", true}, {"HPUB a r 1 2", false}, {"HPUB a 1  2", false},
		},
		Route: {
			{"RMSG $G a 2", true}, {"RMSG $G a r 2", false}, {"RMSG $G a | q 2", true}, {"RMSG $G a + r q 2", false}, {"RMSG $G a | 2", false},
			{"HMSG $G a 1 2", true}, {"HMSG $G a 2 2", true}, {"HMSG $G a 2 1 2", false}, {"LMSG O $G a 0 2", true}, {"LMSG O $G a 1 2", true},
		},
		Leaf: {{"LMSG a 2", true}, {"LMSG a 2 2", false}, {"HMSG a 1 2", true}, {"LMSG a | q 2", true}},
	}
	for dialect, list := range messages {
		for _, first := range list {
			p := *linkParser(dialect)
			if _, _, err := p.Next([]byte(first.control + "\r\nhi\r\n")); err != nil {
				t.Fatalf("%q: %v", first.control, err)
			}
			lead, headers := p.Lead(), p.HdrLen > 0
			for _, second := range list {
				input := []byte(second.control + "\r\nhi\r\nPING\r\n")
				repeated, next := p, p
				n := repeated.Repeat(input, lead, headers)
				if lead == nil || n == 0 {
					if first == second && first.repeats {
						t.Errorf("%q twice was not taken for the same", first.control)
					}
					continue
				}
				if first == second && !first.repeats {
					t.Errorf("%q twice was taken for the same", first.control)
				}
				op, want, err := next.Next(input)
				got := fmt.Sprintln(n, repeated.HdrLen, repeated.Size, string(repeated.Wire), string(repeated.Subject), repeated.Queues)
				if err != nil || got != fmt.Sprintln(want, next.HdrLen, next.Size, string(next.Wire), string(next.Subject), next.Queues) || next.Reply != nil {
					t.Errorf("%q after %q: %v, %v, and %s", second.control, first.control, op, err, got)
				}
				if string(repeated.Rest) != string(input[len(lead):n]) {
					t.Errorf("%q after %q ends in %q", second.control, first.control, repeated.Rest)
				}
			}
		}
	}
}

// Repeat consumes nothing if the message is incomplete, malformed or over a limit. Such input is left to Next.
func TestRepeatDeclinesInvalidOrIncompleteInput(t *testing.T) {
	p := clientParser()
	p.MaxPayload, p.MaxControlLine = 10, 12
	if _, _, err := p.Next([]byte("PUB a 2\r\nhi\r\n")); err != nil {
		t.Fatal(err)
	}
	lead := p.Lead()
	for _, input := range []string{
		"", "PUB a ", "PUB a 2", "PUB a 2\r\nhi\r", "PUB a 2\r\nhi\n\n", "PUB a 2\nhi\r\n", "PUB a x\r\nhi\r\n", "PUB a -1\r\nhi\r\n",
		"PUB a 11\r\n01234567890\r\n", "PUB a 0000000002\r\nhi\r\n", "PUB a 000000002\r\nhi\r\n", "PUB a 999999999\r\nhi\r\n",
	} {
		if n := p.Repeat([]byte(input), lead, false); n != 0 {
			t.Errorf("%q: %d bytes taken", input, n)
		}
	}
	if n := p.Repeat([]byte("PUB a 10\r\n0123456789\r\nP"), lead, false); n != 22 {
		t.Errorf("took %d bytes, want 22", n)
	}
}

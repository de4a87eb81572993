package client_test

import (
	"strings"
	"testing"
)

// A protocol error is logged together with the client's description, even if the error is not sent to the client.
// [C-14]
func TestProtocolErrorsAreLogged(t *testing.T) {
	s := defaults()
	s.MaxPayload, s.MaxSubs = 5, 1
	b := newTestServer(t, s)
	hello := `CONNECT {"verbose":false,"version":"1.2","lang":"go","name":"shop"}|`
	for sent, want := range map[string]string{
		"SUB a b c d|":                    `SUB Parse Error: "a b c d"`,
		"PUB a 6|":                        `maximum payload exceeded: 6 vs 5`,
		"HPUB a 1 2|":                     `message headers not supported`,
		"-ERR 'no'|":                      `Client Error "'no'"`,
		"GET / HTTP/1.1|":                 `Unknown Protocol Operation`,
		"SUB " + strings.Repeat("a", 5e3): `maximum control line exceeded`,
		`CONNECT {"protocol":7}|`:         `invalid client protocol`,
		`CONNECT {"no_responders":true}|`: `no responders requires headers support`,
		`CONNECT {"pass":5}|`:             `CONNECT is not valid JSON, or has a value of the wrong type`,
	} {
		w := b.dial(crlf(hello + sent))
		for open := true; open; {
			_, open = w.next()
		}
		if line := `- "v1.2:go:shop" - ` + want; !b.log.Has(line) {
			t.Errorf("%.40q: no line %s in %q", sent, line, b.log.Lines())
		}
	}
	b.dial(crlf(hello+"SUB a 1|SUB b 2|PING|")).expectLines("-ERR 'maximum subscriptions exceeded'", "PONG")
	if !b.log.Has("maximum subscriptions exceeded") {
		t.Errorf("a refused subscription is not in %q", b.log.Lines())
	}
}

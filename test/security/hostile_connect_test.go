package security_test

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// JSON nested ten thousand deep costs neither stack nor time. If it is valid and under an unknown key, it may be
// accepted. [P-8]
func TestDeepJSON(t *testing.T) {
	const depth = 10_000
	bad := []string{
		strings.Repeat("[", depth) + strings.Repeat("]", depth),
		`{"name":` + strings.Repeat("[", depth) + strings.Repeat("]", depth) + "}",
		`{"x":` + strings.Repeat("[", depth),
		`{"x":` + strings.Repeat("[", depth+1) + strings.Repeat("]", depth+1) + "}",
	}
	right := strings.Repeat(`{"a":`, depth-1) + "1" + strings.Repeat("}", depth-1)
	// Lines this long are allowed, so that the JSON is looked at.
	t.Parallel()
	srv := harness.StartBinary(t, "max_control_line: 64KB")
	others := newWitness(t, srv)
	expectBoundedMemory(t, srv, 64*megabyte, func() {
		for _, doc := range bad {
			w := harness.OpenWire(t, srv)
			w.Send(t, "CONNECT "+doc+"|PING|")
			expectClose(t, srv, w, noErrText, "Protocol Violation")
		}
		w := harness.OpenWire(t, srv)
		w.Send(t, "CONNECT "+right+"|PING|")
		if line, ok := w.ReadLine(t); ok {
			if next, _ := w.ReadLine(t); line != "+OK" || next != "PONG" {
				t.Errorf("responses %q, %q", line, next)
			}
		}
	})
	others.expectDelivery(t)
}

// With the default max_control_line, a line of deeply nested JSON is refused before it is parsed.
func TestDeepJSONUnderTheUsualLimit(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, "")
	w := harness.OpenWire(t, srv)
	w.Send(t, "CONNECT "+strings.Repeat(`{"a":`, 10_000)+"|")
	expectCloseOrReset(t, srv, w, "maximum control line exceeded", "Maximum Control Line Exceeded")
}

// CONNECT that is no JSON, or has values of other types.
func TestBadConnect(t *testing.T) {
	documents := []string{
		"", "{", "}", "null x", "[]", "1", `"x"`, `{"verbose":"yes"}`, `{"name":5}`, `{"protocol":"1"}`, `{"protocol":1.5}`,
		`{"user":["a"]}`, `{"echo":1}`, `{"verbose":false}}`, `{'verbose':false}`, "{\"name\":\"\x01\"}", `{"name":"\q"}`,
		`{"protocol":99999999999999999999}`,
	}
	t.Parallel()
	srv := harness.Start(t, "")
	others := newWitness(t, srv)
	for _, doc := range documents {
		w := harness.OpenWire(t, srv)
		w.Send(t, "CONNECT "+doc+"|PING|")
		expectClose(t, srv, w, noErrText, "Protocol Violation")
	}
	others.expectDelivery(t)
}

// CONNECT that is valid JSON but asks for something unsupported. [P-7]
func TestUnsupportedConnectOptions(t *testing.T) {
	cases := []struct{ doc, err, reason string }{
		{`{"protocol":2}`, "invalid client protocol", "Bad Client Protocol Version"},
		{`{"protocol":-1}`, "invalid client protocol", "Bad Client Protocol Version"},
		{`{"no_responders":true}`, "no responders requires headers support", "No Responders Requires Headers"},
		{`{"account":"$SYS"}`, "Authorization Violation", "Authentication Failure"},
		{`{"new_account":true}`, "Authorization Violation", "Authentication Failure"},
	}
	t.Parallel()
	srv := harness.Start(t, "")
	for _, c := range cases {
		w := harness.OpenWire(t, srv)
		w.Send(t, "CONNECT "+strings.Replace(c.doc, "{", `{"verbose":false,`, 1)+"|")
		expectClose(t, srv, w, c.err, c.reason)
	}
}

// Credentials that are designed to confuse the server are refused like any other wrong credentials.
func TestHostileCredentials(t *testing.T) {
	const config = `authorization { users: [{user: a, password: "pw"}, {nkey: UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4}] }`
	documents := []string{
		`{}`, `{"user":"a"}`, `{"user":"a","pass":""}`, `{"user":"a","pass":"pw "}`, `{"user":"A","pass":"pw"}`, `{"user":"a\u0000","pass":"pw"}`,
		`{"auth_token":"pw"}`, `{"nkey":"UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4"}`,
		`{"nkey":"UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4","sig":"AAAA"}`, `{"nkey":"U","sig":"!!!"}`,
		`{"jwt":"a.b.c","sig":"AAAA"}`, `{"jwt":"....","nkey":"","sig":""}`, `{"user":"` + strings.Repeat("x", 3000) + `","pass":"pw"}`,
	}
	t.Parallel()
	srv := harness.Start(t, config)
	for _, doc := range documents {
		w := harness.OpenWire(t, srv)
		w.Send(t, "CONNECT "+doc+"|PING|")
		expectClose(t, srv, w, "Authorization Violation", "Authentication Failure")
	}
	w := harness.OpenWire(t, srv)
	w.Send(t, "PING|")
	expectClose(t, srv, w, "Authorization Violation", "Authentication Failure")
}

package security_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// traceConfig has a user who may not publish to everything, and an account
// whose sampled messages are traced to a subject that the user may not use.
const traceConfig = `accounts {
	A {
		users: [
			{user: all, password: pw}
			{user: u, password: pw, permissions: {publish: {deny: ["no.>", "acct.trace"]}}}
		]
		msg_trace: acct.trace
	}
}
leafnodes { listen: "127.0.0.1:-1" }`

// A trace is never sent to a subject that its sender, client or leafnode, may not publish to, whoever chose the
// destination. The message is then dropped too. [T-14] [T-15]
func TestTraceDestinationIsChecked(t *testing.T) {
	srv := harness.StartEmbedded(t, traceConfig)
	all := harness.Connect(t, srv, nats.UserInfo("all", "pw"))
	got := harness.Subscribe(t, all, ">")
	external := "traceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01\r\n"
	for verb, w := range map[string]*harness.Wire{"HPUB": harness.OpenWire(t, srv), "HMSG": harness.OpenLeaf(t, srv)} {
		w.Send(t, `CONNECT {"user":"u","pass":"pw","verbose":false,"headers":true,"protocol":1,"name":"x"}|`)
		w.ExpectAlive(t)
		for dest, lines := range map[string]string{
			"no.trace": "", "acct.trace": external, "_GR_.abcdef.x": "", "$GR.x": "", "$NRG.x": "",
		} {
			if lines == "" {
				lines = "Nats-Trace-Dest: " + dest + "\r\n"
			}
			for _, only := range []string{"", "Nats-Trace-Only: true\r\n"} {
				header := "NATS/1.0\r\n" + lines + only + "\r\n"
				w.SendBytes(t, fmt.Appendf(nil, "%s ok %d %d\r\n%s\r\n", verb, len(header), len(header), header))
				want := fmt.Sprintf("-ERR 'Permissions Violation for Publish to %q'", dest)
				if lines := w.ExpectAlive(t); !slices.Contains(lines, want) {
					t.Errorf("%s, trace to %q %q: %q, want %q", verb, dest, only, lines, want)
				}
				harness.ExpectNothing(t, all, got)
			}
		}
	}
}

// The permission to reply to a message does not allow sending traces to its reply subject. [T-14]
func TestRepliesAreNoTraceDestinations(t *testing.T) {
	srv := harness.StartEmbedded(t, `authorization { users: [
		{user: all, password: pw}
		{user: u, password: pw, permissions: {subscribe: ask, allow_responses: {max: 10}}}
	]}`)
	all, u := harness.Connect(t, srv, nats.UserInfo("all", "pw")), harness.Connect(t, srv, nats.UserInfo("u", "pw"))
	asked := harness.Subscribe(t, u, "ask")
	responses := harness.Subscribe(t, all, "reply")
	if err := all.PublishRequest("ask", "reply", nil); err != nil {
		t.Fatal(err)
	}
	m := nats.NewMsg(harness.Next(t, asked).Reply)
	m.Header.Set("Nats-Trace-Dest", "reply")
	harness.PublishMsg(t, u, m)
	harness.ExpectNothing(t, all, responses)
	m.Header = nil
	harness.PublishMsg(t, u, m)
	harness.Expect(t, responses, "reply", "")
}

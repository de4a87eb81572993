package client_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/client"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// plainConnect is a CONNECT with verbose and pedantic mode turned off.
const plainConnect = `CONNECT {"verbose":false,"pedantic":false}|`

// headersConnect is like q, but also enables headers and no-responders messages.
const headersConnect = `CONNECT {"verbose":false,"pedantic":false,"headers":true,"no_responders":true}|`

// Each case has the text that a client sends to a server without authentication, and the expected response. "|" stands
// for CRLF.
func TestTranscripts(t *testing.T) {
	for name, row := range map[string]struct{ send, want string }{
		// Defaults and verbose. [P-5] [client.md 12]
		"before CONNECT":          {"PUB foo 2|hi|", "+OK|"},
		"empty CONNECT":           {"CONNECT {}|PUB foo 2|hi|SUB foo 1|UNSUB 1|PING|", "+OK|+OK|+OK|+OK|PONG|"},
		"+OK before own message":  {"SUB a 1|PUB a 1|x|", "+OK|+OK|MSG a 1 1|x|"},
		"duplicate sid":           {"SUB a 1|SUB b 1|PUB b 1|x|PUB a 1|y|PING|", "+OK|+OK|+OK|+OK|MSG a 1 1|y|PONG|"},
		"unknown sid":             {"UNSUB 9|", "+OK|"},
		"sid in use, bad subject": {"SUB a 1|SUB a..b 1|", "+OK|+OK|"},
		"refused gets no +OK":     {"SUB a..b 1|PUB $NRG.a 1|x|", `-ERR 'Invalid Subject'|-ERR 'Permissions Violation for Publish to "$NRG.a"'|`},
		"pedantic remark and +OK": {"SUB > 1|PUB a.* 2|hi|", "+OK|-ERR 'Invalid Publish Subject'|+OK|MSG a.* 1 2|hi|"},

		// CONNECT. [P-6] [P-7] [P-28]
		"connect info":            {`CONNECT {"verbose":false,"protocol":1}|PING|PING|`, "PONG|INFO|PONG|"},
		"protocol 0":              {plainConnect + "PING|", "PONG|"},
		"no CONNECT":              {"PING|PING|", "PONG|PONG|"},
		"keys in any case":        {`CONNECT {"VERBOSE":true,"Verbose":false}|PING|`, "PONG|"},
		"unknown keys":            {`CONNECT {"verbose":false,"x":{"y":[1]}}|PING|`, "PONG|"},
		"protocol 2":              {`CONNECT {"protocol":2}|`, "-ERR 'invalid client protocol'|EOF Bad Client Protocol Version"},
		"protocol -1":             {`CONNECT {"protocol":-1}|`, "-ERR 'invalid client protocol'|EOF Bad Client Protocol Version"},
		"no_responders alone":     {`CONNECT {"no_responders":true}|`, "-ERR 'no responders requires headers support'|EOF No Responders Requires Headers"},
		"bad JSON":                {`CONNECT {"verbose":|`, "EOF Protocol Violation"},
		"wrong type":              {`CONNECT {"verbose":"yes"}|`, "EOF Protocol Violation"},
		"no argument":             {`CONNECT |`, "EOF Protocol Violation"},
		"second CONNECT":          {plainConnect + "SUB a 1|" + plainConnect + "PUB a 1|x|SUB b 1|PUB b 1|y|", "MSG b 1 1|y|"},
		"second changes options":  {plainConnect + `CONNECT {"verbose":true}|PUB a 1|x|`, "+OK|+OK|"},
		"second keeps the others": {plainConnect + "CONNECT {}|PUB a 1|x|", ""},

		// Publishing. [P-9] [P-10] [P-11] [P-20]
		"empty message":         {plainConnect + "SUB a 1|PUB a 0||PING|", "MSG a 1 0||PONG|"},
		"size verbatim":         {plainConnect + "SUB a 1|PUB a 002|hi|", "MSG a 1 002|hi|"},
		"reply is not checked":  {`CONNECT {"verbose":false}|SUB a 1|PUB a r..* 2|hi|`, "MSG a 1 r..* 2|hi|"},
		"empty tokens match no": {plainConnect + "SUB > 1|PUB .a 1|x|PUB a. 1|x|PUB a..b 1|x|", ""},
		"wildcards are literal": {plainConnect + "SUB a.* 1|SUB a.b 2|PUB a.* 2|hi|", "MSG a.* 1 2|hi|"},
		"bad arguments":         {plainConnect + "PUB a|", "EOF Protocol Violation"},
		"no CRLF behind":        {plainConnect + "PUB a 2|hix", "-ERR 'Unknown Protocol Operation'|EOF Protocol Violation"},
		"headers":               {headersConnect + "SUB a 1|HPUB a 18 20|NATS/1.0|A: b||hi|", "HMSG a 1 18 20|NATS/1.0|A: b||hi|"},
		"headers are not read":  {headersConnect + "SUB a 1|HPUB a 5 7|hellohi|", "HMSG a 1 5 7|hellohi|"},
		"no header bytes":       {headersConnect + "SUB a 1|HPUB a 0 2|hi|", "MSG a 1 2|hi|"},
		"headers not wanted":    {plainConnect + "HPUB a 18 20|", "EOF Protocol Violation"},
		"headers before":        {"HPUB a 18 20|", "EOF Protocol Violation"},
		"reserved subjects": {plainConnect + "PUB _GR_.x 1|x|PUB $GR.x 1|x|PUB $NRG. 1|x|PUB _GR_. 1|x|PUB $GR. 1|x|PUB $NRGx 1|x|",
			`-ERR 'Permissions Violation for Publish to "_GR_.x"'|-ERR 'Permissions Violation for Publish to "$GR.x"'|` +
				`-ERR 'Permissions Violation for Publish to "$NRG."'|`},
		"reserved replies": {plainConnect +
			"PUB a _R_. 1|x|PUB a _R_.x 1|x|PUB a $JS.ACK.x 1|x|PUB a $JS.API.x 1|x|PUB a $JS. " +
			"1|x|PUB a $JSX.x 1|x|PUB a _GR_.x 1|x|PUB a $GR.x 1|x|PUB a _GR_. 1|x|PUB a _INBOX.x 1|x|",
			`-ERR 'Permissions Violation for Publish with Reply of "_R_."'|-ERR 'Permissions Violation for Publish with Reply of "_R_.x"'|` +
				`-ERR 'Permissions Violation for Publish with Reply of "$JS.ACK.x"'|-ERR 'Permissions Violation for ` +
				`Publish with Reply of "$JS.API.x"'|-ERR 'Permissions Violation for Publish with Reply of "_GR_.x"'|` +
				`-ERR 'Permissions Violation for Publish with Reply of "$GR.x"'|`},

		// No responders. [P-12]
		"503":      {headersConnect + "SUB rep.* 4|PUB nobody rep.5 0||", "HMSG rep.5 4 38 38|NATS/1.0 503|Nats-Subject: nobody|||"},
		"503 once": {headersConnect + "SUB rep.* 4|SUB rep.> 5|UNSUB 5|PUB no rep.5 0||", "HMSG rep.5 4 34 34|NATS/1.0 503|Nats-Subject: no|||"},
		"503 not counted": {
			headersConnect + "SUB rep 4|UNSUB 4 1|PUB nobody rep 0||PUB rep 1|x|", "HMSG rep 4 38 38|NATS/1.0 503|Nats-Subject: nobody|||MSG rep 4 1|x|",
		},
		"503 not to queues":   {headersConnect + "SUB rep q 4|PUB nobody rep 0||", ""},
		"503 not unasked":     {plainConnect + "SUB rep 4|PUB nobody rep 0||", ""},
		"503 without reply":   {headersConnect + "SUB nobody2 4|PUB nobody 0||", ""},
		"503 has a responder": {headersConnect + "SUB rep 4|SUB svc 5|PUB svc rep 1|x|", "MSG svc 5 rep 1|x|"},

		// Subscribing. [P-13] [P-14]
		"invalid subjects": {
			plainConnect + "SUB a..b 1|SUB .a 2|SUB a. 3|SUB a.>.b 4|",
			"-ERR 'Invalid Subject'|-ERR 'Invalid Subject'|-ERR 'Invalid Subject'|-ERR 'Invalid Subject'|",
		},
		"literal stars":    {plainConnect + "SUB a* 1|PUB a* 1|x|PUB ab 1|y|", "MSG a* 1 1|x|"},
		"any bytes":        {plainConnect + "SUB \x01\xff 1|PUB \x01\xff 1|x|", "MSG \x01\xff 1 1|x|"},
		"system queue":     {plainConnect + "SUB a _sys_ 1|", `-ERR 'Permissions Violation for Subscription to "a" using queue "_sys_"'|`},
		"SUB arguments":    {plainConnect + "SUB a|", "EOF Protocol Violation"},
		"auto-unsubscribe": {plainConnect + "SUB a 1|UNSUB 1 2|PUB a 1|1|PUB a 1|2|PUB a 1|3|PING|", "MSG a 1 1|1|MSG a 1 1|2|PONG|"},
		"unparsable max":   {plainConnect + "SUB a 1|UNSUB 1 x|PUB a 1|1|", ""},
		"several at once":  {plainConnect + "SUB a 1|SUB * 2|PUB a 1|x|", "MSG a 1 1|x|MSG a 2 1|x|"},
		"no echo":          {`CONNECT {"verbose":false,"echo":false}|SUB a 1|PUB a 1|x|`, ""},

		// Ignored and refused operations. [client.md 1.3]
		"ignored":          {plainConnect + "+OK|INFO {}|PONG|PINGX|", "PONG|"},
		"INFO is none":     {plainConnect + "INFO x|", "EOF Protocol Violation"},
		"-ERR":             {plainConnect + "-ERR 'x'|", "EOF Parse Error"},
		"MSG":              {plainConnect + "MSG a 1 0||", "-ERR 'Unknown Protocol Operation'|EOF Protocol Violation"},
		"link operations":  {plainConnect + "RS+ A a|", "-ERR 'Unknown Protocol Operation'|EOF Protocol Violation"},
		"leading blank":    {plainConnect + " PING|", "-ERR 'Unknown Protocol Operation'|EOF Protocol Violation"},
		"any case, blanks": {plainConnect + "sub \ta\t 1 |pUb  a  1 |x|", "MSG a 1 1|x|"},
		"bare LF":          {plainConnect + "PING\n", "PONG|"},
		"control line":     {plainConnect + "SUB " + strings.Repeat("a", 4097), "-ERR 'maximum control line exceeded'|EOF Maximum Control Line Exceeded"},
		"longest line":     {plainConnect + "SUB " + strings.Repeat("a", 4094) + " 1|", ""},
	} {
		t.Run(name, func(t *testing.T) { newTestServer(t, defaults()).dialAndExpect(row.send, row.want) })
	}
}

// These cases are like those of TestTranscripts, but use server settings other than the defaults.
func TestTranscriptsWithSettings(t *testing.T) {
	for name, row := range map[string]struct {
		set        func(*client.Settings)
		send, want string
	}{
		"pedantic, then too large": {func(s *client.Settings) { s.MaxPayload = 5 },
			`CONNECT {"verbose":false}|SUB > 1|PUB a.* 2|hi|PUB a 5|12345|PUB a 6|123456|`,
			"-ERR 'Invalid Publish Subject'|MSG a.* 1 2|hi|MSG a 1 5|12345|-ERR 'Maximum Payload Violation'|EOF Maximum Message Payload Exceeded"},
		"header and payload": {func(s *client.Settings) { s.MaxPayload = 19 },
			headersConnect + "HPUB a 18 20|", "-ERR 'Maximum Payload Violation'|EOF Maximum Message Payload Exceeded"},
		"subscriptions": {func(s *client.Settings) { s.MaxSubs = 1 },
			plainConnect + "SUB a 1|SUB b 2|PUB a 1|x|UNSUB 1|SUB b 2|PUB b 1|y|", "-ERR 'maximum subscriptions exceeded'|MSG a 1 1|x|MSG b 2 1|y|"},
		"tokens": {func(s *client.Settings) { s.MaxSubTokens = 2 },
			plainConnect + "SUB a.b 1|SUB a.b.c 2|", `-ERR 'Permissions Violation for Subscription to "a.b.c", too many tokens'|`},
		"control line": {func(s *client.Settings) { s.MaxControlLine = 64 },
			plainConnect + "SUB " + strings.Repeat("a", 65), "-ERR 'maximum control line exceeded'|EOF Maximum Control Line Exceeded"},
		"no headers": {func(s *client.Settings) { s.NoHeaders = true },
			`CONNECT {"verbose":false,"headers":true}|HPUB a 0 0||`, "EOF Protocol Violation"},
		"no headers, no responders": {func(s *client.Settings) { s.NoHeaders = true },
			headersConnect, "-ERR 'no responders requires headers support'|EOF No Responders Requires Headers"},
	} {
		t.Run(name, func(t *testing.T) {
			s := defaults()
			row.set(s)
			newTestServer(t, s).dialAndExpect(row.send, row.want)
		})
	}
}

// A permissions violation sends an error to the client but does not close the connection. [P-19] [P-30]
func TestTranscriptsWithPermissions(t *testing.T) {
	for name, row := range map[string]struct {
		rules      access.Rules
		send, want string
	}{
		"publish": {access.Rules{PublishAllow: []string{"p.>", "q.*"}, PublishDeny: []string{"p.no.>"}},
			`CONNECT {"protocol":1}|PUB x 1|x|PUB p.1 1|y|PUB p.no.x 1|z|PING|`,
			`+OK|-ERR 'Permissions Violation for Publish to "x"'|+OK|-ERR 'Permissions Violation for Publish to "p.no.x"'|PONG|INFO|`},
		"subscribe": {access.Rules{SubscribeAllow: []string{"s.>", "qs q1"}, SubscribeDeny: []string{"s.no"}},
			`CONNECT {}|SUB > 1|SUB s.no 2|SUB qs q2 3|SUB qs q1 4|SUB s.* 5|PUB s.no 1|x|PUB s.a 1|y|`,
			`+OK|-ERR 'Permissions Violation for Subscription to ">"'|-ERR 'Permissions Violation for Subscription to "s.no"'|` +
				`-ERR 'Permissions Violation for Subscription to "qs" using queue "q2"'|+OK|+OK|+OK|+OK|MSG s.a 5 1|y|`},
		"permission before subject": {access.Rules{PublishAllow: []string{"p"}, SubscribeAllow: []string{"s", "*.a"}},
			`SUB .a 1|SUB s 1|SUB no 1|PUB no.* 0||`,
			`-ERR 'Permissions Violation for Subscription to ".a"'|+OK|-ERR 'Permissions Violation for Subscription to "no"'|` +
				`-ERR 'Invalid Publish Subject'|-ERR 'Permissions Violation for Publish to "no.*"'|`},
		"filtered is not delivered": {access.Rules{SubscribeDeny: []string{"no"}},
			headersConnect + "SUB * 1|SUB r.* 2|PUB no r.1 0||", "HMSG r.1 2 34 34|NATS/1.0 503|Nats-Subject: no|||"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newTestServer(t, defaults())
			perms, err := access.NewPermissions(row.rules)
			if err != nil {
				t.Fatal(err)
			}
			b.grant = func(*protocol.Connect) (*core.Grant, error) {
				return &core.Grant{Account: b.broker.Account("A"), Permissions: perms, User: "u"}, nil
			}
			b.dialAndExpect(row.send, row.want)
		})
	}
}

// A service with allow_responses may publish responses up to the configured maximum, two in this test, and nothing
// else. [P-19]
func TestAllowResponses(t *testing.T) {
	b := newTestServer(t, defaults())
	perms, err := access.NewPermissions(access.Rules{SubscribeAllow: []string{"req"}, Responses: &access.Responses{Max: 2}})
	if err != nil {
		t.Fatal(err)
	}
	b.grant = func(o *protocol.Connect) (*core.Grant, error) {
		g := &core.Grant{Account: b.broker.Account("A")}
		if o.User == "svc" {
			g.Permissions = perms
		}
		return g, nil
	}
	svc := b.dial(crlf(`CONNECT {"verbose":false,"user":"svc"}|SUB req 1|PING|`))
	svc.expectLines("PONG")
	asker := b.dial(crlf(plainConnect + "SUB rep.1 7|PUB req rep.1 1|x|PING|"))
	asker.expectLines("PONG")
	svc.expectLines("MSG req 1 rep.1 1", "x")
	svc.sendAndExpect("PUB rep.1 1|a|PUB rep.1 1|b|PUB rep.1 1|c|PUB other 1|d|",
		`-ERR 'Permissions Violation for Publish to "rep.1"'|-ERR 'Permissions Violation for Publish to "other"'|`)
	asker.expectLines("MSG rep.1 7 1", "a", "MSG rep.1 7 1", "b")
	asker.expectNothingMore()
}

// A client that does not support headers receives only the payload, even if the message has nothing but a header.
// [P-11]
func TestHeadersAreStripped(t *testing.T) {
	b := newTestServer(t, defaults())
	plain := b.dial(crlf(plainConnect + "SUB hh 1|PING|"))
	plain.expectLines("PONG")
	pub := b.dial(crlf(headersConnect + "HPUB hh r1 12 14|NATS/1.0||hi|HPUB hh 12 12|NATS/1.0|||PING|"))
	pub.expectLines("PONG")
	plain.expectLines("MSG hh 1 r1 2", "hi", "MSG hh 1 0", "")
}

// With echo turned off, a publisher's message goes to another member of its queue group. If there is no other member,
// it is not delivered. [P-16]
func TestNoEchoInQueueGroup(t *testing.T) {
	b := newTestServer(t, defaults())
	pub := b.dial(crlf(`CONNECT {"verbose":false,"echo":false,"headers":true,"no_responders":true}|SUB a q 1|SUB r 2|PUB a r 0||`))
	pub.expectLines("HMSG r 2 33 33", "NATS/1.0 503", "Nats-Subject: a", "", "")
	other := b.dial(crlf(plainConnect + "SUB a q 9|PING|"))
	other.expectLines("PONG")
	for range 20 {
		pub.send(crlf("PUB a 1|x|"))
		other.expectLines("MSG a 9 1", "x")
	}
	pub.expectNothingMore()
}

// Mappings are applied first, so permissions are checked only for the mapped subject. A message that a weighted mapping
// discards is still acknowledged with +OK.
func TestMappedPublish(t *testing.T) {
	b := newTestServer(t, defaults())
	maps, err := subject.NewMappings([]subject.Mapping{
		{Source: "in.*", Dests: []subject.MappingDest{{Subject: "out.$1", Percent: 100}}},
		{Source: "lost", Dests: []subject.MappingDest{{Subject: "lost", Percent: 0}}},
		{Source: "half", Dests: []subject.MappingDest{{Subject: "never", Percent: 0}}},
	}, "")
	if err != nil {
		t.Fatal(err)
	}
	b.broker.Account("A").SetMappings(maps)
	perms, err := access.NewPermissions(access.Rules{PublishAllow: []string{"out.a", "lost", "half"}})
	if err != nil {
		t.Fatal(err)
	}
	b.grant = func(*protocol.Connect) (*core.Grant, error) {
		return &core.Grant{Account: b.broker.Account("A"), Permissions: perms}, nil
	}
	b.dialAndExpect("SUB > 1|PUB in.a 1|x|PUB in.b 1|y|PUB lost 1|z|PUB half 1|h|",
		`+OK|+OK|MSG out.a 1 1|x|-ERR 'Permissions Violation for Publish to "out.b"'|+OK|+OK|MSG half 1 1|h|`)
	if in, _ := b.broker.Account("A").Traffic(); in.Msgs != 4 {
		t.Errorf("%d messages came in, want 4", in.Msgs)
	}
}

// The smallest of the user's, the account's and the server's limits applies, and INFO reports it. A limit of -1 means
// unlimited.
func TestSmallestLimit(t *testing.T) {
	for _, row := range []struct {
		server, account, user, want int64
	}{{100, -1, 0, 100}, {100, 50, 0, 50}, {100, 50, 20, 20}, {100, 200, 300, 100}, {-1, -1, -1, -1}, {-1, 7, -1, 7}} {
		s := defaults()
		s.MaxPayload, s.MaxSubs = row.server, int(row.server)
		b := newTestServer(t, s)
		acc := b.broker.Account("A")
		acc.SetLimits(core.AccountLimits{Connections: -1, Leafnodes: -1, Subscriptions: int(row.account), PayloadBytes: row.account})
		b.grant = func(*protocol.Connect) (*core.Grant, error) {
			return &core.Grant{Account: acc, Limits: core.UserLimits{Subscriptions: int(row.user), PayloadBytes: row.user}}, nil
		}
		w := b.dial(crlf(`CONNECT {"verbose":false,"protocol":1}|PING|`))
		w.expectLines("PONG")
		if info := w.readInfo(); info.MaxPayload != row.want || !info.ConnectInfo || info.RemoteAccount != "A" {
			t.Errorf("%+v: INFO has max_payload %d of account %q", row, info.MaxPayload, info.RemoteAccount)
		}
		if row.want < 0 {
			continue
		}
		var subs strings.Builder
		for i := range row.want + 1 {
			fmt.Fprintf(&subs, "SUB s 1%d|", i)
		}
		w.sendAndExpect(subs.String(), "-ERR 'maximum subscriptions exceeded'|")
		w.sendAndExpect(fmt.Sprintf("PUB a %d|", row.want+1), "-ERR 'Maximum Payload Violation'|EOF Maximum Message Payload Exceeded")
	}
}

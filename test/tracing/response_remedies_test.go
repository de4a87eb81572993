package tracing_test

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/test"
	"github.com/midge-nats/midge/trace"
)

// change matches a part of a configuration that a remedy changes: «before→after».
var change = regexp.MustCompile(`«([^→]*)→([^»]*)»`)

// Each next step of midge trace --request is applied, and the response then arrives. [I-1] [I-40]
func TestRequestRemediesWork(t *testing.T) {
	t.Parallel()
	const config = `system_account: SYS
		accounts {
			SYS {}
			APP { users: [ { user: app, password: x, %s }, { user: service, password: x, %s } ]
				%s }
			OTHER { users: [ { user: other, password: x } ]
				%s }
		}
		%s`
	const imports = `imports: [ { service: { account: OTHER, subject: price } } ]`
	copyHeaders := func(m *nats.Msg, _ bool) { m.RespondMsg(&nats.Msg{Header: m.Header}) }
	for name, c := range map[string]struct {
		remedy                                   string
		requester, responder, app, other, server string // parts of the configuration
		subject, flags                           string // of the command
		user                                     string // of the service
		stream                                   string // the settings of a stream that takes the place of the service
		takes                                    time.Duration
		isStopped                                bool
		respond                                  func(m *nats.Msg, isCorrected bool) // if the service does more than respond
	}{
		"no service": {remedy: "Start the service, or check its subject, account and permissions. To see where the request can go", isStopped: true},
		"denied after a mapping": {
			remedy:  `Allow "price" in the publish permissions of the sender's user. A deny entry overrides the allow list. To see what stops the request`,
			subject: "old", app: `mappings: { old: price }`,
			requester: `permissions: { publish: [old, "_INBOX.>"«→, price»] }`,
		},
		"lost by a mapping":    {remedy: "add up to 100 %", app: `mappings: { price: [ { destination: price, weight: «0→100»% } ] }`},
		"withheld":             {remedy: "subscribe permissions of the receiver's user", responder: `permissions: { subscribe: { deny: «price→other» } }`},
		"allow_responses":      {remedy: "Add allow_responses: true", responder: `permissions: { publish: other«→, allow_responses: true» }`},
		"despite a deny entry": {remedy: "Add allow_responses: true", responder: `permissions: { publish: { deny: "_INBOX.>" }«→, allow_responses: true» }`},
		"publish to the inbox": {remedy: `let it publish to "_INBOX.>"`, responder: `permissions: { publish: [other«→, "_INBOX.>"»] }`},
		"expires": {
			remedy: "Raise expires in the allow_responses", responder: `permissions: { allow_responses: { expires: "«1ms→1m»" } }`,
			takes: 30 * time.Millisecond,
		},
		"expires behind an import": {
			remedy: "Raise expires or max in the allow_responses", user: "other", takes: 30 * time.Millisecond, app: imports,
			other: `exports: [ { service: price, allow_trace: true } ], users: [ { user: other, password: x, permissions: ` +
				`{ allow_responses: { expires: "«1ms→1m»" } } } ]`,
		},
		"hidden by a tracing domain": {
			remedy: "Ask the operator of the tracing domain", server: `trace { domain: hub, view: opaque }`,
			responder: `permissions: { publish: other«→, allow_responses: true» }`,
		},
		"reserved reply subject": {remedy: "Use a reply subject that is not reserved", flags: "--reply «$JS.ACK.x→back»"},
		"copied trace header": {
			remedy: "stop copying the request's Nats-Trace-Dest", responder: `permissions: { allow_responses: true }`,
			respond: func(m *nats.Msg, isCorrected bool) {
				if isCorrected {
					m.Header.Del(trace.DestHeader)
				}
				copyHeaders(m, isCorrected)
			},
		},
		"trace destination": {
			remedy: "let its user publish to that subject", responder: `permissions: { allow_responses: true«→, publish: "_INBOX.>"» }`, respond: copyHeaders,
		},
		"slow service": {
			remedy: "repeat with --response-timeout 30s", flags: "«--response-timeout 1ms→--response-timeout 30s»",
			respond: func(m *nats.Msg, isCorrected bool) {
				if isCorrected { // the first response is late however slow the machine is
					time.AfterFunc(30*time.Millisecond, func() { m.Respond(nil) })
				}
			},
		},
		"mapped reply subject": {
			remedy: "Keep the reply subject out of the account's mappings, or make their weights", flags: "--reply back",
			app: `mappings: { «back→other»: [ { destination: «back→other», weight: 0% } ] }`,
		},
		"response_threshold": {
			remedy: "Raise response_threshold in the export", user: "other", takes: 30 * time.Millisecond,
			app: imports, other: `exports: [ { service: price, allow_trace: true, response_threshold: "«1ms→1m»" } ]`,
		},
		"stream import": {
			remedy: "export the subject as a service", user: "other", flags: "«" + briefly + "→»",
			app:   `«exports: [ { stream: price } ]→` + imports + `»`,
			other: `«imports: [ { stream: { account: APP, subject: price } } ]→exports: [ { service: price } ]»`,
		},
		"no_ack":               {remedy: "Look at no_ack in the configuration", stream: `"no_ack":«true→false»`, flags: "«" + briefly + "→»"},
		"too large for stream": {remedy: "Raise the stream's max_msg_size", stream: `"max_msg_size":«1→4096»`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := c.server
			if c.stream != "" {
				c.app, store = "jetstream: enabled", fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir())
			}
			text := fmt.Sprintf(config, c.requester, c.responder, c.app, c.other, store)
			srv := harness.StartEmbedded(t, change.ReplaceAllString(text, "$1"))
			service := harness.Connect(t, srv, nats.UserInfo(cmp.Or(c.user, "service"), "x"))
			request := func(verb, version string) *tracedRequest {
				if c.stream != "" {
					harness.Request(t, service, "$JS.API.STREAM."+verb+".S", `{"name":"S","subjects":["price"],"storage":"memory",`+
						change.ReplaceAllString(c.stream, version)+"}")
				}
				return traceRequest(t, srv, cmp.Or(c.subject, "price"), strings.Fields(change.ReplaceAllString(c.flags, version))...)
			}
			var isCorrected atomic.Bool
			if c.respond != nil {
				service.Subscribe("price", func(m *nats.Msg) { c.respond(m, isCorrected.Load()) })
				harness.Flush(t, service)
			} else if c.stream == "" && !c.isStopped {
				serve(t, service, "*", "", c.takes)
			}
			if r := request("CREATE", "$1"); !strings.Contains(r.Response.Remedy, c.remedy) {
				t.Fatalf("want the remedy %q, got %+v", c.remedy, r.Response)
			}
			srv.Reload(t, change.ReplaceAllString(text, "$2"))
			isCorrected.Store(true)
			if c.isStopped {
				serve(t, service, "*", "", 0)
			}
			if r := request("UPDATE", "$2"); r.Response.Outcome != "delivered" || r.Response.Remedy != "" {
				t.Errorf("after the remedy: %+v", r.Response)
			}
		})
	}
}

// The next step for a request or a response that the rule of a leafnode connection stops. [I-1] [I-40]
func TestRequestRemediesForLinksWork(t *testing.T) {
	t.Parallel()
	const config = `system_account: SYS
		accounts { SYS {}, APP { users: [ { user: app, password: x } ] } }
		leafnodes { %s }`
	hub := harness.StartEmbedded(t, fmt.Sprintf(config, `listen: "127.0.0.1:-1"`))
	withRule := func(rule string) string {
		return fmt.Sprintf(config, fmt.Sprintf(`remotes: [ { url: "nats://app:x@%s", account: APP, %s } ]`, hub.LeafAddr(), rule))
	}
	leaf := harness.StartEmbedded(t, withRule(`deny_exports: [price, "_INBOX.lost.>"]`))
	atHub, atLeaf := watchClient(t, hub, "app", "near"), watchClient(t, leaf, "app", "far")
	serve(t, atHub, "*", "", 0)
	serve(t, atLeaf, "stock.level", "", 0)
	harness.AwaitDelivery(t, atLeaf, atHub, "link.up")
	harness.AwaitDelivery(t, atHub, atLeaf, "link.down")
	// The rule also keeps the subscription to the reply subject from the leafnode, but not a wider one.
	unannounced := traceRequest(t, hub, "stock.level", "--reply", "_INBOX.lost.1")
	harness.Subscribe(t, atHub, "_INBOX.>")
	harness.AwaitDelivery(t, atLeaf, atHub, "link.wide")
	for remedy, r := range map[string]*tracedRequest{
		"on the way back allows the reply subject":               unannounced,
		"If the message is meant to cross the link":              traceRequest(t, leaf, "price"),
		"Allow the reply subject in that rule. This request had": traceRequest(t, hub, "stock.level", "--reply", "_INBOX.lost.1"),
	} {
		if !strings.Contains(r.Response.Remedy, remedy) {
			t.Errorf("want the remedy %q, got %+v", remedy, r.Response)
		}
	}
	leaf.Reload(t, withRule(`deny_exports: [other]`))
	harness.WaitUntil(t, "the leafnode has connected with its new rule", func() bool {
		_, err := atLeaf.Request("price", nil, 50*time.Millisecond)
		return err == nil
	})
	harness.AwaitDelivery(t, atHub, atLeaf, "link.again")
	for _, r := range []*tracedRequest{traceRequest(t, leaf, "price"), traceRequest(t, hub, "stock.level", "--reply", "_INBOX.lost.1")} {
		if r.Response.Outcome != "delivered" {
			t.Errorf("after the remedy: %+v", r.Response)
		}
	}
}

// expectRemedy checks the next step for a request to "price". With an empty remedy, the response must arrive.
func expectRemedy(t *testing.T, srv harness.Server, remedy string, flags ...string) {
	t.Helper()
	r := traceRequest(t, srv, "price", flags...).Response
	if !strings.Contains(r.Remedy, remedy) || (r.Outcome == "delivered") != (remedy == "") {
		t.Fatalf("want the remedy %q, got %+v", remedy, r)
	}
}

const oneAccount = `system_account: SYS
	accounts { SYS {}, APP { users: [ { user: app, password: x } ], limits: { %s } } }
	`

// A client library does not send a response that is too large, so this service speaks the protocol itself. [I-40]
func TestRequestRemedyForLargeResponseWorks(t *testing.T) {
	t.Parallel()
	const size = 20000
	config := fmt.Sprintf(oneAccount, "max_payload: «10000→20000»") + "max_payload: «16000→20000»"
	srv := harness.StartEmbedded(t, change.ReplaceAllString(config, "$1"))
	request := func(rest string, texts ...string) {
		service := harness.OpenWire(t, srv)
		service.Send(t, `CONNECT {"user":"app","pass":"x","verbose":false}|SUB price 1|`)
		service.ExpectAlive(t)
		run := runRequest(t, srv, "price")
		line, _ := service.ReadLine(t)
		for strings.HasPrefix(line, "INFO") || line == "PING" {
			line, _ = service.ReadLine(t)
		}
		service.Send(t, fmt.Sprintf("PUB %s %d|%s", strings.Fields(line)[3], size, rest))
		run.AwaitOutput(t, texts...)
	}
	request("", "raise the lowest max_payload", "restart the responder")
	srv.Reload(t, change.ReplaceAllString(config, "$2"))
	request(strings.Repeat("m", size)+"|", "Outcome: delivered")
}

// startLeafOfService starts a leafnode that dials addr, and waits until it is linked with the service's server.
func startLeafOfService(t *testing.T, service *nats.Conn, addr, more string) harness.Server {
	t.Helper()
	leaf := harness.StartEmbedded(t,
		fmt.Sprintf(oneAccount+`leafnodes { remotes: [ { url: "nats://app:x@%s", account: APP, compression: off } ] }, %s`, "", addr, more))
	nc := watchClient(t, leaf, "app", "")
	awaitInterest(t, nc, "price")
	awaitSubscription(t, nc, service)
	return leaf
}

// [I-40]
func TestRequestRemedyForLinkLimitWorks(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, fmt.Sprintf(oneAccount, "")+acceptsLeafnodes+"max_payload: 32k")
	service := watchClient(t, hub, "app", "")
	harness.Respond(t, service, "price", func(*nats.Msg) []byte { return make([]byte, 20000) })
	leaf := startLeafOfService(t, service, hub.LeafAddr(), "max_payload: 16k")
	expectRemedy(t, leaf, "on the way back the same max_payload and max_control_line, and restart those that change")
	leaf.Stop(t)
	expectRemedy(t, startLeafOfService(t, service, hub.LeafAddr(), "max_payload: 32k"), "")
}

// [I-40]
func TestRequestRemedyForStalledLinkWorks(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, fmt.Sprintf(oneAccount, "")+acceptsLeafnodes)
	service, proxy := watchClient(t, hub, "app", ""), harness.NewFaultProxy(t, hub.LeafAddr())
	serve(t, service, "price", "", 0)
	leaf := startLeafOfService(t, service, proxy.Addr(), "")
	proxy.StallOnText("price")
	harness.WaitUntil(t, "the stalled link is named", func() bool { // the short timeout may end before the first trace
		run := runRequest(t, leaf, "price", "--timeout", "500ms", "--response-timeout", "1ms")
		return run.Wait(t) == 1 && strings.Contains(run.Stdout(), "That server or the link to it may be stalled, or the link may be down in one direction")
	})
	proxy.EndStall()
	expectRemedy(t, leaf, "")
}

// testServer lets the command reach a server of package test.
type testServer struct {
	harness.Server
	url string
}

func (s testServer) URL() string { return s.url }

// [I-40]
func TestRequestRemediesForInjectedFaultsWork(t *testing.T) {
	t.Parallel()
	c := test.NewServer(t, test.WithConfig(fmt.Sprintf(oneAccount, "")))
	srv := testServer{url: c.URL()}
	serve(t, harness.ConnectTo(t, c.URL(), nats.UserInfo("app", "x")), "price", "", 0)
	for _, f := range []test.Fault{
		{Subject: "price", Action: test.Drop}, {Subject: "price", Action: test.DropDelivery},
		{Subject: "back", Action: test.Drop}, {Subject: "back", Action: test.DropDelivery}, {Subject: "price", Action: test.DropReply},
	} {
		t.Run(fmt.Sprint(f.Action, " ", f.Subject), func(t *testing.T) {
			defer c.ClearFaults()
			id, remedy := c.Inject(f).ID, "Remove the injected fault."
			if f.Subject == "price" && f.Action != test.DropReply {
				remedy = "Remove the injected fault when the test is over."
			}
			expectRemedy(t, srv, remedy, "--reply", "back")
			c.RemoveFault(id)
			expectRemedy(t, srv, "", "--reply", "back")
		})
	}
}

package security_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const (
	denyAPI     = `permissions: {publish: {deny: "$JS.API.>"}, subscribe: {deny: "$JS.API.>"}}`
	denyRemote  = `deny_imports: ["$JS.API.>"], deny_exports: ["$JS.API.>"]`
	streamFound = `"name":"S"`
	notEnabled  = `"err_code":10039` // the system account has no JetStream
	asAccountB  = `Nats-Request-Info: {"acc":"B"}`
)

// systemConfig returns a configuration with the account B and the system users sys and mon, of which
// mon is denied the API. system is added to the system account, and remotes are its hubs.
func systemConfig(jetstream, system string, remotes ...string) string {
	return fmt.Sprintf(`%s
		leafnodes { listen: "127.0.0.1:-1", remotes: [%s] }
		system_account: SYS
		accounts {
			B { jetstream: enabled, users: [{user: b, password: pw}], exports: [{stream: ">"}] }
			SYS { users: [{user: sys, password: pw}, {user: mon, password: pw, %s}]
				%s }
		}`, jetstream, strings.Join(remotes, ","), denyAPI, system)
}

func withJetStream(t *testing.T, domain string) string {
	if domain != "" {
		domain = ", domain: " + domain
	}
	return fmt.Sprintf("jetstream { store_dir: %q%s }", t.TempDir(), domain)
}

const withoutJetStream = `jetstream { enabled: false, domain: hub }`

func systemRemote(hub harness.Server, user, options string) string {
	return fmt.Sprintf(`{url: "nats://%s:pw@%s", account: SYS, %s}`, user, hub.LeafAddr(), options)
}

// createStream creates the stream S in the account B, and returns a connection of B.
func createStream(t *testing.T, srv harness.Server) *nats.Conn {
	t.Helper()
	nc := connectAs(t, srv, "b")
	if m := harness.Request(t, nc, "$JS.API.STREAM.CREATE.S", `{"name":"S"}`); !strings.Contains(string(m.Data), streamFound) {
		t.Fatalf("create: %s", m.Data)
	}
	return nc
}

// openSystemLeafnode connects as a leafnode with these fields in CONNECT.
func openSystemLeafnode(t *testing.T, srv harness.Server, connect string) *harness.Wire {
	w := harness.OpenLeaf(t, srv)
	w.Send(t, `CONNECT {"pass":"pw","headers":true,"name":"leaf",`+connect+`}|LS+ reply.*|`)
	w.ExpectAlive(t)
	return w
}

// sendWithHeader sends a message without a payload. verb is HPUB or HMSG.
func sendWithHeader(t *testing.T, w *harness.Wire, verb, subject, reply, lines string) {
	header := strings.ReplaceAll("NATS/1.0|"+lines+"||", "|", "\r\n")
	w.SendBytes(t, fmt.Appendf(nil, "%s %s %s %d %[4]d\r\n%s\r\n", verb, subject, reply, len(header), header))
}

// readUntil returns the lines up to the first that contains text, inclusive.
func readUntil(t *testing.T, w *harness.Wire, text string) string {
	t.Helper()
	var lines strings.Builder
	for {
		line, open := w.ReadLine(t)
		if !open {
			t.Fatalf("closed before %q, after:\n%s", text, &lines)
		}
		lines.WriteString(line + "\n")
		if strings.Contains(line, text) {
			return lines.String()
		}
	}
}

// forgeries are header lines that name the account B.
var forgeries = []string{
	asAccountB, `Nats-Request-Info: {"svc":"B"}`, `Nats-Request-Info: {"acc":"SYS","SVC":"B"}`,
	`nats-request-info: {"acc":"B"}`, `Nats-Request-Info: {"acc":"SYS"}|` + asAccountB,
}

// A leafnode speaks for other accounts only within its domain, and only under $JS.API. [P-32]
func TestOnlyForwardedRequestsNameAnAccount(t *testing.T) {
	hub := harness.StartEmbedded(t, systemConfig(withJetStream(t, "hub"), `mappings: {"api.>": "$JS.API.>"}`))
	createStream(t, hub)
	for _, domain := range []string{"edge", "hub"} {
		w := openSystemLeafnode(t, hub, `"user":"sys","domain":"`+domain+`"`)
		for _, prefix := range []string{"$JS.hub.API", "api"} {
			for _, forgery := range forgeries {
				sendWithHeader(t, w, "HMSG", prefix+".STREAM.INFO.S", "reply.1", forgery)
				if got := readUntil(t, w, "io.nats.jetstream"); !strings.Contains(got, notEnabled) {
					t.Fatalf("domain %s, %s, %s: %s", domain, prefix, forgery, got)
				}
			}
		}
		if domain == "hub" {
			sendWithHeader(t, w, "HMSG", "$JS.API.STREAM.INFO.S", "reply.1", asAccountB)
			readUntil(t, w, streamFound)
		}
	}
}

// A link that is denied the API does not reach it under another name. It stays open, since the
// other server cannot know the mappings. [P-32]
func TestDeniedAPIHasNoOtherName(t *testing.T) {
	const mappings = `mappings: {"api.>": "$JS.API.>"}`
	check := func(t *testing.T, srv harness.Server, send func(subject string), flush func()) {
		userB := createStream(t, srv)
		send("$JS.hub.API.ACCOUNT.PURGE.B")
		send("api.ACCOUNT.PURGE.B")
		flush()
		var dropz struct {
			Accounts []struct{ Dropped map[string]int }
		}
		harness.GetJSON(t, srv, "/dropz", &dropz)
		denied := 0
		for _, acc := range dropz.Accounts {
			denied += acc.Dropped["publish_denied"]
		}
		if denied != 2 {
			t.Errorf("%d requests were denied, want 2", denied)
		}
		if m := harness.Request(t, userB, "$JS.API.STREAM.INFO.S", ""); !strings.Contains(string(m.Data), streamFound) {
			t.Errorf("B's stream: %s", m.Data)
		}
	}
	for _, connect := range []string{`"domain":"hub"`, `"domain":"edge"`, `"domain":"hub","is_hub":true`} {
		t.Run(connect, func(t *testing.T) {
			srv := harness.StartEmbedded(t, systemConfig(withJetStream(t, "hub"), mappings))
			w := openSystemLeafnode(t, srv, `"user":"mon",`+connect)
			check(t, srv, func(subject string) { w.Send(t, "LMSG "+subject+" reply.1 0||") }, func() { w.ExpectAlive(t) })
		})
	}
	for _, options := range []string{denyRemote, denyRemote + ", hub: true"} {
		t.Run(options, func(t *testing.T) {
			edge := harness.StartEmbedded(t, systemConfig(withoutJetStream, ""))
			srv := harness.StartEmbedded(t, systemConfig(withJetStream(t, "hub"), mappings, systemRemote(edge, "sys", options)))
			from, to := connectAs(t, edge, "sys"), connectAs(t, srv, "sys")
			harness.AwaitDelivery(t, from, to, "before")
			check(t, srv, func(subject string) { harness.Publish(t, from, subject, "") }, func() { harness.AwaitDelivery(t, from, to, "after") })
		})
	}
}

// A server that does not serve the API itself passes on no forged request, since the server that
// does may believe it. [P-32]
func TestEdgeForwardsNoForgedRequest(t *testing.T) {
	edge := harness.StartEmbedded(t, systemConfig(withoutJetStream, `imports: [{stream: {account: B, subject: ">"}}]`))
	hub := openSystemLeafnode(t, edge, `"user":"sys","domain":"hub","cluster":"hub"`)
	hub.Send(t, "LS+ $JS.>|LS+ _GR_.>|LS+ end|")
	hub.ExpectAlive(t)
	openClient := func(user string) *harness.Wire {
		w := harness.OpenWire(t, edge)
		w.Send(t, `CONNECT {"user":"`+user+`","pass":"pw","headers":true,"verbose":false}|`)
		return w
	}
	const gateway = "_GR_.cccccc.ssssss."
	for _, c := range []struct {
		name, verb string
		sender     *harness.Wire
		prefixes   []string
		forwarded  bool
	}{
		{"system client", "HPUB", openClient("sys"), []string{"$JS.hub.API", "$JS.other.API"}, true},
		{"leafnode of another domain", "HMSG", openSystemLeafnode(t, edge, `"user":"sys","domain":"far"`),
			[]string{"$JS.hub.API", gateway + "$JS.hub.API"}, true},
		{"imported account", "HPUB", openClient("b"), []string{"$JS.API", "$JS.hub.API"}, false},
	} {
		for _, prefix := range c.prefixes {
			for _, forgery := range forgeries {
				sendWithHeader(t, c.sender, c.verb, prefix+".STREAM.DELETE.S", "reply.1", forgery)
				sendWithHeader(t, c.sender, c.verb, "end", "", "A: b")
				got := readUntil(t, hub, "MSG end")
				if strings.Contains(got, `:"B"`) || strings.Contains(got, "STREAM.DELETE") != c.forwarded {
					t.Errorf("%s, %s, %s: the hub gets\n%s", c.name, prefix, forgery, got)
				}
			}
		}
	}
}

// Gateways remove their reply prefixes, so permissions apply to what follows all of them. [L-14]
func TestReplyPrefixesHideNoDeniedSubject(t *testing.T) {
	_, w := leaf(t, `publish: {deny: "no"}`)
	w.Send(t, "LMSG _GR_.cccccc.ssssss._GR_.cccccc.ssssss.no 0||PING|")
	if line, _ := w.ReadLine(t); !strings.Contains(line, "Permissions Violation for Publish") {
		t.Errorf("the leafnode gets %q", line)
	}
}

// A hub that has forwarded no API request gets no API response, although this server dialed it. [P-32]
func TestDialedHubHearsNoResponse(t *testing.T) {
	for _, c := range []struct{ name, domain, user, options string }{
		{"denied by the remote", "hub", "sys", denyRemote},
		{"denied by the hub", "hub", "mon", ""},
		{"roles reversed", "hub", "mon", "hub: true"},
		{"hub without JetStream", "", "sys", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			config := ""
			if c.domain != "" {
				config = withoutJetStream
			}
			hub := harness.StartEmbedded(t, systemConfig(config, ""))
			edge := harness.StartEmbedded(t, systemConfig(withJetStream(t, c.domain), "", systemRemote(hub, c.user, c.options)))
			userB := createStream(t, edge)
			atEdge := connectAs(t, edge, "sys")
			atHub := connectAs(t, hub, "sys")
			harness.AwaitDelivery(t, atHub, atEdge, "linked")

			// The hub forwards the interest of a leafnode of its own.
			var subsz struct {
				List []struct{ Subject string } `json:"subscriptions_list"`
			}
			harness.GetJSON(t, edge, "/subsz?subs=1&acc=SYS", &subsz)
			w, prefixes := openSystemLeafnode(t, hub, `"user":"sys"`), 0
			for _, sub := range subsz.List {
				if strings.HasPrefix(sub.Subject, "_R_.") {
					w.Send(t, "LS+ "+strings.TrimSuffix(sub.Subject, ">")+"*|")
					prefixes++
				}
			}
			w.ExpectAlive(t)
			if prefixes == 0 {
				t.Fatal("the edge has no reply prefix")
			}
			harness.AwaitDelivery(t, atEdge, atHub, "subscribed")

			// A midge hub would hide a leaked response from its own users, so look for the response in the link's byte
			// count.
			received := func() (bytes int64) {
				var leafz struct {
					Leafs []struct {
						OutBytes int64 `json:"out_bytes"`
					}
				}
				harness.GetJSON(t, edge, "/leafz", &leafz)
				return leafz.Leafs[0].OutBytes
			}
			const size = 500_000 // far more than the servers' events meanwhile
			harness.Request(t, userB, "S", strings.Repeat("x", size))
			before := received()
			if m := harness.Request(t, userB, "$JS.API.STREAM.MSG.GET.S", `{"seq":1}`); len(m.Data) < size {
				t.Fatalf("B reads %s", m.Data)
			}
			harness.AwaitDelivery(t, atEdge, atHub, "read")
			if n := received() - before; n >= size {
				t.Errorf("the hub got %d bytes", n)
			}
		})
	}
}

// A server that dials the one with JetStream, or is dialed by it, gets the responses to the requests
// that it forwards. [L-23]
func TestExtendedDomainGetsResponses(t *testing.T) {
	for _, options := range []string{"", "hub: true"} {
		first := harness.StartEmbedded(t, systemConfig(withoutJetStream, ""))
		serving := harness.StartEmbedded(t, systemConfig(withJetStream(t, "hub"), "", systemRemote(first, "sys", options)))
		last := harness.StartEmbedded(t, systemConfig(withoutJetStream, "", systemRemote(serving, "sys", options)))
		createStream(t, serving)
		for _, srv := range []harness.Server{first, last} {
			harness.AwaitDelivery(t, connectAs(t, srv, "sys"), connectAs(t, serving, "sys"), "linked")
			if m := harness.Request(t, connectAs(t, srv, "b"), "$JS.API.STREAM.INFO.S", ""); !strings.Contains(string(m.Data), streamFound) {
				t.Errorf("%q: %s", options, m.Data)
			}
		}
	}
}

// announceJetStream sends the statistics of a nats-server with JetStream that started just now, and
// returns when srv counts that many servers.
func announceJetStream(t *testing.T, w *harness.Wire, domain string, srv harness.Server, servers int) {
	statsz := fmt.Sprintf(`{"server":{"name":"far","domain":%q,"jetstream":true},"statsz":{"start":%q}}`,
		domain, time.Now().Format(time.RFC3339Nano))
	w.Send(t, fmt.Sprintf("LMSG $SYS.SERVER.FAR.STATSZ %d|%s|", len(statsz), statsz))
	var varz struct {
		ID string `json:"server_id"`
	}
	harness.GetJSON(t, srv, "/varz", &varz)
	sys := connectAs(t, srv, "sys")
	harness.WaitUntil(t, "the server is counted", func() bool {
		var got struct {
			Statsz struct {
				Servers int `json:"active_servers"`
			}
		}
		harness.RequestJSON(t, sys, "$SYS.REQ.SERVER."+varz.ID+".STATSZ", "", &got)
		return got.Statsz.Servers == servers
	})
}

// A server becomes a standby only for another server that is allowed to receive its API requests.
func TestDeniedServerIsNoRival(t *testing.T) {
	for _, c := range []struct {
		domain, connect, interest string
		standsBy                  bool
	}{
		{"hub", `"user":"sys"`, "", true},
		{"hub", `"user":"mon"`, "", false},
		{"hub", `"user":"mon","is_hub":true`, "", false},
		{"hub", `"user":"sys","deny_pub":["$JS.API.>"]`, "", false},
		{"", `"user":"sys","jetstream":true`, "", true},
		{"", `"user":"sys"`, "LS+ $JS.API.>|", true}, // a nats-server with JetStream
		{"", `"user":"sys"`, "", false},              // one without, which forwards another's statistics
	} {
		srv := harness.StartEmbedded(t, systemConfig(withJetStream(t, c.domain), ""))
		w := openSystemLeafnode(t, srv, `"domain":"`+c.domain+`",`+c.connect)
		w.Send(t, c.interest)
		announceJetStream(t, w, c.domain, srv, 2)
		if _, health := harness.Get(t, srv, "/healthz?account=B"); strings.Contains(string(health), "stands by") != c.standsBy {
			t.Errorf("%+v: %s", c, health)
		}
	}
}

// A server does not become a standby for a server that is denied the API, even if a third server is between them. That
// third server has the link, and marks the statistics that it forwards.
func TestDeniedServerIsNoRivalOfOthers(t *testing.T) {
	srv := harness.StartEmbedded(t, systemConfig(withJetStream(t, "hub"), ""))
	between := harness.StartEmbedded(t, systemConfig(withoutJetStream, "", systemRemote(srv, "sys", "")))
	harness.WaitUntil(t, "the interest in statistics", func() bool {
		_, leafz := harness.Get(t, between, "/leafz?subs=1")
		return strings.Contains(string(leafz), "$SYS.SERVER.*.STATSZ")
	})
	announceJetStream(t, openSystemLeafnode(t, between, `"domain":"hub","jetstream":true,"user":"mon"`), "hub", srv, 3)
	createStream(t, srv)
}

// Another server that serves the same API requests makes the health check fail, but only until that server is gone.
func TestRivalIsForgottenWhenGone(t *testing.T) {
	srv := harness.StartEmbedded(t, systemConfig(withJetStream(t, "hub"), ""))
	createStream(t, srv)
	w := openSystemLeafnode(t, srv, `"domain":"hub","jetstream":true,"user":"sys"`)
	announceJetStream(t, w, "hub", srv, 2)
	health := func(want int) func() bool {
		return func() bool { status, _ := harness.Get(t, srv, "/healthz"); return status == want }
	}
	harness.WaitUntil(t, "the rival is reported", health(http.StatusServiceUnavailable))
	w.Send(t, "LMSG $SYS.SERVER.FAR.SHUTDOWN 2|{}|")
	harness.WaitUntil(t, "the rival is forgotten", health(http.StatusOK))
}

package tracing_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// linkedServers is a hub and its leafnode, the edge. Both have the users app and sys.
type linkedServers struct {
	hub, edge harness.Server
	edgeFile  string
}

// The harness puts two lines before each configuration, which the positions in server.conf include.
const explainedHubConfig = `server_name: hub
system_account: SYS
accounts {
  SYS { users: [ { user: sys, password: x } ] }
  APP { jetstream: enabled, users: [ { user: app, password: x },
    { user: mute, password: x, permissions: { publish: { deny: "$JS.ACK.>" } } },
    { user: leaf, password: x, permissions: {
      publish: { deny: "private.>" }
      subscribe: { deny: "internal.>" } } } ] }
}
leafnodes { listen: "127.0.0.1:-1" }
jetstream { domain: central, store_dir: %q }
`

const edgeConfig = `server_name: edge
system_account: SYS
accounts { SYS { users: [ { user: sys, password: x } ] }, APP { users: [ { user: app, password: x } ] } }
leafnodes { remotes: [
  { url: "nats-leaf://leaf:x@%s", account: APP
    deny_exports: ["audit.login"]
    deny_imports: ["prices.>"] }
  %s
] }
`

func startLinkedServers(t *testing.T, sharesSystem bool) *linkedServers {
	s := &linkedServers{hub: harness.StartEmbedded(t, fmt.Sprintf(explainedHubConfig, t.TempDir())), edgeFile: filepath.Join(t.TempDir(), "edge.conf")}
	systemRemote := ""
	if sharesSystem {
		systemRemote = fmt.Sprintf(`{ url: "nats-leaf://sys:x@%s", account: SYS }`, s.hub.LeafAddr())
	}
	config := fmt.Sprintf(edgeConfig, s.hub.LeafAddr(), systemRemote)
	if err := os.WriteFile(s.edgeFile, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	s.edge = harness.StartEmbedded(t, config)
	atHub, atEdge := login(t, s.hub, "app"), login(t, s.edge, "app")
	for _, subject := range []string{"audit.>", "private.>"} {
		harness.Subscribe(t, atHub, subject)
	}
	for _, subject := range []string{"prices.today", "internal.news"} {
		harness.Subscribe(t, atEdge, subject)
	}
	harness.AwaitDelivery(t, atEdge, atHub, "up")
	harness.AwaitDelivery(t, atHub, atEdge, "down")
	if sharesSystem {
		harness.AwaitDelivery(t, login(t, s.edge, "sys"), login(t, s.hub, "sys"), "up")
		harness.AwaitDelivery(t, login(t, s.hub, "sys"), login(t, s.edge, "sys"), "down")
	}
	return s
}

func login(t *testing.T, srv harness.Server, user string) *nats.Conn {
	return harness.Connect(t, srv, nats.UserInfo(user, "x"))
}

func urlAs(srv harness.Server, user string) string { return "nats://" + user + ":x@" + srv.Addr() }

// expect runs midge, and checks its exit status and output. A text that begins with "!" must not be in the output.
func expect(t *testing.T, args []string, status int, texts ...string) {
	t.Helper()
	c := harness.StartCommand(t, append(args, "--timeout", "20s")...)
	got := c.Wait(t)
	out := c.Stdout() + c.Stderr()
	if got != status {
		t.Errorf("%v: status %d, want %d:\n%s", args, got, status, out)
	}
	for _, text := range texts {
		if absent, isNegated := strings.CutPrefix(text, "!"); strings.Contains(out, absent) == isNegated {
			t.Errorf("%v: want %s in\n%s", args, text, out)
		}
	}
}

func explainOn(srv harness.Server, subject string, more ...string) []string {
	return append([]string{"explain", subject, "--as", "app", "-s", urlAs(srv, "sys")}, more...)
}

func traceOn(srv harness.Server, subject string, more ...string) []string {
	return append([]string{"trace", subject, "-s", urlAs(srv, "app")}, more...)
}

// With a shared system account, each rule of a leafnode connection is named with its line, whichever server has it.
func TestLeafnodeRules(t *testing.T) {
	t.Parallel()
	s := startLinkedServers(t, true)
	const stopped, nobody = "not delivered (link)", "!nobody subscribes"
	expect(t, explainOn(s.edge, "audit.login"), 1, stopped, `deny_exports of the leafnode remote on server "edge" denies "audit.login"`, "server.conf:8:5")
	expect(t, explainOn(s.hub, "prices.today"), 1, stopped, nobody, `deny_imports of the leafnode remote on server "edge" denies "prices.>"`, "server.conf:9:5")
	expect(t, explainOn(s.edge, "private.x"), 1, stopped, `publish permission of the leafnode's user leaf on server "hub" denies "private.>"`,
		"server.conf:10:18")
	expect(t, explainOn(s.hub, "internal.news"), 1, stopped, nobody, `subscribe permission of the leafnode's user leaf on server "hub"`, "server.conf:11:20")
	expect(t, explainOn(s.edge, "audit.other"), 0, "APP: delivered\n", `of user app on server "hub"`, "!unknown")
	expect(t, explainOn(s.edge, "prices.today"), 0, `in the other direction, it cannot go from server "hub" to server "edge": deny_imports`)
	expect(t, explainOn(s.hub, "prices.tomorrow"), 1, "nobody subscribes", "deny_imports")
	expect(t, traceOn(s.hub, "prices.today"), 0, "No active interest", "may hide subscribers: deny_imports")
	expect(t, traceOn(s.hub, "prices.today", "--request"), 1, "allow the subject in that rule", "!wrong account")
}

// Without one, the rules that a server has been told are still named, and the rest is called unknown.
func TestServerThatCannotBeAsked(t *testing.T) {
	t.Parallel()
	s := startLinkedServers(t, false)
	expect(t, explainOn(s.edge, "audit.login"), 1, "not delivered (link)", "server.conf:8:5")
	expect(t, explainOn(s.edge, "private.x"), 1, "meant to cross the link", `on server "hub" denies "private.>"`)
	expect(t, explainOn(s.hub, "prices.today"), 1, "no subscriber is known", "meant to cross the link", "deny_imports", "!nobody subscribes")
	expect(t, explainOn(s.edge, "audit.other"), 0, "its own receivers and rules are unknown: it does not share this server's system account")
	expect(t, []string{"explain", "audit.login", "--as", "app", "-c", s.edgeFile}, 0, "delivered if subscribed", "deny_exports", "edge.conf:6:5")
	expect(t, []string{"explain", "prices.today", "--as", "app", "-c", s.edgeFile}, 0, "deny_imports", "edge.conf:7:5")
	expect(t, traceOn(s.edge, "audit.login", "--explain", s.edgeFile), 0, "--X", "APP: not delivered (link)", "edge.conf:6:5")
	expect(t, traceOn(s.edge, "private.x", "--explain", s.edgeFile), 0, "APP: not delivered", "publish permission of the leafnode's user")
	expect(t, traceOn(s.edge, "audit.login", "--explain", urlAs(s.edge, "sys")), 0, "APP: not delivered (link)")
}

// Every tool names the domain that a client has forgotten, and none speaks of a permission.
func TestForgottenDomain(t *testing.T) {
	t.Parallel()
	s := startLinkedServers(t, true)
	const subject, remedy = "$JS.API.STREAM.NAMES", "--js-domain central"
	expect(t, explainOn(s.edge, subject), 1, "not delivered (JetStream domain)", remedy, "!denied")
	expect(t, explainOn(s.edge, "$JS.central.API.STREAM.NAMES"), 0, `the JetStream API on server "hub"`)
	expect(t, traceOn(s.edge, subject, "--explain", s.edgeFile), 0, remedy, "not delivered (JetStream domain)", "!denied")

	watch := harness.StartCommand(t, "trace", "watch", subject, "--account", "APP", "-s", urlAs(s.edge, "sys"))
	app := login(t, s.edge, "app")
	harness.WaitUntil(t, "the watch shows the request", func() bool {
		harness.Publish(t, app, subject, "")
		return strings.Contains(watch.Stdout(), remedy)
	})
	_, dropz := harness.Get(t, s.edge, "/dropz")
	for _, out := range []string{watch.Stdout(), string(dropz)} {
		if !strings.Contains(out, "jetstream_domain") || !strings.Contains(out, remedy) || strings.Contains(out, "publish_denied") {
			t.Errorf("want the domain and no permission in\n%s", out)
		}
	}
}

// A stream is asked whether it would store the message, also behind a link, and stores nothing because of that.
func TestStreamsThatRefuse(t *testing.T) {
	t.Parallel()
	s := startLinkedServers(t, true)
	app := login(t, s.hub, "app")
	for name, limit := range map[string]string{
		"open": `"max_msgs":-1`, "full": `"max_msgs":1,"discard":"new"`, "small": `"max_msg_size":10`,
		"sealed": `"max_msgs":-1`, "unwanted": `"retention":"interest"`,
	} {
		harness.Request(t, app, "$JS.API.STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,"subjects":[%[1]q],"storage":"memory",%s}`, name, limit))
	}
	harness.Request(t, app, "full", "")
	harness.Request(t, app, "$JS.API.STREAM.UPDATE.sealed", `{"name":"sealed","subjects":["sealed"],"storage":"memory","sealed":true}`)
	harness.Request(t, app, "$JS.API.CONSUMER.CREATE.open.C", `{"stream_name":"open","config":{"durable_name":"C","ack_policy":"explicit"}}`)
	harness.AwaitDelivery(t, login(t, s.edge, "app"), app, "later")

	const refused = "not delivered (stream)"
	expect(t, explainOn(s.edge, "open"), 0, `stream "open" on server "hub"`)
	expect(t, explainOn(s.edge, "full"), 1, refused, "maximum messages exceeded")
	expect(t, explainOn(s.hub, "small", "--size", "10"), 0)
	expect(t, explainOn(s.hub, "small", "--size", "11"), 1, refused, "maximum payload exceeded")
	expect(t, explainOn(s.hub, "sealed"), 1, refused, "sealed stream")
	expect(t, explainOn(s.hub, "unwanted"), 1, refused, "no consumer of the stream has interest")
	expect(t, traceOn(s.hub, "open", "-H", "Nats-Expected-Last-Sequence:7", "--explain", urlAs(s.hub, "sys")), 0, refused, "last sequence mismatch")

	const ack = "$JS.ACK.open.C.1.1.1.1.0"
	expect(t, explainOn(s.hub, ack), 0, "a JetStream consumer")
	expect(t, []string{"explain", ack, "--as", "mute", "-s", urlAs(s.hub, "sys")}, 1, `denied by "$JS.ACK.>"`, "server.conf:8:")
	expect(t, explainOn(s.hub, "$NRG.x"), 1, "reserved for servers")

	var info struct{ State struct{ Messages int } }
	harness.RequestJSON(t, app, "$JS.API.STREAM.INFO.open", "", &info)
	if info.State.Messages != 0 {
		t.Errorf("the stream has stored %d messages", info.State.Messages)
	}
}

package tracing_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// watchAccounts are the accounts of all servers in the tests of watches. The user "shop" has no permission that tracing
// would need.
const watchAccounts = `
	system_account: SYS
	accounts {
		SYS {
			users: [
				{ user: admin, password: x }, { user: second, password: x }
				{ user: minimal, password: x, permissions: { publish: "$SYS.REQ.SERVER.*.WATCH", subscribe: ["$SYS.TRACE.WATCH.*", "_INBOX.>"] } }
				{ user: mute, password: x, permissions: { publish: "nothing" } }
				{ user: deaf, password: x, permissions: { subscribe: "_INBOX.>" } }
			]
			exports: [ { service: "$SYS.REQ.SERVER.*.WATCH" }, { service: "$SYS.SERVER.*.WATCH" } ]
		}
		IMPORTER {
			users: [ { user: importer, password: x } ]
			imports: [
				{ service: { account: SYS, subject: "$SYS.REQ.SERVER.*.WATCH" } }
				{ service: { account: SYS, subject: "$SYS.SERVER.*.WATCH" } }
			]
		}
		APP {
			jetstream: enabled
			users: [
				{ user: app, password: x }
				{ user: shop, password: x, permissions: { publish: { allow: "orders.>", deny: "orders.secret" }, subscribe: "nothing" } }
				{ user: limited, password: x, permissions: { subscribe: { deny: "orders.private" } } }
			]
			mappings: { "orders.old": "orders.new" }
			exports: [ { stream: "orders.shared" }, { stream: "orders.open" } ]
			imports: [
				{ service: { account: OTHER, subject: "in.bill" }, to: "orders.bill" }
				{ service: { account: OTHER, subject: "in.ship" }, to: "orders.ship" }
			]
		}
		OTHER {
			users: [ { user: other, password: x } ]
			exports: [ { service: "in.bill" }, { service: "in.ship", allow_trace: true } ]
			imports: [
				{ stream: { account: APP, subject: "orders.shared" }, to: "in.shared" }
				{ stream: { account: APP, subject: "orders.open" }, to: "in.open", allow_trace: true }
			]
		}
	}
`

func startWatchServer(t *testing.T, name, config string) harness.Server {
	t.Helper()
	return harness.StartEmbedded(t, watchConfig(name, config))
}

func watchConfig(name, more string) string {
	return fmt.Sprintf("server_name: %s\n%s\n%s", name, watchAccounts, more)
}

func watchStore(t *testing.T) string {
	return fmt.Sprintf("\njetstream { store_dir: %q }\n", t.TempDir())
}

// watchNetwork is the cluster A1 and A2, the gateway B, the leafnode L of the same system, and the leafnode F of
// another. A2 has JetStream.
type watchNetwork struct {
	a1, a2, b, l, f harness.Server
	all             []harness.Server
}

// startWatchNetwork starts the servers, each with the given configuration. The leafnodes connect to the servers with
// the indexes hubL (up to 2) and hubF (up to 3).
func startWatchNetwork(t *testing.T, config string, hubL, hubF int) *watchNetwork {
	t.Helper()
	n := new(watchNetwork)
	start := func(name, links string) harness.Server {
		n.all = append(n.all, startWatchServer(t, name, config+"\n"+links))
		return n.all[len(n.all)-1]
	}
	gatewayA, gatewayB := harness.FreeAddr(t), harness.FreeAddr(t)
	hub := func(cluster, listen string) string {
		return fmt.Sprintf(`gateway { name: %s, listen: %q, gateways: [ {name: A, url: "nats://%s"}, {name: B, url: "nats://%s"} ] }
			leafnodes { listen: "127.0.0.1:-1" }`, cluster, listen, gatewayA, gatewayB)
	}
	n.a1 = start("A1", hub("A", gatewayA)+harness.Cluster{Name: "A"}.String())
	n.a2 = start("A2", hub("A", "127.0.0.1:-1")+harness.Cluster{Name: "A"}.WithRoutesTo(n.a1).String()+watchStore(t))
	n.b = start("B", hub("B", gatewayB))
	n.l = start("L", fmt.Sprintf(`leafnodes { listen: "127.0.0.1:-1", remotes: [
		{url: "nats://app:x@%[1]s", account: APP}, {url: "nats://admin:x@%[1]s", account: SYS} ] }`, n.all[hubL].LeafAddr()))
	n.f = start("F", fmt.Sprintf(`leafnodes { remotes: [ {url: "nats://app:x@%s", account: APP} ] }`, n.all[hubF].LeafAddr()))
	awaitWatchSystem(t, n.all[:4]...)
	return n
}

// awaitWatchSystem waits until the servers know each other through the system account.
func awaitWatchSystem(t *testing.T, servers ...harness.Server) {
	t.Helper()
	for _, srv := range servers {
		nc := watchClient(t, srv, "admin", "")
		harness.WaitUntil(t, "the servers know each other", func() bool {
			var r struct {
				Statsz struct {
					Servers int `json:"active_servers"`
				}
			}
			harness.RequestJSON(t, nc, "$SYS.REQ.SERVER."+nc.ConnectedServerId()+".STATSZ", "", &r)
			return r.Statsz.Servers == len(servers)
		})
		nc.Close()
	}
}

func watchClient(t *testing.T, srv harness.Server, user, name string) *nats.Conn {
	t.Helper()
	return harness.Connect(t, srv, nats.UserInfo(user, "x"), nats.Name(name))
}

// addWatchStream creates a stream as soon as JetStream is ready.
func addWatchStream(t *testing.T, nc *nats.Conn, config *nats.StreamConfig) nats.JetStreamContext {
	t.Helper()
	js, err := nc.JetStream()
	if err != nil {
		t.Fatal(err)
	}
	harness.WaitUntil(t, "the stream is created", func() bool {
		_, err := js.AddStream(config)
		return err == nil
	})
	return js
}

// runWatch runs midge trace watch on orders.> in APP, as admin. The flags may override the account and the user.
func runWatch(t *testing.T, srv harness.Server, flags ...string) *harness.Command {
	t.Helper()
	return harness.StartCommand(t, append([]string{
		"trace", "watch", "orders.>", "--account", "APP", "--server", srv.URL(), "--user", "admin", "--password", "x", "--timeout", "20s",
	}, flags...)...)
}

// startWatch is like runWatch, but waits until the watch has started.
func startWatch(t *testing.T, srv harness.Server, flags ...string) *harness.Command {
	t.Helper()
	c := runWatch(t, srv, flags...)
	c.AwaitOutput(t, "Watching ")
	return c
}

// watchResults returns what a command with --json has printed so far.
func watchResults(t *testing.T, c *harness.Command) (results []watch.Result) {
	t.Helper()
	for line := range strings.Lines(c.Stdout()) {
		if !strings.HasSuffix(line, "\n") {
			break
		}
		var r watch.Result
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		results = append(results, r)
	}
	return results
}

// watchCount returns the number that precedes the given words in the summary of a finished command.
func watchCount(t *testing.T, c *harness.Command, words string) int {
	t.Helper()
	m := regexp.MustCompile(`(\d+) (messages? )?` + words).FindStringSubmatch(c.Stdout() + c.Stderr())
	if m == nil {
		t.Fatalf("the summary lacks %q", words)
	}
	n, _ := strconv.Atoi(m[1])
	return n
}

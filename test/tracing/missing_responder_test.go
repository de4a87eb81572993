package tracing_test

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/test/harness"
)

// awaitExplanation runs midge explain until it prints all the texts, and returns that output.
func awaitExplanation(t *testing.T, srv harness.Server, subject, account string, texts ...string) (out string) {
	t.Helper()
	defer func() { t.Log(out) }()
	harness.WaitUntil(t, "midge explain says "+strings.Join(texts, ", "), func() bool {
		run := harness.StartCommand(t, "explain", subject, "--account", account, "--server", srv.URL(), "--user", "admin", "--password", "x")
		run.Wait(t)
		out = run.Stdout()
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return false
			}
		}
		return true
	})
	return out
}

// [I-1]
func TestExplainNamesLeafnodeBinding(t *testing.T) {
	t.Parallel()
	hub := startWatchServer(t, "HUB", responseAccounts+acceptsLeafnodes)
	serve(t, watchClient(t, hub, "app", "svc"), "orders.find", "", 0)
	expectVerdict(t, hub, "orders.none", "no_responders", "!leafnode connection")
	leaf := startForeignLeaf(t, hub, "other", "")

	awaitExplanation(t, leaf, "orders.find", "APP", `to server "HUB" binds account APP to account OTHER there`, `--account OTHER on server "HUB"`)
	awaitExplanation(t, hub, "orders.find", "OTHER", `"svc" subscribes to "orders.find", but in account APP`)
	const unbound = `account APP has no leafnode connection between this server and server "F": that server's account APP is bound to account OTHER here, as user other`
	awaitExplanation(t, hub, "orders.find", "APP", ": delivered", unbound)
	expectVerdict(t, leaf, "orders.find", "a leafnode connection, but it has no interest", "midge explain orders.find --account APP")

	// A leafnode that is bound as it should be gets no note, and does not hide the other.
	good := startWatchServer(t, "G", responseAccounts+`leafnodes { remotes: [ {url: "nats://app:x@`+hub.LeafAddr()+`", account: APP} ] }`)
	awaitInterest(t, watchClient(t, good, "app", ""), "orders.find")
	if out := awaitExplanation(t, hub, "orders.find", "APP", unbound); strings.Contains(out, `and server "G"`) {
		t.Error("the hub names the leafnode of the account")
	}
	if out := awaitExplanation(t, good, "orders.find", "APP", ": delivered"); strings.Contains(out, "binds") {
		t.Error("the leafnode doubts a connection that has interest")
	}
}

// [I-1]
func TestExplainNamesSubscriptionLimit(t *testing.T) {
	t.Parallel()
	servers := startResponseCluster(t, `
		max_subscriptions: 5
		accounts {
			SYS { users: [ { user: admin, password: x } ] }
			APP { users: [ { user: app, password: x } ], limits: { max_subscriptions: 2 } }
			OTHER { users: [ { user: other, password: x } ] }
		}`, "A", "B")
	app, other := watchClient(t, servers[0], "app", "svc"), watchClient(t, servers[0], "other", "billing")
	for _, subject := range []string{"a", "b", "plain", "tree.>", "c", "last"} {
		app.SubscribeSync(subject)
		other.SubscribeSync(subject)
	}
	app.QueueSubscribeSync("queued", "workers")
	harness.Flush(t, app)
	harness.Flush(t, other)

	const refusal = `client "svc" of user app tried to subscribe to it, and was refused by its account's limit on subscriptions, 2 per connection`
	for _, subject := range []string{"plain", "tree.x", "queued"} {
		awaitExplanation(t, servers[0], subject, "APP", "! "+refusal)
	}
	awaitExplanation(t, servers[1], "queued", "APP", `on server "A", `+refusal)
	if out := awaitExplanation(t, servers[0], "last", "OTHER", `"billing"`, "server's limit on subscriptions, 5"); strings.Contains(out, `"svc"`) {
		t.Error("the client of another account is named")
	}
}

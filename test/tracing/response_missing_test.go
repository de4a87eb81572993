package tracing_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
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
	const unbound = `account APP has no leafnode connection between this server and server "F": ` +
		`that server's account APP is bound to account OTHER here, as user other`
	awaitExplanation(t, hub, "orders.find", "APP", ": delivered", unbound)
	expectVerdict(t, leaf, "orders.find", "midge explain orders.find --account APP")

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
	if out := awaitExplanation(t, servers[0], "last", "OTHER", `"billing"`, "server's limit on subscriptions, 5",
		"restart the server"); strings.Contains(out, `"svc"`) {
		t.Error("the client of another account is named")
	}
}

// The limit is named whether or not the hub can ask the leafnode for its subscribers. [I-1]
func TestExplainNamesSubscriptionLimitOfLeafnode(t *testing.T) {
	t.Parallel()
	const accounts = `accounts {
		SYS { users: [ { user: admin, password: x } ] }
		APP { users: [ { user: app, password: x } ], limits: { max_subscriptions: %d } }
	}
	`
	hub := startWatchServer(t, "HUB", fmt.Sprintf(accounts, 20)+acceptsLeafnodes)
	remote := func(user, account string) string {
		return fmt.Sprintf("{url: \"nats://%s:x@%s\", account: %s}\n", user, hub.LeafAddr(), account)
	}
	for _, c := range []struct{ name, remotes, verdict string }{
		{"F", remote("app", "APP"), "nobody subscribes"},
		{"L", remote("app", "APP") + remote("admin", "SYS"), "has not been told"},
	} {
		leaf := startWatchServer(t, c.name, fmt.Sprintf(accounts, 100)+"leafnodes { remotes: ["+c.remotes+"] }")
		nc := watchClient(t, leaf, "app", "svc")
		harness.AwaitDelivery(t, watchClient(t, hub, "app", ""), nc, "probe."+c.name)
		for i := range 21 {
			harness.Subscribe(t, nc, fmt.Sprint(c.name, ".", i))
		}
		out := awaitExplanation(t, hub, c.name+".20", "APP", c.verdict, `the leafnode connection with server "`+c.name+
			`" tried to subscribe to it, and was refused by its account's limit on subscriptions, 20 per connection`)
		if strings.Contains(out, "interest-audit") {
			t.Error("the audit is suggested although the cause is known")
		}
	}
}

// A subscriber that has left is named on every server, also behind a mapping or an import. [I-1]
func TestExplainNamesDepartedSubscriber(t *testing.T) {
	t.Parallel()
	servers := startResponseCluster(t, `
		accounts {
			SYS { users: [ { user: admin, password: x } ] }
			APP {
				users: [ { user: app, password: x } ], mappings: { old: plain }
				imports: [ { service: { account: OTHER, subject: get }, to: imported } ]
			}
			OTHER { users: [ { user: other, password: x } ], exports: [ { service: get } ] }
		}`, "A", "B")
	for user, subject := range map[string]string{"app": "plain", "other": "get"} {
		nc := watchClient(t, servers[0], user, "svc")
		harness.Subscribe(t, nc, subject)
		nc.Close()
	}
	for subject, user := range map[string]string{"plain": "app", "old": "app", "imported": "other"} {
		note := `client "svc" of user "` + user + `" subscribed to it, and closed its connection`
		awaitExplanation(t, servers[0], subject, "APP", "! "+note)
		awaitExplanation(t, servers[1], subject, "APP", `on server "A", `+note)
	}
}

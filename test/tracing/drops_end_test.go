package tracing_test

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// tenantAccounts returns the accounts of a server, with or without A.
func tenantAccounts(hasA bool) string {
	a := ""
	if hasA {
		a = "A { jetstream: enabled, users: [{user: a, password: a}] }"
	}
	return "system_account: SYS\naccounts {\nSYS { users: [{user: sys, password: sys}] }\nB { users: [{user: b, password: b}] }\n" + a + "\n}\n"
}

// dropAs has a user publish a message that nobody gets.
func dropAs(t *testing.T, srv harness.Server, user, subject string) {
	t.Helper()
	nc := connectAs(t, srv, user)
	harness.PublishMsg(t, nc, newMsg(subject, "x"))
	harness.Flush(t, nc)
	nc.Close()
}

// A new tenant reads nothing of the history of an earlier one of its name, and the other accounts keep theirs. [I-35]
func TestHistoryEndsWithAccount(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"purge", "reload", "restart"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			base := fmt.Sprintf("server_name: S\njetstream { store_dir: %q }\ntrace { history { max_age: 1h } }\n", t.TempDir())
			srv := harness.StartEmbedded(t, base+tenantAccounts(true))
			restart := func(hasA bool) {
				srv.Stop(t)
				srv = harness.StartEmbedded(t, base+tenantAccounts(hasA))
			}
			dropAs(t, srv, "a", "old")
			dropAs(t, srv, "b", "other")
			switch way {
			case "purge":
				harness.Request(t, connectAs(t, srv, "sys"), "$JS.API.ACCOUNT.PURGE.A", "")
			case "reload":
				srv.Reload(t, base+tenantAccounts(false))
				srv.Reload(t, base+tenantAccounts(true))
			case "restart":
				restart(false)
				restart(true)
			}
			dropAs(t, srv, "a", "new")
			for range 2 {
				for user, want := range map[string]string{"a": "[S:new] [S] []", "b": "[S:other] [S] []"} {
					if got := summarize(find(t, connectAs(t, srv, user), drops.Query{ID: "x"})); got != want {
						t.Errorf("%s finds %s, want %s", user, got, want)
					}
				}
				restart(true)
			}
		})
	}
}

// [I-35]
func TestPurgeEndsHistoryOnAllServers(t *testing.T) {
	t.Parallel()
	servers := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Names: []string{"S0", "S1", "S2"}, Config: tenantAccounts(true)}).Servers
	for _, srv := range servers {
		dropAs(t, srv, "a", "old")
	}
	a := connectAs(t, servers[0], "a")
	awaitAnswer(t, a, drops.Query{ID: "x"}, "[S0:old S1:old S2:old] [S0 S1 S2] []")
	sys := connectAs(t, servers[0], "sys")
	harness.WaitUntil(t, "the purge is accepted", func() bool {
		var resp struct{ Initiated bool }
		harness.RequestJSON(t, sys, "$JS.API.ACCOUNT.PURGE.A", "", &resp)
		return resp.Initiated
	})
	awaitAnswer(t, a, drops.Query{ID: "x"}, "[] [S0 S1 S2] []")
}

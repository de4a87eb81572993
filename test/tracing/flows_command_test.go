package tracing_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

const flowsCommandAccounts = `system_account: SYS
	accounts {
		SYS { users: [ {user: sys, password: sys} ] }
		SHOP { users: [ {user: shop, password: shop}, {user: till, password: till, permissions: {publish: {allow: "orders.>"}}},
			{user: own, password: own, permissions: {subscribe: ["_INBOX.>", "price.7"]}} ] }
		CALM { users: [ {user: calm, password: calm} ] }
	}`

// runFlows runs midge flows as a user, and returns all that it prints and its exit status.
func runFlows(t *testing.T, srv harness.Server, user string, flags ...string) (string, int) {
	t.Helper()
	c := harness.StartCommand(t, append([]string{"flows", "--server", srv.URL(), "--user", user, "--password", user}, flags...)...)
	status := c.Wait(t)
	return c.Stdout() + c.Stderr(), status
}

// startFailingShop returns a server on which a service has answered 20 requests with an error.
func startFailingShop(t *testing.T) harness.Server {
	t.Helper()
	srv := harness.Start(t, flowsCommandAccounts)
	service := harness.Connect(t, srv, nats.Name("pricing"), nats.UserInfo("shop", "shop"))
	_, err := service.Subscribe("price.*", func(m *nats.Msg) {
		m.RespondMsg(&nats.Msg{Header: nats.Header{"Nats-Service-Error": {"no tax table"}, "Nats-Service-Error-Code": {"500"}}})
	})
	if err != nil {
		t.Fatal(err)
	}
	harness.Flush(t, service)
	caller := harness.Connect(t, srv, nats.Name("web\x1b[2J"), nats.UserInfo("shop", "shop"))
	for i := range 20 {
		if _, err := caller.RequestWithContext(t.Context(), fmt.Sprint("price.", 1000+i), nil); err != nil {
			t.Fatal(err)
		}
	}
	harness.Flush(t, service) // the server has now counted all that they sent
	harness.Flush(t, caller)
	return srv
}

func TestFailingServiceNeedsAttention(t *testing.T) {
	t.Parallel()
	srv := startFailingShop(t)
	for _, c := range []struct {
		user, flags string
		status      int
		want        string
	}{
		{"shop", "", 1, "Needs attention:\n  pricing answered 20 of 20 requests on price.* with error 500.\n    Since "},
		{"sys", "", 1, `"web\x1b[2J"`},
		{"calm", "", 0, "No messages were counted."},
		{"shop", "--since 2h --until 1h", 0, "No messages were counted."},
		{"shop", "--compare 1d", 1, "appeared"},
		{"shop", "nobody", 1, "No flow matches nobody."},
		{"shop", "pricing", 1, `"web\x1b[2J"`},
		{"shop", "one two", 2, "at most 1"},
		{"own", "", 3, "hide flows"},
		{"till", "", 2, "$JS.API.FLOWS.GET"},
		{"shop", "--since 1h --until 2h", 2, "--since is not before the end"},
		{"shop", "--since 2h --compare 1h", 2, "overlap"},
		{"shop", "--compare 0s", 2, "at least 10s"},
		{"shop", "--compare soon", 2, "is not a duration"},
	} {
		out, status := runFlows(t, srv, c.user, strings.Fields(c.flags)...)
		if status != c.status || !strings.Contains(out, c.want) || strings.Contains(out, "\x1b") {
			t.Errorf("%s %s: status %d and\n%s\nwant %d and %q", c.user, c.flags, status, out, c.status, c.want)
		}
	}
}

func TestStatusIsUnknownIfNoServerCounts(t *testing.T) {
	t.Parallel()
	out, status := runFlows(t, harness.Start(t, flowsCommandAccounts+"\ntrace { flows: false }"), "shop")
	if status != 3 || !strings.Contains(out, "are not counted") {
		t.Errorf("status %d\n%s", status, out)
	}
}

func TestStatusIsUnknownIfSomeClientsAreNotSeen(t *testing.T) {
	t.Parallel()
	servers := harness.Cluster{}.Start(t, harness.Start, 2, func(i int) string {
		return fmt.Sprintf("server_name: S%d\ntrace { flows: %v }\n%s", i, i == 0, flowsCommandAccounts)
	})
	expectServers(t, harness.Connect(t, servers[0], nats.UserInfo("shop", "shop")), "[S0] [] [S1]")
	out, status := runFlows(t, servers[0], "shop")
	if status != 3 || !strings.Contains(out, "The clients of S1 are not counted") {
		t.Errorf("status %d\n%s", status, out)
	}
}

func TestJSONHasFiguresAndFindings(t *testing.T) {
	t.Parallel()
	out, _ := runFlows(t, startFailingShop(t), "shop", "--json", "--compare", "1h")
	var got struct {
		Flows      []map[string]any
		Lines      []flows.Line
		Findings   []struct{ Kind string }
		Comparison struct{ Changes []struct{ What string } }
	}
	if err := json.Unmarshal([]byte(out), &got); err != nil || len(got.Flows) != 2 || len(got.Findings) != 1 || len(got.Comparison.Changes) != 2 {
		t.Fatalf("%v in\n%s", err, out)
	}
	if len(got.Lines) != 1 || got.Lines[0].To.Client != "pricing" || got.Lines[0].Messages != 20 {
		t.Errorf("the lines are %+v", got.Lines)
	}
	worst := got.Flows[0]
	for key, want := range map[string]any{"account": "SHOP", "role": "receive", "client": "pricing", "subject": "price.*", "messages": 20.0, "errors": 20.0} {
		if worst[key] != want {
			t.Errorf("%s is %v, want %v", key, worst[key], want)
		}
	}
	if worst["p50_ms"] == nil || worst["p99_ms"] == nil || got.Findings[0].Kind != "errors" || got.Comparison.Changes[0].What != "appeared" {
		t.Errorf("got\n%s", out)
	}
}

func TestMapOverwritesOnlyItsOwnFile(t *testing.T) {
	t.Parallel()
	srv, file := startFailingShop(t), filepath.Join(t.TempDir(), "map.html")
	for range 2 {
		out, status := runFlows(t, srv, "shop", "--html", file)
		if page, err := os.ReadFile(file); status != 1 || !strings.Contains(string(page), "pricing") {
			t.Fatalf("status %d, %v, and no service in the file\n%s", status, err, out)
		}
	}
	notes := []byte("my notes")
	if err := os.WriteFile(file, notes, 0o600); err != nil {
		t.Fatal(err)
	}
	out, status := runFlows(t, srv, "shop", "--html", file)
	if page, err := os.ReadFile(file); status != 2 || !slices.Equal(page, notes) {
		t.Errorf("status %d, %v, and the file has %.40q\n%s", status, err, page, out)
	}
}

func TestNATSServerHasNoFlows(t *testing.T) {
	t.Parallel()
	out, status := runFlows(t, harness.StartNATSServer(t, harness.CurrentNATS, flowsCommandAccounts), "shop")
	if status != 2 || !strings.Contains(out, "the server counts no flows") {
		t.Errorf("status %d\n%s", status, out)
	}
}

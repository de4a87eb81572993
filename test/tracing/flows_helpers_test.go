package tracing_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// flowsAccounts has users whose passwords are their names.
const flowsAccounts = `
accounts {
  A {
    jetstream: enabled
    users: [
      {user: a, password: a}
      {user: narrow, password: narrow, permissions: {publish: ["$JS.API.FLOWS.GET", "open.>"], subscribe: ["open.>", "_INBOX.>"]}}
    ]
    imports: [{service: {account: B, subject: "price.*"}, to: "ask.*"}]
    mappings: {"old.*": "open.{{wildcard(1)}}"}
  }
  B { users: [{user: b, password: b}], exports: [{service: "price.*"}] }
  SYS { users: [{user: sys, password: sys}] }
}
system_account: SYS
`

func connectWithName(t *testing.T, srv harness.Server, user, name string) *nats.Conn {
	t.Helper()
	return harness.Connect(t, srv, nats.UserInfo(user, user), nats.Name(name))
}

// send publishes n messages, and waits until the server has them.
func send(t *testing.T, nc *nats.Conn, subject string, n int) {
	t.Helper()
	for range n {
		harness.Publish(t, nc, subject, "data")
	}
	harness.Flush(t, nc)
}

type flowsResponse struct {
	api.Response
	flows.Report
}

func request(t *testing.T, nc *nats.Conn, q flows.Query) (r flowsResponse) {
	t.Helper()
	harness.RequestJSON(t, nc, api.Prefix+flows.Request, string(testutil.Must(json.Marshal(q))), &r)
	return r
}

func askFlows(t *testing.T, nc *nats.Conn, q flows.Query) *flows.Report {
	t.Helper()
	r := request(t, nc, q)
	if r.Error != nil {
		t.Fatal(r.Error)
	}
	return &r.Report
}

// describe returns a line for each flow with the role, except those of the JetStream API.
func describe(r *flows.Report, role flows.Role) string {
	var lines []string
	for _, f := range r.Flows {
		if f.Role == role && !strings.HasPrefix(f.Subject, api.Prefix) {
			lines = append(lines, fmt.Sprintf("%s %s %s%s %d", f.Account, f.Client, f.Subject, f.Consumer, f.Messages))
		}
	}
	return strings.Join(lines, "; ")
}

// expectFlows waits until the user sees just these flows with the role, and returns that report.
func expectFlows(t *testing.T, nc *nats.Conn, role flows.Role, want string) (r *flows.Report) {
	t.Helper()
	defer func() {
		if t.Failed() && r != nil {
			t.Logf("got %q", describe(r, role))
		}
	}()
	harness.WaitUntil(t, "the flows are "+want, func() bool {
		r = askFlows(t, nc, flows.Query{})
		return describe(r, role) == want
	})
	return r
}

// expectServers waits until a report lists the servers as given: the counted, the unanswered, and the not counted.
func expectServers(t *testing.T, nc *nats.Conn, want string) {
	t.Helper()
	var got string
	defer func() {
		if got != want {
			t.Logf("got %s", got)
		}
	}()
	harness.WaitUntil(t, "the servers are "+want, func() bool {
		r := askFlows(t, nc, flows.Query{})
		got = fmt.Sprint(r.Servers, r.Unanswered, r.NotCounted)
		return got == want
	})
}

func hasMark(r *flows.Report, kind, name string) bool {
	return slices.ContainsFunc(r.Marks, func(m flows.Mark) bool { return m.Kind == kind && m.Name == name })
}

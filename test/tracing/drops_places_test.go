package tracing_test

import (
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// All pages and services report the same figures. Text from other parties appears only in records, which the users of
// an account do not see.
func TestAllEndpointsReportSameDrops(t *testing.T) {
	srv := harness.StartBinary(t, baseConfig+"\nui: true")
	harness.Publish(t, harness.Connect(t, srv, nats.UserInfo("a", "a"), nats.Name("evil\"}\n1")), "no\"body{x=\\\"1\\\"}", "1")
	a, sys := connectAs(t, srv, "a"), connectAs(t, srv, "sys")

	if x := expectDrops(t, srv, "A", "no_interest", 1); x.Subject != "no\"body{x=\\\"1\\\"}" || x.From.Name != "evil\"}\n1" {
		t.Errorf("the record is %+v", x)
	}
	var asked struct{ Data struct{ Accounts []ledger } }
	harness.RequestJSON(t, sys, "$SYS.REQ.SERVER.PING.DROPZ", `{"acc":"A"}`, &asked)
	if l := asked.Data.Accounts; len(l) != 1 || !reflect.DeepEqual(l[0], dropz(t, srv, "A")) {
		t.Errorf("the system account is told %+v", l)
	}

	const line = `midge_dropped_messages_total{account="A",account_name="A",reason="no_interest",server_id="`
	_, page := harness.Get(t, srv, "/metrics")
	figures := string(page)
	if _, rest, ok := strings.Cut(figures, line); !ok || !strings.HasPrefix(rest[strings.IndexByte(rest, '"'):], "\"} 1\n") {
		t.Errorf("/metrics has no line %s...", line)
	}

	_, page = harness.Get(t, srv, "/accstatz")
	for who, text := range map[string]string{
		"/metrics": figures, "/accstatz": string(page), "a user": string(harness.Request(t, a, "$SYS.REQ.ACCOUNT.PING.STATZ", "").Data),
	} {
		// The flows have the names of clients, as /connz does, and escape them.
		text = strings.ReplaceAll(text, `client="evil\"}\n1"`, "")
		if strings.Contains(text, "evil") || strings.Contains(text, "no\\\"body") {
			t.Errorf("%s shows a stranger's text: %s", who, text)
		}
		if !strings.Contains(text, "no_interest") {
			t.Errorf("%s does not count the message: %s", who, text)
		}
	}
}

// Accounts that have lost nothing have no field for it: programs that compare the page with a
// nats-server's find no difference.
func TestNothingLost(t *testing.T) {
	srv := harness.StartEmbedded(t, baseConfig)
	a := connectAs(t, srv, "a")
	harness.Subscribe(t, a, "x")
	harness.Publish(t, a, "x", "1")
	if _, page := harness.Get(t, srv, "/accstatz?unused=1"); strings.Contains(string(page), "dropped") {
		t.Errorf("the page is %s", page)
	}
	if l := dropz(t, srv, "A"); l.Account != "" {
		t.Errorf("the ledger is %+v", l)
	}
}

// The example in docs/reference/drops.md is a server's real response.
func TestDocumentedExampleMatchesServer(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/drops.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := strings.Split(string(text), "```")
	srv := harness.StartEmbedded(t, strings.Replace(blocks[1], "http: \"127.0.0.1:8222\"", "", 1))
	harness.Subscribe(t, harness.Connect(t, srv, nats.UserInfo("billing", "b")), "order.*")
	alice := harness.Connect(t, srv, nats.UserInfo("alice", "a"), nats.Name("alice's shop"))
	harness.Publish(t, alice, "orders.new", "")
	harness.Publish(t, alice, "orders.secret", "")

	command, response, _ := strings.Cut(strings.TrimPrefix(blocks[3], "console\n"), "\n")
	path := strings.TrimSuffix(strings.TrimPrefix(command, "$ curl 'http://127.0.0.1:8222"), "'")
	_, got := harness.Get(t, srv, path)
	// The harness adds lines before the page's configuration.
	response = strings.Replace(response, "server.conf:4", "server.conf:7", 1)
	if want := lasting(t, []byte(response)); !reflect.DeepEqual(lasting(t, got), want) {
		t.Errorf("%s\ngives %s\nand not %s", command, got, response)
	}
}

// lasting reads JSON without what is different each time.
func lasting(t *testing.T, text []byte) any {
	t.Helper()
	var v any
	if err := json.Unmarshal(text, &v); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	return forget(v)
}

func forget(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for _, key := range []string{"server_id", "now", "time", "cid"} {
			delete(v, key)
		}
		for _, inner := range v {
			forget(inner)
		}
	case []any:
		for _, inner := range v {
			forget(inner)
		}
	}
	return v
}

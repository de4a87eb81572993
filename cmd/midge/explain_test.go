package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

// documentedServer is how docs/how-to/explain.md names the running server.
const documentedServer = "nats://127.0.0.1:4222"

// startShopServer starts a server with the given configuration, connects the subscribers described in
// docs/how-to/explain.md, and returns the server's URL.
func startShopServer(t *testing.T, config string) string {
	t.Helper()
	o, _, err := conf.Load(config)
	if err != nil {
		t.Fatal(err)
	}
	o.Host = "127.0.0.1"
	o.Port = -1
	o.NoLog = true
	o.NoSigs = true
	s := harness.StartWithOptions(t, o)
	for _, c := range [][4]string{{"worker", "w", "orders.v2.*", "workers"}, {"keeper", "k", "stock.level.*", ""}} {
		nc, err := nats.Connect(s.ClientURL(), nats.UserInfo(c[0], c[1]), nats.Name("the "+c[0]))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		if _, err := nc.QueueSubscribe(c[2], c[3], func(*nats.Msg) {}); err != nil {
			t.Fatal(err)
		}
		if err := nc.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	return s.ClientURL()
}

// Every example in docs/how-to/explain.md produces the output shown there.
func TestExplainDocument(t *testing.T) {
	doc, err := filepath.Abs("../../docs/how-to/explain.md")
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(doc)
	if err != nil {
		t.Fatal(err)
	}
	blocks := strings.Split(string(text), "```")
	t.Chdir(t.TempDir())
	if err := os.WriteFile("shop.conf", []byte(strings.TrimPrefix(blocks[1], "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	url := startShopServer(t, "shop.conf")
	asked := 0
	for i := 3; i < len(blocks); i += 2 {
		line, _, _ := strings.Cut(strings.TrimPrefix(blocks[i], "console\n$ "), "\n")
		asked++
		p := newTestProgram(nil)
		p.run(strings.Fields(strings.ReplaceAll(line, documentedServer, url))[1:])
		blocks[i] = fmt.Sprintf("console\n$ %s\n%s%s", line, p.out.String(), p.errs.String())
	}
	if asked == 0 {
		t.Error("the page has no example")
	}
	golden(t, doc, strings.Join(blocks, "```"))
}

// Scripts can get the result from the exit status or as JSON.
func TestExplainForScripts(t *testing.T) {
	t.Chdir(t.TempDir())
	const config = "accounts { A { users: [ {user: a, password: p, permissions: {publish: x} } ] } }\n"
	if err := os.WriteFile("a.conf", []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	for subject, want := range map[string]struct {
		status        int
		verdict, rule string
	}{"x": {0, "delivered if subscribed", ""}, "y": {1, "not delivered", "permission"}} {
		p := newTestProgram(nil)
		status := p.run([]string{"explain", subject, "--as", "a", "-c", "a.conf", "--json"})
		var a struct{ Verdict, Rule, Account string }
		if err := json.Unmarshal(p.out.Bytes(), &a); err != nil {
			t.Fatal(err)
		}
		if status != want.status || a.Verdict != want.verdict || a.Rule != want.rule || a.Account != "A" {
			t.Errorf("%s: status %d, %s", subject, status, p.out.String())
		}
	}
	for _, c := range []struct{ args, text string }{
		{"x -c a.conf", "the publisher is missing"}, {"x --as a --account A -c a.conf", "--as and --account exclude each other"},
		{"x.* --as a -c a.conf", "not a subject to publish to"}, {"x --as b -c a.conf", `no user "b" is configured, did you mean "a"?`},
		{"x --account B -c a.conf", `there is no account "B", did you mean`}, {"x --as a -c none.conf", "none.conf"},
		{"x --as a -c a.conf --server nats://x", "exclude each other"}, {"x --as a -c a.conf --timeout=-1s", "must be positive"},
		{"--size=big x", "invalid argument"}, {"", "takes one argument"},
		{"ORDERS billing --user u", "did you mean: midge explain --stream ORDERS --consumer billing --user USER\n"}, {"a.b c", "takes one argument"},
	} {
		p := newTestProgram(nil)
		if status := p.run(append([]string{"explain"}, strings.Fields(c.args)...)); status != 1 || !strings.Contains(p.errs.String(), c.text) {
			t.Errorf("%s: status %d, %s", c.args, status, p.errs.String())
		}
	}
}

// Status 1 of midge trace --request is a verdict, so no mistake in its flags has it. [I-2]
func TestRequestStatusAfterFaultyFlag(t *testing.T) {
	for _, c := range []struct {
		args   string
		status int
		reason string // a server that is unreachable gives the same status
	}{
		{"--request --response-timeout=-1s", 2, "--response-timeout must not be negative"},
		{"--request --response-timeout=0", 2, "--response-timeout must be positive"},
		{"--response-timeout=soon --request", 2, `invalid argument "soon"`},
		{"--request=true --timeout=0", 2, "--timeout must be positive"},
		{"--request --json --mermaid", 2, "mermaid"},
		{"--timeout=0", 1, "--timeout must be positive"},
	} {
		p := newTestProgram(nil)
		status := p.run(strings.Fields("trace x --server nats://127.0.0.1:0 " + c.args))
		if text := p.out.String() + p.errs.String(); status != c.status || !strings.Contains(text, c.reason) {
			t.Errorf("%s: status %d, want %d and %q: %s", c.args, status, c.status, c.reason, text)
		}
	}
}

func TestExplainShowsMeantCommand(t *testing.T) {
	for _, args := range []string{"ORDERS billing", "--stream ORDERS billing", "ORDERS --consumer billing"} {
		p := newTestProgram(nil)
		p.run(strings.Fields("explain --js-domain hub " + args))
		if !strings.Contains(p.errs.String(), "did you mean: midge explain --stream ORDERS --consumer billing --js-domain hub\n") {
			t.Errorf("%s: %s", args, p.errs.String())
		}
	}
}

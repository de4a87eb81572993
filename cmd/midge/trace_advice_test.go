package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/show/livepage"
)

// parseTestConfig parses a configuration for a server on a free port.
func parseTestConfig(t *testing.T, config string) *conf.Options {
	t.Helper()
	o, _, err := conf.Load(saveFile(t, t.TempDir(), "test.conf", config))
	if err != nil {
		t.Fatal(err)
	}
	o.Host = "127.0.0.1"
	o.Port = -1
	o.NoLog = true
	o.NoSigs = true
	return o
}

// triggerWriter calls action when text is written to it.
type triggerWriter struct {
	text   string
	action func()
}

func (w triggerWriter) Write(b []byte) (int, error) {
	if strings.Contains(string(b), w.text) {
		w.action()
	}
	return len(b), nil
}

func TestFollowReportsLostConnection(t *testing.T) {
	srv := harness.StartWithOptions(t, parseTestConfig(t, "server_name: one"))
	wantTrace(t, srv.ClientURL(), "x --deliver --follow 1ms", 1, "no stream that stored", "!lifecycle")
	p := newTestProgram(nil)
	p.stdout = triggerWriter{"Events in streams", srv.Shutdown}
	status := p.run([]string{"trace", "x", "--deliver", "--follow", "1h", "-s", srv.ClientURL()})
	if status != 1 || !strings.Contains(p.errs.String(), "connection to the server was lost") {
		t.Errorf("status %d, %s", status, p.errs.String())
	}
}

func TestExportEndsWhenItsUserIsRemoved(t *testing.T) {
	t.Parallel()
	srv := harness.StartWithOptions(t, parseTestConfig(t, "authorization { users: [{user: a, password: p}] }"))
	p, removed := newTestProgram(nil), false
	p.stderr = triggerWriter{"until Ctrl-C", func() {
		if err := srv.ReloadOptions(parseTestConfig(t, "authorization { users: [{user: b, password: p}] }")); err != nil {
			t.Fatal(err)
		}
		removed = true
	}}
	collector := httptest.NewServer(http.NotFoundHandler())
	defer collector.Close()
	if status := p.run(strings.Fields("trace export x --user a --password p --otlp " + collector.URL + " -s " + srv.ClientURL())); status != 1 || !removed {
		t.Errorf("status %d, user removed: %v", status, removed)
	}
}

// Explanations include the receivers and rules that no configuration lists.
func TestExplainNamesStreamsAndAPI(t *testing.T) {
	config := fmt.Sprintf(`jetstream { store_dir: %q, domain: hub }, system_account: SYS
		accounts {
			A { jetstream: enabled, users: [{user: a, password: p}], imports: [{stream: {account: B, subject: S}}] }
			B { users: [{user: b, password: p}], exports: [{stream: S}] }
			SYS { users: [{user: sys, password: p}] }
		}`, t.TempDir())
	srv := harness.StartEmbedded(t, config)
	harness.Request(t, harness.Connect(t, srv, nats.UserInfo("a", "p")), "$JS.API.STREAM.CREATE.S", `{"name":"S","storage":"memory"}`)
	url := "a:p@" + srv.Addr()
	live := " --explain nats://sys:p@" + srv.Addr()
	file := " --explain " + saveFile(t, t.TempDir(), "a.conf", config)
	const delivered = "account A: delivered\n"
	wantTrace(t, url, "$JS.API.STREAM.DELETE.S"+live, 0, delivered, "the JetStream API of account")
	wantTrace(t, url, "$JS.hub.API.STREAM.DELETE.S"+live, 0, delivered, "the JetStream API of account")
	wantTrace(t, url, "$JS.API.STREAM.DELETE.S"+file, 0, delivered, "goes to the JetStream API")
	wantTrace(t, url, "$SYS.REQ.USER.INFO"+live, 0, delivered)
	wantTrace(t, url, "$JS.API.CONSUMER.MSG.NEXT.S.none"+live, 0, "nobody subscribes")
	wantTrace(t, url, "S"+live, 0, delivered, `stream "S" of account A`, `action:"would store"`)
	wantTrace(t, "b:p@"+srv.Addr(), "S"+live, 0, `stream "S" of account A`)
	wantTrace(t, url, "S --deliver"+file, 0, delivered, `stream "S" listens`, "may subscribe:", `action:"stored"`)
	wantTrace(t, url, "S --mermaid", 0, "would store", "!stored")

	const open = "server_name: open"
	wantTrace(t, harness.StartEmbedded(t, open).URL(), "x --explain "+saveFile(t, t.TempDir(), "a.conf", open), 0, "any client")
}

// An empty message fits where a real one may not, so its trace promises no room.
func TestTraceWithoutPayloadPromisesNoRoom(t *testing.T) {
	srv := harness.StartEmbedded(t,
		fmt.Sprintf(`jetstream { store_dir: %q }, accounts { A { jetstream {max_memory: 5000}, users: [{user: a, password: p}] } }`, t.TempDir()))
	nc, url := harness.Connect(t, srv, nats.UserInfo("a", "p")), "a:p@"+srv.Addr()
	harness.Request(t, nc, "$JS.API.STREAM.CREATE.S", `{"name":"S","storage":"memory"}`)
	harness.Request(t, nc, "S", strings.Repeat("x", 4000))
	harness.Subscribe(t, nc, "plain")
	const unknown = "Unknown: whether a stream and its account have room"
	wantTrace(t, url, "S", 0, unknown)
	wantTrace(t, url, "S x", 0, "would store", "!"+unknown)
	wantTrace(t, url, "S "+strings.Repeat("x", 2000), 0, "would reach nobody", "!would store")
	wantTrace(t, url, "S --deliver", 0, "!"+unknown)
	wantTrace(t, url, "plain", 0, "!"+unknown)
}

// A trace that cannot run gives advice that fits its cause, and adds nothing to the drop ledger.
func TestTraceAdviceWithoutDrops(t *testing.T) {
	srv := harness.StartEmbedded(t, `system_account: SYS, accounts {
		A { limits: {max_payload: 500}, users: [{user: a, password: p}] }
		B { users: [{user: reader, password: p, permissions: {subscribe: news}}, {user: both, password: p, permissions: {subscribe: news, publish: x}}] }
		SYS { limits: {max_payload: 20}, users: [{user: sys, password: p}] }
	}`)
	url := "a:p@" + srv.Addr()
	for _, args := range []string{strings.Repeat("x", 450), strings.Repeat("x", 600) + " --deliver"} {
		wantTrace(t, url, "x "+args, 1, "max_payload of 500", "trace headers count", "at most")
	}
	wantTrace(t, "sys:p@"+srv.Addr(), "x", 1, "max_payload of 20", "headers alone")
	wantTrace(t, "sys:p@"+srv.Addr(), "watch x --account A", 1, "max_payload of 20", "!not midge")
	for _, user := range []string{"a:p@", ""} {
		wantTrace(t, url, "x --explain nats://"+user+srv.Addr(), 1, "--explain nats://USER", "!--user", "!-c ")
	}

	// publishTooLarge bypasses the size check of nats.go, and returns the drop ledger after the server has hung up.
	sys := harness.Connect(t, srv, nats.UserInfo("sys", "p"))
	publishTooLarge := func(traceOnly bool) string {
		c, err := net.Dial("tcp", srv.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		header := fmt.Sprintf("NATS/1.0\r\nNats-Trace-Dest: d\r\nNats-Trace-Only: %v\r\n\r\n", traceOnly)
		fmt.Fprintf(c, `CONNECT {"user":"a","pass":"p","headers":true}`+"\r\nHPUB large %d 600\r\n%s", len(header), header)
		c.SetDeadline(time.Now().Add(time.Minute))
		if text, _ := io.ReadAll(c); !strings.Contains(string(text), "Maximum Payload") {
			t.Fatalf("the server sent %q", text)
		}
		return string(harness.Request(t, sys, "$SYS.REQ.SERVER.PING.DROPZ", "").Data)
	}
	if ledger := publishTooLarge(true); strings.Contains(ledger, `"large"`) || strings.Contains(ledger, "EXPLAIN") {
		t.Errorf("tracing caused drops: %s", ledger)
	}
	if ledger := publishTooLarge(false); !strings.Contains(ledger, `"large"`) {
		t.Errorf("the real message is not counted: %s", ledger)
	}

	wantTrace(t, "reader:p@"+srv.Addr(), "x", 1, "{ subscribe: [", "--allow-sub ", "!publish")
	wantTrace(t, "both:p@"+srv.Addr(), "x", 1, "subscribe: [", "publish: [")
	wantTrace(t, url, "x --timeout 0", 1, "--timeout must be positive")
	wantTrace(t, url, "x --deliver --follow -1s", 1, "--follow must not be negative")
	wantTrace(t, url, "route x --interval -1s", 1, "--interval must not be negative")
}

func TestSystemUserAdviceInOperatorMode(t *testing.T) {
	operator, config, creds := operatorFiles(t)
	srv := harness.StartEmbedded(t, fmt.Sprintf("operator: %q\n%s", saveFile(t, t.TempDir(), "op.jwt", operator), config))
	login := " -s " + srv.URL() + " --creds " + saveFile(t, t.TempDir(), "user.creds", creds)
	for _, command := range []string{"explain x --account A", "interest-audit", "trace watch x --account A", "trace x --explain " + srv.URL()} {
		p := newTestProgram(nil)
		status := p.run(strings.Fields(command + login))
		if errs := p.errs.String(); status == 0 || !strings.Contains(errs, "-creds FILE") || strings.Contains(errs, "--password") {
			t.Errorf("%s: status %d, %s", command, status, errs)
		}
	}
}

// Neither a command nor the live page gets in without a required client certificate, and both say why.
func TestClientCertificateIsRequired(t *testing.T) {
	authority := harness.NewAuthority(t)
	cert, key := authority.Issue(t, "localhost", "")
	foreign, foreignKey := harness.NewAuthority(t).Issue(t, "stranger", "")
	options := func(verify string) *conf.Options {
		return parseTestConfig(t, fmt.Sprintf(`tls { cert_file: %q, key_file: %q, ca_file: %q, timeout: 30, %s }
			authorization { users: [{user: a, password: p}] }`, cert, key, authority.File, verify))
	}
	user := livepage.Login{User: "a", Password: "p"}
	srv := harness.StartWithOptions(t, options("verify: false"))
	if _, err := (pageClient{srv}).trace(t.Context(), user, "x"); err != nil {
		t.Fatal(err)
	}
	for _, verify := range []string{"verify: true", "verify_and_map: true"} {
		if err := srv.ReloadOptions(options(verify)); err != nil {
			t.Fatal(err)
		}
		if _, err := (pageClient{srv}).trace(t.Context(), user, "x"); !errors.Is(err, errNeedsCertificate) {
			t.Errorf("%s: the page got %v", verify, err)
		}
		args := "x --tlsca " + authority.File
		wantTrace(t, srv.ClientURL(), args, 1, "requires a client certificate", "!running there")
		wantTrace(t, srv.ClientURL(), args+" --tlscert "+foreign+" --tlskey "+foreignKey, 1, "did not accept the client certificate")
	}
}

// [D-12]
func TestCheckWarnsOfHeadersThatAreNeverRedacted(t *testing.T) {
	for header, want := range map[string]bool{"TraceParent": true, "Nats-Trace-Dest": true, "midge-trace-*": true, "Nats-*": false, "tracestate": false} {
		p := newTestProgram(nil)
		p.run([]string{"check", saveFile(t, t.TempDir(), "a.conf", fmt.Sprintf("trace { redact: [%q] }", header))})
		if strings.Contains(p.errs.String(), "never redacted") != want {
			t.Errorf("%s: %q, want a warning: %v", header, p.errs.String(), want)
		}
	}
}

// A message is followed from when it is stored, which the trace of a staged one does not wait for. [D-40]
func TestFollowOfStagedMessageNamesItsBatch(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir()))
	harness.Request(t, harness.Connect(t, srv), "$JS.API.STREAM.CREATE.T", `{"name": "T", "subjects": ["t"], "allow_atomic": true}`)
	wantTrace(t, srv.URL(), "t --deliver --follow 1ms --timeout 30s -H Nats-Batch-Id:b -H Nats-Batch-Sequence:1", 3,
		`none; stream "T" stores it only if its atomic batch is committed`, "!STREAM.FIND")
}

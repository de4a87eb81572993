package tracing_test

import (
	"bufio"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// sharedConfig is the configuration of both servers: traces of the account go to a subject.
const sharedConfig = `
	listen: "127.0.0.1:-1"
	accounts {
		SYS { users: [ { user: admin, password: x } ] }
		SHOP { jetstream: enabled, users: [ { user: shop, password: x } ], msg_trace: { dest: "trace.shop" } }
	}
	system_account: SYS
`

// startExport runs midge trace export beside a server until the test ends.
func startExport(t *testing.T, url string, c *collector, args ...string) (stop func()) {
	cmd := exec.Command(harness.Binary(t), append([]string{
		"trace", "export", "--server", url, "--user", "shop", "--password", "x", "--otlp", c.URL, "--interval", "100ms",
	}, args...)...)
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(stderr)
	if !lines.Scan() || !strings.Contains(lines.Text(), "until Ctrl-C") {
		t.Fatalf("midge trace export says %q", lines.Text())
	}
	stop = func() {
		if cmd.ProcessState != nil {
			return
		}
		if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		for lines.Scan() {
			t.Errorf("midge trace export: %s", lines.Text())
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("midge trace export: %v", err)
		}
	}
	t.Cleanup(stop)
	return stop
}

// A nats-server exports nothing. With midge trace export beside it, a message that passes it and a midge becomes one
// tree, from whichever side it comes.
func TestNATSServerAmongThem(t *testing.T) {
	c := newCollector(t)
	peer := harness.StartNATSServer(t, harness.CurrentNATS, sharedConfig+"server_name: REAL"+harness.Cluster{}.String())
	midge := harness.StartBinary(t, sharedConfig+harness.Cluster{}.WithRoutesTo(peer).String()+fmt.Sprintf(`server_name: MIDGE
		trace { otlp { url: %q, interval: "20ms", collector: true } }`, c.URL))
	startExport(t, peer.URL(), c, "trace.shop")

	user := nats.UserInfo("shop", "x")
	atPeer, atMidge := harness.Connect(t, peer, user), harness.Connect(t, midge, user)
	harness.Subscribe(t, atPeer, "orders.*")
	harness.Subscribe(t, atMidge, "orders.*")
	harness.AwaitDelivery(t, atPeer, atMidge, "ready.1")
	harness.AwaitDelivery(t, atMidge, atPeer, "ready.2")

	for name, nc := range map[string]*nats.Conn{"REAL": atPeer, "MIDGE": atMidge} {
		trace, publisher, header := newContext()
		harness.PublishMsg(t, nc, &nats.Msg{Subject: "orders.new", Header: nats.Header{"traceparent": {header}}})
		harness.WaitUntil(t, "the spans of a message that enters at "+name, func() bool { return len(c.trace(trace)) == 2 })
		list := c.trace(trace)
		if text := checkTree(list, publisher); text != "" {
			t.Errorf("entered at %s:\n%s", name, text)
		}
		for _, s := range list {
			if (s.Name == "route "+name) != (s.parent == publisher) {
				t.Errorf("entered at %s: %s hangs below %s", name, s.Name, s.parent)
			}
		}
	}
}

// Trace messages in a stream are exported when an exporter runs, and only once.
func TestExportReadsStream(t *testing.T) {
	c := newCollector(t)
	peer := harness.StartNATSServer(t, harness.CurrentNATS, sharedConfig+fmt.Sprintf("server_name: REAL, jetstream { store_dir: %q }", t.TempDir()))
	nc := harness.Connect(t, peer, nats.UserInfo("shop", "x"))
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	kept, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "TRACES", Subjects: []string{"trace.>"}})
	if err != nil {
		t.Fatal(err)
	}
	const messages = 20
	var traces []string
	for range messages {
		trace, _, header := newContext()
		traces = append(traces, trace)
		harness.PublishMsg(t, nc, &nats.Msg{Subject: "orders.new", Header: nats.Header{"traceparent": {header}}})
	}
	harness.WaitUntil(t, "all traces are kept", func() bool {
		info, err := kept.Info(t.Context())
		return err == nil && info.State.Msgs == messages
	})
	for range 2 { // the second time there is nothing to do
		stop := startExport(t, peer.URL(), c, "--stream", "TRACES")
		harness.WaitUntil(t, "the stream is read", func() bool {
			consumer, err := kept.Consumer(t.Context(), "midge-trace-export")
			if err != nil {
				return false
			}
			info, err := consumer.Info(t.Context())
			return err == nil && info.NumPending == 0 && info.NumAckPending == 0
		})
		stop()
	}
	for _, trace := range traces {
		if n := len(c.trace(trace)); n != 1 {
			t.Errorf("%d spans of a message, want 1", n)
		}
	}
}

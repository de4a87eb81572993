package main

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/server"
)

// startWithDevFlag starts a server as midge --dev -c FILE does, but without JetStream. It also returns the file's name.
func startWithDevFlag(t *testing.T, dev bool, config string) (*server.Server, string) {
	t.Helper()
	file := writeTempFile(t, "dev.conf", config)
	o, err := newTestProgram(nil).loadServerOptions(flagValues{"config": file, "dev": strconv.FormatBool(dev), "addr": "127.0.0.1", "port": "-1"})
	if err != nil {
		t.Fatal(err)
	}
	applyFlags := o.Override
	o.Override = func(o *server.Options) error {
		err := applyFlags(o)
		o.JetStream, o.NoLog = false, true
		return err
	}
	o.JetStream, o.NoLog = false, true
	return harness.StartWithOptions(t, o), file
}

// reloadWith replaces the server's configuration file, and reloads it.
func reloadWith(t *testing.T, s *server.Server, file, config string) {
	t.Helper()
	if err := errors.Join(os.WriteFile(file, []byte(config), 0o600), s.Reload()); err != nil {
		t.Fatal(err)
	}
}

// connectAsWatch connects with the name of midge trace watch.
func connectAsWatch(t *testing.T, url string, options ...nats.Option) *nats.Conn {
	t.Helper()
	nc := harness.ConnectTo(t, url, append(options, nats.Name(watch.ClientName), nats.NoReconnect())...)
	harness.Flush(t, nc) // the INFO that names the account follows the first PONG
	return nc
}

// runCommand runs a command line without quotes, and returns all its output.
func runCommand(line string) string {
	p := newTestProgram(nil)
	p.run(strings.Fields(line + " --timeout 1m --no-context"))
	return p.out.String() + p.errs.String()
}

// checkWatchAndExplain runs both commands on the server at url, without a user or an account.
func checkWatchAndExplain(t *testing.T, url string) {
	t.Helper()
	harness.Subscribe(t, harness.ConnectTo(t, url, nats.Name("billing")), "orders.new")
	for _, line := range []string{"explain orders.new", "trace orders.new --explain " + url} {
		if out := runCommand(line + " -s " + url); !strings.Contains(out, "orders.new from account $G: delivered") {
			t.Errorf("midge %s:\n%s", line, out)
		}
	}
	cmd := midgeCommand(t, nil, "trace", "watch", "orders.>", "--timeout", "1m", "--no-context", "-s", url)
	out, err := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() }) // the end of the test's context kills the process
	for lines := bufio.NewScanner(out); lines.Scan(); {
		t.Log(lines.Text())
		switch {
		case strings.HasPrefix(lines.Text(), `Watching "orders.>" in account "$G"`):
			harness.Publish(t, harness.ConnectTo(t, url), "orders.new", "hat")
		case strings.Contains(lines.Text(), "billing"):
			return
		}
	}
	t.Error("the watch has not shown the message")
}

// [D-27]
func TestLoopbackClientWatchesAndExplains(t *testing.T) {
	t.Parallel()
	s, _ := startWithDevFlag(t, true, "")
	checkWatchAndExplain(t, s.ClientURL())
	d := newDevProcess(t, t.TempDir(), "--servers", "2").start()
	checkWatchAndExplain(t, d.ready.Client)
}

func TestLoopbackUserOnlyWatchesAndExplains(t *testing.T) {
	t.Parallel()
	s, _ := startWithDevFlag(t, true, "")
	for _, op := range []func(*nats.Conn) error{
		func(nc *nats.Conn) error {
			return nc.PublishRequest("$SYS.REQ.SERVER."+s.ID()+".RELOAD", "_INBOX.a", nil)
		},
		func(nc *nats.Conn) error { _, err := nc.SubscribeSync("$SYS.>"); return err },
	} {
		nc := connectAsWatch(t, s.ClientURL(), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		if err := errors.Join(op(nc), nc.FlushTimeout(processTimeout)); err != nil || !errors.Is(nc.LastError(), nats.ErrPermissionViolation) {
			t.Errorf("got %v and %v, want a permission violation", err, nc.LastError())
		}
	}
}

func TestIndirectClientsAreNoLoopbackUser(t *testing.T) {
	t.Parallel()
	const listeners = `proxy_protocol: true
		websocket { listen: "127.0.0.1:-1", no_tls: true }
		mqtt { listen: "127.0.0.1:-1", persistence: false }
		leafnodes { listen: "127.0.0.1:-1" }
		`
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "localhost", "")
	for _, optionalTLS := range []string{"", fmt.Sprintf("allow_non_tls: true\ntls { cert_file: %q, key_file: %q, timeout: 60 }", cert, key)} {
		s, _ := startWithDevFlag(t, true, listeners+optionalTLS)
		_, address, _ := strings.Cut(s.ClientURL(), "://")
		if !connectAsWatch(t, address).IsSystemAccount() {
			t.Error("a direct client is not in the system account")
		}
		for _, header := range []string{"PROXY TCP4 127.0.0.1 127.0.0.1 1 2\r\n", "PROXY UNKNOWN\r\n"} {
			if connectAsWatch(t, address, harness.ProxyHeader(header)).IsSystemAccount() {
				t.Errorf("a client with the header %q is in the system account", header)
			}
		}
	}
	s, _ := startWithDevFlag(t, true, listeners)
	ports := s.PortsInfo(processTimeout)
	if connectAsWatch(t, ports.WebSocket[0]).IsSystemAccount() {
		t.Error("a WebSocket client is in the system account")
	}
	_, address, _ := strings.Cut(s.MQTTURL(), "://")
	device, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	harness.NewDevice(t, device, harness.MQTTOptions{ID: watch.ClientName})
	leaf, _ := startWithDevFlag(t, false, fmt.Sprintf("server_name: leaf\nleafnodes { remotes: [{url: %q}] }", ports.LeafNodes[0]))
	harness.WaitUntil(t, "the leafnode connects", func() bool { return s.NumLeafNodes() == 1 })
	if out := runCommand("trace watch a.> --account $G -s " + leaf.ClientURL()); !strings.Contains(out, "offers no watches") {
		t.Errorf("behind a leafnode: %s", out)
	}
	if connz, err := s.Connz(&server.ConnzOptions{Account: "$SYS"}); err != nil || connz.NumConns > 0 {
		t.Errorf("the system account has clients: %+v, %v", connz, err)
	}
}

// In a cluster of midge dev that listens on all interfaces, the servers see every client at a loopback address.
func TestRemoteClientIsNoLoopbackUser(t *testing.T) {
	t.Parallel()
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	var external string
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && n.IP.To4() != nil && n.IP.IsGlobalUnicast() {
			external = n.IP.String()
		}
	}
	if external == "" {
		t.Skip("this host has only loopback addresses")
	}
	for _, url := range []string{
		startProcess(t, nil, "--dev", "-a", "0.0.0.0", "-p", "-1", "-sd", t.TempDir()).ready.Client,
		newDevProcess(t, t.TempDir(), "-a", "0.0.0.0", "-m", "0", "--servers", "2").start().ready.Client,
	} {
		port := url[strings.LastIndexByte(url, ':'):]
		for host, want := range map[string]bool{"127.0.0.1": true, external: false} {
			if got := connectAsWatch(t, host+port).IsSystemAccount(); got != want {
				t.Errorf("%s: a client from %s is in the system account: %v", url, host, got)
			}
		}
	}
}

func TestAuthenticationDisablesLoopbackUser(t *testing.T) {
	t.Parallel()
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "localhost", "")
	user, _ := nkeys.CreateUser()
	public, _ := user.PublicKey()
	for _, config := range []string{
		`authorization { token: t }`,
		`authorization { user: u, password: p }`,
		`accounts { A { users: [{user: u, password: p}] } }, no_auth_user: u`,
		`accounts { $SYS { users: [{user: loopback, password: p}] } }`,
		`accounts { $SYS { users: [{nkey: ` + public + `}] } }`,
		`websocket { listen: "127.0.0.1:-1", no_tls: true, authorization { token: t } }`,
		`mqtt { listen: "127.0.0.1:-1", persistence: false, authorization { user: u, password: p } }`,
		`leafnodes { listen: "127.0.0.1:-1", authorization { user: u, password: p } }`,
		`cluster { name: c, listen: "127.0.0.1:-1", authorization { user: u, password: p } }`,
		fmt.Sprintf("websocket { listen: \"127.0.0.1:-1\", tls { cert_file: %q, key_file: %q, ca_file: %[1]q, verify: true } }", cert, key),
	} {
		s, _ := startWithDevFlag(t, true, config)
		nc, err := harness.DialTo(s.ClientURL(), nats.Name(watch.ClientName))
		if errors.Is(err, nats.ErrAuthorization) {
			continue
		} else if err != nil {
			t.Fatal(err)
		}
		harness.Flush(t, nc)
		if nc.IsSystemAccount() {
			t.Errorf("%s: the client is in the system account", config)
		}
		nc.Close()
	}
}

func TestReloadWithAuthenticationClosesLoopbackUser(t *testing.T) {
	t.Parallel()
	s, file := startWithDevFlag(t, true, "")
	nc := connectAsWatch(t, s.ClientURL())
	reloadWith(t, s, file, "debug: false")
	harness.Flush(t, nc)
	reloadWith(t, s, file, "accounts { $SYS { users: [{user: loopback, password: p}] } }")
	harness.WaitUntil(t, "the connection is closed", nc.IsClosed)
}

// Without --dev, the errors show a line that makes the commands work.
func TestAdviceAddsSystemUser(t *testing.T) {
	t.Parallel()
	s, file := startWithDevFlag(t, false, "")
	var line string
	for _, command := range []string{"trace watch a.> --account $G", "explain a --account $G", "trace a --explain " + s.ClientURL()} {
		out := runCommand(command + " -s " + s.ClientURL())
		line = regexp.MustCompile(`accounts \{.*`).FindString(out)
		if line == "" {
			t.Fatalf("midge %s:\n%s", command, out)
		}
	}
	reloadWith(t, s, file, strings.Replace(line, "a secret", "secret", 1))
	harness.Subscribe(t, harness.ConnectTo(t, s.ClientURL()), "a")
	if out := runCommand("explain a --account $G --user admin --password secret -s " + s.ClientURL()); !strings.Contains(out, ": delivered") {
		t.Errorf("with %s:\n%s", line, out)
	}
}

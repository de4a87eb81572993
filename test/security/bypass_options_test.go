package security_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// command runs the program with a configuration file as its last argument.
func command(t *testing.T, config string, args ...string) (output string, status int) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "s.conf"), []byte("listen: \"127.0.0.1:-1\"\n"+config), 0o600); err != nil {
		t.Fatal(err)
	}
	program := harness.Binary(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, append(args, "s.conf")...)
	cmd.Dir = dir
	out, _ := cmd.CombinedOutput() // the exit status is returned instead
	return string(out), cmd.ProcessState.ExitCode()
}

// A start, a reload, -t and check refuse an option that protects something and would be
// ignored. conf's TestVerdicts has the whole list. [C-9]
func TestProtectiveOptionsAreRefused(t *testing.T) {
	t.Parallel()
	running := harness.StartBinary(t, "")
	for want, config := range map[string]string{
		`"tpm" is not supported`:                       `jetstream { store_dir: store, tpm { keys_file: keys, encryption_password: p } }`,
		`"cert_store" is not supported`:                `tls { cert_store: WindowsCurrentUser }`,
		`"jetstream_cluster_migrate" is not supported`: `leafnodes { remotes: [{ url: "nats://127.0.0.1:1", jetstream_cluster_migrate: true }] }`,
		`"authorization.password" would be ignored`:    `authorization { password: p }`,
	} {
		for _, args := range [][]string{{"-c"}, {"-t", "-c"}, {"check"}} {
			if out, status := command(t, config, args...); status != 1 || !strings.Contains(out, want) || !strings.Contains(out, "s.conf:2:") {
				t.Errorf("%s with %s: status %d\n%s", args, config, status, out)
			}
		}
		running.Reload(t, config)
		harness.WaitUntil(t, "the reload is refused: "+want, func() bool { return strings.Contains(running.Log(), want) })
	}
	if strings.Contains(running.Log(), "Reloaded") {
		t.Errorf("a reload went through:\n%s", running.Log())
	}
}

// check fails exactly if the server warns of an unused option; the server starts either way. [C-9]
func TestCheckFailsWhereTheServerWarns(t *testing.T) {
	t.Parallel()
	for config, warns := range map[string]bool{
		"resolver: MEMORY":            true,
		"disable_sublist_cache: true": false,
	} {
		srv := harness.StartBinary(t, config)
		harness.Flush(t, harness.Connect(t, srv))
		out, status := command(t, config, "check")
		if strings.Contains(srv.Log(), "[WRN]") != warns || (status == 1) != warns || !strings.Contains(out, "s.conf:2:") {
			t.Errorf("%s: check has status %d\n%s\nthe log:\n%s", config, status, out, srv.Log())
		}
		if out, status := command(t, config, "-t", "-c"); status != 0 || strings.Contains(out, "is not used") != warns {
			t.Errorf("%s: -t has status %d\n%s", config, status, out)
		}
	}
}

// A WebSocket listener's own user or token holds where the client port needs none.
func TestWebSocketAuthorizationAlone(t *testing.T) {
	t.Parallel()
	for block, credentials := range map[string]nats.Option{"user: u, password: p": nats.UserInfo("u", "p"), "token: t": nats.Token("t")} {
		config := fmt.Sprintf(`websocket { listen: "127.0.0.1:-1", no_tls: true, authorization { %s } }`, block)
		srv := harness.StartEmbedded(t, config)
		web := harness.ConnectTo(t, srv.WebSocketURL(), credentials, nats.NoReconnect())
		srv.Reload(t, config)
		harness.AwaitDelivery(t, web, harness.Connect(t, srv), "a")
		if nc, err := harness.DialTo(srv.WebSocketURL()); err == nil {
			nc.Close()
			t.Errorf("with %s a client without credentials is let in", block)
		}
	}
}

// no_tls allows a WebSocket listener without TLS; it does not switch a tls block off.
func TestWebSocketTLSBesideNoTLS(t *testing.T) {
	t.Parallel()
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "server", "")
	srv := harness.StartEmbedded(t, fmt.Sprintf(`websocket { listen: "127.0.0.1:-1", no_tls: true, tls { cert_file: %q, key_file: %q } }`, cert, key))
	_, addr, _ := strings.Cut(srv.WebSocketURL(), "://")
	harness.ConnectTo(t, "wss://"+addr, nats.RootCAs(ca.File))
	if nc, err := harness.DialTo("ws://" + addr); err == nil {
		nc.Close()
		t.Error("a client is served in plain text")
	}
}

// proxy_required holds for a token, also for the clients that are there when a reload sets it.
func TestProxyRequiredForToken(t *testing.T) {
	t.Parallel()
	const connect = `CONNECT {"auth_token":"t","verbose":false}|`
	srv := harness.StartEmbedded(t, "authorization { token: t }")
	before := harness.OpenWire(t, srv)
	before.Send(t, connect)
	before.ExpectAlive(t)
	srv.Reload(t, "authorization { token: t, proxy_required: true }")
	after := harness.OpenWire(t, srv)
	after.Send(t, connect)
	for _, w := range []*harness.Wire{before, after} {
		if got := w.ReadUntilClosed(t); !slices.Contains(got, "-ERR 'Authorization Violation'") {
			t.Errorf("a client without a proxy gets %q", got)
		}
	}
}

// Default permissions and the accounts of leafnode users are enforced when a program sets them in Options.
func TestPermissionsSetInOptionsAreEnforced(t *testing.T) {
	t.Parallel()
	onlyOK := &server.Permissions{Publish: &server.SubjectPermission{Allow: []string{"ok"}}}
	app := &server.Account{Name: "APP", DefaultPermissions: onlyOK}
	opts := &server.Options{
		Host: "127.0.0.1", Port: -1, NoSigs: true, Accounts: []*server.Account{app}, DefaultPermissions: onlyOK,
		Users:    []*server.User{{Username: "global"}, {Username: "app", Account: app}},
		LeafNode: server.LeafNodeOpts{Host: "127.0.0.1", Port: -1, Users: []*server.User{{Username: "leaf", Password: "p", Account: app}}},
	}
	hub := harness.StartWithOptions(t, opts)
	for _, user := range []string{"global", "app"} {
		nc := harness.ConnectTo(t, hub.ClientURL(), nats.UserInfo(user, ""), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		sub := harness.Subscribe(t, nc, "*")
		harness.Publish(t, nc, "no", "")
		harness.Publish(t, nc, "ok", "")
		harness.Expect(t, sub, "ok", "")
	}
	spoke := harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { remotes: [{ url: "nats://leaf:p@127.0.0.1:%d" }] }`, opts.LeafNode.Port))
	harness.AwaitDelivery(t, harness.Connect(t, spoke), harness.ConnectTo(t, hub.ClientURL(), nats.UserInfo("app", "")), "a")
}

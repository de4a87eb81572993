package security_test

// This file tests the text by which a peer identifies itself, on every listener: it shows no secret, and little of it
// is kept.

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// namesFixture is a server with every listener that strangers can reach, and a subscriber of its events.
type namesFixture struct {
	t      *testing.T
	srv    harness.Server
	sys    *nats.Conn
	events *nats.Subscription
	logins int
}

func startNamesFixture(t *testing.T, config string) *namesFixture {
	t.Helper()
	t.Parallel()
	srv := harness.StartEmbedded(t, `system_account: SYS, debug: true, trace: true, max_control_line: 70000, authorization { timeout: 15 }
		accounts { SYS { users: [{user: sys, password: pw}] }, A { users: [{user: app, password: password-of-app}, {user: short, password: zq9x}] } }
		websocket { listen: "127.0.0.1:-1", no_tls: true }
		leafnodes { listen: "127.0.0.1:-1", authorization { timeout: 15 } }
		mqtt { listen: "127.0.0.1:-1", persistence: false, authorization { timeout: 15 } }
		`+config)
	sys := harness.Connect(t, srv, nats.UserInfo("sys", "pw"))
	return &namesFixture{t: t, srv: srv, sys: sys, events: harness.Subscribe(t, sys, "$SYS.ACCOUNT.*.DISCONNECT")}
}

// login connects to each listener, and disconnects whether it was accepted or not.
func (f *namesFixture) login(name, user, password string) {
	for _, url := range []string{f.srv.URL(), f.srv.WebSocketURL()} {
		if nc, err := harness.DialTo(url, nats.Name(name), nats.UserInfo(user, password)); err == nil {
			nc.Close()
		}
	}
	testutil.Must(harness.DialMQTT(harness.MQTTAddr(f.t, f.srv), harness.MQTTOptions{ID: name, User: user, Password: password})).Close()
	hello := testutil.Must(json.Marshal(map[string]string{"name": name, "version": name, "user": user, "pass": password}))
	sendLine(f.t, f.srv.LeafAddr(), "CONNECT "+string(hello))
	f.logins += 4
}

// sendLine sends a line to a listener after its INFO, and returns when the server has closed the connection.
func sendLine(t *testing.T, addr, line string) {
	t.Helper()
	nc := testutil.Must(net.Dial("tcp", addr))
	defer nc.Close()
	testutil.Must(bufio.NewReader(nc).ReadString('\n'))
	testutil.Must(io.WriteString(nc, line+"\r\n"))
	nc.(*net.TCPConn).CloseWrite()
	io.Copy(io.Discard, nc)
}

// leftBehind returns what the server shows about the logins, by where it shows it.
func (f *namesFixture) leftBehind() map[string]string {
	harness.WaitUntil(f.t, "all connections are closed", func() bool { return len(harness.Connz(f.t, f.srv, "state=closed")) == f.logins })
	_, connz := harness.Get(f.t, f.srv, "/connz?state=all&auth=1&subs=detail")
	var events strings.Builder
	for range f.logins / 4 * 3 { // a refused leafnode has none
		events.Write(harness.Next(f.t, f.events).Data)
	}
	return map[string]string{"/connz": string(connz), "events": events.String(), "the log": f.srv.Log()}
}

func (f *namesFixture) expectHidden(secrets ...string) {
	f.t.Helper()
	for where, text := range f.leftBehind() {
		for _, secret := range secrets {
			if at := strings.Index(text, secret); at >= 0 {
				f.t.Errorf("%s shows %.40q after %q", where, secret, text[max(at-200, 0):at])
			}
		}
		if !strings.Contains(text, "innocent") {
			f.t.Errorf("%s does not show an ordinary name", where)
		}
	}
}

// [C-23]
func TestSecretsInNamesAreNotShown(t *testing.T) {
	f := startNamesFixture(t, "")
	key := testutil.Must(nkeys.CreateAccount())
	seed := string(testutil.Must(key.Seed()))
	token := testutil.Must(jwt.NewUserClaims(testutil.Must(testutil.Must(nkeys.CreateUser()).PublicKey())).Encode(key))
	for _, secret := range []string{token, "Bearer " + token, seed, "password-of-app"} {
		f.login(secret, secret, "wrong")
		f.login(secret, "app", "password-of-app")
	}
	f.login("innocent", "innocent", "wrong")
	f.login("lamp:known-to-nobody", "app", "known-to-nobody")
	f.login("zq9x", "short", "zq9x")
	f.login("swapped", "zq9x", "short")
	f.expectHidden(token[:100], seed, "password-of-app", "known-to-nobody", "zq9x")
}

// [C-23]
func TestTokenAsUserNameIsNotShown(t *testing.T) {
	for name, configured := range map[string]string{
		"plain": "t0k3n", "hashed": string(testutil.Must(bcrypt.GenerateFromPassword([]byte("t0k3n"), bcrypt.MinCost))),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv := harness.StartEmbedded(t,
				fmt.Sprintf(`authorization { token: %q, timeout: 15 }, mqtt { listen: "127.0.0.1:-1", persistence: false }`, configured))
			testutil.Must(harness.DialMQTT(harness.MQTTAddr(t, srv), harness.MQTTOptions{ID: "lamp", User: "t0k3n", Password: "unused"})).Close()
			harness.AwaitCloseReason(t, srv, "lamp", 0)
			if _, connz := harness.Get(t, srv, "/connz?state=closed&auth=1"); strings.Contains(string(connz)+srv.Log(), "t0k3n") {
				t.Errorf("the token is shown in %s or the log", connz)
			}
		})
	}
}

// [M-4]
func TestLongNamesAreTruncated(t *testing.T) {
	f := startNamesFixture(t, "trace: false")
	long := strings.Repeat("x", 20000)
	f.login("innocent", "innocent", "wrong")
	f.login(long, long, "wrong")
	f.login(long, "app", "password-of-app")
	nc := harness.Connect(t, f.srv, nats.UserInfo("app", "password-of-app"))
	harness.QueueSubscribe(t, nc, long, long)
	nc.Close()
	f.logins++
	f.expectHidden(long[:257])
}

func TestNamesForgeNoLogLine(t *testing.T) {
	f := startNamesFixture(t, "")
	f.login("a\n[INF] forged", "b\n[INF] forged", "wrong")
	if log := f.leftBehind()["the log"]; strings.Contains(log, "\n[INF] forged") {
		t.Errorf("a forged line in %s", log)
	}
}

// Routes and gateways leave no record, only lines in the log.
func TestLogLinesAreTruncated(t *testing.T) {
	t.Parallel()
	route, gateway := harness.FreeAddr(t), harness.FreeAddr(t)
	srv := harness.StartBinary(t, fmt.Sprintf(`server_name: s, cluster { name: c, listen: %q }, gateway { name: c, listen: %q }`, route, gateway))
	long := strings.Repeat("x", 20000)
	sendLine(t, route, `CONNECT {"cluster":"`+long+`"}`)
	sendLine(t, gateway, `CONNECT {"gateway":"other"}`+"\r\n-ERR "+long)
	harness.AwaitLog(t, srv, "Router connection closed", "Gateway connection closed")
	if log := srv.Log(); strings.Contains(log, long[:8<<10]) || strings.Count(log, "xxx...") != 2 {
		t.Errorf("the log has %d bytes: %.2000s", len(log), log)
	}
}

package server_test

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const plain = "websocket { listen: \"127.0.0.1:-1\", no_tls: true, compression: true }\n"

// secure returns a configuration of a wss:// listener.
func secure(t *testing.T, ca *harness.Authority) string {
	cert, key := ca.Issue(t, "server", "")
	return fmt.Sprintf("websocket { listen: \"127.0.0.1:-1\", tls { cert_file: %q, key_file: %q } }\n", cert, key)
}

// A client by WebSocket is a client like any other: messages, headers, groups,
// requests, large payloads, one side by TCP and the other by WebSocket.
func TestClients(t *testing.T) {
	ca := harness.NewAuthority(t)
	for name, setup := range map[string]struct {
		config  string
		options []nats.Option
	}{
		"ws":         {plain, nil},
		"compressed": {plain, []nats.Option{nats.Compression(true)}},
		"wss":        {secure(t, ca), []nats.Option{nats.Secure(ca.ClientTLSConfig())}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv := harness.Start(t, setup.config)
			web := harness.ConnectTo(t, srv.WebSocketURL(), setup.options...)
			tcp := harness.Connect(t, srv)
			for _, way := range [][2]*nats.Conn{{web, tcp}, {tcp, web}, {web, web}} {
				sub := harness.Subscribe(t, way[1], "a.*")
				harness.Publish(t, way[0], "a.b", "small")
				harness.Expect(t, sub, "a.b", "small")
				large := strings.Repeat("large ", 150_000)
				harness.Publish(t, way[0], "a.c", large)
				harness.Expect(t, sub, "a.c", large)
				if err := sub.Unsubscribe(); err != nil {
					t.Fatal(err)
				}
			}
			harness.Respond(t, web, "ask", func(m *nats.Msg) []byte { return append([]byte(m.Header.Get("Q")), m.Data...) })
			m := nats.NewMsg("ask")
			m.Header.Set("Q", "header and")
			m.Data = []byte("body")
			response, err := tcp.RequestMsg(m, 10*time.Second)
			if err != nil || string(response.Data) != "header andbody" {
				t.Errorf("response %v, %v", response, err)
			}
			if _, err := web.Request("nobody", nil, 10*time.Second); !errors.Is(err, nats.ErrNoResponders) {
				t.Errorf("a request that nobody responds to: %v", err)
			}
		})
	}
}

// Many messages in both directions at once arrive in order.
func TestManyMessages(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, plain)
	a := harness.ConnectTo(t, srv.WebSocketURL())
	b := harness.ConnectTo(t, srv.WebSocketURL(), nats.Compression(true))
	const count = 10_000
	subs := map[*nats.Conn]*nats.Subscription{a: harness.Subscribe(t, a, "to.a"), b: harness.Subscribe(t, b, "to.b")}
	for i := range count {
		text := fmt.Appendf(nil, "message %d", i)
		if err := a.Publish("to.b", text); err != nil {
			t.Fatal(err)
		}
		if err := b.Publish("to.a", text); err != nil {
			t.Fatal(err)
		}
	}
	harness.Flush(t, a)
	harness.Flush(t, b)
	for _, sub := range subs {
		for i := range count {
			m, err := sub.NextMsg(10 * time.Second)
			if err != nil || string(m.Data) != fmt.Sprintf("message %d", i) {
				t.Fatalf("message %d: %v, %v", i, m, err)
			}
		}
	}
}

// Monitoring shows which clients use WebSocket, and the settings of the listener.
func TestWebSocketMonitoring(t *testing.T) {
	config := strings.Replace(plain, "no_tls", "same_origin: true, allowed_origins: [\"http://ok.example\"], handshake_timeout: \"5s\", no_tls", 1)
	t.Parallel()
	srv := harness.Start(t, config)
	harness.ConnectTo(t, srv.WebSocketURL(), nats.Name("web"))
	var connz struct {
		Connections []struct{ Kind, Type, Name string }
	}
	page(t, srv, "/connz", &connz)
	if len(connz.Connections) != 1 || connz.Connections[0].Type != "websocket" || connz.Connections[0].Kind != "Client" {
		t.Errorf("connections %+v", connz.Connections)
	}
	var varz struct {
		Websocket struct {
			Host             string
			Port             int
			NoTLS            bool          `json:"no_tls"`
			SameOrigin       bool          `json:"same_origin"`
			AllowedOrigins   []string      `json:"allowed_origins"`
			HandshakeTimeout time.Duration `json:"handshake_timeout"`
			Compression      bool
		}
	}
	page(t, srv, "/varz", &varz)
	w := varz.Websocket
	if w.Host != "127.0.0.1" || !w.NoTLS || !w.SameOrigin || !w.Compression || w.HandshakeTimeout != 5*time.Second ||
		len(w.AllowedOrigins) != 1 || fmt.Sprintf("ws://%s:%d", w.Host, w.Port) != srv.WebSocketURL() {
		t.Errorf("websocket block %+v, listener %s", w, srv.WebSocketURL())
	}
}

func page(t *testing.T, srv harness.Server, path string, into any) {
	t.Helper()
	resp, err := http.Get(srv.MonitorURL() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if err := json.NewDecoder(resp.Body).Decode(into); err != nil {
		t.Fatal(err)
	}
}

// A browser whose origin is not allowed gets an error, and the refusal is logged.
func TestOriginIsRefused(t *testing.T) {
	config := strings.Replace(plain, "no_tls", "same_origin: true, no_tls", 1)
	t.Parallel()
	srv := harness.Start(t, config)
	header := http.Header{"Origin": {"http://evil.example"}}
	_, err := harness.DialTo(srv.WebSocketURL(), nats.WebSocketConnectionHeaders(header))
	if err == nil {
		t.Error("let in")
	}
	harness.WaitUntil(t, "the log tells", func() bool {
		return strings.Contains(srv.Log(), "websocket handshake error: origin not allowed: not same origin")
	})
}

// The WebSocket listener can have its own user and its own no_auth_user, and can take credentials from cookies instead
// of CONNECT.
func TestOwnAuthentication(t *testing.T) {
	for _, tc := range []struct {
		name, config string
		good, bad    []nats.Option
	}{
		{"user", `authorization { user: main, password: pw }` + "\n" + block(`authorization { user: web, password: pw }`),
			[]nats.Option{nats.UserInfo("web", "pw")}, []nats.Option{nats.UserInfo("main", "pw")}},
		{"token", `authorization { user: main, password: pw }` + "\n" + block(`authorization { token: t }`),
			[]nats.Option{nats.Token("t")}, []nats.Option{nats.UserInfo("main", "pw")}},
		{"no_auth_user", users + block(`no_auth_user: web`), nil, []nats.Option{nats.UserInfo("other", "pw")}},
		{"connection type", users + block(""), []nats.Option{nats.UserInfo("web", "pw")}, []nats.Option{nats.UserInfo("standard", "pw")}},
		{"cookies", users + block("user_cookie: u, pass_cookie: p"), []nats.Option{cookie("u=web; p=pw")}, []nats.Option{cookie("u=web; p=no")}},
		{"token cookie", block("token_cookie: c, authorization { token: t }"), []nats.Option{cookie("c=t")}, []nats.Option{cookie("c=u")}},
		{"CONNECT before cookies", users + block("user_cookie: u, pass_cookie: p"),
			[]nats.Option{cookie("u=none; p=no"), nats.UserInfo("web", "pw")}, []nats.Option{cookie("u=web; p=pw"), nats.UserInfo("web", "no")}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			srv := harness.Start(t, tc.config)
			nc := harness.ConnectTo(t, srv.WebSocketURL(), tc.good...)
			sub := harness.Subscribe(t, nc, "a")
			harness.Publish(t, nc, "a", "me")
			harness.Expect(t, sub, "a", "me")
			// The client's error depends on whether it is still writing.
			if _, err := harness.DialTo(srv.WebSocketURL(), tc.bad...); err == nil {
				t.Error("the wrong one was let in")
			}
			harness.WaitUntil(t, "the log tells", func() bool { return strings.Contains(srv.Log(), "authentication error") })
		})
	}
}

const users = `authorization { users: [
	{user: web, password: pw, allowed_connection_types: ["WEBSOCKET"]}
	{user: standard, password: pw, allowed_connection_types: ["STANDARD"]} ] }
`

// block returns a websocket block with more in it.
func block(more string) string {
	return "websocket { listen: \"127.0.0.1:-1\", no_tls: true, " + more + " }\n"
}

func cookie(text string) nats.Option {
	return nats.WebSocketConnectionHeaders(http.Header{"Cookie": {text}})
}

// A reload that changes the main user's password closes that user's clients. WebSocket clients that use the listener's
// own user stay connected.
func TestReload(t *testing.T) {
	config := func(password string) string {
		return fmt.Sprintf("authorization { user: main, password: %s }\n", password) + block(`authorization { user: web, password: pw }`)
	}
	t.Parallel()
	srv := harness.Start(t, config("one"))
	web := harness.ConnectTo(t, srv.WebSocketURL(), nats.UserInfo("web", "pw"))
	gone := make(chan struct{})
	harness.Connect(t, srv, nats.UserInfo("main", "one"), nats.ClosedHandler(func(*nats.Conn) { close(gone) }), nats.NoReconnect())
	srv.Reload(t, config("two"))
	select {
	case <-gone:
	case <-time.After(10 * time.Second):
		t.Fatal("the other client was not closed")
	}
	harness.Flush(t, web)
	if web.Stats().Reconnects != 0 {
		t.Error("the WebSocket client was closed")
	}
}

// New certificates count for the next handshake.
func TestReloadOfCertificates(t *testing.T) {
	first, second := harness.NewAuthority(t), harness.NewAuthority(t)
	config := secure(t, first)
	t.Parallel()
	srv := harness.Start(t, config)
	old := harness.ConnectTo(t, srv.WebSocketURL(), nats.Secure(first.ClientTLSConfig()))
	srv.Reload(t, secure(t, second))
	harness.WaitUntil(t, "the new certificate is shown", func() bool {
		nc, err := tls.Dial("tcp", strings.TrimPrefix(srv.WebSocketURL(), "wss://"), second.ClientTLSConfig())
		if err != nil {
			return false
		}
		_ = nc.Close()
		return true
	})
	harness.Flush(t, old)
}

// Behind a reverse proxy, the log tells clients apart. Nothing else believes the header.
func TestForwardedAddressIsLogged(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, "authorization { user: u, password: p }\n"+block(""))
	forwarded := nats.WebSocketConnectionHeaders(http.Header{"X-Forwarded-For": {"192.0.2.9"}})
	if _, err := harness.DialTo(srv.WebSocketURL(), forwarded, nats.UserInfo("u", "old")); err == nil {
		t.Fatal("a wrong password is accepted")
	}
	harness.AwaitLog(t, srv, "192.0.2.9/127.0.0.1:")
	if ip, err := harness.ConnectTo(t, srv.WebSocketURL(), forwarded, nats.UserInfo("u", "p")).GetClientIP(); err != nil || !ip.IsLoopback() {
		t.Errorf("the client's address is %v, %v", ip, err)
	}
}

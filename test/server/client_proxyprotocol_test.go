package server_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const (
	headerV1 = "PROXY TCP4 192.0.2.1 127.0.0.1 5000 4222\r\n"
	headerV2 = "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c\xc0\x00\x02\x01\x7f\x00\x00\x01\x13\x88\x10\x7e"
)

// addressOf returns the address of a client in /connz.
func addressOf(t *testing.T, srv harness.Server, nc *nats.Conn) string {
	t.Helper()
	cid, err := nc.GetClientID()
	if err != nil {
		t.Fatal(err)
	}
	var page struct {
		Connections []struct {
			IP   string
			Port int
		}
	}
	harness.GetJSON(t, srv, fmt.Sprintf("/connz?cid=%d", cid), &page)
	if len(page.Connections) != 1 {
		t.Fatalf("/connz has %+v", page)
	}
	return fmt.Sprintf("%s:%d", page.Connections[0].IP, page.Connections[0].Port)
}

// proxyTLSModes returns the ways to configure TLS, each with what its clients need.
func proxyTLSModes(t *testing.T) map[string]proxyTLSMode {
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "server", "")
	block := func(more string) string {
		return fmt.Sprintf("tls { cert_file: %q, key_file: %q, timeout: 30, %s }\n", cert, key, more)
	}
	secure, first := []nats.Option{nats.RootCAs(ca.File)}, []nats.Option{nats.RootCAs(ca.File), nats.TLSHandshakeFirst()}
	return map[string]proxyTLSMode{
		"plain":           {},
		"tls":             {block(""), secure},
		"optional tls":    {block("") + "allow_non_tls: true\n", nil},
		"handshake first": {block("handshake_first: true"), first},
		"fallback unused": {block(`handshake_first: "30s"`), first},
		"fallback used":   {block("handshake_first: auto"), secure},
	}
}

type proxyTLSMode struct {
	config  string
	options []nats.Option
}

// A client's address is taken from its PROXY protocol header. If there is no header, or the header has no address, the
// socket's address is used. [V-20]
func TestProxyProtocol(t *testing.T) {
	for name, mode := range proxyTLSModes(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv := harness.StartEmbedded(t, "proxy_protocol: true\n"+mode.config)
			for header, want := range map[string]string{
				headerV1: "192.0.2.1:5000", headerV2: "192.0.2.1:5000", "": "127.0.0.1:",
				"PROXY UNKNOWN\r\n": "127.0.0.1:", "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00": "127.0.0.1:",
			} {
				nc := harness.Connect(t, srv, append(mode.options, harness.ProxyHeader(header))...)
				harness.AwaitDelivery(t, nc, nc, "a")
				if got := addressOf(t, srv, nc); !strings.HasPrefix(got, want) {
					t.Errorf("after %q the address is %s, want %s", header, got, want)
				}
			}
		})
	}
}

// The address from the PROXY protocol header appears in the log, in events and in the second INFO, but not in the first
// INFO. [V-20]
func TestProxyProtocolAddress(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, `proxy_protocol: true
		accounts { "$SYS" { users: [{ user: sys }] }, A { users: [{ user: a }] } }`)
	events := harness.Subscribe(t, harness.Connect(t, srv, nats.UserInfo("sys", "")), "$SYS.ACCOUNT.A.CONNECT")
	w := harness.OpenWire(t, srv)
	w.Send(t, headerV1+`CONNECT {"user":"a","protocol":1,"verbose":false}|PING|`)
	w.ExpectLines(t, "PONG")
	if second := w.ReadInfo(t); w.Info.ClientIP != "" || second.ClientIP != "192.0.2.1" {
		t.Errorf("client_ip is %q, then %q", w.Info.ClientIP, second.ClientIP)
	}
	var event struct{ Client struct{ Host string } }
	if err := json.Unmarshal(harness.Next(t, events).Data, &event); err != nil || event.Client.Host != "192.0.2.1" {
		t.Errorf("the event has %+v: %v", event, err)
	}
	harness.OpenWire(t, srv).Send(t, headerV1+`CONNECT {"user":"stranger"}|`)
	harness.WaitUntil(t, "the log has the address", func() bool { return strings.Contains(srv.Log(), "[ERR] 192.0.2.1:5000 - cid:") })
}

// PROXY protocol headers are accepted only from trusted networks. A reload that changes the trusted networks affects
// only new connections. [V-21]
func TestProxyProtocolTrust(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, "")
	var admitted []*nats.Conn
	for _, step := range []struct {
		value    string
		believed bool
	}{
		{`{ trusted: ["10.0.0.0/8", "::1"] }`, false}, {`{ trusted: ["10.0.0.0/8", "127.0.0.0/8"] }`, true},
		{"false", false}, {`{ trusted: "127.0.0.1" }`, true}, {`{ trusted: "127.0.0.2" }`, false},
	} {
		srv.Reload(t, "proxy_protocol: "+step.value)
		nc, err := harness.Dial(srv, harness.ProxyHeader(headerV2))
		if (err == nil) != step.believed {
			t.Fatalf("with %s: %v", step.value, err)
		}
		if err == nil {
			t.Cleanup(nc.Close)
			admitted = append(admitted, nc)
		}
		harness.Flush(t, harness.Connect(t, srv))
	}
	for _, nc := range admitted {
		if got := addressOf(t, srv, nc); got != "192.0.2.1:5000" {
			t.Errorf("after the reloads a client has the address %s", got)
		}
	}
	harness.AwaitLog(t, srv, "not among the trusted networks")
}

// A header that is invalid, too long or too slow closes its connection. [V-21]
func TestProxyProtocolLimits(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, "proxy_protocol: true")
	for _, header := range []string{"PROXY TCP4 x|", "PROXY " + strings.Repeat("1", 200), "\r\n\r\n\x00\r\nQUIT\n\x21\x11\xff\xff", "PROXY TC"} {
		w := harness.OpenWire(t, srv)
		w.Send(t, header)
		if got := w.ReadUntilClosed(t); len(got) > 0 {
			t.Errorf("the response to %q is %q", header, got)
		}
	}
	harness.WaitUntil(t, "the log has four errors", func() bool {
		return strings.Count(srv.Log(), "Error reading PROXY protocol header from 127.0.0.1:") == 4
	})
}

// WebSocket and in-process clients send no PROXY protocol header, and the server does not wait for one from them.
func TestProxyProtocolSkipsWebSocketAndInProcess(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, `proxy_protocol: true, websocket { listen: "127.0.0.1:-1", no_tls: true }`)
	inProcess, _ := harness.InProcessOption(srv)
	harness.AwaitDelivery(t, harness.ConnectTo(t, srv.WebSocketURL()), harness.Connect(t, srv, inProcess), "a")
}

// Clients are served behind a real load balancer, which sends both versions, extensions and
// health checks of its own. [V-20] [V-22]
func TestBehindHAProxy(t *testing.T) {
	for name, mode := range proxyTLSModes(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv := harness.StartEmbedded(t, `proxy_protocol { trusted: "127.0.0.1" }`+"\n"+mode.config)
			for _, send := range []string{"send-proxy", "send-proxy-v2 proxy-v2-options crc32c,unique-id"} {
				dialer := new(recordingDialer)
				nc := harness.ConnectTo(t, "nats://"+startHAProxy(t, srv.Addr(), send),
					append(mode.options, nats.SetCustomDialer(dialer), nats.NoReconnect())...)
				harness.AwaitDelivery(t, nc, nc, "a")
				if got := addressOf(t, srv, nc); got != dialer.local {
					t.Errorf("with %s the address is %s, want %s", send, got, dialer.local)
				}
			}
			expectQuietLog(t, srv)
		})
	}
}

// recordingDialer is a dialer that records the local address of the connection it makes.
type recordingDialer struct{ local string }

func (d *recordingDialer) Dial(network, address string) (net.Conn, error) {
	nc, err := net.DialTimeout(network, address, time.Minute)
	if err == nil {
		d.local = nc.LocalAddr().String()
	}
	return nc, err
}

// startHAProxy runs haproxy in front of a server and returns the proxy's address. The process inherits a socket that is
// already listening, so the test does not have to wait for it to start.
func startHAProxy(t *testing.T, backend, options string) string {
	t.Helper()
	program := harness.RequireTool(t, "haproxy")
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	socket, err := l.File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	config := fmt.Sprintf(`global
  maxconn 16
  nbthread 1
listen nats
  mode tcp
  bind fd@3
  timeout connect 1m
  timeout client 1m
  timeout server 1m
  unique-id-format %%ci
  server midge %s check inter 10s %s
`, backend, options)
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program, "-db", "-f", file)
	cmd.ExtraFiles = []*os.File{socket}
	cmd.Stdout = io.Discard
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // it is killed with the test's context
	return l.Addr().String()
}

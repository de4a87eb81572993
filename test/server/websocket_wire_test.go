package server_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// wire is a WebSocket connection that is driven frame by frame.
type wire struct {
	net.Conn
	r *bufio.Reader
}

// openWire opens a connection and reads the first INFO.
func openWire(t *testing.T, srv harness.Server) *wire {
	t.Helper()
	w := dialPath(t, srv, "/")
	if info := w.next(t); !strings.HasPrefix(info, "INFO {") {
		t.Fatalf("first frame %q", info)
	}
	return w
}

// dialPath opens a connection for a path.
func dialPath(t *testing.T, srv harness.Server, path string) *wire {
	t.Helper()
	nc, err := net.Dial("tcp", strings.TrimPrefix(srv.WebSocketURL(), "ws://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	w := &wire{nc, bufio.NewReader(nc)}
	if err := nc.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
		t.Fatal(err)
	}
	w.send(t,
		[]byte("GET "+path+" HTTP/1.1\r\nHost: h\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Key: a\r\nSec-WebSocket-Version: 13\r\n\r\n"))
	resp, err := http.ReadResponse(w.r, nil)
	if err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("response %+v, %v", resp, err)
	}
	return w
}

func (w *wire) send(t *testing.T, bytes []byte) {
	t.Helper()
	if _, err := w.Write(bytes); err != nil {
		t.Fatal(err)
	}
}

// say sends one masked frame.
func (w *wire) say(t *testing.T, op ws.OpCode, payload string) {
	t.Helper()
	w.send(t, ws.MustCompileFrame(ws.MaskFrame(ws.NewFrame(op, true, []byte(payload)))))
}

// next returns the next frame: its payload, or "CLOSE 1002 reason", or "EOF".
func (w *wire) next(t *testing.T) string {
	t.Helper()
	f, err := ws.ReadFrame(w.r)
	switch {
	case err == io.EOF:
		return "EOF"
	case err != nil:
		t.Fatalf("read: %v", err)
	case f.Header.OpCode == ws.OpClose:
		code, reason := ws.ParseCloseFrameData(f.Payload)
		return fmt.Sprintf("CLOSE %d %s", code, reason)
	}
	return string(f.Payload)
}

// A client that breaks the protocol gets an -ERR and a WebSocket close code, and is closed.
func TestClosingCodes(t *testing.T) {
	for _, tc := range []struct {
		name string
		say  string
		want []string
	}{
		{"an unknown operation", "FOO\r\n", []string{"-ERR 'Unknown Protocol Operation'\r\n", "CLOSE 1002 Protocol Violation", "EOF"}},
		{"a message over the limit", "CONNECT {\"verbose\":false}\r\nPUB a 99999999\r\n",
			[]string{"-ERR 'Maximum Payload Violation'\r\n", "CLOSE 1009 Maximum Message Payload Exceeded", "EOF"}},
		{"wrong credentials", "CONNECT {\"user\":\"x\"}\r\n", []string{"-ERR 'Authorization Violation'\r\n", "CLOSE 1008 Authentication Failure", "EOF"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			config := plain
			if strings.HasPrefix(tc.name, "wrong") {
				config += "authorization { user: a, password: b }\n"
			}
			t.Parallel()
			srv := harness.Start(t, config)
			w := openWire(t, srv)
			w.say(t, ws.OpBinary, tc.say)
			for _, want := range tc.want {
				if got := w.next(t); got != want {
					t.Errorf("%q, want %q", got, want)
				}
			}
		})
	}
}

// MQTT clients are not taken for NATS clients.
func TestNoMQTT(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, plain)
	resp, err := http.Get("http" + strings.TrimPrefix(srv.WebSocketURL(), "ws") + "/mqtt")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusNotFound {
		t.Errorf("status %d, want 404", resp.StatusCode)
	}
	harness.AwaitLog(t, srv, "MQTT is not enabled")
}

// A stopping server says that it goes away.
func TestShutdownSaysSo(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, plain)
	w := openWire(t, srv)
	w.say(t, ws.OpBinary, "CONNECT {\"verbose\":false}\r\nPING\r\n")
	if got := w.next(t); got != "PONG\r\n" {
		t.Fatalf("%q", got)
	}
	srv.Stop(t)
	if got := w.next(t); got != "CLOSE 1001 Server Shutdown" {
		t.Errorf("%q", got)
	}
}

// Protocol operations may be split across frames anywhere, down to one byte per frame. Control frames between the
// pieces do no harm.
func TestOneByteFrames(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, plain)
	w := openWire(t, srv)
	for i, b := range []byte("CONNECT {\"verbose\":false}\r\nSUB a 1\r\nPUB a 5\r\nhello\r\n") {
		w.say(t, ws.OpBinary, string(b))
		if i%10 == 0 {
			w.say(t, ws.OpPing, fmt.Sprint(i))
			if got := w.next(t); got != fmt.Sprint(i) {
				t.Fatalf("response to a ping: %q", got)
			}
		}
	}
	if got := w.next(t); got != "MSG a 1 5\r\nhello\r\n" {
		t.Errorf("%q", got)
	}
}

// A client that takes too long to authenticate gets an error, and one that never finishes its HTTP request is closed.
// [P-21]
func TestSlowPeers(t *testing.T) {
	config := "authorization { user: a, password: b, timeout: 60 }\n" + block(`handshake_timeout: "2s", authorization { timeout: 0.2 }`)
	t.Parallel()
	srv := harness.Start(t, config)
	w := openWire(t, srv)
	for _, want := range []string{"-ERR 'Authentication Timeout'\r\n", "CLOSE 1008 Authentication Timeout", "EOF"} {
		if got := w.next(t); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	nc, err := net.Dial("tcp", strings.TrimPrefix(srv.WebSocketURL(), "ws://"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = nc.Close() }()
	if err := nc.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(nc, "GET / HT"); err != nil {
		t.Fatal(err)
	}
	if n, err := io.Copy(io.Discard, nc); n != 0 || err != nil {
		t.Errorf("%d bytes, %v", n, err)
	}
}

// WebSocket clients are told the WebSocket URLs of the other servers; TCP clients are not. [client.md 2]
func TestConnectURLs(t *testing.T) {
	t.Parallel()
	one := harness.Start(t, "server_name: ONE"+harness.Cluster{}.String()+block(`advertise: "one.example:80"`))
	two := harness.Start(t, "server_name: TWO"+harness.Cluster{}.WithRoutesTo(one).String()+plain)
	nc := harness.ConnectTo(t, two.WebSocketURL())
	harness.WaitUntil(t, "the client hears of the other server", func() bool {
		return fmt.Sprint(nc.DiscoveredServers()) == "[ws://one.example:80]"
	})
	tcp := harness.Connect(t, two)
	for _, u := range tcp.Servers() {
		if strings.Contains(u, "one.example") {
			t.Errorf("a TCP client is told of %q", u)
		}
	}
}

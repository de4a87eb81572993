package server

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// On each transport, the client gets all its output and then a clean end, and what it writes afterwards is published.
// [C-28]
func TestInputOutlivesOutput(t *testing.T) {
	web := httptest.NewTLSServer(nil) // for its certificate
	web.Close()
	for _, transport := range []string{"nats", "tls", "ws", "wss"} {
		t.Run(transport, func(t *testing.T) {
			isWebSocket, isSecure := strings.HasPrefix(transport, "ws"), transport == "tls" || transport == "wss"
			o := &Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true}
			o.Websocket = conf.WebsocketOpts{Host: o.Host, Port: -1, NoTLS: !isSecure}
			if isSecure {
				o.TLSConfig, o.TLSHandshakeFirst = &tls.Config{Certificates: web.TLS.Certificates}, true
				o.Websocket.TLSConfig, o.TLSTimeout = o.TLSConfig, 60
			}
			s := testutil.Must(NewServer(o))
			s.Start()
			defer s.Shutdown()
			<-s.ready

			port, encode := o.Port, func(text string) string { return text }
			if isWebSocket {
				port = o.Websocket.Port
				encode = func(text string) string { return string([]byte{0x82, 0x80 | byte(len(text)), 0, 0, 0, 0}) + text }
			}
			nc := testutil.Must(net.Dial("tcp", net.JoinHostPort(o.Host, fmt.Sprint(port))))
			defer nc.Close()
			if isSecure {
				nc = tls.Client(nc, &tls.Config{InsecureSkipVerify: true})
			}
			in := bufio.NewReader(nc)
			skipTo := func(text string) {
				for !strings.Contains(testutil.MustIn[string](t)(in.ReadString('\n')), text) {
				}
			}
			if isWebSocket {
				fmt.Fprint(nc, "GET / HTTP/1.1\r\nHost: h\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"+
					"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n\r\n")
			}
			skipTo("INFO")
			fmt.Fprint(nc, encode("CONNECT {\"verbose\":false}\r\nPING\r\n"))
			skipTo("PONG")
			var conn *core.Conn
			s.broker.EachConn(func(c *core.Conn) bool { conn = c; return false })

			watcher := testutil.Must(nats.Connect("", nats.InProcessServer(s)))
			defer watcher.Close()
			late := testutil.Must(watcher.SubscribeSync("late"))
			testutil.Check(t, watcher.Flush())

			conn.Send([]byte("last words\r\n"))
			conn.EndOutput()
			rest, err := io.ReadAll(in)
			if err != nil || !bytes.Contains(rest, []byte("last words")) || bytes.HasSuffix(rest, []byte("Server Shutdown")) != isWebSocket {
				t.Fatalf("the output ends with %q, %v", rest, err)
			}
			fmt.Fprint(nc, encode("PUB late 0\r\n\r\n"))
			_, err = late.NextMsgWithContext(t.Context())
			testutil.Check(t, err)
		})
	}
}

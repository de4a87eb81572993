package server_test

// This file tests that a client can read the server's last packet while it is still writing.

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// keepWriting writes more than the sockets' buffers hold.
func keepWriting(t *testing.T, nc net.Conn) {
	t.Helper()
	write := nc.Write
	if web, ok := nc.(*webSocketConn); ok {
		write = func(b []byte) (int, error) { return len(b), wsutil.WriteClientBinary(web.Conn, b) }
	}
	publishes := []byte(strings.Repeat(frame(0x30, "\x00\x01a\x00"+strings.Repeat("x", 122)), 1024))
	for range 64 {
		if _, err := write(publishes); err != nil {
			t.Fatal(err)
		}
	}
}

//
func TestLastPacketReachesAClientThatWrites(t *testing.T) {
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "server", "")
	secure := fmt.Sprintf("tls { cert_file: %q, key_file: %q, timeout: 15 }", cert, key)
	for name, c := range map[string]struct {
		config, mqtt string
		dial         func(*testing.T, harness.Server) net.Conn
	}{
		"TCP": {dial: dial},
		"TLS": {mqtt: secure, dial: func(t *testing.T, srv harness.Server) net.Conn { return tls.Client(dial(t, srv), ca.ClientTLSConfig()) }},
		"WebSocket": {config: webSocketListener, dial: func(t *testing.T, srv harness.Server) net.Conn {
			nc, _ := dialWebSocket(t, srv.WebSocketURL()+"/mqtt", "mqtt")
			return nc
		}},
		"WebSocket with TLS": {
			config: `websocket { listen: "127.0.0.1:-1", handshake_timeout: "15s", ` + secure + "}", dial: func(t *testing.T, srv harness.Server) net.Conn {
				nc, _, _, err := ws.Dialer{Protocols: []string{"mqtt"}, TLSConfig: ca.ClientTLSConfig()}.Dial(t.Context(), srv.WebSocketURL()+"/mqtt")
				return &webSocketConn{Conn: must(nc, err)}
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			srv := startMQTT(t, c.config+"\nauthorization { user: u, password: pw }", c.mqtt)
			device := func() *harness.Device { return harness.NewDevice(t, c.dial(t, srv), as("u", clean5("d"))) }
			d := device()
			for id := range uint16(1025) {
				d.MustSend(packet{Type: harness.MQTTPublish, Topic: "a", QoS: 2, ID: id + 1})
			}
			keepWriting(t, d.Conn)
			check(t, "Receive Maximum", d.AwaitClose(), 0x93)

			d = device()
			device()
			keepWriting(t, d.Conn)
			check(t, "takeover", d.AwaitClose(), 0x8E)

			nc := c.dial(t, srv)
			defer nc.Close()
			must(io.WriteString(nc, frame(0x10, "\x00\x04MQTT\x04\x02\x00\x00\x00\x01a")))
			keepWriting(t, nc)
			got, _ := io.ReadAll(nc) // a WebSocket ends with an error
			check(t, "refusal", got, []byte{0x20, 2, 0, 5})
		})
	}
}

// A client cannot keep the socket open by writing, and does not count as a connection meanwhile.
func TestLingerIsBounded(t *testing.T) {
	srv := startMQTT(t, "max_connections: 1", "")
	d := connect(t, srv, clean5("d"))
	must(io.WriteString(d, "\x00\x00"))
	check(t, "DISCONNECT", d.AwaitClose(), 0x81)
	connect(t, srv, clean5("next"))
	harness.WaitUpTo(t, time.Minute, "the socket is closed", func() bool {
		return d.Send(packet{Type: harness.MQTTPingreq}) != nil
	})
}

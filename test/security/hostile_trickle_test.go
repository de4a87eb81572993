package security_test

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A peer that keeps sending single bytes is closed on every listener, because each step before authentication has a
// deadline that no byte extends.
func TestTricklingPeerIsClosed(t *testing.T) {
	t.Parallel()
	cert, key := harness.NewAuthority(t).Issue(t, "server", "")
	const login, tlsRecord = "authorization { user: a, password: pw, timeout: 1 }", "\x16\x03\x01\x3f\x00"
	secure := fmt.Sprintf("tls { cert_file: %q, key_file: %q, timeout: 1 }", cert, key)
	type listener struct{ config, beginning string }
	listeners := map[string]listener{
		"websocket":          {"websocket { listen: ADDR, no_tls: true }", "GET / HTTP/1.1\r\nName: "},
		"websocket with TLS": {"websocket { listen: ADDR, " + secure + " }", tlsRecord},
		"monitoring head":    {"http: ADDR", "GET /varz HTTP/1.1\r\nName: "},
		"monitoring body":    {"http: ADDR", "GET /varz HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 100000\r\n\r\n"},
	}
	for name, l := range map[string]listener{
		"client":   {"listen: ADDR\n%s", "CONNECT {"},
		"route":    {"cluster { name: C, listen: ADDR, %s }", "CONNECT {"},
		"gateway":  {"gateway { name: G, listen: ADDR, %s }", "CONNECT {"},
		"leafnode": {"leafnodes { listen: ADDR, %s }", "CONNECT {"},
		"mqtt":     {"mqtt { listen: ADDR, %s }", "\x10\xff\x7f\x00\x04MQTT\x04\x02\x00\x00\x30\x00"},
	} {
		listeners[name] = listener{fmt.Sprintf(l.config, login), l.beginning}
		listeners[name+" with TLS"] = listener{fmt.Sprintf(l.config, secure), tlsRecord}
	}
	for name, l := range listeners {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr := harness.FreeAddr(t)
			harness.StartEmbedded(t, "server_name: S\n"+strings.Replace(l.config, "ADDR", fmt.Sprintf("%q", addr), 1))
			nc, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			// At this pace, no limit on size is reached before the test gives up.
			pace, next := time.Tick(100*time.Millisecond), l.beginning
			harness.WaitUpTo(t, time.Minute, "the server closes the connection", func() bool {
				<-pace
				_, err := nc.Write([]byte(next))
				next = " "
				return err != nil
			})
		})
	}
}

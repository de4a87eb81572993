package server_test

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// probe connects as a load balancer's health check does: it sends text, and closes or resets the connection.
func probe(t *testing.T, addr, text string, reset bool) {
	t.Helper()
	nc, err := net.DialTimeout("tcp", addr, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if _, err := io.WriteString(nc, text); err != nil {
		t.Fatal(err)
	}
	tcp := nc.(*net.TCPConn)
	if reset {
		_ = tcp.SetLinger(0)
	} else {
		_ = tcp.CloseWrite()
		if nc.SetReadDeadline(time.Now().Add(time.Minute)) == nil {
			_, _ = io.Copy(io.Discard, nc) // until the server has dealt with the connection
		}
	}
}

// expectQuietLog stops the server, so that it has dealt with every connection, and checks its log.
func expectQuietLog(t *testing.T, srv harness.Server) {
	t.Helper()
	srv.Stop(t)
	for line := range strings.Lines(srv.Log()) {
		isComplaint := strings.Contains(line, "[WRN]") && strings.Contains(line, "127.0.0.1")
		if isComplaint || strings.Contains(line, "[ERR]") {
			t.Errorf("the log has %s", line)
		}
	}
}

// A health check with any PROXY header is no error in the log, whatever the TLS mode. [V-22]
func TestHealthCheckWithProxyHeader(t *testing.T) {
	for name, mode := range proxyTLSModes(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv := harness.StartEmbedded(t, "proxy_protocol: true\nauthorization { token: secret }\n"+mode.config)
			for _, reset := range []bool{true, false} {
				for _, header := range []string{"\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00", headerV1, headerV2, "PROXY UNKNOWN\r\n", ""} {
					probe(t, srv.Addr(), header, reset)
				}
			}
			expectQuietLog(t, srv)
		})
	}
}

// A health check is no error on any listener, with TLS or without, nor is a handshake that a shutdown interrupts. A
// handshake that the peer breaks off still is one. [V-22]
func TestHealthCheckOfEveryListener(t *testing.T) {
	t.Parallel()
	cert, key := harness.NewAuthority(t).Issue(t, "server", "")
	secure := fmt.Sprintf("tls { cert_file: %q, key_file: %q, timeout: 600 }\n", cert, key)
	for _, block := range []string{"", "cluster", "gateway", "leafnodes", "websocket", "mqtt"} {
		for _, tls := range []string{"", secure} {
			addr := harness.FreeAddr(t)
			config := fmt.Sprintf("listen: %q\n%s", addr, tls)
			switch block {
			case "cluster", "gateway":
				config = block + " { name: C, " + config + "}"
			case "websocket":
				config = fmt.Sprintf("websocket { no_tls: %v, %s}", tls == "", config)
			case "leafnodes":
				config = "leafnodes { " + config + "}"
			case "mqtt":
				config = fmt.Sprintf("server_name: A, jetstream { store_dir: %q }, mqtt { %s}", t.TempDir(), config)
			}
			srv := harness.StartEmbedded(t, config)
			if tls != "" {
				silent, err := net.Dial("tcp", addr) // the shutdown interrupts its handshake
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { silent.Close() })
			}
			probe(t, addr, "", true)
			probe(t, addr, "", false)
			expectQuietLog(t, srv)
			if tls != "" {
				srv = harness.StartEmbedded(t, config)
				probe(t, addr, "\x16\x03\x01", false)
				harness.AwaitLog(t, srv, "handshake error")
			}
		}
	}
}

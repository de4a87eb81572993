package server_test

import (
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// lameDuckSoon configures lame duck mode to start closing clients almost immediately. The minimum lame_duck_duration is
// 30 seconds, but with a single client the server does not wait that long.
const lameDuckSoon = `
	lame_duck_grace_period: "100ms"
	lame_duck_duration: "30s"`

// In lame duck mode clients are notified, new ones are refused, and then the server exits. [P-26] [C-16]
func TestLameDuck(t *testing.T) {
	harness.OnBinaryAndEmbedded(t, lameDuckSoon, func(t *testing.T, srv harness.Server) {
		told, closed := make(chan struct{}), make(chan struct{})
		nc := harness.Connect(t, srv, nats.NoReconnect(),
			nats.LameDuckModeHandler(func(*nats.Conn) { close(told) }),
			nats.ClosedHandler(func(*nats.Conn) { close(closed) }))
		harness.Flush(t, nc)
		srv.LameDuck(t)
		harness.Receive(t, "the client is told", told)
		if c, err := net.Dial("tcp", srv.Addr()); err == nil {
			c.Close()
			t.Error("the listener is still open")
		}
		harness.Receive(t, "the client is closed", closed)
		harness.Receive(t, "the server is gone", srv.Done())
	})
}

// In lame duck mode the server keeps serving connected clients. Old clients are not notified, since they would not
// understand. [P-26] [P-27]
func TestLameDuckStillWorks(t *testing.T) {
	const config = `
		lame_duck_grace_period: "20s"
		lame_duck_duration: "30s"`
	harness.OnBinaryAndEmbedded(t, config, func(t *testing.T, srv harness.Server) {
		old := harness.OpenWire(t, srv)
		old.Send(t, `CONNECT {"verbose":false}|SUB a 1|PING|`)
		old.ExpectLines(t, "PONG")
		modern := harness.OpenWire(t, srv)
		modern.Send(t, `CONNECT {"verbose":false,"protocol":1}|SUB a 1|PING|`)
		for line, _ := modern.ReadLine(t); line != "PONG"; line, _ = modern.ReadLine(t) {
		}
		srv.LameDuck(t)
		for info := modern.ReadInfo(t); !info.LameDuck; info = modern.ReadInfo(t) {
		}
		modern.Send(t, "PUB a 1|x|PING|")
		modern.ExpectLines(t, "MSG a 1 1", "x", "PONG")
		old.ExpectLines(t, "MSG a 1 1", "x")
		old.Send(t, "PING|")
		old.ExpectLines(t, "PONG")
		// The server ends when the last client has left, before the grace period ends.
		// Until then it can be stopped as usual.
		old.Close()
		modern.Close()
		srv.Stop(t)
	})
}

// A lame duck accepts no new clients, and fails every form of health check. [C-16] [M-5]
func TestLameDuckIsNotHealthy(t *testing.T) {
	const config = `
		lame_duck_grace_period: "20s"
		lame_duck_duration: "30s"`
	srv := harness.StartEmbedded(t, config)
	told := make(chan struct{})
	nc := harness.Connect(t, srv, nats.NoReconnect(), nats.LameDuckModeHandler(func(*nats.Conn) { close(told) }))
	harness.Flush(t, nc)
	srv.LameDuck(t)
	harness.Receive(t, "the client is told", told)
	for _, query := range []string{"", "?js-enabled-only=true", "?js-server-only=true", "?details=true"} {
		code, body := harness.Get(t, srv, "/healthz"+query)
		if code != http.StatusInternalServerError || !strings.Contains(string(body), "failed to be ready for connections") {
			t.Errorf("/healthz%s: %d %s", query, code, body)
		}
	}
}

package security_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// withSubjects gives a user n allowed subjects, which take about 50 bytes each in its JWT.
func withSubjects(n int) func(*jwt.UserClaims) {
	return func(c *jwt.UserClaims) {
		for i := range n {
			c.Pub.Allow.Add(fmt.Sprintf("plant.line-%04d.sensors.readings.>", i))
		}
	}
}

// A JWT may be longer than max_control_line on every listener, up to max_connect_line. Other lines may not. [P-2]
func TestLongLogin(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	config := r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", nil)) +
		"leafnodes { listen: \"127.0.0.1:-1\" }\nwebsocket { listen: \"127.0.0.1:-1\", no_tls: true }\n"
	srv := harness.StartEmbedded(t, config)
	long, _ := user(t, r.app, withSubjects(150))
	longer, _ := user(t, r.app, withSubjects(1500))
	expectAdmitted := func(u nats.Option, want bool) {
		t.Helper()
		for _, url := range []string{srv.URL(), srv.WebSocketURL()} {
			nc, err := nats.Connect(url, u)
			if (err == nil) != want {
				t.Errorf("%s: %v, want admitted: %v", url, err, want)
			}
			nc.Close()
		}
	}
	expectAdmitted(long, true)
	expectAdmitted(longer, false)

	nc := harness.Connect(t, srv, long, nats.NoReconnect())
	if _, err := nc.SubscribeSync(strings.Repeat("x", 5000)); err != nil {
		t.Fatal(err)
	}
	harness.WaitUntil(t, "a long SUB closes the connection", nc.IsClosed)

	srv.Reload(t, config+"max_connect_line: 128KB")
	expectAdmitted(longer, true)
	leafnode(t, srv, r.app, withSubjects(1500))

	srv.Reload(t, config+"max_connect_line: 4096")
	expectAdmitted(long, false)
	leafnode(t, srv, r.app, withSubjects(150))
}

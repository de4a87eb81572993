package server_test

import (
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// Monitoring pages are returned as copies, so a program can modify a page without affecting the server.
func TestPagesAreCopies(t *testing.T) {
	s := harness.StartWithOptions(t, &server.Options{
		Host: "127.0.0.1", Port: -1, Tags: []string{"a"},
		Websocket: server.WebsocketOpts{Host: "127.0.0.1", Port: -1, NoTLS: true, AllowedOrigins: []string{"http://a"}},
	})
	nc := must[*nats.Conn](t)(nats.Connect(s.ClientURL()))
	must[*nats.Subscription](t)(nc.SubscribeSync("a"))
	if err := nc.Flush(); err != nil {
		t.Fatal(err)
	}
	nc.Close()
	closed := func() []*server.ConnInfo {
		return must[*server.Connz](t)(s.Connz(&server.ConnzOptions{State: server.ConnClosed, SubscriptionsDetail: true})).Conns
	}
	harness.WaitUntil(t, "the connection is listed as closed", func() bool { return len(closed()) == 1 })

	for range 2 {
		v, c := must[*server.Varz](t)(s.Varz(nil)), closed()[0]
		if v.Tags[0] != "a" || v.Websocket.AllowedOrigins[0] != "http://a" || c.SubsDetail[0].Subject != "a" {
			t.Fatalf("tags %q, origins %q, subscriptions %v", v.Tags, v.Websocket.AllowedOrigins, c.SubsDetail)
		}
		v.Tags[0] = "b"
		v.Websocket.AllowedOrigins[0] = "http://b"
		c.SubsDetail[0].Subject = "b"
	}
}

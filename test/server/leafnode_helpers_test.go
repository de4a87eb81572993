package server_test

import (
	"bufio"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// hubConfig returns the configuration of a server with a leafnode port. listener is added to its leafnodes block, and
// more to the top level.
func hubConfig(name, listener, more string) string {
	return fmt.Sprintf("server_name: %s\nleafnodes { listen: \"127.0.0.1:-1\", %s }\n%s\n", name, listener, more)
}

// spokeConfig returns the configuration of a server that dials a hub. remote is added to the entry for that hub, and
// more to the top level.
func spokeConfig(name, url, remote, more string) string {
	return fmt.Sprintf("server_name: %s\nleafnodes { reconnect: 1, remotes: [ { url: %q, %s } ] }\n%s\n", name, url, remote, more)
}

// leafURL returns the URL of a server's leafnode port, for a user.
func leafURL(srv harness.Server, user string) string {
	if user != "" {
		user += "@"
	}
	return "nats://" + user + srv.LeafAddr()
}

// expectNotDelivered checks that a message on subject does not get from one client to the other. It uses the subject
// other, which must get through, to know that the message is not merely late.
func expectNotDelivered(t *testing.T, from, to *nats.Conn, subject, other string) {
	t.Helper()
	sub := harness.Subscribe(t, to, subject)
	defer unsubscribe(t, sub)
	harness.AwaitDelivery(t, from, to, other) // the interest has come, if it comes at all
	harness.Publish(t, from, subject, "x")
	harness.AwaitDelivery(t, from, to, other)
	if n, _, err := sub.Pending(); n != 0 || err != nil {
		t.Errorf("%d messages on %s, want none; %v", n, subject, err)
	}
}

func unsubscribe(t *testing.T, sub *nats.Subscription) {
	t.Helper()
	if err := sub.Unsubscribe(); err != nil {
		t.Error(err)
	}
}

// raw is a connection to a leafnode port that a test drives itself.
type raw struct {
	net.Conn
	r *bufio.Reader
}

func dialRaw(t *testing.T, hub harness.Server) *raw {
	t.Helper()
	nc, err := net.Dial("tcp", hub.LeafAddr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	if err := nc.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
		t.Fatal(err)
	}
	return &raw{nc, bufio.NewReader(nc)}
}

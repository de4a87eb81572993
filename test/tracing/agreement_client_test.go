package tracing_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/rawclient"
	"github.com/midge-nats/midge/server"
)

// client is a connection inside the process.
type client struct {
	*rawclient.Client
	name, user string
}

func connectInProcess(t *testing.T, srv *server.Server, user, name string) *client {
	nc, err := srv.InProcessConn()
	if err != nil {
		t.Fatal(err)
	}
	c := &client{Client: rawclient.Connect(nc, name, user, "x"), name: name, user: user}
	t.Cleanup(c.Close)
	return c
}

// take returns the payloads that have arrived since the last call.
func (c *client) take() (payloads []string) {
	for _, m := range c.TakeMsgs() {
		payloads = append(payloads, m.Payload)
	}
	return payloads
}

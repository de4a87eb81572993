package leafnode_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// runServer starts a server with the given leafnode options. The server is shut down when the test ends.
func runServer(t *testing.T, name string, l conf.LeafNodeOpts) *server.Server {
	t.Helper()
	return harness.StartWithOptions(t, &server.Options{ServerName: name, Host: "127.0.0.1", Port: -1, LeafNode: l})
}

// leafCompressionMode returns the compression mode with which s sends on its only leafnode connection, or "" if s has
// no leafnode connection.
func leafCompressionMode(t *testing.T, s *server.Server) string {
	t.Helper()
	w := httptest.NewRecorder()
	s.MonitorHandler().ServeHTTP(w, httptest.NewRequest("GET", "/leafz", nil))
	var z struct {
		Leafs []struct {
			Compression string `json:"compression"`
		} `json:"leafs"`
	}
	if err := json.Unmarshal(w.Body.Bytes(), &z); err != nil {
		t.Fatal(err)
	}
	if len(z.Leafs) == 0 {
		return ""
	}
	return z.Leafs[0].Compression
}

// Hub and spoke negotiate whether to compress. If they do, each side chooses the compression mode for the data that it
// sends. [L-17] [leafnode.md 3]
func TestCompressedLeafnodes(t *testing.T) {
	for _, c := range []struct{ hub, spoke, hubSends, spokeSends string }{
		{"", "", "s2_uncompressed", "s2_uncompressed"},
		{"off", "", "off", "off"},
		{"", "off", "off", "off"},
		{"accept", "s2_better", "s2_better", "s2_better"},
		{"s2_fast", "s2_best", "s2_fast", "s2_best"},
		{"not supported", "s2_fast", "not supported", "not supported"},
	} {
		t.Run(c.hub+" "+c.spoke, func(t *testing.T) {
			h := runServer(t, "HUB", conf.LeafNodeOpts{Host: "127.0.0.1", Port: -1, Compression: c.hub})
			u, err := url.Parse(h.PortsInfo(time.Minute).LeafNodes[0])
			if err != nil {
				t.Fatal(err)
			}
			s := runServer(t, "SPOKE",
				conf.LeafNodeOpts{Remotes: []*conf.RemoteLeafOpts{{URLs: []*url.URL{{Scheme: "nats", Host: u.Host}}, Compression: c.spoke}}})
			above, below := connect(t, h), connect(t, s)
			if _, err := above.Subscribe("echo", func(m *nats.Msg) { m.Respond(m.Data) }); err != nil {
				t.Fatal(err)
			}
			requireEcho(t, below, []byte("x"))
			if got := leafCompressionMode(t, h); got != c.hubSends {
				t.Errorf("the hub sends %q, want %q", got, c.hubSends)
			}
			if got := leafCompressionMode(t, s); got != c.spokeSends {
				t.Errorf("the spoke sends %q, want %q", got, c.spokeSends)
			}
			for size := 10; size <= 100_000; size *= 10 {
				requireEcho(t, below, bytes.Repeat([]byte{'z'}, size))
			}
		})
	}
}

func connect(t *testing.T, s *server.Server) *nats.Conn {
	t.Helper()
	nc, err := nats.Connect(s.ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return nc
}

// requireEcho sends payload as a request to the echo service on the other side of the leafnode connection, and checks
// that the same payload comes back. It retries while there are no responders.
func requireEcho(t *testing.T, nc *nats.Conn, payload []byte) {
	t.Helper()
	deadline := time.Now().Add(20 * time.Second)
	m, err := nc.Request("echo", payload, 10*time.Second)
	for errors.Is(err, nats.ErrNoResponders) && time.Now().Before(deadline) {
		m, err = nc.Request("echo", payload, 10*time.Second)
	}
	if err != nil || !bytes.Equal(m.Data, payload) {
		t.Fatalf("%d bytes did not come back: %v", len(payload), err)
	}
}

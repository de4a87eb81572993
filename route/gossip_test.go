package route_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/server"
)

// fakeServer is a fake cluster member: a raw connection on which the test speaks the route protocol itself.
type fakeServer struct {
	net.Conn
	lines *bufio.Reader
}

func joinAsFakeServer(t *testing.T, s *server.Server, name, says string) *fakeServer {
	t.Helper()
	nc, err := net.Dial("tcp", s.ClusterAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	if err := nc.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	_, err = fmt.Fprintf(nc,
		"CONNECT {\"name\":%[1]q,\"cluster\":\"C\"}\r\nINFO {\"server_id\":%[1]q,\"server_name\":%[1]q,\"port\":1,\"nonce\":\"n\",%[2]s}\r\nPING\r\n",
		name, says)
	if err != nil {
		t.Fatal(err)
	}
	p := &fakeServer{nc, bufio.NewReader(nc)}
	for !strings.HasPrefix(p.readLine(t), "PONG") {
	}
	return p
}

func (p *fakeServer) readLine(t *testing.T) string {
	t.Helper()
	line, err := p.lines.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return line
}

// nextInfo returns the next INFO that the fake server receives, skipping all other lines.
func (p *fakeServer) nextInfo(t *testing.T) *protocol.Info {
	t.Helper()
	for {
		if line, ok := strings.CutPrefix(p.readLine(t), "INFO "); ok {
			info, err := protocol.ParseInfo([]byte(line))
			if err != nil {
				t.Fatal(err)
			}
			return info
		}
	}
}

// A server whose route is accepted is announced to the other servers, with a gossip mode that tells them not to
// announce it again. A server that disables gossip in its INFO is not announced. [R-43] [route.md 10]
func TestGossip(t *testing.T) {
	s := startClusterMember(t, "S")
	first := joinAsFakeServer(t, s, "first", `"gossip_mode":0`)
	joinAsFakeServer(t, s, "quiet", `"gossip_mode":1`)
	joinAsFakeServer(t, s, "later", `"gossip_mode":0`)
	info := first.nextInfo(t)
	if info.ServerID != "later" || info.GossipMode != 1 || info.Nonce != "" || info.IP != "nats-route://127.0.0.1:1/" {
		t.Errorf("told of %q at %q, mode %d, nonce %q", info.ServerID, info.IP, info.GossipMode, info.Nonce)
	}
}

// Two servers that dial each other keep only one of the two connections. Gossip that was sent on the closed connection
// may be lost, so a server is announced again when a new connection to it replaces an old one.
func TestServerIsAnnouncedAgain(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	s := startPooledServer(t, "S", conf.ClusterOpts{}, l.Addr().String())
	nc, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	const id = "Z" // sorts after every real server ID, so the connection that the fake server dials is kept
	other := joinAsFakeServer(t, s, "other", `"gossip_mode":0`)
	if _, err := fmt.Fprintf(nc, "INFO {\"server_id\":%q,\"server_name\":%[1]q,\"cluster\":\"C\",\"port\":1}\r\n", id); err != nil {
		t.Fatal(err)
	}
	if info := other.nextInfo(t); info.ServerID != id {
		t.Errorf("%q is announced, not the server that was dialed", info.ServerID)
	}
	joinAsFakeServer(t, s, id, `"gossip_mode":0`)
	if info := other.nextInfo(t); info.ServerID != id {
		t.Errorf("%q is announced, not the server that has dialed too", info.ServerID)
	}
}

// /routez shows a route's round-trip time as soon as it lists the route, even if the other server has not yet responded
// to a PING. [M-1]
func TestRoundTripIsKnownAtOnce(t *testing.T) {
	s := startClusterMember(t, "A")
	joinAsFakeServer(t, s, "X", `"domain":"x"`)
	w := httptest.NewRecorder()
	s.MonitorHandler().ServeHTTP(w, httptest.NewRequest("GET", "/routez", nil))
	if page := w.Body.String(); !strings.Contains(page, `"remote_id": "X"`) || !strings.Contains(page, `"rtt": "`) {
		t.Errorf("no round trip to X in %s", page)
	}
}

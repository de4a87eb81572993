package server_test

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

const waitTimeout = 10 * time.Second

// startWithOptions runs a server until the test ends.
func startWithOptions(t *testing.T, opts *server.Options) *server.Server {
	t.Helper()
	opts.Host, opts.Port = "127.0.0.1", -1
	return harness.StartWithOptions(t, opts)
}

func startPlainHub(t *testing.T) (s *server.Server, leafAddr string) {
	t.Helper()
	return hubWith(t, &server.Options{ServerName: "HUB"})
}

// hubWith is hub with more options.
func hubWith(t *testing.T, opts *server.Options) (s *server.Server, leafAddr string) {
	t.Helper()
	opts.LeafNode.Host, opts.LeafNode.Port = "127.0.0.1", -1
	s = startWithOptions(t, opts)
	urls := s.PortsInfo(time.Minute).LeafNodes
	if len(urls) != 1 {
		t.Fatalf("leafnode ports %v", urls)
	}
	u, err := url.Parse(urls[0])
	if err != nil {
		t.Fatal(err)
	}
	return s, u.Host
}

func spokeOf(t *testing.T, name, addr string) *server.Server {
	return startWithOptions(t, &server.Options{ServerName: name, LeafNode: conf.LeafNodeOpts{
		Remotes: []*conf.RemoteLeafOpts{{URLs: []*url.URL{{Scheme: "nats", Host: addr}}}},
	}})
}

func connectToAddr(t *testing.T, addr string) *nats.Conn {
	t.Helper()
	nc, err := nats.Connect(addr, nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1), nats.ReconnectWait(20*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return nc
}

// respondInQueue has a client respond to requests for a subject with a text.
func respondInQueue(t *testing.T, nc *nats.Conn, subj, queue, text string) {
	t.Helper()
	if _, err := nc.QueueSubscribe(subj, queue, func(m *nats.Msg) {
		if err := m.Respond([]byte(text)); err != nil {
			t.Error(err)
		}
	}); err != nil {
		t.Fatal(err)
	}
}

// awaitResponse repeats a request until the interest has propagated and it gets a response.
func awaitResponse(t *testing.T, nc *nats.Conn, subj, want string) {
	t.Helper()
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); {
		if m, err := nc.Request(subj, nil, 200*time.Millisecond); err == nil {
			if string(m.Data) != want {
				t.Fatalf("%s: %q, want %q", subj, m.Data, want)
			}
			return
		}
	}
	t.Fatalf("%s: nobody responds", subj)
}

// Requests and responses cross in both directions, and between two spokes of one
// hub. [L-2] [L-9]
func TestRequestsCross(t *testing.T) {
	h, addr := startPlainHub(t)
	one, two := spokeOf(t, "ONE", addr), spokeOf(t, "TWO", addr)
	ch := connectToAddr(t, h.ClientURL())
	c1 := connectToAddr(t, one.ClientURL())
	c2 := connectToAddr(t, two.ClientURL())
	respondInQueue(t, ch, "at.hub", "q", "hub")
	respondInQueue(t, c1, "at.one", "", "one")
	awaitResponse(t, c1, "at.hub", "hub")
	awaitResponse(t, ch, "at.one", "one")
	awaitResponse(t, c2, "at.one", "one")
}

// A message does not come back to the spoke that it came from. [L-10]
func TestNothingComesBack(t *testing.T) {
	h, addr := startPlainHub(t)
	one := spokeOf(t, "ONE", addr)
	ch, c1 := connectToAddr(t, h.ClientURL()), connectToAddr(t, one.ClientURL())
	respondInQueue(t, ch, "ready", "", "yes")
	awaitResponse(t, c1, "ready", "yes")
	sub, err := c1.SubscribeSync("a")
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"x", "y"} {
		if err := c1.Publish("a", []byte(text)); err != nil {
			t.Fatal(err)
		}
		awaitResponse(t, c1, "ready", "yes") // a round trip through the hub
	}
	if n, _, err := sub.Pending(); err != nil || n != 2 {
		t.Errorf("%d messages pending, want 2; %v", n, err)
	}
}

// A connection to the leafnode port that is no leafnode gets an error and is closed.
// [L-19] [L-34]
func TestNonLeafnodeOnLeafnodePortIsClosed(t *testing.T) {
	_, addr := startPlainHub(t)
	for say, want := range map[string]string{
		`CONNECT {"lang":"go"}`:               "-ERR 'attempted to connect to leaf node port'",
		`CONNECT {"gateway":"G"}`:             `-ERR 'Rejecting connection from gateway "G" on the leafnode port'`,
		`CONNECT {"cluster":"a b"}`:           "-ERR 'cluster name cannot contain spaces'",
		"PING":                                "-ERR 'Authorization Violation'",
		"LS+ a":                               "-ERR 'Authorization Violation'",
		"\x00\xff":                            "-ERR 'Authorization Violation'",
		"CONNECT {":                           "",
		"CONNECT {\"name\":\"X\"}\r\nLS+ a b": "",
		"CONNECT {\"name\":\"X\"}\r\nLMSG a ? r q 1\r\nx": "",
	} {
		nc, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		if err := nc.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
			t.Fatal(err)
		}
		if _, err := fmt.Fprintf(nc, "%s\r\n", say); err != nil {
			t.Fatal(err)
		}
		got := ""
		lines := bufio.NewScanner(nc)
		for lines.Scan() {
			if strings.HasPrefix(lines.Text(), "-ERR") {
				got = lines.Text()
			}
		}
		if errors.Is(lines.Err(), os.ErrDeadlineExceeded) {
			t.Errorf("%q: the connection stays open", say)
		}
		if got != want {
			t.Errorf("%q: %q, want %q", say, got, want)
		}
		if err := nc.Close(); err != nil {
			t.Log(err)
		}
	}
}

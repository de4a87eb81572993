package security_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// hub is a server with route, gateway and leafnode listeners. Its witness client must be served whatever input arrives
// on those listeners.
type hub struct {
	srv         *server.Server
	addrs       map[string]string // of the listeners, by protocol
	witness     *nats.Conn
	sub         *nats.Subscription
	n           int
	numIdleSubs uint32 // number of subscriptions while no hostile peer is connected
}

const linkTimeout = 20 * time.Second

func newHub(t testing.TB) *hub {
	t.Helper()
	opts := &server.Options{
		ServerName: "HUB", Host: "127.0.0.1", Port: -1, MaxPayload: 10_000, MaxControlLine: 4096, MaxPending: 1 << 20,
		MaxPingsOut: 1, WriteDeadline: time.Second,
		Accounts:      []*conf.Account{{Name: "A"}, {Name: "SYS"}},
		SystemAccount: "SYS",
		Cluster:       conf.ClusterOpts{Name: "C", Host: "127.0.0.1", Port: -1, PingInterval: 200 * time.Millisecond},
		Gateway:       conf.GatewayOpts{Name: "C", Host: "127.0.0.1", Port: -1, AuthTimeout: 0.2},
		LeafNode:      conf.LeafNodeOpts{Host: "127.0.0.1", Port: -1, AuthTimeout: 0.2},
	}
	srv := harness.StartWithOptions(t, opts)
	h := &hub{srv: srv}
	_, leaf, _ := strings.Cut(srv.PortsInfo(time.Minute).LeafNodes[0], "://")
	h.addrs = map[string]string{"route": srv.ClusterAddr().String(), "gateway": srv.GatewayAddr().String(), "leafnode": leaf}
	h.witness = harness.ConnectTo(t, srv.ClientURL())
	h.sub = harness.Subscribe(t, h.witness, "witness")
	h.numIdleSubs = srv.NumSubscriptions() + 2 // an account's first link adds two permanent subscriptions
	return h
}

// invalidLinkInput is the invalid input for a link's port, one line or message each. speech fills in the placeholders.
var invalidLinkInput = []string{
	"INFO {\"server_id\":\"%ID\",\"server_name\":\"%ID\",\"version\":\"2.15.2\",\"proto\":3,\"host\":\"127.0.0.1\"," +
		"\"port\":1,\"headers\":true,\"cluster\":\"C\",\"lnoc\":true,\"lnocu\":true,\"route_pool_size\":3}\r\n",
	"INFO {\"server_id\":\"%ID\",\"server_name\":\"%ID\",\"gateway\":\"OTHER\",\"gateway_urls\":[\"127.0.0.1:1\"],\"gateway_iom\":true,\"headers\":true}\r\n",
	"INFO {\"server_id\":\"%ID\",\"server_name\":\"HUB\",\"gateway\":\"C\",\"cluster\":\"C\",\"leafnode_urls\":[\"127.0.0.1:1\"],\"client_id\":1}\r\n",
	"INFO {\"server_id\":\"%ID\",\"route_pool_idx\":-1,\"route_pool_size\":2000000000,\"route_account\":\"A\"," +
		"\"import\":{\"allow\":[\">\",\"a b\",\"..\"]}}\r\n",
	"INFO {\"gateway_cmd\":1,\"gateway_cmd_payload\":\"QQ==\",\"gateway\":\"OTHER\"}\r\n", "INFO {\"gateway_cmd\":3,\"gateway_cmd_payload\":\"QQ==\"}\r\n",
	"INFO {\"compression\":\"s2_fast\",\"server_id\":\"%ID\",\"cluster\":\"C\"}\r\n", "INFO {\"compression\":\"zip\"}\r\n",
	"INFO {}\r\n", "INFO {\r\n", "INFO [1]\r\n", "INFO\r\n",
	"CONNECT {\"server_id\":\"%ID\",\"name\":\"%ID\",\"cluster\":\"C\",\"headers\":true,\"lnoc\":true}\r\n",
	"CONNECT {\"gateway\":\"OTHER\",\"name\":\"%ID\"}\r\n",
	"CONNECT {\"name\":\"%ID\",\"cluster\":\"LEAF\",\"headers\":true,\"remote_account\":\"$G\",\"protocol\":3,\"domain\":\"d\",\"deny_pub\":[\"x..y\"]}\r\n",
	"CONNECT {\"name\":\"%ID\",\"is_hub\":true,\"headers\":true,\"deny_pub\":[\"deny\"]}\r\n",
	"CONNECT {\"lang\":\"go\"}\r\n", "CONNECT {\"name\":1}\r\n", "CONNECT {}\r\n", "CONNECT\r\n",
	"PING\r\n", "PONG\r\n", "+OK\r\n", "-ERR 'no'\r\n",
	"RS+ $G a\r\n", "RS+ $G a q 3\r\n", "RS+ $G a q -9\r\n", "RS+ NOBODY a\r\n", "RS+ $G a..b\r\n", "RS- $G a\r\n", "RS- $G never\r\n",
	"RS+ a\r\n", "LS+ a\r\n", "LS+ a q 2\r\n", "LS+ a q\r\n", "LS- a\r\n", "LS+ LEAF $G a\r\n", "LS- LEAF $G a\r\n", "LS+ $LDS.x\r\n", "LS+ >\r\n",
	"A- $G\r\n", "A+ $G\r\n", "A- NOBODY\r\n", "A+\r\n", "A- $SYS\r\n",
	"RMSG $G a 2\r\nhi\r\n", "RMSG $G a + r q 2\r\nhi\r\n", "RMSG NOBODY a 2\r\nhi\r\n", "RMSG $SYS a 2\r\nhi\r\n",
	"RMSG $G a 99999999\r\n", "RMSG $G a -1\r\n",
	"RMSG $G _GR_.AAAAAA.BBBBBB._INBOX.x 2\r\nhi\r\n", "RMSG $G a _GR_.AAAAAA.BBBBBB.r 2\r\nhi\r\n", "RMSG $G _R_.x.y 0\r\n\r\n",
	"LMSG a 2\r\nhi\r\n", "LMSG a + r q 2\r\nhi\r\n", "LMSG a | q 2\r\nhi\r\n", "LMSG LEAF $G a 0 2\r\nhi\r\n", "LMSG a\r\n",
	"HMSG $G a 10 12\r\nNATS/1.0\r\n\r\nhi\r\n", "HMSG a 12 14\r\nNATS/1.0\r\n\r\nhi\r\n", "HMSG $G a 50 12\r\nNATS/1.0\r\n\r\n",
	"HMSG $G a %HOP\r\n", "HMSG a %HOP\r\n",
	"SUB a 1\r\n", "UNSUB 1\r\n", "PUB a 2\r\nhi\r\n", "\r\n", "\x00\xff\xfe\r\n", "\xff\x06\x00\x00S2sTwO",
	"\x16\x03\x01\x02\x00\x01", "GET / HTTP/1.1\r\n\r\n",
}

// linkHandshakes are valid handshakes.
var linkHandshakes = map[string][]string{
	"route": {invalidLinkInput[12], invalidLinkInput[0]}, "gateway": {invalidLinkInput[13], invalidLinkInput[1]}, "leafnode": {invalidLinkInput[14]},
}

// forgedTraceHeaders is a header block that claims that its message is traced and has already made many hops.
const forgedTraceHeaders = "NATS/1.0\r\nNats-Trace-Dest: t\r\nNats-Trace-Hop: 1.2.3.4.5.6.7.8.9\r\nNats-Trace-Origin-Account: " +
	"A\r\nTraceparent: 00-1-1-01\r\n\r\n"

// fillPlaceholders fills in the placeholders of a line.
func fillPlaceholders(line, id string) string {
	hop := fmt.Sprintf("%d %d\r\n%s", len(forgedTraceHeaders), len(forgedTraceHeaders), forgedTraceHeaders)
	return strings.NewReplacer("%ID", id, "%HOP", hop).Replace(line)
}

// sendHostileInput sends hostile input to a link's port. It checks that the server keeps no state from that input, and
// serves the witness client meanwhile and afterwards.
func (h *hub) sendHostileInput(t *testing.T, addr string, said []byte) {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	if err := nc.SetDeadline(time.Now().Add(linkTimeout)); err != nil {
		t.Fatal(err)
	}
	heard := make(chan struct{})
	go func() {
		defer close(heard)
		_, _ = io.Copy(io.Discard, nc) // until either side hangs up
	}()
	_, _ = nc.Write(said) // the server may hang up first
	for _, subject := range []string{"a", "a.b", "deny", "t"} {
		if err := h.witness.Publish(subject, []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	h.expectWitnessServed(t, said)
	_ = nc.Close()
	<-heard
	harness.WaitUntil(t, fmt.Sprintf("%q is forgotten", said), func() bool {
		return h.srv.NumRoutes() == 0 && h.srv.NumLeafNodes() == 0 && h.srv.NumSubscriptions() <= h.numIdleSubs
	})
}

// expectWitnessServed checks that the witness is served.
func (h *hub) expectWitnessServed(t *testing.T, said []byte) {
	t.Helper()
	h.n++
	want := fmt.Sprint(h.n)
	if err := h.witness.Publish("witness", []byte(want)); err != nil {
		t.Fatal(err)
	}
	if m, err := h.sub.NextMsg(linkTimeout); err != nil || string(m.Data) != want {
		t.Fatalf("after %q the witness got %v, %v", said, m, err)
	}
}

// The server survives every order, repetition and truncation of link operations, and keeps no state from them.
func TestLinksInAnyOrder(t *testing.T) {
	seed := testutil.Seed(t)
	for _, protocol := range []string{"route", "gateway", "leafnode"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			h, random := newHub(t), rand.New(rand.NewPCG(seed, 1))
			for i := range 400 {
				var said strings.Builder
				id := fmt.Sprintf("N%055d", i)
				for _, line := range linkHandshakes[protocol][:random.IntN(len(linkHandshakes[protocol])+1)] {
					said.WriteString(fillPlaceholders(line, id))
				}
				for range 1 + random.IntN(8) {
					line := fillPlaceholders(invalidLinkInput[random.IntN(len(invalidLinkInput))], id)
					for range 1 + random.IntN(2) {
						said.WriteString(line)
					}
				}
				text := said.String()
				if random.IntN(3) == 0 {
					text = text[:random.IntN(len(text)+1)]
				}
				h.sendHostileInput(t, h.addrs[protocol], []byte(text))
			}
		})
	}
}

// A connection that falls silent after any opening is closed.
func TestLinksThatFallSilent(t *testing.T) {
	h := newHub(t)
	for protocol, says := range map[string][]string{"route": {"", invalidLinkInput[12]}, "gateway": {"", invalidLinkInput[13]}, "leafnode": {""}} {
		for _, said := range says {
			t.Run(fmt.Sprintf("%s after %.7s", protocol, said), func(t *testing.T) {
				nc, err := net.Dial("tcp", h.addrs[protocol])
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = nc.Close() }()
				if err := nc.SetDeadline(time.Now().Add(linkTimeout)); err != nil {
					t.Fatal(err)
				}
				if _, err := io.WriteString(nc, fillPlaceholders(said, "NSILENT")); err != nil {
					t.Fatal(err)
				}
				if text, err := io.ReadAll(nc); err != nil {
					t.Errorf("it is still there: %q, %v", text, err)
				}
			})
		}
	}
	h.expectWitnessServed(t, nil)
}

// A leafnode that subscribes to everything and reads nothing is closed, and does not block publishers indefinitely.
func TestLinkThatStopsReading(t *testing.T) {
	h := newHub(t)
	nc, err := net.Dial("tcp", h.addrs["leafnode"])
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = nc.Close() }()
	if _, err := io.WriteString(nc, "CONNECT {\"name\":\"DEAF\",\"cluster\":\"DEAF\"}\r\nLS+ flood\r\n"); err != nil {
		t.Fatal(err)
	}
	harness.WaitUntil(t, "it is a leafnode", func() bool { return h.srv.NumLeafNodes() == 1 })
	block := make([]byte, 8000)
	harness.WaitUntil(t, "it is let go", func() bool {
		for range 100 {
			if err := h.witness.Publish("flood", block); err != nil {
				t.Fatal(err)
			}
		}
		h.expectWitnessServed(t, nil)
		return h.srv.NumLeafNodes() == 0
	})
}

// FuzzLinks sends arbitrary input to the route, gateway and leafnode ports.
func FuzzLinks(f *testing.F) {
	for _, line := range invalidLinkInput {
		f.Add([]byte(fillPlaceholders(line, "NX")))
	}
	for _, begin := range []string{
		invalidLinkInput[12], invalidLinkInput[12] + invalidLinkInput[0], invalidLinkInput[13], invalidLinkInput[13] +
			invalidLinkInput[1], invalidLinkInput[14], invalidLinkInput[15],
	} {
		for _, line := range invalidLinkInput {
			f.Add([]byte(fillPlaceholders(begin+line, "NX")))
		}
	}
	h := newHub(f)
	f.Fuzz(func(t *testing.T, said []byte) {
		for _, addr := range h.addrs {
			h.sendHostileInput(t, addr, said)
		}
	})
}

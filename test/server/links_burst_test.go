package server_test

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// peerSubscriptions holds the subscriptions of each peer of the server under test: clients, routes, leafnodes, and a
// cluster that the server dials. The peer "g" is an inbound gateway that only sends. Its entry is a message for an
// unknown account, which the server reports to it only once.
var peerSubscriptions = map[string]string{
	"a":    "SUB x 1|SUB x.* 2|SUB q a 3|",
	"b":    "SUB * 1|SUB x 2|",
	"r":    "RS+ $G x|RS+ $G x.a|",
	"s":    "RS+ $G x|RS+ $G *|RS+ $G only.s|",
	"old":  "RS+ $G x|RS+ $G x.b|",
	"g":    "RMSG NOBODY x 0||",
	"l":    "LS+ x|LS+ x.>|",
	"bare": "LS+ x.a|LS+ only.bare|",
	"far":  "RS+ $G x|RS+ $G x.a q 1|RS+ $G only.far|RS+ $G only.far q 1|",
}

// A burst of messages to one subject is routed once and written together, for any kind of sender and receiver. That is
// invisible: the receivers' input and the server's counters are the same whether it reads a conversation at once or
// one message at a time.
func TestBurstsOfLinksAreInvisible(t *testing.T) {
	srv, all := startWithPeers(t)
	from, to := testutil.SeedRange(4)
	for seed := from; seed < to; seed++ {
		for _, who := range []string{"a", "r", "l", "g"} {
			said := conversation(rand.New(rand.NewPCG(seed, 0)), who)
			together := sendAndCollect(t, srv, all, who, []string{strings.Join(said, "")})
			apart := sendAndCollect(t, srv, all, who, said)
			for listener, heard := range together {
				if heard != apart[listener] {
					at := firstDifference(heard, apart[listener])
					t.Fatalf("seed %d: what %s says reaches %s as %.1000q\nand one by one as %.1000q", seed, who, listener, heard[at:], apart[listener][at:])
				}
			}
		}
	}
}

// firstDifference returns where the first line begins that is not the same.
func firstDifference(a, b string) int {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return strings.LastIndex(a[:n], "|") + 1
}

// startWithPeers starts a server, and connects all the simulated peers to it.
func startWithPeers(t *testing.T) (*server.Server, map[string]*rawPeer) {
	t.Helper()
	far, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	srv := harness.StartWithOptions(t, &server.Options{
		ServerName: "M", Host: "127.0.0.1", Port: -1, Accounts: []*conf.Account{{Name: "SYS"}}, SystemAccount: "SYS",
		Cluster: conf.ClusterOpts{Name: "C", Host: "127.0.0.1", Port: -1, PoolSize: -1},
		Gateway: conf.GatewayOpts{Name: "C", Host: "127.0.0.1", Port: -1, Gateways: []*conf.RemoteGatewayOpts{
			{Name: "FAR", URLs: []*url.URL{{Scheme: "nats", Host: far.Addr().String()}}},
		}},
		LeafNode: conf.LeafNodeOpts{Host: "127.0.0.1", Port: -1},
	})
	ports := portsOf(srv)
	all := map[string]*rawPeer{"far": acceptGateway(t, far)}
	for who := range peerSubscriptions {
		g, known := greetings[who]
		if !known {
			g = greetings["a"]
		}
		if who != "far" {
			all[who] = greet(t, ports[g.port], g.says)
		}
	}
	for who, s := range all {
		s.say(t, peerSubscriptions[who])
	}
	return srv, all
}

// acceptGateway accepts the server's gateway connection to another cluster, and announces that all its interest will
// follow.
func acceptGateway(t *testing.T, l net.Listener) *rawPeer {
	t.Helper()
	nc, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	s := &rawPeer{Conn: nc, r: bufio.NewReader(nc)}
	info := `INFO {"server_id":"F","server_name":"F","gateway":"FAR","headers":true,"gateway_iom":true`
	command := `,"gateway_cmd":%d,"gateway_cmd_payload":"` + base64.StdEncoding.EncodeToString([]byte("$G")) + `"}|`
	s.say(t, info+"}|"+info+fmt.Sprintf(command, 2)+info+fmt.Sprintf(command, 3))
	return s
}

// conversation generates random messages for the given peer to send. Most have the same subject as the previous one, so
// that they form bursts.
func conversation(r *rand.Rand, who string) (ops []string) {
	subject, verb := "x", 0
	for range 150 {
		if r.IntN(8) == 0 {
			subject, verb = []string{"x", "x", "x.a", "x.b", "q", "only.s", "only.bare", "only.far", "nobody"}[r.IntN(9)], r.IntN(4)
		}
		payload := strings.Repeat("x", r.IntN(40))
		if r.IntN(50) == 0 {
			payload = strings.Repeat("y", r.IntN(70_000))
		}
		ops = append(ops, message(who, subject, payload, verb, r.IntN(20)))
	}
	return ops
}

// message formats a message in the protocol of its sender. For some values of rare, the message has a reply subject, an
// unknown account, or a header that the server has to inspect.
func message(who, subject, payload string, verb, rare int) string {
	header := "NATS/1.0||"
	if rare == 0 {
		header = `NATS/1.0|Nats-Request-Info: {"acc":"X"}||`
	}
	size := len(payload)
	with := fmt.Sprintf("%d %d|%s%s|", len(crlf.Replace(header)), len(crlf.Replace(header))+size, header, payload)
	if rare == 1 {
		subject += " to.me"
	}
	account := "$G"
	if rare == 2 {
		account = "NOBODY"
	}
	plain := fmt.Sprintf("%s %d|%s|", subject, size, payload)
	switch {
	case who == "a" && verb == 0:
		return "HPUB " + subject + " " + with
	case who == "a":
		return "PUB " + plain
	case who == "l" && verb == 0:
		return "HMSG " + subject + " " + with
	case who == "l":
		return "LMSG " + plain
	case verb == 0:
		return "HMSG " + account + " " + subject + " " + with
	case verb == 1 && who == "r":
		return fmt.Sprintf("LMSG LEAF %s %s 0 %d|%s|", account, subject, size, payload)
	case verb == 2 && rare != 1:
		return fmt.Sprintf("RMSG %s %s | a %d|%s|", account, subject, size, payload)
	}
	return "RMSG " + account + " " + plain
}

// sendAndCollect makes one peer send the given parts, one at a time. It returns what each peer received, and the
// server's counters.
func sendAndCollect(t *testing.T, srv *server.Server, all map[string]*rawPeer, who string, parts []string) map[string]string {
	t.Helper()
	count := func() [4]int64 {
		v, err := srv.Varz(nil)
		if err != nil {
			t.Fatal(err)
		}
		return [4]int64{v.InMsgs, v.InBytes, v.OutMsgs, v.OutBytes}
	}
	for _, s := range all {
		if err := s.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
			t.Fatal(err)
		}
		s.listen(t)
	}
	before := count()
	for _, part := range parts {
		all[who].say(t, part)
	}
	after := count()
	for i := range after {
		after[i] -= before[i]
	}
	heard := map[string]string{"the operator": fmt.Sprint(after)}
	for listener, s := range all {
		heard[listener] = s.listen(t)
	}
	return heard
}

// portsOf returns the addresses of the server's listeners.
func portsOf(srv *server.Server) map[string]string {
	_, leaf, _ := strings.Cut(srv.PortsInfo(time.Minute).LeafNodes[0], "://")
	return map[string]string{
		"client": srv.Addr().String(), "route": srv.ClusterAddr().String(), "gateway": srv.GatewayAddr().String(), "leafnode": leaf,
	}
}

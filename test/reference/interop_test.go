package reference_test

// The interop_* files connect midge to nats-server, which midge's users already run. They use an old and the current
// release, in three layouts: one cluster, two clusters with gateways, and hub and leafnode. Each of the two servers
// takes each role once.

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// layouts are the ways to connect two servers. The second one dials the first.
// %[1]s is the address that is dialed, %[2]s a free one.
var layouts = []struct{ name, first, second string }{
	{
		"cluster",
		`cluster { name: C, listen: %[1]q }`,
		`cluster { name: C, listen: %[2]q, routes: ["nats-route://%[1]s"] }`,
	},
	{
		"gateways", // [G-40]
		`gateway { name: A, listen: %[1]q }`,
		`gateway { name: B, listen: %[2]q, gateways: [ {name: A, url: "nats://%[1]s"} ] }`,
	},
	{
		"both dial gateways",
		`gateway { name: A, listen: %[1]q, gateways: [ {name: B, url: "nats://%[2]s"} ] }`,
		`gateway { name: B, listen: %[2]q, gateways: [ {name: A, url: "nats://%[1]s"} ] }`,
	},
	{
		"hub and leafnode", // [L-17]
		`leafnodes { listen: %[1]q }`,
		`leafnodes { reconnect: 1, remotes: [ {url: "nats-leaf://%[1]s"} ] }`,
	},
}

// side is one of two servers, and its client, who comes back after a restart.
type side struct {
	start  harness.Starter
	config string
	srv    harness.Server
	client *nats.Conn
}

func TestWithPeers(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, peer harness.Starter) {
		for _, l := range layouts {
			t.Run(l.name+"/midge first", func(t *testing.T) { testLinkedServers(t, l.first, l.second, harness.StartBinary, peer) })
			t.Run(l.name+"/midge second", func(t *testing.T) { testLinkedServers(t, l.first, l.second, peer, harness.StartBinary) })
		}
	})
}

// testLinkedServers connects two servers and has them talk, also after each was restarted.
func testLinkedServers(t *testing.T, firstLinks, secondLinks string, first, second harness.Starter) {
	t.Parallel()
	free := [4]string{}
	for i := range free {
		free[i] = fmt.Sprintf("127.0.0.1:%d", harness.FreePort(t))
	}
	a := &side{start: first, config: config("A", free[2], fmt.Sprintf(firstLinks+"\n# %[2]s", free[0], free[1]))}
	b := &side{start: second, config: config("B", free[3], fmt.Sprintf(secondLinks+"\n# %[2]s", free[0], free[1]))}
	a.run(t)
	b.run(t)
	a.connect(t)
	b.connect(t)
	exchange(t, a, b, "both new")
	for _, again := range []*side{a, b} {
		again.srv.Stop(t)
		again.run(t)
		harness.WaitUntil(t, "the client is back", again.client.IsConnected)
		exchange(t, a, b, "after a restart of "+again.config[13:14])
	}
}

// config returns a server's configuration with a fixed address for clients: they are
// to find it again after a restart.
func config(name, listen, links string) string {
	return fmt.Sprintf("server_name: %s\nlisten: %q\n%s", name, listen, links)
}

func (s *side) run(t *testing.T) {
	t.Helper()
	s.srv = s.start(t, s.config)
}

func (s *side) connect(t *testing.T) {
	t.Helper()
	s.client = harness.Connect(t, s.srv, nats.MaxReconnects(-1), nats.ReconnectWait(20*time.Millisecond), nats.ReconnectJitter(0, 0))
}

// exchange checks that each side receives the other's messages and responds to its requests.
func exchange(t *testing.T, a, b *side, when string) {
	t.Helper()
	awaitInterest(t, a.client, b.client) // gateways are one connection each way
	awaitInterest(t, b.client, a.client)
	for _, way := range [][2]*side{{a, b}, {b, a}} {
		from, to := way[0].client, way[1].client
		checkMessages(t, from, to)
		checkQueueGroups(t, from, to)
		checkRequests(t, from, to)
		if t.Failed() {
			t.Fatalf("%s: failed", when)
		}
	}
}

// awaitInterest waits until the server of the client "from" knows all current subscriptions of the client "to". It
// subscribes to a probe subject and waits for a message on it; interest propagates in order, so earlier subscriptions
// are known by then.
//
// nats-server 2.9 sometimes never announces a subscription that is made just as its leafnode connects, so a client of
// that release switches to a new probe subject from time to time.
func awaitInterest(t *testing.T, from, to *nats.Conn) {
	t.Helper()
	const maxProbes = 100 // publications
	forgetful := strings.HasPrefix(to.ConnectedServerVersion(), harness.OldNATS+".")
	probe := nats.NewInbox()
	sub := harness.Subscribe(t, to, probe)
	tries := 0
	harness.WaitUntil(t, "a probe crosses", func() bool {
		tries++
		if forgetful && tries%maxProbes == 0 {
			unsubscribe(t, sub)
			probe = nats.NewInbox()
			sub = harness.Subscribe(t, to, probe)
		}
		harness.Publish(t, from, probe, "")
		_, err := sub.NextMsg(10 * time.Millisecond)
		return err == nil
	})
	unsubscribe(t, sub)
}

func unsubscribe(t *testing.T, subs ...*nats.Subscription) {
	t.Helper()
	for _, s := range subs {
		if err := s.Unsubscribe(); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitPublished waits until the client "to" has received everything that the client "from" has published so far.
//
func awaitPublished(t *testing.T, from, to *nats.Conn) {
	t.Helper()
	awaitInterest(t, from, to)
	harness.Flush(t, to)
}

// checkMessages checks that subscribed messages cross the link once, in order and with their headers, and that no
// others are delivered.
func checkMessages(t *testing.T, from, to *nats.Conn) {
	t.Helper()
	wild, plain := harness.Subscribe(t, to, "news.>"), harness.Subscribe(t, to, "news.a")
	awaitInterest(t, from, to)
	const n = 50
	for i := range n {
		m := nats.NewMsg("news.a")
		m.Data = fmt.Append(nil, i)
		m.Header.Add("Number", fmt.Sprint(i))
		m.Header.Add("Number", "again")
		harness.PublishMsg(t, from, m)
		harness.Publish(t, from, "other.a", "unheard")
	}
	for _, sub := range []*nats.Subscription{wild, plain} {
		for i := range n {
			m := harness.Expect(t, sub, "news.a", fmt.Sprint(i))
			if got := m.Header.Values("Number"); len(got) != 2 || got[0] != fmt.Sprint(i) || got[1] != "again" {
				t.Fatalf("message %d has the header %v", i, m.Header)
			}
		}
	}
	awaitPublished(t, from, to)
	harness.ExpectNothing(t, to, wild)
	harness.ExpectNothing(t, to, plain)
	unsubscribe(t, wild, plain)
}

// checkQueueGroups checks that each message is delivered to one member of each queue group.
func checkQueueGroups(t *testing.T, from, to *nats.Conn) {
	t.Helper()
	var subs []*nats.Subscription
	for _, group := range []string{"x", "x", "x", "y"} {
		subs = append(subs, harness.QueueSubscribe(t, to, "work.*", group))
	}
	awaitInterest(t, from, to)
	const n = 100
	for i := range n {
		harness.Publish(t, from, "work.a", fmt.Sprint(i))
	}
	awaitPublished(t, from, to)
	got := map[string]int{}
	for _, s := range subs {
		for pending, _, _ := s.Pending(); pending > 0; pending-- {
			got[s.Queue+" "+string(harness.Next(t, s).Data)]++
		}
	}
	for i := range n {
		for _, group := range []string{"x", "y"} {
			if k := got[fmt.Sprint(group, " ", i)]; k != 1 {
				t.Fatalf("group %s got message %d %d times", group, i, k)
			}
		}
	}
	unsubscribe(t, subs...)
}

// checkRequests checks that requests get responses from a queue group member and from a plain subscriber. The reply
// inbox is new to the responder's server.
func checkRequests(t *testing.T, from, to *nats.Conn) {
	t.Helper()
	respond := func(m *nats.Msg) {
		if strings.HasPrefix(m.Reply, "_GR_.") {
			t.Errorf("a client sees the reply %q", m.Reply) // [G-31]
		}
		back := nats.NewMsg(m.Reply)
		back.Data, back.Header = m.Data, nats.Header{"Heard": m.Header.Values("Say")}
		if err := m.RespondMsg(back); err != nil {
			t.Error(err)
		}
	}
	for _, group := range []string{"", "q"} {
		sub, err := to.QueueSubscribe("ask", group, respond)
		if err != nil {
			t.Fatal(err)
		}
		awaitInterest(t, from, to)
		fresh, err := nats.Connect(from.ConnectedUrl())
		if err != nil {
			t.Fatal(err)
		}
		m := nats.NewMsg("ask")
		m.Data = []byte("request")
		m.Header.Set("Say", "hello")
		got, err := fresh.RequestMsg(m, 10*time.Second)
		if err != nil || string(got.Data) != "request" || got.Header.Get("Heard") != "hello" {
			t.Fatalf("the response of group %q from %s is %v, %v", group, to.ConnectedServerName(), got, err)
		}
		fresh.Close()
		unsubscribe(t, sub)
	}
}

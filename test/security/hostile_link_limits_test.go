package security_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/trace"
)

// linkedServers is two servers with a link, and a client on each. near is always midge.
type linkedServers struct {
	near, far  harness.Server
	nearClient *nats.Conn
	farClient  *nats.Conn
	links      []int
}

var linkRoles = []string{"route", "gateway", "hub", "spoke"} // "hub" and "spoke" are the role of the near server

// startLinked starts two servers, each with more configuration, and waits until messages pass.
func startLinked(t *testing.T, kind string, startFar harness.Starter, nearConf, farConf string) *linkedServers {
	t.Helper()
	l, want := new(linkedServers), 1
	nearConf, farConf = "server_name: NEAR\n"+nearConf+"\n", "server_name: FAR\n"+farConf+"\n"
	port := harness.FreePort(t)
	listen := fmt.Sprintf(`leafnodes { listen: "127.0.0.1:%d" }`, port)
	remote := fmt.Sprintf(`leafnodes { remotes: [{url: "nats://127.0.0.1:%d"}] }`, port)
	switch kind {
	case "route":
		cluster := harness.Cluster{Options: "pool_size: -1"}
		l.near = harness.StartEmbedded(t, nearConf+cluster.String())
		l.far = startFar(t, farConf+cluster.WithRoutesTo(l.near).String())
	case "gateway":
		l.near = harness.StartEmbedded(t, nearConf+fmt.Sprintf(`gateway { name: N, listen: "127.0.0.1:%d" }`, port))
		l.far = startFar(t, farConf+fmt.Sprintf(`gateway { name: F, listen: "127.0.0.1:-1", gateways: [{name: N, url: "nats://127.0.0.1:%d"}] }`, port))
		want = 2
	case "hub":
		l.near = harness.StartEmbedded(t, nearConf+listen)
		l.far = startFar(t, farConf+remote)
	case "spoke":
		l.far = startFar(t, farConf+listen)
		l.near = harness.StartEmbedded(t, nearConf+remote)
	}
	l.nearClient, l.farClient = harness.Connect(t, l.near), harness.Connect(t, l.far)
	harness.WaitUntil(t, "the link", func() bool { l.links = linkIDs(t, l.near); return len(l.links) == want })
	l.expectLinkIntact(t)
	return l
}

// expectLinkIntact checks that messages pass in both directions, and that the link has never reconnected. When it
// returns, everything that was sent earlier has crossed the link too.
func (l *linkedServers) expectLinkIntact(t *testing.T) {
	t.Helper()
	harness.AwaitDelivery(t, l.nearClient, l.farClient, nats.NewInbox())
	harness.AwaitDelivery(t, l.farClient, l.nearClient, nats.NewInbox())
	if now := linkIDs(t, l.near); !slices.Equal(now, l.links) {
		t.Fatalf("the links were %v, and are %v", l.links, now)
	}
}

// awaitDrop waits until a server has counted a drop for a reason.
func awaitDrop(t *testing.T, srv harness.Server, reason string) {
	t.Helper()
	harness.WaitUntil(t, "a drop for "+reason, func() bool {
		_, page := harness.Get(t, srv, "/dropz")
		return strings.Contains(string(page), `"`+reason+`"`)
	})
}

// eachLink runs a scenario for kinds of links, to midge and to the current nats-server.
func eachLink(t *testing.T, kinds []string, scenario func(t *testing.T, kind string, startFar harness.Starter)) {
	t.Parallel()
	peer := func(t testing.TB, config string) harness.Server {
		return harness.StartNATSServer(t, harness.CurrentNATS, config)
	}
	for _, kind := range kinds {
		t.Run(kind+" to midge", func(t *testing.T) { scenario(t, kind, harness.StartEmbedded) })
		t.Run(kind+" to nats-server", func(t *testing.T) { scenario(t, kind, peer) })
	}
}

// A client of a server with a large max_control_line uses subjects and queue names that are too long for the linked
// server. They are not forwarded, and the link stays up.
func TestLongLinesAreLeftOut(t *testing.T) {
	eachLink(t, linkRoles, func(t *testing.T, kind string, startFar harness.Starter) {
		l, long := startLinked(t, kind, startFar, "max_control_line: 200000", ""), strings.Repeat("x", 70_000)
		all := harness.Subscribe(t, l.farClient, "s.>")
		l.expectLinkIntact(t)
		w := harness.OpenWire(t, l.near)
		w.Send(t, connectLine("long")+"SUB "+long+" 1|SUB a "+long+" 2|UNSUB 1|")
		w.Send(t, strings.Repeat("PUB s."+long+" 1|x|", 3)+"PUB s.a "+long+" 1|x|PUB s.fits."+long[:60_000]+" 1|y|")
		w.ExpectAlive(t)
		harness.Expect(t, all, "s.fits."+long[:60_000], "y")
		l.expectLinkIntact(t)
		awaitDrop(t, l.near, "link_limit")
	})
}

// Two midge servers tell each other their larger max_control_line, so longer lines cross their link.
func TestLongLinesPassWhereBothAllowThem(t *testing.T) {
	t.Parallel()
	for _, kind := range linkRoles {
		l, long := startLinked(t, kind, harness.StartEmbedded, "max_control_line: 200000", "max_control_line: 200000"), strings.Repeat("x", 70_000)
		sub := harness.Subscribe(t, l.farClient, long)
		l.expectLinkIntact(t)
		harness.Publish(t, l.nearClient, long, "hi")
		harness.Expect(t, sub, long, "hi")
	}
}

// The names of queue groups add up in one control line. Those that fit get the message.
func TestManyQueueGroups(t *testing.T) {
	eachLink(t, linkRoles, func(t *testing.T, kind string, startFar harness.Starter) {
		l := startLinked(t, kind, startFar, "", "")
		for i := range 20 {
			harness.QueueSubscribe(t, l.farClient, "work", fmt.Sprint(strings.Repeat("q", 4000), i))
		}
		plain, short := harness.Subscribe(t, l.farClient, "work"), harness.QueueSubscribe(t, l.farClient, "work", "short")
		l.expectLinkIntact(t)
		harness.Publish(t, l.nearClient, "work", "job")
		harness.Expect(t, plain, "work", "job")
		harness.Expect(t, short, "work", "job")
		l.expectLinkIntact(t)
		harness.ExpectNothing(t, l.farClient, plain)
		awaitDrop(t, l.near, "link_limit")
	})
}

// A message that the server enlarges is left out where a leafnode would refuse it, but passes other links.
func TestEnlargedPayloads(t *testing.T) {
	eachLink(t, linkRoles, func(t *testing.T, kind string, startFar harness.Starter) {
		conf := "max_payload: 2000\n"
		l := startLinked(t, kind, startFar, conf+fmt.Sprintf("jetstream { store_dir: %q, domain: near }", t.TempDir()), conf)
		copies, traced := harness.Subscribe(t, l.farClient, "copy"), harness.Subscribe(t, l.farClient, "traced")
		l.expectLinkIntact(t)
		a := askerOf(t, l.nearClient)
		a.retryUntilSuccess("$JS.API.STREAM.CREATE.S", object{"name": "S", "allow_direct": true, "republish": object{"src": "S", "dest": "copy"}})
		a.retryUntilSuccess("S", strings.Repeat("x", 2000))
		if kind == "route" || kind == "gateway" {
			harness.Expect(t, copies, "copy", strings.Repeat("x", 2000))
		} else {
			awaitDrop(t, l.near, "link_limit")
		}
		if err := l.nearClient.PublishRequest("$JS.API.DIRECT.GET.S", "copy", []byte(`{"seq":1}`)); err != nil {
			t.Fatal(err)
		}
		a.retryUntilSuccess("$JS.API.DIRECT.GET.S", object{"seq": 1})

		header := nats.Header{trace.DestHeader: {"t"}}
		full := strings.Repeat("x", 2000-len("NATS/1.0\r\nNats-Trace-Dest: t\r\n\r\n"))
		harness.PublishMsg(t, l.nearClient, &nats.Msg{Subject: "traced", Header: header, Data: []byte(full)})
		harness.Expect(t, traced, "traced", full) // although the hop header does not fit
		l.expectLinkIntact(t)
	})
}

// A leafnode with a smaller max_payload gets the messages that it accepts, also from a burst.
func TestLeafnodeWithSmallerPayload(t *testing.T) {
	eachLink(t, []string{"hub", "spoke"}, func(t *testing.T, kind string, startFar harness.Starter) {
		if strings.HasSuffix(t.Name(), "hub_to_nats-server") {
			t.Skip("a nats-server without a leafnode port does not tell its hub its max_payload")
		}
		l := startLinked(t, kind, startFar, "", "max_payload: 1000")
		sub := harness.Subscribe(t, l.farClient, "s")
		l.expectLinkIntact(t)
		w, fits := harness.OpenWire(t, l.near), strings.Repeat("x", 1000)
		w.Send(t, connectLine("burst")+"PUB s 1|a|PUB s 1|b|PUB s 1001|"+fits+"x|PUB s 1000|"+fits+"|")
		for _, data := range []string{"a", "b", fits} {
			harness.Expect(t, sub, "s", data)
		}
		l.expectLinkIntact(t)
		awaitDrop(t, l.near, "link_limit")
	})
}

// A trace message with events for very many subscribers is truncated so that it can cross a leafnode link. It counts
// the omitted events. [T-59]
func TestTraceOfManySubscribersIsCut(t *testing.T) {
	const subscribers = 20_000
	eachLink(t, []string{"hub", "spoke"}, func(t *testing.T, kind string, startFar harness.Starter) {
		l := startLinked(t, kind, startFar, "", "")
		var subs strings.Builder
		for i := range subscribers {
			fmt.Fprintf(&subs, "SUB wide %d|", i)
		}
		w := harness.OpenWire(t, l.near)
		w.Send(t, connectLine("many")+subs.String())
		w.ExpectAlive(t)
		traces := harness.Subscribe(t, l.farClient, "t")
		harness.Subscribe(t, l.farClient, "wide")
		l.expectLinkIntact(t)
		harness.PublishMsg(t, l.nearClient, &nats.Msg{Subject: "wide", Header: nats.Header{trace.DestHeader: {"t"}, trace.OnlyHeader: {"true"}}})
		for range 2 {
			m, err := trace.Parse(harness.Next(t, traces).Data, "")
			if err != nil {
				t.Fatal(err)
			}
			if last := m.Events[len(m.Events)-1]; m.Server.Name == "NEAR" &&
				(m.OmittedEvents == 0 || len(m.Events)+m.OmittedEvents != subscribers+2 || last.Kind != trace.Leaf || last.Hop != "1") {
				t.Errorf("%d events and %d omitted; the last is %+v", len(m.Events), m.OmittedEvents, last)
			}
		}
		l.expectLinkIntact(t)
	})
}

// A mapping cannot multiply a subject past the limit, and a trace destination has that limit too.
func TestSubjectsThatGrow(t *testing.T) {
	t.Parallel()
	l := startLinked(t, "route", harness.StartEmbedded, `mappings { "m.*": "`+strings.Repeat("$1.", 30)+`end" }`, "")
	all := harness.Subscribe(t, l.farClient, ">")
	harness.WaitUntil(t, "the interest", func() bool { return harness.HasInterest(t, l.near, ">") })
	harness.Publish(t, l.nearClient, "m."+strings.Repeat("x", 3000), "too long")
	harness.PublishMsg(t, l.nearClient, &nats.Msg{Subject: "s", Data: []byte("untraced"), Header: nats.Header{trace.DestHeader: {strings.Repeat("x", 70_000)}}})
	harness.Publish(t, l.nearClient, "m.x", "fits")
	harness.Expect(t, all, "s", "untraced")
	harness.Expect(t, all, strings.Repeat("x.", 30)+"end", "fits")
	harness.ExpectNothing(t, l.farClient, all)
	awaitDrop(t, l.near, "subject_too_long")
	l.expectLinkIntact(t)
}

// A user can read the other server's loop detection subject in the account's monitoring. Subscribing to that subject
// does not make the servers detect a loop.
func TestUserCannotFakeLoop(t *testing.T) {
	eachLink(t, []string{"hub", "spoke"}, func(t *testing.T, kind string, startFar harness.Starter) {
		l := startLinked(t, kind, startFar, "", "")
		var z struct {
			Leafs []struct {
				Subs []string `json:"subscriptions_list"`
			}
		}
		harness.GetJSON(t, l.near, "/leafz?subs=1", &z)
		i := slices.IndexFunc(z.Leafs[0].Subs, func(s string) bool { return strings.HasPrefix(s, "$LDS.") })
		if i < 0 {
			t.Fatalf("no loop subject in %q", z.Leafs[0].Subs)
		}
		harness.Subscribe(t, l.nearClient, z.Leafs[0].Subs[i])
		l.expectLinkIntact(t)
	})
}

// A leafnode's cluster name must not contain whitespace or line ends, because it is written into the control lines of
// routes.
func TestLeafnodeClusterNameWithLineEnd(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, `leafnodes { listen: "127.0.0.1:-1" }`)
	for _, name := range []string{`a\tb`, `a\r\nb`} {
		w := harness.OpenLeaf(t, srv)
		w.Send(t, `CONNECT {"name":"L","cluster":"`+name+`"}|`)
		if got := strings.Join(w.ReadUntilClosed(t), "|"); !strings.Contains(got, "cluster name cannot contain spaces") {
			t.Errorf("%s gets the response %q", name, got)
		}
	}
}

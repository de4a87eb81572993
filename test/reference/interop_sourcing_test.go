package reference_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// A hub mirrors or sources a stream of its leafnode, and one of the two is a nats-server. Links fail, and servers are
// stopped and killed. In the end the hub has every acknowledged message, once and in order, and midge has removed what
// its retention does not keep. An old nats-server has no durable sourcing consumers, so with it the origin has limits
// retention. [J-27] [J-92] [J-93] [L-23]
func TestSourcingSurvivesCuts(t *testing.T) {
	from, to := testutil.SeedRange(4)
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			p := newPair(t, seed)
			t.Logf("MIDGE_SEED=%d runs it alone: %s", seed, p)
			p.start()
			for range 15 {
				p.step()
			}
			p.awaitSourcedAndCompare()
		})
	}
}

// pair is a hub and its leafnode.
type pair struct {
	t         *testing.T
	rng       *rand.Rand
	release   string // of the nats-server
	retention string
	peerIsHub bool // the nats-server is the hub
	mirror    bool

	cable     *harness.FaultProxy
	hub, edge *sourcingNode
	sent      int // messages that the edge has acknowledged
}

// sourcingNode is one of the two servers.
type sourcingNode struct {
	t       *testing.T
	config  string
	release string // "" for midge
	server  harness.Server
	nc      *nats.Conn
}

func newPair(t *testing.T, seed uint64) *pair {
	p := &pair{
		t: t, rng: rand.New(rand.NewPCG(seed, 15)), release: harness.CurrentNATS, mirror: seed/2%2 == 1,
		retention: []string{"workqueue", "interest", "limits"}[seed%3],
		peerIsHub: seed%8 >= 4, // the first few are quick: a nats-server takes up to two minutes to look for an origin again
	}
	if p.retention == "limits" && p.rng.IntN(2) == 0 {
		p.release = harness.OldNATS
	}
	harness.NATSServerBinary(t, p.release)
	return p
}

func (p *pair) String() string {
	end := "from"
	if p.peerIsHub {
		end = "by"
	}
	return fmt.Sprintf("%s, sourced %s nats-server %s, mirror %v", p.retention, end, p.release, p.mirror)
}

// fromEdge names the edge's stream to the hub.
const fromEdge = `{"name":"FROM","external":{"api":"$JS.EDGE.API"}}`

// connect starts both servers.
func (p *pair) connect() {
	p.t.Helper()
	port := harness.FreePort(p.t)
	p.cable = harness.NewFaultProxy(p.t, fmt.Sprintf("127.0.0.1:%d", port))
	p.hub.config = p.hub.jetStreamConfig("HUB") + fmt.Sprintf("leafnodes { listen: \"127.0.0.1:%d\" }", port)
	p.edge.config = p.edge.jetStreamConfig("EDGE") + fmt.Sprintf("leafnodes { reconnect: 1, remotes: [{url: \"nats-leaf://%s\"}] }", p.cable.Addr())
	p.hub.start()
	p.edge.start()
}

// start creates the streams and begins the sourcing.
func (p *pair) start() {
	p.t.Helper()
	p.hub, p.edge = &sourcingNode{t: p.t}, &sourcingNode{t: p.t, release: p.release}
	if p.peerIsHub {
		p.hub, p.edge = p.edge, p.hub
	}
	p.connect()
	p.edge.ask("CREATE.FROM", fmt.Sprintf(`{"name":"FROM","subjects":["a"],"retention":%q}`, p.retention))
	kind := `"sources":[%s]`
	if p.mirror {
		kind = `"mirror":%s`
	}
	p.hub.ask("CREATE.COPY", fmt.Sprintf(`{"name":"COPY",`+kind+`}`, fromEdge))
	p.until("the hub's stream has heard from its origin", func() bool {
		i := p.hub.ask("INFO.COPY", "")
		return i.Mirror.Active > 0 || (len(i.Sources) > 0 && i.Sources[0].Active > 0)
	})
}

// jetStreamConfig returns the server's JetStream configuration. The current nats-server gets "sync_interval: always",
// because otherwise a kill can lose messages that it has acknowledged.
func (n *sourcingNode) jetStreamConfig(domain string) string {
	sync := ""
	if n.release == harness.CurrentNATS {
		sync = ", sync_interval: always"
	}
	return fmt.Sprintf("server_name: %s\njetstream { store_dir: %q, domain: %s%s }\n", domain, n.t.TempDir(), domain, sync)
}

func (n *sourcingNode) start() {
	n.t.Helper()
	if n.release == "" {
		n.server = harness.StartBinary(n.t, n.config)
	} else {
		n.server = harness.StartNATSServer(n.t, n.release, n.config)
	}
	n.nc = harness.Connect(n.t, n.server)
}

// restart stops a server, or kills it, and starts it again.
func (n *sourcingNode) restart(kill bool) {
	n.t.Helper()
	n.nc.Close()
	n.t.Logf("%s %q is restarted, killed: %v", n.config[:len("server_name: EDGE")], n.release, kill)
	if kill && n.release != harness.OldNATS {
		harness.Kill(n.t, n.server)
	} else {
		n.server.Stop(n.t)
	}
	n.start()
}

// streamInfo is what is read of a stream's info.
type streamInfo struct {
	Error *nats.APIError
	State struct {
		Messages  int
		Consumers int `json:"consumer_count"`
	}
	Mirror  struct{ Active int64 }
	Sources []struct{ Active int64 }
}

func (n *sourcingNode) ask(operation, body string) (i streamInfo) {
	n.t.Helper()
	harness.RequestJSON(n.t, n.nc, "$JS.API.STREAM."+operation, body, &i)
	if i.Error != nil {
		n.t.Fatalf("%s: %v", operation, i.Error)
	}
	return i
}

// step performs one random action: it publishes, breaks the link, restarts a server, or waits for the sourcing to
// progress.
func (p *pair) step() {
	p.t.Helper()
	switch n := p.rng.IntN(10); {
	case n < 5:
		p.publish(1 + p.rng.IntN(300))
	case n < 6:
		p.cable.DropTraffic()
		p.t.Log("the link is dead")
		p.publish(1 + p.rng.IntN(300))
		p.cable.CloseConns()
	case n < 7:
		p.cable.CloseConns()
		p.t.Log("the link is cut")
	case n < 8:
		p.hub.restart(p.rng.IntN(2) == 0)
	case n < 9:
		p.edge.restart(p.rng.IntN(2) == 0)
	default:
		some := p.sent * p.rng.IntN(100) / 100
		p.until("the sourcing continues", func() bool { return p.hub.ask("INFO.COPY", "").State.Messages >= some })
	}
}

// publish has the edge take n messages.
func (p *pair) publish(n int) {
	p.t.Helper()
	js, err := p.edge.nc.JetStream()
	if err != nil {
		p.t.Fatal(err)
	}
	list := make([]nats.PubAckFuture, n)
	for i := range list {
		list[i], err = js.PublishAsync("a", fmt.Append(nil, p.sent+i))
		if err != nil {
			p.t.Fatal(err)
		}
	}
	for _, ack := range list {
		select {
		case <-ack.Ok():
		case err := <-ack.Err():
			p.t.Fatalf("a message is refused: %v", err)
		}
	}
	p.sent += n
	p.t.Logf("%d messages are sent", p.sent)
}

// awaitSourcedAndCompare waits until the sourcing is done, and compares the streams.
func (p *pair) awaitSourcedAndCompare() {
	p.t.Helper()
	p.until(fmt.Sprintf("the hub's stream has %d messages", p.sent), func() bool { return p.hub.ask("INFO.COPY", "").State.Messages >= p.sent })
	var got, want []string
	for seq := 1; len(got) < p.hub.ask("INFO.COPY", "").State.Messages; seq++ {
		var a struct{ Message struct{ Data []byte } }
		harness.RequestJSON(p.t, p.hub.nc, "$JS.API.STREAM.MSG.GET.COPY", fmt.Sprintf(`{"seq":%d}`, seq), &a)
		got = append(got, string(a.Message.Data))
	}
	for i := range p.sent {
		want = append(want, fmt.Sprint(i))
	}
	if !slices.Equal(got, want) {
		i := 0
		for i < min(len(got), len(want)) && got[i] == want[i] {
			i++
		}
		p.t.Fatalf("the hub's stream has %d messages of %d, and differs at %d: %v", len(got), len(want), i, got[i:min(i+5, len(got))])
	}
	left := 0
	if p.retention == "limits" {
		left = p.sent
	} else if p.edge.release != "" {
		return // what a nats-server was removing when it was stopped may stay in it
	}
	p.until(fmt.Sprintf("the origin has %d messages", left), func() bool { return p.edge.ask("INFO.FROM", "").State.Messages == left })
}

// until waits for a condition, and tells how far both sides are if it never comes.
func (p *pair) until(what string, condition func() bool) {
	p.t.Helper()
	defer func() {
		if p.t.Failed() {
			p.t.Logf("the hub's stream: %s", harness.Request(p.t, p.hub.nc, "$JS.API.STREAM.INFO.COPY", "").Data)
			p.t.Logf("the origin: %s", harness.Request(p.t, p.edge.nc, "$JS.API.STREAM.INFO.FROM", "").Data)
			p.t.Logf("its consumers: %s", harness.Request(p.t, p.edge.nc, "$JS.API.CONSUMER.LIST.FROM", "").Data)
		}
	}()
	stream{t: p.t}.until(what, condition)
}

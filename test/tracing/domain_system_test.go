package tracing_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// domainSystem is a set of servers, each with a client of the user app.
type domainSystem struct {
	t       *testing.T
	starter harness.Starter
	nodes   []*domainNode
	sent    int // number of probes so far
}

// domainNode is a server of a domainSystem, with its client.
type domainNode struct {
	harness.Server
	*domainClient
	name string
	base string // the part of the configuration that reconfigure keeps
}

// domainClient records the messages of all its subscriptions.
type domainClient struct {
	t     *testing.T
	nc    *nats.Conn
	inbox string // prefix of its trace destinations
	queue chan *nats.Msg
	got   []*nats.Msg
}

func newDomainClient(t *testing.T, srv harness.Server, user, name string, subjects ...string) *domainClient {
	c := &domainClient{t: t, inbox: nats.NewInbox(), queue: make(chan *nats.Msg, 1<<14)}
	c.nc = harness.Connect(t, srv, nats.UserInfo(user, "x"), nats.Name(name))
	for _, subject := range append(subjects, c.inbox+".*") {
		c.subscribe(subject, "")
	}
	return c
}

func (c *domainClient) subscribe(subject, queue string) {
	if _, err := c.nc.ChanQueueSubscribe(subject, queue, c.queue); err != nil {
		c.t.Fatal(err)
	}
	harness.Flush(c.t, c.nc)
}

// received returns all messages so far.
func (c *domainClient) received() []*nats.Msg {
	harness.Flush(c.t, c.nc)
	for len(c.queue) > 0 {
		c.got = append(c.got, <-c.queue)
	}
	return c.got
}

// copyOf returns the first copy of a probe that c has received, or nil.
func (c *domainClient) copyOf(p *domainProbe) *nats.Msg {
	for _, m := range c.received() {
		if string(m.Data) == p.payload {
			return m
		}
	}
	return nil
}

func newDomainSystem(t *testing.T) *domainSystem {
	t.Parallel()
	return &domainSystem{t: t, starter: harness.StartEmbedded}
}

// start starts a server, whose client subscribes to orders.* and responds to the requests of settle.
func (s *domainSystem) start(name, base, config string) *domainNode {
	n := &domainNode{name: name, base: "server_name: " + name + "\n" + base + "\n"}
	n.Server = s.starter(s.t, n.base+config)
	n.domainClient = newDomainClient(s.t, n, "app", name+"client", "orders.*")
	harness.Respond(s.t, n.nc, fmt.Sprint("echo.", len(s.nodes)), func(*nats.Msg) []byte { return nil })
	s.nodes = append(s.nodes, n)
	return n
}

func (n *domainNode) reconfigure(config string) { n.Reload(n.t, n.base+config) }

// hubLeafPort is the configuration of a hub's leafnode listener.
const hubLeafPort = "leafnodes { listen: \"127.0.0.1:-1\" }\n"

// hubRemote returns the configuration of a leafnode that connects to hub as the given user.
func hubRemote(hub harness.Server, user string) string {
	return fmt.Sprintf("leafnodes { reconnect: 1, remotes: [{url: \"nats-leaf://%s:x@%s\"}] }\n", user, hub.LeafAddr())
}

// hubGateway returns the gateway block of a server that listens on the given address and dials the cluster remote.
func hubGateway(name, listen, remote, remoteAddr string) string {
	return fmt.Sprintf("gateway { name: %s, listen: %q, gateways: [{name: %s, url: \"nats://%s\"}] }\n", name, listen, remote, remoteAddr)
}

// settle makes round trips from c to every server. A server publishes its traces after the batch that caused them, so
// the second round's responses follow all deliveries and trace messages, except that of an opaque domain.
func (s *domainSystem) settle(c *domainClient) {
	s.t.Helper()
	for range 2 {
		for i, n := range s.nodes {
			harness.WaitUntil(s.t, "a response from "+n.name, func() bool {
				_, err := c.nc.Request(fmt.Sprint("echo.", i), nil, 300*time.Millisecond)
				return err == nil
			})
		}
	}
}

// domainProbe is a traced message and its trace messages.
type domainProbe struct {
	from          *domainClient
	dest, payload string

	messages   []*trace.Message
	tree       link.Collector
	opaque     *trace.Message // the last message of an opaque domain
	opaqueJSON []byte
}

// send publishes a traced message. The headers are pairs of name and value.
func (s *domainSystem) send(from *domainClient, subject string, headers ...string) *domainProbe {
	s.sent++
	p := &domainProbe{from: from, dest: fmt.Sprint(from.inbox, ".", s.sent), payload: fmt.Sprint("probe ", s.sent)}
	m := &nats.Msg{Subject: subject, Data: []byte(p.payload), Header: nats.Header{trace.DestHeader: {p.dest}}}
	for pair := range slices.Chunk(headers, 2) {
		m.Header.Add(pair[0], pair[1])
	}
	harness.PublishMsg(s.t, from.nc, m)
	return p
}

// collect reads the trace messages that have arrived, and returns the sorted names of their senders. An opaque domain
// is named in brackets.
func (p *domainProbe) collect() string {
	*p = domainProbe{from: p.from, dest: p.dest, payload: p.payload}
	var names []string
	for _, raw := range p.from.received() {
		if raw.Subject != p.dest || !bytes.Contains(raw.Data, []byte(`"events"`)) { // lifecycle messages have none
			continue
		}
		m, err := trace.Parse(raw.Data, "")
		if err != nil {
			p.from.t.Fatalf("%v in %s", err, raw.Data)
		}
		name := m.Server.Name
		if m.IsOpaque() {
			name = "[" + m.Server.Cluster + "]"
			p.opaque = m
			p.opaqueJSON = raw.Data
		}
		names, p.messages = append(names, name), append(p.messages, m)
		p.tree.Add(m)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// timedOut reports whether an opaque domain has stopped waiting for its servers' reports.
func (p *domainProbe) timedOut() bool {
	return slices.ContainsFunc(p.messages, func(m *trace.Message) bool {
		return m.IsOpaque() && m.Server.Time.Sub(m.Ingress().Time) >= time.Second
	})
}

// expect traces a message and checks who sends trace messages, as collect lists them. It tries again if some are
// missing or a domain has timed out, because interest may still be spreading. An unexpected sender fails the test at
// once.
func (s *domainSystem) expect(want string, from *domainClient, subject string, headers ...string) (p *domainProbe) {
	s.t.Helper()
	harness.WaitUntil(s.t, "traces of "+subject+" from "+want, func() bool {
		s.settle(from)
		p = s.send(from, subject, headers...)
		retryAt := time.Now().Add(2 * time.Second)
		harness.WaitUntil(s.t, "trace messages", func() bool { return len(p.collect()) >= len(want) || time.Now().After(retryAt) })
		s.settle(from)
		got := p.collect()
		for name := range strings.FieldsSeq(got) {
			if strings.Count(got, name) > strings.Count(want, name) {
				s.t.Fatalf("%s %q: traces from %s, want %s", subject, headers, got, want)
			}
		}
		return got == want && !p.timedOut()
	})
	return p
}

// exits returns the sorted names in the opaque domain's egress events.
func (p *domainProbe) exits() string {
	var names []string
	for _, e := range p.opaque.Events[1:] {
		names = append(names, e.Name)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// hubAccounts are the accounts of a hub. APP imports a service from each of the others.
const hubAccounts = `
system_account: SYS
accounts {
	SYS {}
	APP {
		jetstream: enabled
		users: [
			{user: app, password: x}, {user: alice, password: x}
			{user: limited, password: x, permissions: {publish: {deny: "inner.>"}, subscribe: {deny: "orders.denied"}}}
		]
		mappings: {mapped: inner.subject}
		exports: [{stream: news}]
		imports: [
			{service: {account: OPS, subject: open}}, {service: {account: OPS, subject: closed}}
			{service: {account: HR, subject: salary}}
		]
	}
	OPS { users: [{user: ops, password: x}], exports: [{service: open, allow_trace: true}, {service: closed}] }
	HR {
		users: [{user: hr, password: x}], msg_trace: {view: none}
		exports: [{service: salary, allow_trace: true}]
		imports: [{stream: {account: APP, subject: news}, allow_trace: true}]
	}
}
`

// hubOpaque is the trace block of most tests.
const hubOpaque = `trace { domain: acme, view: opaque, insiders: [OPS, "APP/alice"] }`

// hubSystem is a hub of three servers between two leafnodes:
//
//	IN -leafnode- A -route- B
//	              A, B -gateway- C -leafnode- OUT
type hubSystem struct {
	*domainSystem
	in, a, b, c, out *domainNode
}

// startHub starts a hubSystem, whose servers A, B and C have the given configuration.
func startHub(t *testing.T, config string) *hubSystem {
	h := &hubSystem{domainSystem: newDomainSystem(t)}
	west, east := harness.FreeAddr(t), harness.Cluster{Name: "EAST"}
	base := hubAccounts + hubLeafPort
	h.c = h.start("C", base+hubGateway("WEST", west, "WEST", west), config)
	base += hubGateway("EAST", "127.0.0.1:-1", "WEST", west)
	h.a = h.start("A", base+east.String(), config)
	h.b = h.start("B", base+east.WithRoutesTo(h.a).String(), config)
	h.in = h.start("IN", hubRemote(h.a, "app"), "")
	h.out = h.start("OUT", hubRemote(h.c, "app"), "")
	return h
}

func (h *hubSystem) reconfigure(config string) {
	for _, n := range []*domainNode{h.a, h.b, h.c} {
		n.reconfigure(config)
	}
}

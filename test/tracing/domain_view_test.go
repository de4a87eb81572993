package tracing_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/trace"
)

// An opaque domain publishes one message, with exactly the specified fields. [D-5] [D-6] [D-7] [D-8]
func TestOpaqueDomainIsOneHop(t *testing.T) {
	h := startHub(t, "server_tags: [tag]\n"+hubOpaque)
	p := h.expect("IN OUT [acme]", h.in.domainClient, "orders.new", "Order", "42")
	var raw struct{ Server map[string]any }
	if err := json.Unmarshal(p.opaqueJSON, &raw); err != nil {
		t.Fatal(err)
	}
	m := p.opaque
	wantServer := map[string]any{
		"name": "A", "cluster": "acme", "ver": h.a.nc.ConnectedServerVersion(), "time": raw.Server["time"], "id": "", "host": "", "seq": 0.0,
	}
	wantHeader := map[string][]string{"Order": {"42"}, trace.DestHeader: {p.dest}, trace.HopHeader: {"1"}}
	if !reflect.DeepEqual(raw.Server, wantServer) || !reflect.DeepEqual(m.Request.Header, wantHeader) || m.Hops != 1 || p.exits() != "OUT acme" {
		t.Fatalf("got %s", p.opaqueJSON)
	}
	hop := h.out.copyOf(p).Header.Get(trace.HopHeader)
	if !regexp.MustCompile(`^1\.[1-9]\d{8}$`).MatchString(hop) || !p.tree.Complete() || len(p.tree.Unlinked()) > 0 {
		t.Errorf("hop %q, complete: %v", hop, p.tree.Complete())
	}
	wantEvents := map[string]trace.Event{
		"IN":   {Type: trace.InType, Kind: trace.Leaf, Name: "IN", Subject: "orders.new"},
		"OUT":  {Type: trace.EgressType, Kind: trace.Leaf, Name: "OUT", Hop: hop},
		"acme": {Type: trace.EgressType, Kind: trace.Client, Name: "acme"},
	}
	for i, e := range m.Events {
		if i > 0 && !e.Time.After(m.Ingress().Time) {
			t.Errorf("no time has passed until %+v", e)
		}
		e.Time = (time.Time{})
		if !reflect.DeepEqual(e, wantEvents[e.Name]) {
			t.Errorf("got %+v, want %+v", e, wantEvents[e.Name])
		}
	}

	// After a client the hop id is one number, whatever the client claims.
	p = h.expect("IN OUT [acme]", h.b.domainClient, "orders.new", trace.HopHeader, "7.7")
	for _, leaf := range []*domainNode{h.in, h.out} {
		if hop := leaf.copyOf(p).Header.Values(trace.HopHeader); len(hop) != 1 || len(hop[0]) != 9 {
			t.Errorf("%s got the hop id %q", leaf.name, hop)
		}
	}
	if p.opaque.Server.Name != "B" || p.opaque.Hops != 2 || !p.tree.Complete() {
		t.Errorf("got %s", p.opaqueJSON)
	}
}

// The entry server does not wait for ever for a report, and ignores one that comes late. [D-5]
func TestOpaqueDomainWithSilentServer(t *testing.T) {
	s := newDomainSystem(t)
	addr := harness.FreeAddr(t)
	cable := harness.NewFaultProxy(t, addr)
	a := s.start("A", harness.Cluster{Listen: addr, Advertise: cable.Addr()}.String(), hubAccounts+hubOpaque)
	s.start("B", harness.Cluster{Routes: []string{cable.Addr()}}.String(), hubAccounts+hubOpaque)
	all := newDomainClient(t, a, "app", "", ">")
	s.expect("[acme]", a.domainClient, "orders.new")

	cable.StallOnText("$SYS.TRACE.REPORT")
	p := s.send(a.domainClient, "orders.new")
	harness.WaitUntil(t, "the domain's message", func() bool { return p.collect() != "" })
	cable.EndStall()
	s.expect("[acme]", a.domainClient, "orders.new")
	if got := p.collect(); got != "[acme]" || !p.timedOut() || p.exits() != "acme" {
		t.Errorf("traces from %s: %s", got, p.opaqueJSON)
	}
	for _, m := range all.received() {
		if strings.HasPrefix(m.Subject, "$") {
			t.Errorf("the account sees %s", m.Subject)
		}
	}
}

// The domain's egresses never show more than a full trace would, and a stricter account ends the trace. [D-2] [D-7]
func TestOpaqueEgresses(t *testing.T) {
	h := startHub(t, hubOpaque)
	ops := newDomainClient(t, h.b, "ops", "", "open", "closed")
	hr := newDomainClient(t, h.a, "hr", "", "salary", "news")
	h.c.subscribe("inner.subject", "workers")
	for _, c := range []struct {
		subject, exits string
		receiver       *domainClient
	}{{"mapped", "acme", h.c.domainClient}, {"open", "acme", ops}, {"closed", "", ops}, {"salary", "", hr}, {"news", "", hr}} {
		var p *domainProbe
		harness.WaitUntil(t, "a delivery of "+c.subject, func() bool {
			p = h.expect("IN [acme]", h.in.domainClient, c.subject)
			return c.receiver.copyOf(p) != nil
		})
		only := h.expect("IN [acme]", h.in.domainClient, c.subject, trace.OnlyHeader, "true")
		if p.exits() != c.exits || only.exits() != c.exits || p.opaque.Ingress().Subject != c.subject || c.receiver.copyOf(only) != nil {
			t.Errorf("%s: got\n%s\n%s", c.subject, p.opaqueJSON, only.opaqueJSON)
		}
	}

	p := h.expect("[acme]", newDomainClient(t, h.a, "limited", ""), "mapped")
	if p.opaque.Ingress().Error == "" || bytes.Contains(p.opaqueJSON, []byte("inner")) {
		t.Errorf("a denied message: %s", p.opaqueJSON)
	}
	h.start("LIMITED", hubRemote(h.b, "limited"), "")
	p = h.expect("IN OUT [acme]", h.in.domainClient, "orders.denied")
	if !slices.ContainsFunc(p.opaque.Events, func(e trace.Event) bool { return e.Name == "LIMITED" && e.Error != "" }) {
		t.Errorf("the link's error is missing: %s", p.opaqueJSON)
	}
}

// Only an insider that asks gets the full view, and nobody receives the header with which it asked. [D-2]
func TestOnlyInsidersGetFullTraces(t *testing.T) {
	h := startHub(t, hubOpaque)
	alice := newDomainClient(t, h.b, "alice", "")
	h.expect("IN OUT [acme]", alice, "orders.new")
	for _, p := range []*domainProbe{
		h.expect("A B C IN OUT", alice, "orders.new", trace.ViewHeader, "full"),
		h.expect("IN OUT [acme]", h.a.domainClient, "orders.new", trace.ViewHeader, "full"),
		h.expect("IN OUT [acme]", h.in.domainClient, "orders.new", trace.ViewHeader, "full", trace.ViewHeader, "full", "midge-trace-view", "full"),
	} {
		for _, n := range []*domainNode{h.a, h.b, h.c, h.out} {
			if header := fmt.Sprint(n.copyOf(p).Header); strings.Contains(header, "[full") {
				t.Errorf("%s got %s", n.name, header)
			}
		}
	}

	// An account in the list makes all its users insiders.
	p := h.send(newDomainClient(t, h.a, "ops", ""), "anything", trace.ViewHeader, "full")
	harness.WaitUntil(t, "a full trace", func() bool { return p.collect() == "A" })

	// A leafnode is no insider, even with an insider's credentials.
	leaf := h.start("LEAF", hubRemote(h.b, "alice"), "")
	h.expect("IN LEAF OUT [acme]", leaf.domainClient, "orders.new", trace.ViewHeader, "full")
}

// A service that is an insider and copies the headers of a request does not open the domain. [D-2]
func TestCopiedHeadersDoNotOpenTheDomain(t *testing.T) {
	h := startHub(t, hubOpaque)
	service := newDomainClient(t, h.b, "alice", "service", "work")
	p := h.expect("IN [acme]", h.in.domainClient, "work", trace.ViewHeader, "full")
	harness.PublishMsg(t, service.nc, &nats.Msg{Subject: "orders.next", Header: service.copyOf(p).Header})
	harness.WaitUntil(t, "a second opaque trace", func() bool { return p.collect() == "IN IN OUT [acme] [acme]" })
	if bytes.Contains(p.opaqueJSON, []byte("service")) {
		t.Errorf("got %s", p.opaqueJSON)
	}
}

// An account's view works in a cluster without a trace block, and cannot loosen the server's. [D-2]
func TestAccountView(t *testing.T) {
	config := func(view string) string {
		return "accounts { APP { users: [{user: app, password: x}], msg_trace: {view: " + view + "} } }\n"
	}
	s := newDomainSystem(t)
	a := s.start("A", harness.Cluster{}.String(), config("opaque"))
	b := s.start("B", harness.Cluster{}.WithRoutesTo(a).String()+hubLeafPort, config("opaque"))
	out := s.start("OUT", hubRemote(b, "app"), "")
	s.expect("OUT [C]", a.domainClient, "orders.new")

	// The view does not make traceparent start a trace.
	header := nats.Header{"traceparent": {domainTraceparent}}
	harness.PublishMsg(t, a.nc, &nats.Msg{Subject: "orders.new", Header: header, Data: []byte("plain")})
	s.settle(a.domainClient)
	if got := out.copyOf(&domainProbe{payload: "plain"}).Header; !reflect.DeepEqual(got, header) {
		t.Errorf("got the headers %v", got)
	}
	for text, want := range map[string]string{config("none"): "OUT", config("full"): "A B OUT", config("full") + hubOpaque: "OUT [acme]"} {
		a.reconfigure(text)
		b.reconfigure(text)
		s.expect(want, a.domainClient, "orders.new")
	}
}

const domainTraceparent = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01"

// Receivers inside get the headers as they entered, and those outside only another hop id. [D-9] [D-10]
func TestHiddenViewsAddNoHeaders(t *testing.T) {
	h := startHub(t, "")
	for view, want := range map[string]string{"opaque": "IN OUT [acme]", "none": "IN OUT"} {
		h.reconfigure("trace { domain: acme, view: " + view + " }")
		p := h.expect(want, h.in.domainClient, "orders.new")
		for n, hop := range map[*domainNode]string{h.a: `^1$`, h.b: `^1$`, h.c: `^1$`, h.out: `^1\.[1-9]\d{8}$`} {
			got := n.copyOf(p).Header
			if len(got) != 2 || got.Get(trace.DestHeader) != p.dest || !regexp.MustCompile(hop).MatchString(got.Get(trace.HopHeader)) {
				t.Errorf("%s: %s got %v", view, n.name, got)
			}
		}
		p = h.expect(want, h.in.domainClient, "orders.new", trace.OnlyHeader, "true")
		for _, n := range h.nodes {
			if n.copyOf(p) != nil {
				t.Errorf("%s: %s got a message that was only to be traced", view, n.name)
			}
		}
	}
}

// A hidden view publishes no lifecycle messages and stores no header for them, but drops are still counted. [D-9]
// [D-11]
func TestHiddenViewsPublishNoLifecycle(t *testing.T) {
	s := newDomainSystem(t)
	a := s.start("A", hubAccounts+fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir()), "trace { jetstream: lifecycle }")
	consume := addDomainStream(t, a.nc, a.nc, "ORDERS", "orders.*")
	for _, c := range []struct{ view, want string }{{"opaque", "[A]"}, {"none", ""}, {"full", "A"}} {
		a.reconfigure("trace { jetstream: lifecycle, view: " + c.view + " }")
		p := s.expect(c.want, a.domainClient, "orders.new")
		stored := consume(p.payload)
		if c.view != "full" {
			if header := fmt.Sprint(stored[len(stored)-1].Header); strings.Contains(header, "Midge-") {
				t.Errorf("%s: stored %s", c.view, header)
			}
			s.expect(c.want, a.domainClient, "lost."+c.view)
			if _, page := harness.Get(t, a, "/dropz"); !bytes.Contains(page, []byte("lost.")) {
				t.Errorf("%s: the drop is not in %s", c.view, page)
			}
			continue
		}
		harness.WaitUntil(t, "a lifecycle message of the full trace", func() bool {
			i := slices.IndexFunc(a.received(), func(m *nats.Msg) bool { return bytes.Contains(m.Data, []byte(`"consumer"`)) })
			if i >= 0 && a.got[i].Subject != p.dest {
				t.Fatalf("a hidden view has published %s", a.got[i].Data)
			}
			return i >= 0
		})
	}
}

// A replicated stream is a receiver inside, whichever server leads it, and stores no header of the inside. [D-7] [D-9]
func TestReplicatedStreamInOpaqueDomain(t *testing.T) {
	s, cluster := newDomainSystem(t), harness.Cluster{}
	for _, name := range []string{"A", "B", "C"} {
		store := fmt.Sprintf("jetstream { store_dir: %q, cluster_size: 3 }", t.TempDir())
		cluster = cluster.WithRoutesTo(s.start(name, hubAccounts+store+cluster.String(), "trace { domain: acme, view: opaque, jetstream: lifecycle }"))
	}
	js, _ := s.nodes[0].nc.JetStream()
	harness.WaitUntil(t, "a stream", func() bool {
		_, err := js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"stored"}, Replicas: 3})
		return err == nil
	})
	for _, n := range s.nodes {
		var p *domainProbe
		harness.WaitUntil(t, "a receiver inside", func() bool {
			p = s.expect("[acme]", n.domainClient, "stored", trace.DetailHeader, "true")
			return p.exits() == "acme"
		})
		m, err := js.GetLastMsg("S", "stored")
		if err != nil || string(m.Data) != p.payload {
			t.Fatalf("stored %+v: %v", m, err)
		}
		m.Header.Del(trace.DetailHeader)
		m.Header.Del(trace.DestHeader)
		if len(m.Header) > 0 || !reflect.ValueOf(p.opaque.Events[1].StreamDetail).IsZero() {
			t.Errorf("from %s: stored %v, traced %s", n.name, m.Header, p.opaqueJSON)
		}
	}
}

// addDomainStream creates a stream with a consumer. The result fetches and acknowledges messages on the connection
// reader, up to the one with the given payload.
func addDomainStream(t *testing.T, owner, reader *nats.Conn, name, subject string) (consume func(last string) []*nats.Msg) {
	js, _ := owner.JetStream()
	harness.WaitUntil(t, "stream "+name, func() bool {
		_, err := js.AddStream(&nats.StreamConfig{Name: name, Subjects: []string{subject}, Storage: nats.MemoryStorage})
		return err == nil
	})
	deliver := nats.NewInbox()
	if _, err := js.AddConsumer(name, &nats.ConsumerConfig{Durable: name + "reader", DeliverSubject: deliver, AckPolicy: nats.AckExplicitPolicy}); err != nil {
		t.Fatal(err)
	}
	sub := harness.Subscribe(t, reader, deliver)
	return func(last string) (list []*nats.Msg) {
		for {
			m := harness.Next(t, sub)
			harness.Request(t, reader, m.Reply, "+ACK")
			list = append(list, m)
			if string(m.Data) == last {
				return list
			}
		}
	}
}

// Redaction changes the traces of every view, and not the message. [D-12]
func TestRedactedHeaders(t *testing.T) {
	h := startHub(t, "")
	for view, want := range map[string]string{"full": "A B C IN OUT", "opaque": "IN OUT [acme]"} {
		h.reconfigure(`trace { domain: acme, redact: [Authorization, "X-Api-*", "nats-*", "Midge-*", "trace*"], view: ` + view + " }")
		p := h.expect(want, h.in.domainClient, "orders.new", "AUTHORIZATION", "secret", "x-api-key", "one", "x-api-key", "two",
			"Authorization-Kind", "kept", "Midge-Trace-Note", "kept", "traceparent", domainTraceparent)
		for _, m := range p.messages {
			want := map[string][]string{
				"AUTHORIZATION": {"[redacted]"}, "x-api-key": {"[redacted]", "[redacted]"}, "Authorization-Kind": {"kept"}, "Midge-Trace-Note": {"kept"},
				"traceparent": {domainTraceparent}, trace.DestHeader: {p.dest}, trace.HopHeader: {m.Hop()},
			}
			if name := m.Server.Name; name != "IN" && name != "OUT" && !reflect.DeepEqual(m.Request.Header, want) {
				t.Errorf("%s: %s shows %v", view, name, m.Request.Header)
			}
		}
		if got := h.out.copyOf(p).Header; got.Get("AUTHORIZATION") != "secret" || !p.tree.Complete() {
			t.Errorf("%s: delivered %v, complete: %v", view, got, p.tree.Complete())
		}
	}
}

package tracing_test

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A domain ends at a route or gateway to another domain, and at every leafnode connection. A reload moves the border
// without closing a link. [D-1] [D-13] [D-14]
func TestDomainBorders(t *testing.T) {
	h := startHub(t, "")
	// The gateway from C leads to either A or B, so the way back is checked only if that makes no difference.
	bothWays := func(want string) {
		t.Helper()
		h.expect(want, h.in.domainClient, "orders.new")
		h.expect(want, h.out.domainClient, "orders.new")
	}
	bothWays("A B C IN OUT")
	h.reconfigure("trace { view: opaque }")
	bothWays("IN OUT [EAST] [WEST]")
	h.reconfigure(hubOpaque)
	bothWays("IN OUT [acme]")

	h.b.reconfigure("")
	if p := h.expect("B IN OUT [acme]", h.in.domainClient, "orders.new"); p.exits() != "B OUT acme" || !p.tree.Complete() {
		t.Errorf("got %s", p.opaqueJSON)
	}
	// The entry server's view counts.
	h.b.reconfigure("trace { domain: acme }")
	bothWays("IN OUT [acme]")

	h.reconfigure(hubOpaque)
	h.out.reconfigure("trace { domain: acme, view: opaque }")
	bothWays("IN [acme] [acme]")
	h.reconfigure("")
	bothWays("A B C IN [acme]")
	for _, n := range h.nodes {
		if closed := regexp.MustCompile(`(?s)Reloaded.*(Route|Router|Gateway|Leafnode) connection closed`); closed.MatchString(n.Log()) {
			t.Errorf("%s has closed a link", n.name)
		}
	}
}

// Every kind of route connection learns the domain, in the handshake and after a reload. [D-1] [D-14]
func TestDomainOnAllRoutes(t *testing.T) {
	t.Parallel()
	for _, options := range []string{"pool_size: -1", "pool_size: 5", "accounts: [APP]", "compression: s2_fast"} {
		t.Run(options, func(t *testing.T) {
			s, cluster := newDomainSystem(t), harness.Cluster{Options: options}
			a := s.start("A", hubAccounts+cluster.String(), hubOpaque)
			b := s.start("B", hubAccounts+cluster.WithRoutesTo(a).String(), hubOpaque)
			for _, want := range []string{"[acme]", "[C]"} {
				s.expect(want, a.domainClient, "orders.new")
				s.expect(want, b.domainClient, "orders.new")
				a.reconfigure("trace { view: opaque }")
				b.reconfigure("trace { view: opaque }")
			}
		})
	}
}

// The default name follows a generated cluster name when the servers agree on one. [D-13]
func TestDomainOfUnnamedCluster(t *testing.T) {
	s := newDomainSystem(t)
	a := s.start("A", `cluster { listen: "127.0.0.1:-1" }`, "trace { view: opaque }")
	s.start("B", fmt.Sprintf(`cluster { listen: "127.0.0.1:-1", routes: ["nats://%s"] }`, a.ClusterAddr()), "trace { view: opaque }")
	s.settle(a.domainClient)
	s.expect("["+harness.Connect(t, a).ConnectedClusterName()+"]", a.domainClient, "orders.new")
}

// awaitDomainNotice waits until the log and /healthz of srv have a text, or until /healthz has no notice if it is
// empty.
func awaitDomainNotice(t *testing.T, srv harness.Server, text string) {
	t.Helper()
	harness.WaitUntil(t, "the notice "+text, func() bool {
		var health struct{ Notices []struct{ Error string } }
		harness.GetJSON(t, srv, "/healthz?details=true", &health) // fails unless the status is 200
		if text == "" {
			return len(health.Notices) == 0
		}
		return strings.Contains(fmt.Sprint(health.Notices), text) && strings.Contains(srv.Log(), text)
	})
}

// A server of the cluster that is outside the domain is reported, but is no health problem. [D-13]
func TestServerOutsideTheDomainIsReported(t *testing.T) {
	s := newDomainSystem(t)
	a := s.start("A", hubAccounts+harness.Cluster{}.String(), hubOpaque)
	b := s.start("B", hubAccounts+harness.Cluster{}.WithRoutesTo(a).String(), "")
	awaitDomainNotice(t, a, `Server "B" of this cluster is outside the tracing domain "acme": it announces no domain`)
	b.reconfigure("trace { domain: other }")
	awaitDomainNotice(t, a, `it announces the domain "other"`)
	awaitDomainNotice(t, b, `Server "A" of this cluster is outside the tracing domain "other"`)
	b.reconfigure(hubOpaque)
	awaitDomainNotice(t, a, "")
}

// Clients are told nothing new, and leafnodes are not told the domain. [D-1]
func TestDomainIsAnnouncedOnlyInside(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, hubAccounts+hubLeafPort+harness.Cluster{}.String()+hubOpaque)
	for addr, secret := range map[string]string{srv.Addr(): "midge_", srv.LeafAddr(): "acme"} {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if info, _ := bufio.NewReader(c).ReadString('\n'); !strings.HasPrefix(info, "INFO") || strings.Contains(info, secret) {
			t.Errorf("got %s", info)
		}
	}
}

// What the servers of a domain tell each other counts only from a route of the same domain. [D-4]
func TestOutsidersCannotLoosenTheView(t *testing.T) {
	envelope := func(fields string) string { return "$_M:" + base64.RawURLEncoding.EncodeToString([]byte(fields)) }
	fullMark := envelope("\x03\x06\x00\x00\x00\x00\x00\x00")
	s := newDomainSystem(t)
	a := s.start("A", hubAccounts+hubLeafPort+harness.Cluster{Options: "pool_size: -1"}.String(), hubOpaque)
	route := func(name, domain string) *harness.Wire {
		w := harness.OpenRoute(t, a)
		w.Send(t, fmt.Sprintf(`CONNECT {"cluster":"C","headers":true}|INFO {"server_id":%q,"server_name":%[1]q,"proto":3,"headers":true,`+
			`"gossip_mode":1,"midge_envelopes":true,"midge_tracing":true,"midge_trace_domain":%q}|`, name, domain))
		return w
	}
	inside, leaf := route("INSIDE", "acme"), harness.OpenLeaf(t, a)
	leaf.Send(t,
		`CONNECT {"user":"alice","pass":"x","name":"LEAF","protocol":3,"headers":true,"midge_envelopes":true,"midge_tracing":true,`+
			`"midge_trace_domain":"acme"}|`)
	for i, c := range []struct {
		wire       *harness.Wire
		args, want string
	}{
		{inside, "APP orders.new | " + fullMark, "A"}, // shows that the mark is well-formed
		{inside, "APP orders.new", ""},
		{inside, "APP orders.new | " + envelope("\x03\x01\x00"), ""},
		{route("OUTSIDE", "other"), "APP orders.new | " + fullMark, "[acme]"},
		{leaf, "orders.new | " + fullMark, "[acme]"},
	} {
		p := &domainProbe{from: a.domainClient, dest: fmt.Sprint(a.inbox, ".wire", i), payload: strconv.Itoa(i)}
		header := "NATS/1.0\r\nNats-Trace-Dest: " + p.dest + "\r\nNats-Trace-Hop: 1\r\nMidge-Trace-View: full\r\n\r\n"
		c.wire.SendBytes(t, fmt.Appendf(nil, "HMSG %s %d %d\r\n%s%s\r\n", c.args, len(header), len(header)+1, header, p.payload))
		c.wire.ExpectAlive(t)
		c.wire.ExpectAlive(t) // the traces of the first batch have been published
		if got := p.collect(); got != c.want || a.copyOf(p) == nil {
			t.Errorf("case %d: traces from %q, want %q; delivered %v", i, got, c.want, a.copyOf(p))
		}
	}
}

// midge check explains a wrong view, and midge explain names the line that decides a user's. [D-14]
func TestCommandsExplainViews(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const config = `trace { view: opaque
		insiders: ["APP/alice"] }
		accounts { APP { users: [{user: app, password: x}, {user: alice, password: x}] }
			HR { users: [{user: hr, password: x}], msg_trace: {view: none} } }`
	for name, text := range map[string]string{"good.conf": config, "bad.conf": strings.Replace(config, "opaque", "opaqe", 1)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for args, want := range map[string]string{
		"check good.conf":                   "valid",
		"check bad.conf":                    `(?s)bad.conf:1:.*full, opaque or none.*did you mean "opaque"`,
		"explain a -c good.conf --as app":   `the server is opaque.*\n.*good.conf:1:\d+\n +may`,
		"explain a -c good.conf --as alice": `APP/alice is an insider.*\n.*good.conf:2:`,
		"explain a -c good.conf --as hr":    `account HR is none.*\n.*good.conf:4:`,
	} {
		cmd := exec.CommandContext(t.Context(), harness.Binary(t), strings.Fields(args)...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); !regexp.MustCompile(want).Match(out) || (err != nil) != strings.Contains(args, "bad") {
			t.Errorf("midge %s: %v\n%s", args, err, out)
		}
	}
}

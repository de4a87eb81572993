package tracing_test

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The NATS CLI shows one tree across an opaque hub, in both directions between a nats-server and a midge. [D-8]
func TestNATSTraceAcrossOpaqueHub(t *testing.T) {
	cli := harness.RequireTool(t, "nats")
	h := startHub(t, hubOpaque)
	h.starter = func(t testing.TB, config string) harness.Server {
		return harness.StartNATSServer(t, harness.CurrentNATS, config)
	}
	peer := h.start("PEER", hubRemote(h.b, "app"), "")
	for _, from := range []*domainNode{peer, h.in} {
		h.expect("IN OUT PEER [acme]", from.domainClient, "orders.new")
		// The command does not wait until its subscription has reached the other servers, so a first run may lack some.
		harness.WaitUntil(t, "a whole tree", func() bool {
			cmd := exec.CommandContext(t.Context(), cli, "trace", "orders.new", "--server", from.URL(), "--timeout", "2s")
			cmd.Env = []string{"XDG_CONFIG_HOME=" + t.TempDir()} // without the user's contexts
			out, err := cmd.CombinedOutput()
			t.Logf("%v\n%s", err, out)
			if regexp.MustCompile(`[ABC]client|EAST|WEST`).Match(out) {
				t.Fatal("the output shows the hub's inside")
			}
			return err == nil && len(regexp.MustCompile(`Client "(INclient|OUTclient|PEERclient|acme)"`).FindAll(out, -1)) == 4
		})
	}
}

// Servers without tracing domains stay connected when the domain changes, and are outside it. [D-13] [D-14]
func TestDomainBesideOtherServers(t *testing.T) {
	s, west := newDomainSystem(t), harness.FreeAddr(t)
	s.starter = func(t testing.TB, config string) harness.Server {
		return harness.StartNATSServer(t, harness.CurrentNATS, config)
	}
	gateway := hubGateway("C", "127.0.0.1:-1", "WEST", west)
	s.start("FAR", hubGateway("WEST", west, "WEST", west), "")
	near := s.start("NEAR", gateway+harness.Cluster{}.String(), "")
	s.starter = harness.StartEmbedded
	hub := s.start("HUB", gateway+harness.Cluster{}.WithRoutesTo(near).String(), "trace { view: opaque }")
	s.expect("FAR NEAR [C]", hub.domainClient, "orders.new")
	hub.reconfigure("trace { view: opaque, domain: acme }")
	for _, n := range s.nodes {
		if p := s.expect("FAR NEAR [acme]", n.domainClient, "orders.new"); !p.tree.Complete() {
			t.Errorf("from %s the tree is not complete: %s", n.name, p.opaqueJSON)
		}
	}
	awaitDomainNotice(t, hub, `"NEAR" of this cluster is outside the tracing domain "acme": it does not support`)
	// A client of another test may dial a port that the hub has inherited from that test's stopped server.
	if _, after, _ := strings.Cut(hub.Log(), "Reloaded"); strings.Count(after, "connection closed") > strings.Count(after, "closed: Incorrect Port") {
		t.Error("the reload has closed a link")
	}
}

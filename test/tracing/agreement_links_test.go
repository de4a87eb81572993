package tracing_test

// This file has one small system for each kind of disagreement across links that the random systems have found.

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
)

func newSystem(t *testing.T) *runningWorld {
	return &runningWorld{world: new(world), t: t, net: simnet.New()}
}

// addServer adds a server. settings belong to its account A, and permissions to the user as which leafnodes connect.
// Its account B exports a service.
func (s *runningWorld) addServer(name, settings, permissions string) *node {
	return s.add(name, fmt.Sprintf(`accounts { SYS { users: [ { user: SYS, password: x } ] }, B { exports: [ { service: "stock.*" } ] }
		A { users: [ { user: A, password: x }, { user: Aleaf, password: x, permissions: { %s } } ]
		%s } }`+"\n", permissions, settings))
}

// dial makes n a leafnode of hub. options belong to the remote of account A.
func (n *node) dial(hub *node, options string) {
	n.hub, n.remotes = hub, fmt.Sprintf(`{ url: "nats-leaf://SYS:x@%[1]s:7422", account: SYS, ignore_discovered_servers: true }
		{ url: "nats-leaf://Aleaf:x@%[1]s:7422", account: A, ignore_discovered_servers: true
		%s }`, hub.ip, options)
}

func joinCluster(name string, nodes ...*node) {
	for _, n := range nodes {
		n.cluster, n.isRouted = name, true
	}
}

func (s *runningWorld) startAll() {
	for _, n := range s.nodes {
		s.startHost(n)
	}
	awaitIdle()
}

func (s *runningWorld) hostOf(n *node) *host { return s.hosts[slices.Index(s.nodes, n)] }

// subscribe adds a subscriber, who is named sub0 if it is the first. to is a subject, and may end in a queue group.
func (s *runningWorld) subscribe(n *node, to string) {
	c := connectInProcess(s.t, s.hostOf(n).srv, "A", fmt.Sprint("sub", len(s.subscribers)))
	c.Send("SUB %s 1", to)
	s.subscribers = append(s.subscribers, &subscriber{client: c})
	awaitIdle()
}

// checkMissed checks that sub0 misses a message that is published on n, and that the explanation gives the reason.
func (s *runningWorld) checkMissed(n *node, subject string, rule explain.Rule, reason string) *explain.Answer {
	s.t.Helper()
	a := s.explain(s.hostOf(n), subject)
	s.hostOf(n).clients["A"].Publish(subject, "", payload)
	synctest.Wait()
	if got := s.subscribers[0].take(); len(got) > 0 {
		s.t.Errorf("sub0 has received %q", got)
	}
	if !slices.ContainsFunc(a.Receivers, func(r explain.Receiver) bool {
		return nameOf(r) == "sub0" && r.Rule == rule && strings.Contains(r.Refused, reason) && (r.At != "" || rule != explain.ByLink)
	}) {
		s.t.Errorf("sub0 is not refused with %q: %+v, because %v", reason, a, a.Because)
	}
	if a.Verdict == explain.NotDelivered && a.Remedy == "" {
		s.t.Errorf("there is no remedy for: %v", a.Because)
	}
	return a
}

// The interest of an import or a mapping is no subscriber, so the rule before it does not hide a missing import.
func TestNobodyBehindRule(t *testing.T) {
	for name, c := range map[string]struct{ settings, permissions, remote string }{
		"import":  {`imports: [ { service: { account: B, subject: "stock.*" } } ]`, "", `deny_exports: ["stock.a"]`},
		"mapping": {`mappings: { "stock.a": secret }`, `publish: { deny: secret }`, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSystem(t)
			hub, leaf := s.addServer("hub", c.settings, c.permissions), s.addServer("leaf", "", "")
			leaf.dial(hub, c.remote)
			s.startAll()
			if a := s.explain(s.hostOf(leaf), "stock.a"); a.Rule != explain.ByImport {
				t.Errorf("%s: %+v, because %v", name, a, a.Because)
			}
		})
	}
}

// The subscriber to the result of a mapping is found although the leafnode's user may not publish to that subject.
func TestDeniedAfterMapping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		hub, leaf := s.addServer("hub", `mappings: { "stock.a": secret }`, `publish: { deny: secret }`), s.addServer("leaf", "", "")
		leaf.dial(hub, "")
		s.startAll()
		s.subscribe(hub, "secret")
		if a := s.checkMissed(leaf, "stock.a", explain.ByLink, `maps "stock.a" to "secret"`); a.Rule != explain.ByLink {
			t.Errorf("%+v", a)
		}
	})
}

// Only the servers of a cluster that have a connection to the hub can send to it. [L-11]
func TestClusterWithOneConnectionToHub(t *testing.T) {
	const reason = "does not pass messages from its routes to its hub"
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		hub := s.addServer("hub", "", "")
		first := s.addServer("C1", "", "")
		second := s.addServer("C2", "", "")
		joinCluster("C", first, second)
		hub.dial(first, "hub: true")
		s.startAll()
		s.subscribe(hub, "news")
		s.checkMissed(second, "news", explain.ByLink, reason)
		if a := s.explain(s.hostOf(second), "other"); a.Rule != explain.ByInterest {
			t.Errorf("without a subscriber: %+v", a)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		hub := s.addServer("hub", "", "")
		first := s.addServer("L1", "", "")
		second := s.addServer("L2", "", "")
		third := s.addServer("L3", "", "")
		joinCluster("L", first, second, third)
		first.dial(hub, "")
		second.dial(hub, "")
		s.startAll()
		s.subscribe(hub, "news")
		if a := s.explain(s.hostOf(third), "news"); a.Rule != explain.ByLink || !strings.Contains(a.Because.Text, reason) || a.Because.At == "" {
			t.Errorf("without a remote: %+v, because %v", a, a.Because)
		}
		if a := s.explain(s.hostOf(first), "news"); a.Verdict != explain.Delivered || len(a.Receivers) != 1 || len(a.Notes) > 0 {
			t.Errorf("with a remote: %+v", a)
		}
	})
}

// A message that crosses a link for a plain subscriber does not reach a queue group that a rule keeps out.
func TestQueueGroupBehindCarryingLink(t *testing.T) {
	t.Run("permission", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := newSystem(t)
			hub, leaf := s.addServer("hub", "", `subscribe: { deny: "work q" }`), s.addServer("leaf", "", "")
			leaf.dial(hub, "")
			s.startAll()
			s.subscribe(leaf, "work q")
			s.subscribe(leaf, "work")
			s.checkMissed(hub, "work", explain.ByLink, `denies "work q"`)
		})
	})
	t.Run("route", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := newSystem(t)
			first := s.addServer("C1", "", "")
			second := s.addServer("C2", "", "")
			leaf := s.addServer("leaf", "", "")
			leaf.dial(first, `deny_exports: ["work.a"]`)
			joinCluster("C", first, second)
			second.permissions = `permissions { import: { allow: ["work.a", ` + alwaysAllowed + `] } }`
			s.startAll()
			s.subscribe(second, "work.* q")
			s.subscribe(second, "work.a")
			s.checkMissed(first, "work.a", explain.ByLink, `hides the subscription to "work.*"`)
			s.checkMissed(leaf, "work.a", explain.ByLink, "deny_exports")
		})
	})
	t.Run("isolation", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := newSystem(t)
			hub := s.addServer("hub", "", "")
			isolated := s.addServer("L1", "", "")
			middle := s.addServer("L2", "", "")
			far := s.addServer("L3", "", "")
			isolated.dial(hub, "request_isolation: true")
			middle.dial(hub, "")
			far.dial(middle, "")
			s.startAll()
			s.subscribe(far, "work q")
			s.subscribe(hub, "work")
			s.checkMissed(isolated, "work", explain.ByLink, "request_isolation")
		})
	})
}

// A member that its group passes over has been announced, also if the server that is chosen instead loses the message.
func TestQueueGroupPrefersLosingServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		near := s.addServer("C1", "", "")
		far := s.addServer("D1", "", "")
		leaf := s.addServer("leaf", "mappings: { work: other }", "")
		near.cluster = "C"
		near.hasGateways = true
		far.cluster = "D"
		far.hasGateways = true
		leaf.dial(near, "")
		s.startAll()
		s.subscribe(far, "work q")
		s.subscribe(leaf, "work q")
		s.checkMissed(near, "work", explain.ByInterest, `the message for queue group q goes to server "leaf"`)
	})
}

// A route that would carry the message for a queue group hides the subscription for which it would cross the gateway.
func TestHiddenBehindGatewayAndRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		near, first := s.addServer("C1", "", ""), s.addServer("D1", "", "")
		near.cluster = "C"
		near.hasGateways = true
		first.hasGateways = true
		second := s.addServer("D2", "", "")
		joinCluster("D", first, second)
		second.hasGateways, first.permissions = true, `permissions { export: { allow: ["work.a", `+alwaysAllowed+`] } }`
		s.startHost(near)
		s.startHost(first)
		awaitIdle() // the gateway of C1 leads to D1
		s.startHost(second)
		awaitIdle()
		s.subscribe(second, "work.*")
		s.subscribe(second, "work.a q")
		s.subscribe(near, "work.a q")
		s.checkMissed(near, "work.a", explain.ByLink, `hides the subscription to "work.*"`)
	})
}

// A route hides one of a leafnode's subscriptions, and not the one that is found first.
func TestHiddenBehindRouteAndLeafnode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		first := s.addServer("C1", "", "")
		second := s.addServer("C2", "", "")
		leaf := s.addServer("leaf", "", "")
		joinCluster("C", first, second)
		first.permissions = `permissions { export: { allow: ["work.a", ` + alwaysAllowed + `] } }`
		leaf.dial(second, "")
		s.startAll()
		s.subscribe(leaf, "work.* q")
		s.subscribe(leaf, "work.a")
		s.checkMissed(first, "work.a", explain.ByLink, `hides the subscription to "work.*"`)
	})
}

package tracing_test

// This file checks that the right cause is named where another one is close at hand.

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/trace"
)

// startStar starts a hub and its leafnodes. Their account A connects as a user who may subscribe only to "edge.>".
func startStar(t *testing.T, leafnodes int, sharesSystem, isIsolated bool) *runningWorld {
	s := &runningWorld{world: &world{Rand: rand.New(rand.NewPCG(0, 0))}, t: t, net: simnet.New()}
	const accounts = `accounts { SYS { users: [ { user: SYS, password: x } ] }, B { exports: [ { service: "stock.level" } ] }
		A { users: [ { user: A, password: x }, { user: Aleaf, password: x, permissions: { subscribe: "edge.>" } } ] } }` + "\n"
	hub := s.add("hub", accounts)
	hub.isIsolating = isIsolated
	for i := range leafnodes {
		n := s.add(fmt.Sprint("L", i+1), accounts)
		n.hub, n.remotes = hub, fmt.Sprintf(`{ url: "nats-leaf://Aleaf:x@%s:7422", account: A }`, hub.ip)
		if sharesSystem {
			n.remotes += fmt.Sprintf(`, { url: "nats-leaf://SYS:x@%s:7422", account: SYS }`, hub.ip)
		}
	}
	for _, n := range s.nodes {
		s.startHost(n)
	}
	awaitIdle()
	return s
}

// The allow list of a leafnode that cannot be asked hides neither a missing import nor a typo.
func TestAllowListsOfLeafnodes(t *testing.T) {
	for _, leafnodes := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			s := startStar(t, leafnodes, false, false)
			hub := s.hosts[0]
			hub.clients["A"].Send("SUB orders.new 2")
			awaitIdle()
			if a := s.explain(hub, "stock.level"); a.Rule != explain.ByImport {
				t.Errorf("%d leafnodes, a missing import: %+v", leafnodes, a)
			}
			if a := s.explain(hub, "orders.nwe"); a.Rule != explain.ByInterest || !slices.Contains(a.Nearest, "orders.new") {
				t.Errorf("%d leafnodes, a typo: %+v", leafnodes, a)
			}
		})
	}
}

// A hub that isolates its leafnodes also keeps them from asking each other.
func TestIsolatingHub(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startStar(t, 2, true, true)
		s.hosts[2].clients["A"].Send("SUB edge.news 2")
		awaitIdle()
		if a := s.explain(s.hosts[1], "edge.news"); a.Rule != explain.ByLink || !strings.Contains(a.Because.Text, `isolate_leafnode_interest on server "hub"`) {
			t.Errorf("with a subscriber: %+v, because %v", a, a.Because)
		}
		if a := s.explain(s.hosts[1], "edge.other"); a.Rule != explain.ByInterest {
			t.Errorf("without one: %+v", a)
		}
	})
}

// startSpokeOfTwoHubs starts two hubs, and a spoke that dials both.
func startSpokeOfTwoHubs(t *testing.T) *runningWorld {
	s := &runningWorld{world: new(world), t: t, net: simnet.New()}
	const accounts = `accounts { SYS { users: [ { user: SYS, password: x } ] }, A { users: [ { user: A, password: x } ] } }` + "\n"
	east := s.add("east", accounts)
	west := s.add("west", accounts)
	spoke := s.add("spoke", accounts)
	spoke.remotes = fmt.Sprintf(`{ url: "nats-leaf://A:x@%[1]s:7422", account: A }, { url: "nats-leaf://SYS:x@%[1]s:7422", account: SYS }
		{ url: "nats-leaf://A:x@%s:7422", account: A }`, east.ip, west.ip)
	for _, n := range s.nodes {
		s.startHost(n)
	}
	awaitIdle()
	return s
}

// A spoke does not announce the interest of one hub to another. [L-11]
func TestSpokeOfTwoHubs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSpokeOfTwoHubs(t)
		s.hosts[1].clients["A"].Send("SUB news 2")
		awaitIdle()
		if a := s.explain(s.hosts[0], "news"); a.Rule != explain.ByLink || !strings.Contains(a.Because.Text, "behind another hub") || a.Because.At == "" {
			t.Errorf("%+v, because %v", a, a.Because)
		}
	})
}

// When a reload changes a remote, the new connection must not carry the interest of the old one back, which looks like
// a loop. Whether it would depends on the order of two goroutines, so the test reloads often. [L-8]
func TestChangedRemoteIsNoLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &runningWorld{world: new(world), t: t, net: simnet.New()}
		const accounts = `accounts { SYS { users: [ { user: SYS, password: x } ] }, A { users: [ { user: A, password: x } ] } }` + "\n"
		acceptor, dialer := s.add("acceptor", accounts), s.add("dialer", accounts)
		s.startHost(acceptor)
		s.startHost(dialer)
		for i := range 30 {
			dialer.remotes = fmt.Sprintf(`{ url: "nats-leaf://A:x@%s:7422", account: A, hub: true, deny_imports: ["x.%d"] }`, acceptor.ip, i)
			s.reload(s.nodes)
			if n := s.hosts[0].srv.NumLeafNodes(); n != 1 {
				t.Fatalf("%d leafnode connections after reload %d", n, i+1)
			}
		}
	})
}

// A traced message that a weighted mapping keeps from the subscriber does not show that nobody subscribes.
func TestWeightedMapping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &runningWorld{world: new(world), t: t, net: simnet.New()}
		s.startHost(s.add("C1", `accounts { SYS { users: [ { user: SYS, password: x } ] }, A { users: [ { user: A, password: x } ]
			mappings { lossy: [ { destination: lossy, weight: 1% } ], split: [ { destination: lossy, weight: 1% } ] } } }`+"\n"))
		h := s.hosts[0]
		connectInProcess(t, h.srv, "A", "sub").Send("SUB lossy 1")
		awaitIdle()
		for _, subject := range []string{"lossy", "split"} {
			traces := s.traceOnly(h, "A", subject, "")
			for slices.ContainsFunc(traces.Root().Message.Events, func(e trace.Event) bool { return e.Type == trace.EgressType }) {
				traces = s.traceOnly(h, "A", subject, "")
			}
			a := s.explain(h, subject)
			a.AgreeWith(traces.Root())
			if a.Rule != explain.ByMapping || a.Because.At == "" || len(a.Receivers) != 1 {
				t.Errorf("%s: %+v", subject, a)
			}
			a, err := h.model.Ask(explain.Question{Subject: subject, Account: "A"})
			if err != nil {
				t.Fatal(err)
			}
			// Only the trace of a dropped message shows the cause: the file does not say who subscribes to "split".
			a.AgreeWith(traces.Root())
			if (a.Rule == explain.ByMapping) != (subject == "lossy") || (a.Rule == "") != (subject == "split") {
				t.Errorf("%s, from the file: %+v", subject, a)
			}
		}
	})
}

// The verdict says which part of the messages a weighted mapping keeps from every receiver, on whichever server those
// are.
func TestLostShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const accounts = `accounts { SYS { users: [ { user: SYS, password: x } ] }
			A { users: [ { user: A, password: x }, { user: A1, password: x, permissions: { publish: { deny: "got.denied" } } } ]
				imports: [ { service: { account: B, subject: "svc.*" } } ]
				mappings {
					split: [ { destination: got.a, weight: 75% }, { destination: trial, weight: 25% } ]
					both: [ { destination: got.a, weight: 75% }, { destination: got.b, weight: 25% } ]
					rest: [ { destination: got.a, weight: 10% } ]
					got.lossy: [ { destination: got.lossy, weight: 60% } ]
					denied: [ { destination: got.a, weight: 70% }, { destination: got.denied, weight: 30% } ]
					nested: [ { destination: got.a, weight: 50% }, { destination: svc.half, weight: 50% } ]
					linked: [ { destination: far, weight: 80% }, { destination: trial, weight: 20% } ]
					none: [ { destination: x, weight: 50% }, { destination: y, weight: 50% } ] } }
			B { users: [ { user: B, password: x } ], exports: [ { service: "svc.*" } ]
				mappings { svc.half: [ { destination: up, weight: 60% }, { destination: down, weight: 40% } ] } } }` + "\n"
		s := &runningWorld{world: new(world), t: t, net: simnet.New()}
		hub, edge := s.add("hub", accounts), s.add("edge",
			`accounts { SYS { users: [ { user: SYS, password: x } ] }, A { users: [ { user: A, password: x } ] } }`+"\n")
		edge.hub, edge.remotes = hub,
			fmt.Sprintf(`{ url: "nats-leaf://A:x@%s:7422", account: A }, { url: "nats-leaf://SYS:x@%[1]s:7422", account: SYS }`, hub.ip)
		s.startHost(hub)
		s.startHost(edge)
		connectInProcess(t, s.hosts[0].srv, "A", "sub").Send("SUB got.* 1")
		connectInProcess(t, s.hosts[1].srv, "A", "far").Send("SUB far 1")
		connectInProcess(t, s.hosts[0].srv, "B", "service").Send("SUB up 1")
		awaitIdle()
		for _, c := range []struct{ subject, verdict, note string }{
			{"split", "delivered, but 25 % of the messages are lost (mapping)", `nobody gets the 25 % that the mapping of account A puts on "trial"`},
			{"both", "delivered", ""},
			{"rest", "delivered, but 90 % of the messages are lost (mapping)", `puts on "rest"`},
			{"got.lossy", "delivered, but 40 % of the messages are lost (mapping)", "do not add up to 100"},
			{"nested", "delivered, but 20 % of the messages are lost (mapping)", `the 40 % that the mapping of account B puts on "down"`},
			{"linked", "delivered, but 20 % of the messages are lost (mapping)", `puts on "trial"`},
			{"none", "not delivered (no interest)", ""},
		} {
			for i, h := range s.hosts {
				if i > 0 && c.subject == "linked" { // a message does not return to the leafnode that has sent it
					continue
				}
				var b strings.Builder
				s.explain(h, c.subject).WriteTo(&b)
				first, rest, _ := strings.Cut(b.String(), "\n")
				if !strings.HasSuffix(first, ": "+c.verdict) || !strings.Contains(rest, c.note) || (c.note == "" && strings.Contains(rest, "nobody gets")) {
					t.Errorf("on server %d:\n%s", i+1, &b)
				}
			}
		}
		// A file does not say who subscribes, or which streams exist.
		for subject, want := range map[string]int{"split": 0, "got.lossy": 40, "denied": 30} {
			if a, err := s.hosts[0].model.Ask(explain.Question{Subject: subject, User: "A1"}); err != nil || a.LostPercent != want {
				t.Errorf("%s, from the file: %+v, %v", subject, a, err)
			}
		}
	})
}

// The explanation and the trace name a stream that is offline, also that of a bucket.
func TestOfflineStreamIsBlamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &runningWorld{world: new(world), t: t, net: simnet.New()}
		n := s.add("C1", `accounts { SYS { users: [ { user: SYS, password: x } ] }, A { JETSTREAM, users: [ { user: A, password: x } ] } }`+"\n")
		n.domain = "hub"
		s.startHost(n)
		h, subjects := s.hosts[0], map[string]string{"S": "orders.", "KV_b": "$KV.b."}
		awaitIdle()
		for name, prefix := range subjects {
			s.request(h, "A", "$JS.API.STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,"subjects":["%s>"]}`, name, prefix), new(any))
		}
		h.srv.Shutdown()
		s.replaceInStreamFiles(h, "retention", "RETENTION")
		s.startServer(h)
		awaitIdle()
		for name, prefix := range subjects {
			fromFile, err := h.model.Ask(explain.Question{Subject: prefix + "x", Account: "A"})
			if err != nil {
				t.Fatal(err)
			}
			traces := s.traceOnly(h, "A", prefix+"x", h.inbox()) // a response would not parse as a trace
			fromFile.AgreeWith(traces.Root())
			for _, a := range []*explain.Answer{s.explain(h, prefix+"x"), fromFile} {
				if a.Rule != explain.ByStream || !strings.Contains(a.Because.Text, "offline") || !strings.Contains(a.Because.Text, `"`+name+`"`) {
					t.Errorf("%s: %+v, because %v", name, a, a.Because)
				}
			}
		}
	})
}

// Another server's question does not make a stream check more than max_payload, or a message that is not sent.
func TestSizeInQuestionOfServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startCluster(t, 2, "hub", "max_payload: 4096")
		awaitIdle()
		s.request(s.hosts[0], "A", "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["large"],"storage":"memory","max_msg_size":5000}`, new(any))
		s.request(s.hosts[0], "A", "$JS.API.STREAM.CREATE.T", `{"name":"T","subjects":["small"],"storage":"memory","max_msg_size":1}`, new(any))
		awaitIdle()
		for subject, isUnsent := range map[string]bool{"large": false, "small": true} {
			var found []explain.Receiver
			for i, h := range s.hosts {
				var response struct{ Data explain.Visit }
				body := fmt.Sprintf(`{"arrival":{"kind":%d,"from":%q,"from_account":"A","subject":%q,"size":10000,"unsent":%t}}`,
					trace.Route, s.hosts[1-i].srv.ID(), subject, isUnsent)
				s.request(h, "SYS", "$SYS.REQ.SERVER."+h.srv.ID()+".EXPLAIN", body, &response)
				found = append(found, response.Data.Receivers...)
			}
			if len(found) != 1 || found[0].Refused != "" {
				t.Errorf("%s: %+v", subject, found)
			}
		}
	})
}

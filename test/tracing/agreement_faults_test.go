package tracing_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
)

// startCluster starts servers C1, C2 and so on, whose users have no permissions. They have JetStream unless domain is
// empty. more is added to their configuration.
func startCluster(t *testing.T, size int, domain, more string) *runningWorld {
	s := &runningWorld{world: &world{Rand: rand.New(rand.NewPCG(0, 0))}, t: t, net: simnet.New()}
	accounts := `accounts { SYS { users: [ { user: SYS, password: x } ] }, A { JETSTREAM
		users: [ { user: A, password: x } ] } }` + "\n" + more + "\n"
	for i := range size {
		n := s.add(fmt.Sprint("C", i+1), accounts)
		n.cluster = "C"
		n.isRouted = true
		n.domain = domain
	}
	for _, n := range s.nodes {
		s.startHost(n)
	}
	awaitIdle()
	return s
}

func (s *runningWorld) explain(h *host, subject string) *explain.Answer {
	var response struct{ Data *explain.Answer }
	s.request(h, "SYS", "$SYS.REQ.SERVER."+h.srv.ID()+".EXPLAIN", fmt.Sprintf(`{"account":"A","subject":%q}`, subject), &response)
	return response.Data
}

// A server that does not answer makes the verdict unknown, but only for a message that depends on it.
func TestSilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startCluster(t, 3, "", "")
		s.hosts[1].clients["A"].Send("SUB second 2")
		s.hosts[2].clients["A"].Send("SUB third 2")
		awaitIdle()
		defer s.net.Stall(s.hosts[2].ip, s.hosts[0].ip)()
		if a := s.explain(s.hosts[0], "third"); a.Verdict != explain.Unknown || !strings.Contains(a.Because.Text, `server "C3"`) {
			t.Errorf("behind the stalled route: %+v", a)
		}
		if a := s.explain(s.hosts[0], "second"); a.Verdict != explain.Delivered || a.Receivers[0].Server != "C2" {
			t.Errorf("beside the stalled route: %+v", a)
		}
		for subject, most := range map[string]time.Duration{"second": time.Second / 2, "nobody": 2 * time.Second} {
			h, start := s.hosts[0], time.Now()
			h.clients["SYS"].Publish("$SYS.REQ.SERVER."+h.srv.ID()+".EXPLAIN", h.inbox(), fmt.Sprintf(`{"account":"A","subject":%q}`, subject))
			<-time.After(most)
			if len(h.clients["SYS"].take()) != 1 {
				t.Errorf("%s: no answer after %v", subject, time.Since(start))
			}
		}
		h := s.hosts[0]
		h.clients["SYS"].Publish("$SYS.REQ.SERVER."+h.srv.ID()+".EXPLAIN", h.inbox(), `{"account":"A","subject":"third","max_wait":300000000}`)
		<-time.After(400 * time.Millisecond)
		if len(h.clients["SYS"].take()) != 1 {
			t.Error("no answer after max_wait")
		}
	})
}

// Answers fit a small max_payload, and count the receivers that they leave out.
func TestManyReceivers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const subscribers, maxPayload = 300, 2048
		s := startCluster(t, 2, "", fmt.Sprint("max_payload: ", maxPayload))
		for i := range subscribers {
			connectInProcess(t, s.hosts[i%2].srv, "A", fmt.Sprint("sub", i)).Send("SUB news 1")
		}
		awaitIdle()
		a := s.explain(s.hosts[0], "news")
		if a.Verdict != explain.Delivered || len(a.Receivers) == 0 || len(a.Receivers) > 20 || len(a.Receivers)+a.MoreReceivers != subscribers {
			t.Errorf("got %+v", a)
		}
	})
}

// A replicated stream is found from every server, and reported once it has lost its leader.
func TestReplicatedStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startCluster(t, 3, "hub", "")
		awaitIdle()
		var created struct{ Error any }
		s.request(s.hosts[0], "A", "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["orders"],"storage":"memory","num_replicas":3}`, &created)
		awaitIdle()
		for _, h := range s.hosts {
			if a := s.explain(h, "orders"); a.Verdict != explain.Delivered || len(a.Receivers) != 1 || a.Receivers[0].Stream != "S" {
				t.Errorf("on %s, after %+v: %+v", h.name, created, a)
			}
		}
		s.hosts[1].srv.Shutdown()
		s.hosts[2].srv.Shutdown()
		for range 6 {
			awaitIdle()
		}
		if a := s.explain(s.hosts[0], "orders"); a.Rule != explain.ByLeader || !strings.Contains(a.Remedy, "Bring back a majority") {
			t.Errorf("without a majority: %+v", a)
		}
		s.startServer(s.hosts[1])
		s.startServer(s.hosts[2])
		for range 6 {
			awaitIdle()
		}
		var ack struct{ Seq int }
		s.request(s.hosts[0], "A", "orders", payload, &ack)
		if ack.Seq == 0 {
			t.Error("the stream stores nothing after the remedy")
		}
	})
}

package reference_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A queue is sourced over a leafnode link, by a nats-server from midge and by midge from a nats-server. The hub is
// away for a while, then the edge restarts: the queue keeps what the hub lacks, and nothing arrives twice. An old
// nats-server has no durable sourcing consumers: with it an interest stream keeps nothing while the hub is away.
// [J-93] [L-23]
func TestQueueIsSourcedOverLeafnodes(t *testing.T) {
	for _, c := range []struct {
		release, retention string
		away               int // messages that are kept for a hub that is away
	}{
		{harness.CurrentNATS, "workqueue", 10},
		{harness.CurrentNATS, "interest", 10},
		{harness.OldNATS, "workqueue", 10},
		{harness.OldNATS, "interest", 0},
	} {
		peer := func(t testing.TB, config string) harness.Server { return harness.StartNATSServer(t, c.release, config) }
		for name, start := range map[string][2]harness.Starter{
			"by": {peer, harness.StartBinary}, "from": {harness.StartBinary, peer},
		} {
			t.Run(fmt.Sprintf("%s %s nats-server %s", c.retention, name, c.release), func(t *testing.T) {
				t.Parallel()
				sourceQueue(t, start[0], start[1], c.retention, c.away)
			})
		}
	}
}

func sourceQueue(t *testing.T, startHub, startEdge harness.Starter, retention string, away int) {
	port := harness.FreePort(t)
	hubConf := fmt.Sprintf("server_name: hub\njetstream { store_dir: %q, domain: HUB }\nleafnodes { listen: \"127.0.0.1:%d\" }", t.TempDir(), port)
	hub := startHub(t, hubConf)
	edgeConf := fmt.Sprintf("server_name: edge\njetstream { store_dir: %q, domain: EDGE }\nleafnodes { reconnect: 1, "+
		"remotes: [{url: \"nats-leaf://127.0.0.1:%d\"}] }", t.TempDir(), port)
	edge := startEdge(t, edgeConf)
	queue, far := stream{t, edge}, stream{t, hub}
	queue.ask("CREATE.Q", fmt.Sprintf(`{"name":"Q","subjects":["q"],"retention":%q}`, retention))
	far.ask("CREATE.COPY", `{"name":"COPY","sources":[{"name":"Q","external":{"api":"$JS.EDGE.API"}}]}`)
	far.awaitContact("COPY")
	queue.publish(10)
	far.awaitMessageCount("COPY", 10)
	queue.awaitMessageCount("Q", 0)
	hub.Stop(t)
	if away > 0 {
		queue.publish(away)
		queue.awaitMessageCount("Q", away)
	}
	edge.Stop(t)
	queue.server = startEdge(t, edgeConf)
	far.server = startHub(t, hubConf)
	far.awaitContact("COPY")
	queue.publish(10)
	far.awaitMessageCount("COPY", 20+away)
	queue.awaitMessageCount("Q", 0)
}

// stream sends requests to the JetStream API of a server.
type stream struct {
	t      *testing.T
	server harness.Server
}

func (s stream) ask(operation, body string) (messages int) {
	s.t.Helper()
	nc := harness.Connect(s.t, s.server)
	defer nc.Close()
	var a struct {
		Error *nats.APIError
		State struct{ Messages int }
	}
	harness.RequestJSON(s.t, nc, "$JS.API.STREAM."+operation, body, &a)
	if a.Error != nil {
		s.t.Fatalf("%s: %v", operation, a.Error)
	}
	return a.State.Messages
}

// awaitContact waits until a mirror or source has heard from its origin, which retains messages for it from then on.
func (s stream) awaitContact(name string) {
	s.t.Helper()
	nc := harness.Connect(s.t, s.server)
	defer nc.Close()
	s.until(name+" has heard from its origin", func() bool {
		var a struct{ Sources []struct{ Active int64 } }
		harness.RequestJSON(s.t, nc, "$JS.API.STREAM.INFO."+name, "", &a)
		return len(a.Sources) == 1 && a.Sources[0].Active >= 0
	})
}

func (s stream) publish(n int) {
	s.t.Helper()
	nc := harness.Connect(s.t, s.server)
	defer nc.Close()
	for range n {
		harness.Request(s.t, nc, "q", "job")
	}
}

// awaitMessageCount waits until a stream has n messages.
func (s stream) awaitMessageCount(name string, n int) {
	s.t.Helper()
	s.until(fmt.Sprintf("%s has %d messages", name, n), func() bool { return s.ask("INFO."+name, "") == n })
}

// until waits longer than harness.WaitUntil: a nats-server takes its time to look for an
// origin again.
func (s stream) until(what string, condition func() bool) {
	s.t.Helper()
	late, again := time.After(2*time.Minute), time.NewTicker(100*time.Millisecond)
	defer again.Stop()
	for !condition() {
		select {
		case <-again.C:
		case <-late:
			s.t.Fatalf("waited in vain: %s", what)
		}
	}
}

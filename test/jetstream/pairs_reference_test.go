package jetstream_test

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

var withReference = flag.Bool("reference", false, "compare with nats-server, on real time")

const (
	// pairsAtOnce is how many pairs share a run of nats-server.
	pairsAtOnce = 70
	// attempts is how often nats-server runs a pair that differs. Its outcomes depend on how busy the machine is.
	attempts = 3
)

// A client sees the same as with nats-server, except for the known differences. Both servers restart once.
func TestNATSServerAgrees(t *testing.T) {
	if !*withReference {
		t.Skip("takes minutes: make soak runs it, or pass -reference")
	}
	harness.NATSServerBinary(t, harness.CurrentNATS) // skips the test if there is none
	s := baseline
	s.faults[len(s.faults)-1] = restart
	pairs := selectPairs(t, listPairs())
	for attempt := 1; len(pairs) > 0; attempt++ {
		var differing []pair
		for some := range slices.Chunk(pairs, pairsAtOnce) {
			want, got := playOnNATSServer(t, s, some), simulate(t, s, some)
			for i, p := range some {
				mismatches := dropKnown(p, findMismatches(want[i], got[i]))
				if attempt == attempts {
					report(t, p.String(), mismatches, want[i], got[i])
				} else if len(mismatches) > 0 {
					differing = append(differing, p)
				}
			}
		}
		t.Logf("attempt %d has run %d pairs", attempt, len(pairs))
		pairs = differing
	}
}

// natsServer is a process of nats-server.
type natsServer struct {
	t       *testing.T
	config  string
	process harness.Server
}

func playOnNATSServer(t *testing.T, s setting, pairs []pair) []*outcome {
	n := &natsServer{t: t, config: fmt.Sprintf("jetstream { store_dir: %q }\n", t.TempDir()) + formatAccounts(len(pairs))}
	n.process = harness.StartNATSServer(t, harness.CurrentNATS, n.config)
	defer func() { n.process.Stop(t) }()
	return play(n, s, pairs)
}

func (n *natsServer) connect(account int) *nats.Conn {
	return harness.Connect(n.t, n.process, logInTo(account), nats.SyncQueueLen(2*maxMessages))
}

// interrupt restarts the server, whatever the fault.
func (n *natsServer) interrupt(fault, []*pairClient) {
	n.process.Stop(n.t)
	n.process = harness.StartNATSServer(n.t, harness.CurrentNATS, n.config)
}

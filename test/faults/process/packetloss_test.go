package process_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// lossPattern is a pattern of packet loss.
type lossPattern struct {
	name    string
	matches []string // nft expressions
}

// listFaults returns each kind of fault for each server, and loss between all of them.
func listFaults() []lossPattern {
	faults := []lossPattern{{"10 % of all packets are lost", []string{"numgen random mod 100 < 10"}}}
	for i := range numServers {
		from := "ip saddr " + addressOf(i)
		to := "ip daddr " + addressOf(i)
		next := addressOf((i + 1) % numServers)
		const third = " numgen random mod 3 == 0"
		faults = append(faults,
			lossPattern{fmt.Sprintf("N%d is cut off", i), []string{from, to}},
			lossPattern{fmt.Sprintf("packets from N%d are lost", i), []string{from}},
			lossPattern{fmt.Sprintf("packets to N%d are lost", i), []string{to}},
			lossPattern{fmt.Sprintf("N%d and the next server are cut apart", i), []string{from + " ip daddr " + next, to + " ip saddr " + next}},
			lossPattern{fmt.Sprintf("N%d loses a third of its packets", i), []string{from + third, to + third}})
	}
	return faults
}

// faultDurations range from a stall that no server notices to one that outlasts an election and the timeout of
// announcements.
var faultDurations = []time.Duration{300 * time.Millisecond, 1500 * time.Millisecond, 3 * time.Second, 6 * time.Second}

// Clients on each server work while the servers lose each other's packets, and get them late when the network heals.
// Nothing that was acknowledged is lost, and no message with an id is stored twice. [JC-44]
func TestPacketLoss(t *testing.T) {
	if os.Getenv("MIDGE_SEEDS") == "" {
		t.Skip("takes minutes: make soak runs it, or set MIDGE_SEEDS")
	}
	inNetwork(t, func(n *network) {
		from, to := testutil.SeedRange(1)
		for seed := from; seed < to; seed++ {
			n.t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
				own := *n
				own.t = t
				runFaults(&own, rand.New(rand.NewPCG(seed, 0)))
			})
		}
	})
}

func runFaults(n *network, r *rand.Rand) {
	t := n.t
	var servers []harness.Server
	for i := range numServers {
		cluster := harness.Cluster{Listen: addressOf(i) + ":6222"}.WithRoutesTo(servers...)
		servers = append(servers, harness.StartBinaryInNamespace(t, n.ip, n.namespaceOf(i), fmt.Sprintf(`
			server_name: N%d
			listen: "%[2]s:4222"
			http: "%[2]s:8222"
			jetstream { store_dir: %q, cluster_size: %d }
			%s`, i, addressOf(i), t.TempDir(), numServers, cluster)))
	}
	awaitHealth := func() {
		for i, srv := range servers {
			harness.WaitUpTo(t, 2*time.Minute, fmt.Sprintf("N%d is healthy", i), func() bool {
				code, _ := harness.Get(t, srv, "/healthz")
				return code == http.StatusOK
			})
		}
	}
	awaitHealth()
	var loads []*harness.Load
	for i, srv := range servers {
		loads = append(loads, harness.StartLoad(t, harness.Connect(t, srv), fmt.Sprint("L", i)))
	}
	faults := listFaults()
	order := r.Perm(len(faults))
	if testing.Short() {
		order = order[:len(order)/3]
	}
	for _, i := range order {
		duration := faultDurations[r.IntN(len(faultDurations))]
		t.Logf("%s: %s for %v", time.Now().Format("15:04:05.000"), faults[i].name, duration)
		n.drop(faults[i].matches...)
		harness.WaitUntil(t, "packets are dropped", n.hasDropped)
		<-time.After(duration)
		n.heal()
		awaitHealth()
		for _, load := range loads {
			load.AwaitProgress()
		}
	}
	for _, load := range loads {
		load.Check()
	}
}

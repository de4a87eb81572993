package jetstream_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A leaf cluster shares the system account with a hub that runs already. The hub's servers do not count for
// its majority, and each cluster has its own streams, also where both name the same domain.
func TestLeafClusterDoesNotCountTheHub(t *testing.T) {
	for _, domain := range []string{"edge", "hub"} {
		t.Run(domain, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				checkLeafCluster(t, domain)
			})
		})
	}
}

func checkLeafCluster(t *testing.T, edgeDomain string) {
	domains := map[string]string{"hub": "hub", "edge": edgeDomain}
	const accounts = `
		accounts { A { jetstream: enabled, users: [{user: a, password: a}] }, SYS { users: [{user: sys, password: sys}] } }
		system_account: SYS`
	start := func(name string, size int, leafnodes string) []harness.Server {
		return harness.Cluster{Name: name, ListsAll: true}.Start(t, harness.StartEmbedded, size, func(i int) string {
			return fmt.Sprintf(`
				server_name: %s%d
				jetstream { store_dir: %q, domain: %s }
				leafnodes { %s }`, name, i, t.TempDir(), domains[name], leafnodes) + accounts
		})
	}
	hub := start("hub", 3, `listen: "127.0.0.1:-1"`)
	edge := start("edge", 2, fmt.Sprintf(`remotes: [{url: "nats://sys:sys@%s", account: SYS}]`, hub[0].LeafAddr()))
	for _, servers := range [][]harness.Server{edge, hub} {
		s := &jsCluster{t: t, servers: servers, conns: []*nats.Conn{harness.Connect(t, servers[0], nats.UserInfo("a", "a"))}}
		s.clients = []jetstream.JetStream{must[jetstream.JetStream](t)(jetstream.New(s.conns[0]))}
		s.create(jetstream.StreamConfig{Name: "S", Replicas: len(servers)}, 1)
		s.awaitMetaSize(len(servers))
		for range 20 { // the other cluster never responds
			if n := len(s.request(s.conns[0], "STREAM.INFO.S", "").Cluster.Replicas); n != len(servers)-1 {
				t.Fatalf("the stream has %d other replicas on %d servers", n, len(servers))
			}
		}
	}
	if warned := strings.Contains(edge[0].Log(), "give this cluster its own domain"); warned != (edgeDomain == "hub") {
		t.Errorf("the log warns: %t", warned)
	}
}

package jetstream_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/test/harness"
)

// A leaf cluster with a domain of its own shares the system account with a hub that runs already. The hub's
// servers do not count for its majority.
func TestLeafClusterDoesNotCountTheHub(t *testing.T) {
	t.Parallel()
	const accounts = `
		accounts { A { jetstream: enabled, users: [{user: a, password: a}] }, SYS { users: [{user: sys, password: sys}] } }
		system_account: SYS`
	start := func(name string, size int, leafnodes string) (servers []harness.Server) {
		var routes []string
		for range size {
			routes = append(routes, fmt.Sprint("127.0.0.1:", harness.FreePort(t)))
		}
		for i, listen := range routes {
			servers = append(servers, harness.StartEmbedded(t, fmt.Sprintf(`
				server_name: %[1]s%d
				jetstream { store_dir: %q, domain: %[1]s }
				cluster { name: %[1]s, listen: %[4]q, routes: ["nats://%s"] }
				leafnodes { %s }`+accounts, name, i, t.TempDir(), listen, strings.Join(routes, `", "nats://`), leafnodes)))
		}
		return servers
	}
	hub := start("hub", 3, `listen: "127.0.0.1:-1"`)
	edge := start("edge", 2, fmt.Sprintf(`remotes: [{url: "nats://sys:sys@%s", account: SYS}]`, hub[0].LeafAddr()))
	for _, servers := range [][]harness.Server{edge, hub} {
		s := &sharedCluster{t: t, servers: servers, conns: []*nats.Conn{harness.Connect(t, servers[0], nats.UserInfo("a", "a"))}}
		s.clients = []jetstream.JetStream{must[jetstream.JetStream](t)(jetstream.New(s.conns[0]))}
		s.create(jetstream.StreamConfig{Name: "S", Replicas: len(servers)}, 1)
		s.awaitKeepers(len(servers))
	}
}

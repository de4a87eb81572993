package jetstream_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/test/harness"
)

// processes is a cluster of server processes without limits on storage.
type processes struct {
	t       *testing.T
	options string // of the jetstream blocks
	dirs    []string
	routes  []string // addresses of the route listeners
	servers []harness.Server
}

func startProcesses(t *testing.T, size int, options string) *processes {
	t.Helper()
	c := &processes{t: t, options: options, servers: make([]harness.Server, size)}
	for range size {
		c.dirs, c.routes = append(c.dirs, t.TempDir()), append(c.routes, harness.FreeAddr(t))
	}
	for i := range size {
		c.start(i)
	}
	harness.AwaitHealthy(t, c.servers...)
	return c
}

func (c *processes) start(i int) {
	c.t.Helper()
	c.servers[i] = harness.StartBinary(c.t, fmt.Sprintf(`
		server_name: N%d
		http: "127.0.0.1:-1"
		jetstream { store_dir: %q, %s }
		leafnodes { listen: "127.0.0.1:-1" }
	`, i, c.dirs[i], c.options)+harness.Cluster{Listen: c.routes[i], Routes: c.routes}.String())
}

// create retries until the servers can place the stream.
func (c *processes) create(create func() error) {
	c.t.Helper()
	harness.WaitUpTo(c.t, 2*timeout, "the stream is created", func() bool { return create() == nil })
}

// roles waits until all replicas of a stream are current, and returns their servers, the leader first.
func (c *processes) roles(js jetstream.JetStream, stream string, replicas int) (servers []int) {
	c.t.Helper()
	harness.WaitUpTo(c.t, 2*timeout, "all replicas are current", func() bool {
		s, err := js.Stream(c.t.Context(), stream)
		if err != nil || s.CachedInfo().Cluster.Leader == "" {
			return false
		}
		servers = []int{int(s.CachedInfo().Cluster.Leader[1] - '0')}
		for _, r := range s.CachedInfo().Cluster.Replicas {
			if r.Current {
				servers = append(servers, int(r.Name[1]-'0'))
			}
		}
		return len(servers) == replicas
	})
	return servers
}

package jetstream_test

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// processes is a cluster of server processes without limits on storage.
type processes struct {
	*harness.JetStreamCluster
	t *testing.T
}

// startProcesses starts the servers, with further settings in their jetstream blocks.
func startProcesses(t *testing.T, size int, settings string) *processes {
	t.Helper()
	o := harness.JetStreamOptions{Size: size, Starter: harness.StartBinary, JetStream: settings, Config: `leafnodes { listen: "127.0.0.1:-1" }`}
	return &processes{harness.StartJetStreamCluster(t, o), t}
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

package jetstream_test

import (
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// readJsz returns a server's /jsz.
func (s *jsCluster) readJsz(i int) *api.Jsz {
	s.t.Helper()
	page := new(api.Jsz)
	harness.GetJSON(s.t, s.servers[i], "/jsz", page)
	return page
}

// A former standby does not serve its streams while it waits for the server that was active. It is not healthy
// meanwhile, although the meta group has a leader. [JC-102]
func TestServerThatHoldsItsStreamsIsNotHealthy(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.stop(2)
		check(t, metafile.Write(vfs.OS{}, s.dirs[2], "leader", []byte(`{"leader":"AWAY"}`)))
		s.start(2)
		s.awaitHealth(2, "", http.StatusServiceUnavailable, "JetStream is still recovering meta layer")
		s.awaitHealth(2, "?js-meta-only=1", http.StatusServiceUnavailable, "JetStream is still recovering meta layer")
		s.awaitHealth(2, "?js-server-only=1", http.StatusOK, "ok")
	})
}

// A server returns with an empty disk. It is the same peer, no direct get returns stale data, and it has its replica
// by the time that /healthz returns 200. [JC-6] [JC-91] [JC-96]
func TestServerWithAnEmptyDiskIsHealthyOnceItHasItsReplica(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const messages = 5
		s := startCluster(t, 3, 0)
		s.create(jetstream.StreamConfig{Name: "S", Replicas: 3, AllowDirect: true}, messages)
		s.awaitMetaSize(3)
		on := s.awaitPeers("S", 3)
		leader, away := indexOf(on[0]), indexOf(on[1])
		s.stop(away)
		check(t, os.RemoveAll(s.dirs[away]))
		s.start(away)
		harness.WaitUntil(t, "the server is healthy", func() bool {
			code, _ := harness.Get(t, s.servers[away], "/healthz")
			if m, err := s.conns[leader].Request(api.Prefix+"DIRECT.GET.S.S", nil, time.Second); err == nil && string(m.Data) != "5" {
				t.Fatalf("the last message is %q, with %v", m.Data, m.Header)
			}
			return code == http.StatusOK
		})
		if got := s.readJsz(away).Messages; got != messages {
			t.Errorf("it is healthy with %d messages of %d", got, messages)
		}
		s.awaitPeers("S", 3)
		ids := map[string]string{"N1": "xZ93l5JM", "N2": "gX64jrmD", "N3": "jaYVmptb"}
		for _, r := range s.request(s.conns[leader], "STREAM.INFO.S", "").Cluster.Replicas {
			if r.Peer != ids[r.Name] {
				t.Errorf("%s is the peer %s", r.Name, r.Peer)
			}
		}
	})
}

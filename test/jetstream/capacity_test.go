package jetstream_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A reload that raises the server's storage limits frees space for streams and their messages. [C-18] [J-126]
func TestReloadRaisesStorageLimits(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		for storage, full := range map[jetstream.StorageType]int{jetstream.FileStorage: 10047, jetstream.MemoryStorage: 10028} {
			dir := t.TempDir()
			config := func(limit string) string {
				return fmt.Sprintf("jetstream { store_dir: %q, max_file_store: %s, max_memory_store: %[2]s }", dir, limit)
			}
			srv := harness.StartEmbedded(t, config("64KB"))
			js := must[jetstream.JetStream](t)(jetstream.New(harness.Connect(t, srv)))
			stream := jetstream.StreamConfig{Name: "S", Storage: storage, MaxBytes: 512 << 10}
			if _, err := js.CreateStream(t.Context(), stream); !isError(err, full) {
				t.Fatalf("%v before the reload: %v", storage, err)
			}
			srv.Reload(t, config("1MB"))
			must[jetstream.Stream](t)(js.CreateStream(t.Context(), stream))
			must[*jetstream.PubAck](t)(js.Publish(t.Context(), "S", make([]byte, 128<<10)))
		}
	})
}

// A server whose size for a kind of storage is 0 gets no such stream, until a reload raises the size. [J-130]
func TestSizeOfZeroInPlacement(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.stop(2)
		s.servers[2] = nil
		s.attach(2, harness.StartEmbedded(t, strings.Replace(s.config(2), "max_mem: 64MB", "max_mem: 0", 1)))
		s.awaitHealth(2, "", http.StatusOK, "")
		stream := jetstream.StreamConfig{Name: "S", Storage: jetstream.MemoryStorage, Replicas: 3}
		if _, err := s.clients[2].CreateStream(t.Context(), stream); !isError(err, 10005) || !strings.Contains(err.Error(), "max_memory_store is 0: raise it") {
			t.Fatalf("before the reload: %v", err)
		}
		must[jetstream.Stream](t)(s.clients[2].CreateStream(t.Context(), jetstream.StreamConfig{Name: "TWO", Storage: jetstream.MemoryStorage, Replicas: 2}))
		s.servers[2].Reload(t, s.config(2))
		eventually(t, "the stream is placed", func() (jetstream.Stream, error) { return s.clients[2].CreateStream(t.Context(), stream) })
	})
}

// Streams are placed by the tags that a reload has given a server. [C-18] [JC-30]
func TestReloadChangesPlacementTags(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		stream := jetstream.StreamConfig{Name: "S", Placement: &jetstream.Placement{Tags: []string{"ssd"}}}
		if _, err := s.clients[0].CreateStream(t.Context(), stream); !isError(err, 10005) {
			t.Fatalf("before the reload: %v", err)
		}
		s.servers[2].Reload(t, s.config(2)+"\nserver_tags: ssd")
		st := eventually(t, "the stream is placed", func() (jetstream.Stream, error) { return s.clients[0].CreateStream(t.Context(), stream) })
		if at := st.CachedInfo().Cluster.Leader; at != "N3" {
			t.Errorf("the stream is on %s, want N3", at)
		}
	})
}

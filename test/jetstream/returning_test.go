package jetstream_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Streams are deleted while their server is offline, and it returns while there is no meta leader. At first it
// acknowledges nothing and reports no loss. Then it serves the streams, and keeps what it has acknowledged when it
// learns of the deletion. [JC-49]
func TestReturnWithoutAMetaLeader(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.awaitMetaSize(3)
		s.servers[2].Reload(t, s.config(2)+"server_tags: [away]")
		away := &jetstream.Placement{Tags: []string{"away"}}
		s.create(jetstream.StreamConfig{Name: "MEMORY", Placement: away, Storage: jetstream.MemoryStorage}, 1)
		for _, name := range []string{"WRITTEN", "IDLE", "KEPT"} {
			s.create(jetstream.StreamConfig{Name: name, Placement: away}, 1)
		}
		s.stop(2)
		for _, name := range []string{"WRITTEN", "IDLE"} {
			s.expectCode(s.conns[0], "STREAM.DELETE."+name, "", 0)
		}
		s.stop(0)
		s.stop(1)

		s.start(2)
		if m, err := s.conns[2].Request("IDLE", nil, timeout); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("a publish right after the start gets %v, %v", m, err)
		}
		for _, name := range []string{"KEPT", "WRITTEN", "MEMORY"} {
			s.await("a publish without a meta leader", func() error {
				_, err := s.clients[2].Publish(t.Context(), name, nil)
				return err
			})
		}

		s.start(0)
		s.start(1)
		s.awaitNoFiles("IDLE")
		s.awaitHealth(2, "", http.StatusOK, "ok")
		s.create(jetstream.StreamConfig{Name: "WRITTEN", Replicas: 3}, 0)
		s.expectMessages("KEPT", 2)
		s.stop(2)

		kept := must[[]string](t)(filepath.Glob(s.streamDir(2, "WRITTEN") + ".aside-*"))
		if len(kept) != 1 {
			t.Fatalf("quarantined are %v", kept)
		}
		dir := t.TempDir()
		check(t, os.CopyFS(filepath.Join(dir, "jetstream", "A", "WRITTEN"), os.DirFS(kept[0])))
		alone := harness.StartEmbedded(t,
			fmt.Sprintf(`jetstream { store_dir: %q }, accounts { A { jetstream: enabled, users: [{user: a, password: a}] } }`, dir))
		if n := must[jetstream.Stream](t)(connectAsA(t, alone).Stream(t.Context(), "WRITTEN")).CachedInfo().State.Msgs; n != 2 {
			t.Errorf("the quarantined stream has %d messages, want 2", n)
		}
	})
}

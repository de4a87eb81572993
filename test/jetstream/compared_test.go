package jetstream_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A replica that a fault has changed is detected at the next change of leader and replaced. Its files are quarantined.
func TestReplicaThatDiffers(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		ctx := t.Context()
		if _, err := s.clients[0].CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: 3}); err != nil {
			t.Fatal(err)
		}
		for range 20 {
			if _, err := s.clients[0].Publish(ctx, "s", []byte("text")); err != nil {
				t.Fatal(err)
			}
		}
		leader := s.leaderOf("S", 3)
		altered, other := (leader+1)%3, (leader+2)%3
		s.stop(altered)
		dir := s.streamDir(altered, "S")
		replica, err := file.Open(file.Options{FS: vfs.OS{}, Dir: filepath.Join(dir, layout.MsgsDir), Replicated: true, Sync: file.SyncInterval})
		if err != nil {
			t.Fatal(err)
		}
		applied := replica.State().Applied
		_, err = replica.Remove(7, false)
		if err == nil {
			err = errors.Join(replica.Commit(applied), replica.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
		s.start(altered)
		s.leaderOf("S", 3)
		lead := func(server int) {
			s.await(fmt.Sprintf("N%d leads", server+1), func() error {
				wish := fmt.Sprintf(`{"placement":{"preferred":"N%d"}}`, server+1)
				m, err := s.conns[server].Request("$JS.API.STREAM.LEADER.STEPDOWN.S", []byte(wish), 5*time.Second)
				if err != nil {
					return err
				}
				if now := s.leaderOf("S", 3); now != server {
					return fmt.Errorf("N%d leads: %s", now+1, m.Data)
				}
				return nil
			})
		}
		lead(other)
		s.await("the altered replica is quarantined", func() error {
			kept, err := filepath.Glob(dir + "*")
			if err == nil && len(kept) != 2 {
				err = fmt.Errorf("there are %v", kept)
			}
			return err
		})
		lead(altered)
		st, err := s.clients[altered].Stream(ctx, "S")
		if err != nil {
			t.Fatal(err)
		}
		if now := st.CachedInfo().State; now.Msgs != 20 || now.NumDeleted != 0 {
			t.Errorf("the new replica has %d messages, and %d are gone", now.Msgs, now.NumDeleted)
		}
	})
}

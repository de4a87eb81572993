package jetstream

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A server whose journal waits for disk space is unhealthy, which /healthz reports as 503, until there is space.
// [J-70]
func TestStalledJournalIsUnhealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		b := startBench(t, &vfs.Faults{FS: vfs.NewMem(), Hook: func(_ int, op vfs.Op, name string) error {
			if full.Load() && op == vfs.OpWrite && strings.Contains(name, "cluster/journal") {
				return vfs.ErrNoSpace
			}
			return nil
		}}, func(o *Options) { o.ClusterSize = 1 })
		expectAfter := func(d time.Duration, want ...string) {
			t.Helper()
			time.Sleep(d)
			var got []string
			for _, p := range slices.DeleteFunc(b.engine.Health("", "", ""), func(p api.HealthProblem) bool { return p.Notice }) {
				got = append(got, p.Text)
			}
			if !slices.Equal(got, want) {
				t.Errorf("the problems are %q, want %q\n%s", got, want, b.logged)
			}
		}
		expectAfter(leaderTimeout)

		full.Store(true)
		b.request(api.Prefix+"STREAM.CREATE.S", "", []byte(`{"name":"S","storage":"memory"}`))
		expectAfter(journalStallTimeout / 2)
		expectAfter(journalStallTimeout, "JetStream cannot write its journal: free space on the disk")

		full.Store(false)
		expectAfter(journalStallTimeout)
		if _, err := b.streamInfo("S"); err != nil {
			t.Errorf("the stream whose create has waited: %v", err)
		}
	})
}

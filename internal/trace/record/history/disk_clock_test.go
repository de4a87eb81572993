package history

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A batch that was written while the clock was wrong hides no other, and does not keep others beyond max_age. [K-4]
func TestBatchFromAnotherTime(t *testing.T) {
	for _, offset := range []time.Duration{-1000 * time.Hour, 1000 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			b := newDiskBench(t, vfs.NewMem(), DiskOptions{MaxBytes: 1 << 20, MaxAge: time.Minute})
			defer b.Close()
			b.keep("before", 1)
			s := b.store.Load()
			if _, err := s.Append([]store.Record{{Time: time.Now().Add(offset).UnixNano(), Subject: []byte(batchSubject)}}, false); err != nil ||
				s.Commit(0) != nil {
				t.Fatal("not stored", err)
			}
			b.keep("after", 1)
			time.Sleep(2 * maintenanceInterval)
			found, q := 0, drops.Search{Query: drops.Query{Since: time.Now().Add(-time.Minute), Until: time.Now()}, Deadline: time.Now().Add(time.Second)}
			b.Scan(&q, func(*drops.Item, bool) bool { found++; return true })
			if found != 2 {
				t.Errorf("clock off by %v: found %d of 2", offset, found)
			}
			time.Sleep(time.Minute + 2*maintenanceInterval)
			if n := s.State().Messages; n != 0 {
				t.Errorf("clock off by %v: %d batches outlast max_age", offset, n)
			}
		})
	}
}

package file

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A purge of many subjects goes through the segments once, and a replay of the log has the same result.
func TestLargePurgeRemovesInOrder(t *testing.T) {
	const n, keep = 3 * minPurgeInOrder, 10
	disk := vfs.NewMem()
	s, err := Open(Options{FS: disk, Dir: "s", SegmentBytes: 32 << 10, Sync: SyncAlways})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for i := range n {
		_, err := s.Append([]store.Record{{Time: 1, Subject: fmt.Appendf(nil, "%d.%d", i%2, i%100)}}, false)
		if err == nil && i%100 == 0 {
			err = s.Commit(0)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	removals := &store.RemovalList{Enabled: true}
	s.SetRemovalList(removals)
	if purged, err := s.Purge(store.Purge{Filter: "1.*", Keep: keep}); err != nil || purged != n/2-keep {
		t.Fatalf("purged %d, %v", purged, err)
	}
	var seqs []uint64
	for i := range removals.Len() {
		seqs = append(seqs, removals.At(i).Seq)
	}
	if len(seqs) != n/2-keep || !slices.IsSorted(seqs) {
		t.Errorf("%d removals are listed, in order: %v", len(seqs), slices.IsSorted(seqs))
	}
	if err := s.Commit(0); err != nil {
		t.Fatal(err)
	}
	replayed, err := Open(Options{FS: disk.Crash(rand.New(rand.NewPCG(1, 2))), Dir: "s"})
	if err != nil {
		t.Fatal(err)
	}
	defer replayed.Close()
	if seq, err := replayed.Next(store.NewFilter("1.*"), 0, new(store.Record)); seq != n-2*keep+2 || replayed.State().Messages != n/2+keep {
		t.Errorf("after the replay, the first match is %d (%v) among %d messages", seq, err, replayed.State().Messages)
	}
}

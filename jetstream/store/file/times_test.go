package file

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A search by time does not pass over the messages before the stream's first. A stream with max_age searches several
// times a second.
func TestSeqByTimeSkipsRemovedFront(t *testing.T) {
	const total, first = 20_000, 19_000
	disk := &vfs.Faults{FS: vfs.NewMem()}
	o := Options{FS: disk, Dir: "s", CacheBytes: 1}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	appendAndCommit(t, s, benchBatch(total, 1, 1))
	if _, err := s.Purge(store.Purge{Seq: first}); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s, err = Open(o)
	if err != nil {
		t.Fatal(err)
	}
	reads := 0
	disk.SetHook(func(_ int, op vfs.Op, name string) error {
		if op == vfs.OpRead && strings.HasSuffix(name, format.IndexSuffix) {
			reads++
		}
		return nil
	})
	if got := s.SeqByTime(1); got != first || reads > 10 {
		t.Errorf("found %d with %d reads of the index, want %d with at most 10", got, reads, first)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

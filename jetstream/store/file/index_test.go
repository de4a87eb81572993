package file

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A query about a subject reads only that subject's messages from disk, plus one index page for each
// segment between two of them. The cache is as small as possible here. [J-75]
func TestSubjectQueriesDoNotScan(t *testing.T) {
	var reads atomic.Int64
	faults := &vfs.Faults{FS: vfs.NewMem(), Hook: func(_ int, op vfs.Op, _ string) error {
		if op == vfs.OpRead {
			reads.Add(1)
		}
		return nil
	}}
	s, err := Open(Options{FS: faults, Dir: "x", Sync: SyncInterval, SegmentBytes: 8 << 10, TailBytes: 4096, CacheBytes: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	const messages, every, subjects = 20_000, 1000, 2000
	put := func(subject []byte, i int) {
		recs := []store.Record{{Time: int64(i), Subject: subject, Payload: make([]byte, 100)}}
		if n, err := s.Append(recs, false); n != 1 || err != nil {
			t.Fatal(err)
		}
		if err := s.Commit(uint64(i)); err != nil {
			t.Fatal(err)
		}
	}
	for i := range messages {
		if i%every == 0 {
			put([]byte("rare"), i)
		} else {
			put(fmt.Appendf(nil, "other.%d", i%subjects), i)
		}
	}
	segments := len(s.segs)
	var r store.Record
	countReads := func(what string, most int, fn func() error) {
		before := reads.Load()
		if err := fn(); err != nil {
			t.Errorf("%s: %v", what, err)
		}
		if n := int(reads.Load() - before); n > most {
			t.Errorf("%s: %d reads in %d segments, want %d at most", what, n, segments, most)
		}
	}
	const rare = messages / every
	countReads("replay", segments+8*rare, func() error {
		f := store.NewFilter("rare")
		n := 0
		at := uint64(0)
		for {
			seq, err := s.Next(f, at, &r)
			if errors.Is(err, store.ErrNotFound) {
				break
			}
			if err != nil {
				return err
			}
			at, n = seq+1, n+1
		}
		if n != rare {
			return fmt.Errorf("%d messages", n)
		}
		return nil
	})
	countReads("last", 8, func() error { return s.LastFor("rare", 0, &r) })
	countReads("count", 0, func() error {
		if n := s.NumPending(store.NewFilter("rare"), 0); n != rare {
			return fmt.Errorf("%d messages", n)
		}
		return nil
	})
	countReads("purge", segments+8*rare, func() error {
		n, err := s.Purge(store.Purge{Filter: "rare"})
		if n != rare {
			return fmt.Errorf("%d messages, %w", n, err)
		}
		return err
	})
	// As in a key-value bucket, each message replaces the previous message on its subject, which is many segments back.
	if err := s.SetLimits(store.Limits{MaxMsgsPerSubject: 1}); err != nil {
		t.Fatal(err)
	}
	for round := range 2 {
		countReads(fmt.Sprintf("replace, round %d", round), 2*subjects, func() error {
			for i := range subjects {
				put(fmt.Appendf(nil, "other.%d", i*(601+2*round)%subjects), messages+i)
			}
			return nil
		})
	}
	if st := s.State(); st.Messages != subjects {
		t.Errorf("%d messages of %d subjects", st.Messages, subjects)
	}
}

// Compaction frees disk space, and each call of Maintain keeps to its budget of bytes to copy.
func TestCompactionBudget(t *testing.T) {
	disk := vfs.NewMem()
	s, err := Open(Options{FS: disk, Dir: "x", Sync: SyncInterval, SegmentBytes: 64 << 10})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for i := range 5000 {
		recs := []store.Record{{Time: int64(i), Subject: []byte("a"), Payload: make([]byte, 200)}}
		if _, err := s.Append(recs, false); err != nil {
			t.Fatal(err)
		}
		if i%4 > 0 {
			if ok, err := s.Remove(recs[0].Seq, false); !ok || err != nil {
				t.Fatal(err)
			}
		}
		if err := s.Commit(uint64(i)); err != nil {
			t.Fatal(err)
		}
	}
	size := func() (n int) {
		for _, name := range disk.Files() {
			n += len(disk.Bytes(name))
		}
		return n
	}
	const budget = 100 << 10
	before := size()
	rounds := 0
	seen := map[*segment]bool{}
	for _, g := range s.segs {
		seen[g] = true
	}
	busy, err := s.Consumer("busy") // a consumer that always has uncommitted changes
	if err := errors.Join(err, s.Commit(5000)); err != nil {
		t.Fatal(err)
	}
	busy.Deliver(store.Delivery{ConsumerSeq: 1, StreamSeq: 4, Count: 1}, false)
	for more := true; more; rounds++ {
		more, err = s.Maintain(budget)
		if err != nil {
			t.Fatal(err)
		}
		copied := int64(0)
		for _, g := range s.segs {
			if !seen[g] && g.header.Generation > 0 {
				copied += g.end
			}
			seen[g] = true
		}
		if copied > budget+format.DataStart {
			t.Errorf("round %d copied %d bytes, it may copy %d", rounds, copied, budget)
		}
	}
	if rounds < 3 || size() > before/2 {
		t.Errorf("after %d rounds %d of %d bytes are left, for a quarter of the messages", rounds, size(), before)
	}
}

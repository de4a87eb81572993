package file

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

func keyName(i int) []byte { return fmt.Appendf(nil, "$KV.B.dev.%d.%c", i/2, 'a'+i%2) }

// putKeys stores a value for the keys key(0) to key(n-1).
func putKeys(tb testing.TB, s *Store, n int, key func(i int) int) {
	recs, value := make([]store.Record, 0, 256), make([]byte, 128)
	for i := range n {
		recs = append(recs, store.Record{Time: 1, Subject: keyName(key(i)), Payload: value})
		if len(recs) == cap(recs) || i == n-1 {
			appendAndCommit(tb, s, recs)
			recs = recs[:0]
		}
	}
}

// openBucket opens a store that keeps one message for each of n subjects, which were written out of order.
func openBucket(tb testing.TB, n int, o Options) *Store {
	o.Sync, o.Limits = SyncInterval, store.Limits{MaxMsgsPerSubject: 1}
	s := openBench(tb, o)
	putKeys(tb, s, n, func(i int) int { return i * 7919 % n })
	return s
}

// In a store with gaps, a sequential reader reads many messages with each call, and a filter reads only its own.
func TestReadsInStoreWithGaps(t *testing.T) {
	const keys = 10_000
	disk := &vfs.Faults{FS: vfs.NewMem()}
	s, err := Open(Options{FS: disk, Dir: "s", Sync: SyncInterval, SegmentBytes: 512 << 10, TailBytes: 1024, Limits: store.Limits{MaxMsgsPerSubject: 1}})
	if err != nil {
		t.Fatal(err)
	}
	putKeys(t, s, keys, func(i int) int { return i })
	putKeys(t, s, keys*3/4, func(i int) int { return i * 7919 % keys })
	for more := true; more; {
		more, err = s.Maintain(0)
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		filter             string
		messages, maxCalls int
	}{{"$KV.B.dev.1234.*", 2, 12}, {"$KV.B.>", keys, keys / 50}} {
		s.indexCache.Clear()
		var rec store.Record
		f, before := store.NewFilter(c.filter), disk.Calls()
		pending, n := s.NumPending(f, s.State().FirstSeq), 0
		for seq, err := s.Next(f, 0, &rec); err == nil; seq, err = s.Next(f, seq+1, &rec) {
			n++
		}
		if calls := disk.Calls() - before; n != c.messages || pending != uint64(n) || calls == 0 || calls > c.maxCalls {
			t.Errorf("%s: %d of %d messages with %d file operations, want %d with up to %d", c.filter, n, pending, calls, c.messages, c.maxCalls)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// Finding the last messages as of an earlier sequence reads the indexes about once, not once for each subject.
func TestQueriesAboutManySubjects(t *testing.T) {
	const keys = 10_000
	disk := &vfs.Faults{FS: vfs.NewMem()}
	s, err := Open(Options{FS: disk, Dir: "s", Sync: SyncInterval, SegmentBytes: 256 << 10, CacheBytes: 1})
	if err != nil {
		t.Fatal(err)
	}
	putKeys(t, s, keys, func(i int) int { return i })
	putKeys(t, s, keys, func(i int) int { return i * 7919 % keys })
	for more := true; more; {
		more, err = s.Maintain(0)
		if err != nil {
			t.Fatal(err)
		}
	}
	// The first filter has the indexes scanned, and the second has its subjects looked up.
	var some []string
	for i := range 50 {
		some = append(some, string(keyName(i*199)))
	}
	for stride, filters := range map[int][]string{1: {"$KV.B.>"}, 199: some} {
		want := make([]uint64, keys/stride)
		for i := range want {
			want[i] = uint64(i*stride + 1)
		}
		s.indexCache.Clear()
		before := disk.Calls()
		got, _ := s.LastSeqs(store.NewFilter(filters...), keys, math.MaxInt)
		if calls := disk.Calls() - before; !slices.Equal(got, want) || calls == 0 || calls > keys/50 {
			t.Errorf("%d sequences with %d file operations, want %d with up to %d", len(got), calls, len(want), keys/50)
		}
		if _, ok := s.LastSeqs(store.NewFilter(filters...), keys, len(want)-1); ok {
			t.Errorf("%d sequences are within a limit of %d", len(want), len(want)-1)
		}
	}
	// With three messages on each subject, a count from the middle needs the indexes too. Every other message matches.
	putKeys(t, s, keys, func(i int) int { return i })
	if _, err := s.Remove(keys+1, false); err != nil {
		t.Fatal(err)
	}
	if got, want := s.NumPending(store.NewFilter("$KV.B.dev.*.a"), 1001), uint64(3*keys-1000)/2-1; got != want {
		t.Errorf("%d messages are pending, want %d", got, want)
	}
	// A search passes many segments without a match, and stops in the first that has one.
	for i := range 2000 {
		appendAndCommit(t, s, []store.Record{{Time: 1, Subject: fmt.Appendf(nil, "late.%d", i)}})
	}
	putKeys(t, s, keys/2, func(i int) int { return i })
	for more := true; more; {
		more, err = s.Maintain(0)
		if err != nil {
			t.Fatal(err)
		}
	}
	if seq, err := s.Next(store.NewFilter("late.*"), 1, &store.Record{}); err != nil || seq != 3*keys+1 {
		t.Errorf("the first late message is %d, %v; want %d", seq, err, 3*keys+1)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// A count from the middle of a backlog runs on the stream's goroutine, so it must not read the position of each
// message. [I-3]
func TestCountOfFewSubjectsSkipsPositions(t *testing.T) {
	const n, from, removed = 200_000, 1001, 150_001
	disk := &vfs.Faults{FS: vfs.NewMem()}
	s, err := Open(Options{FS: disk, Dir: "s", Sync: SyncInterval, SegmentBytes: 2 << 20})
	if err != nil {
		t.Fatal(err)
	}
	putKeys(t, s, n, func(i int) int { return i % 4 })
	if _, err := s.Remove(removed, false); err != nil {
		t.Fatal(err)
	}
	for more := true; more; {
		more, err = s.Maintain(0)
		if err != nil {
			t.Fatal(err)
		}
	}
	s.indexCache.Clear()
	before := disk.Calls()
	got, want := s.NumPending(store.NewFilter("$KV.B.dev.*.a"), from), uint64(n-from+1)/2-1
	if calls, maxCalls := disk.Calls()-before, 5*len(s.segs); got != want || calls > maxCalls {
		t.Errorf("%d messages with %d file operations, want %d with up to %d", got, calls, want, maxCalls)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestOverwritesReadNothing(t *testing.T) {
	const keys = 5000
	disk := &vfs.Faults{FS: vfs.NewMem()}
	s, err := Open(Options{FS: disk, Dir: "s", Sync: SyncInterval, TailBytes: 1024, Limits: store.Limits{MaxMsgsPerSubject: 1}})
	if err != nil {
		t.Fatal(err)
	}
	putKeys(t, s, keys, func(i int) int { return i })
	before, reads := s.State(), 0
	disk.SetHook(func(_ int, op vfs.Op, _ string) error {
		if op == vfs.OpRead {
			reads++
		}
		return nil
	})
	putKeys(t, s, keys, func(i int) int { return i * 7919 % keys })
	if reads > 0 {
		t.Errorf("%d reads for %d overwrites", reads, keys)
	}
	if after := s.State(); after.Messages != keys || after.Bytes != before.Bytes || after.FirstSeq != keys+1 {
		t.Errorf("the state is %+v, and was %+v", after, before)
	}
	// A rollup, with which clients purge a key, replaces the value too.
	removals := store.RemovalList{Enabled: true}
	s.SetRemovalList(&removals)
	for _, rollup := range []store.Rollup{store.RollupSubject, store.RollupSubject, store.RollupNone} {
		name := keyName(keys / 2)
		want := store.Removal{Seq: s.SubjectState(string(name)).Last, Subject: name}
		reads = 0
		removals.Clear()
		appendAndCommit(t, s, []store.Record{{Time: 1, Subject: name, Payload: make([]byte, 128), Rollup: rollup}})
		if removals.Len() != 1 {
			t.Fatalf("rollup %d has removed %d messages, want 1", rollup, removals.Len())
		}
		if got := removals.At(0).Removal; reads > 0 || !reflect.DeepEqual(got, want) {
			t.Errorf("rollup %d has removed %v with %d reads, want %v with none", rollup, got, reads, want)
		}
	}
	if after := s.State(); after.Messages != keys || after.Bytes != before.Bytes {
		t.Errorf("after the rollups the state is %+v, and was %+v", after, before)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// BenchmarkLargeBucket measures reads among 5 million subjects, and the cost of opening and holding them.
func BenchmarkLargeBucket(b *testing.B) {
	const keys = 5_000_000
	s := openBucket(b, keys, Options{})
	defer func() { _ = s.Close() }()
	reportHeap := func(b *testing.B) {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		b.ReportMetric(float64(m.HeapAlloc)/keys, "heap-B/subject")
	}
	var rec store.Record
	random := rand.New(rand.NewPCG(1, 1))
	filter := func() string { return fmt.Sprintf("$KV.B.dev.%d.*", random.IntN(keys/2)) }
	b.Run("get", func(b *testing.B) {
		for b.Loop() {
			if err := s.LastFor(filter(), 0, &rec); err != nil {
				b.Fatal(err)
			}
		}
		reportHeap(b)
	})
	b.Run("consume", func(b *testing.B) {
		for b.Loop() {
			f := store.NewFilter(filter(), filter())
			for seq, n := uint64(0), s.NumPending(f, 2); n > 0; n-- {
				var err error
				seq, err = s.Next(f, seq+1, &rec)
				if err != nil {
					b.Fatal(err)
				}
			}
		}
	})
	b.Run("last-seqs", func(b *testing.B) {
		for b.Loop() {
			if seqs, _ := s.LastSeqs(store.NewFilter("$KV.B.>"), 0, math.MaxInt); len(seqs) != keys {
				b.Fatal(len(seqs))
			}
		}
	})
	b.Run("open", func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			closeErr := s.Close()
			b.StartTimer()
			var err error
			s, err = Open(s.opt)
			if errors.Join(closeErr, err) != nil {
				b.Fatal(closeErr, err)
			}
		}
		reportHeap(b)
	})
}

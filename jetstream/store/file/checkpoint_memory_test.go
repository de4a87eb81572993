package file

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

const longSubjectBytes = 1000

func longSubject(i int) string { return fmt.Sprintf("%0*d", longSubjectBytes, i) }

// openWithLongSubjects opens a store, and stores one message on each of n subjects.
func openWithLongSubjects(t *testing.T, o Options, n int) *Store {
	s, err := Open(o)
	testutil.Check(t, err)
	t.Cleanup(func() { _ = s.Close() })
	recs := make([]store.Record, 100)
	for i := 0; i < n; i += len(recs) {
		for k := range recs {
			recs[k] = store.Record{Time: 1, Subject: []byte(longSubject(i + k))}
		}
		appendAndCommit(t, s, recs)
	}
	return s
}

func bytesAllocatedBy(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// Subjects that fill a container leave no room for a copy. Only an encrypted checkpoint needs one.
func TestCheckpointDoesNotCopyAllSubjects(t *testing.T) {
	const n = 16_000
	const nameBytes = n * longSubjectBytes
	for cipher, numCopies := range map[Cipher]int{NoCipher: 0, AESGCM: 1, ChaCha: 1} {
		o := Options{FS: vfs.OS{}, Dir: t.TempDir(), Sync: SyncInterval, Cipher: cipher, Key: []byte("key")}
		s := openWithLongSubjects(t, o, n)
		most := numCopies*nameBytes + nameBytes/2
		if got := bytesAllocatedBy(func() { testutil.Check(t, s.Close()) }); got > most {
			t.Errorf("cipher %d: Close allocates %d bytes, want at most %d", cipher, got, most)
		}
		most += nameBytes * 9 / 4 // the table, whose first page grows in steps
		if got := bytesAllocatedBy(func() { s = openWithLongSubjects(t, o, 0) }); got > most {
			t.Errorf("cipher %d: Open allocates %d bytes, want at most %d", cipher, got, most)
		}
		if r := s.Recovery(); !r.Clean {
			t.Errorf("cipher %d: the recovery is %+v", cipher, r)
		}
		for i := range n {
			if got := s.SubjectState(longSubject(i)); got.Messages != 1 || got.Last != uint64(i+1) {
				t.Fatalf("cipher %d: subject %d has %d messages, up to %d", cipher, i, got.Messages, got.Last)
			}
		}
	}
}

func TestDamageAnywhereInLargeCheckpointIsFound(t *testing.T) {
	const n = 1000
	for _, off := range []int{100, n * longSubjectBytes / 2, n * longSubjectBytes} {
		disk := vfs.NewMem()
		o := Options{FS: disk, Dir: "x"}
		testutil.Check(t, openWithLongSubjects(t, o, n).Close())
		disk.Bytes("x/" + format.CheckpointName)[off] ^= 1
		s := openWithLongSubjects(t, o, 0)
		if !s.Recovery().Rebuilt || s.State().Subjects != n {
			t.Errorf("damage at %d: %d subjects after %+v", off, s.State().Subjects, s.Recovery())
		}
	}
}

func TestStoreReservesMemoryForWholeCheckpoint(t *testing.T) {
	const n = 32_000
	defer memlimit.GuardHeap(memlimit.None)
	// isReserved reports whether more than half of a copy of the subjects counts besides the heap.
	isReserved := func() bool {
		const limit, forData = 8 << 30, 7 << 30
		heap := testutil.LiveHeapBytes()
		memlimit.GuardHeap(limit)
		return forData-memlimit.Headroom()-int64(heap) > n*longSubjectBytes/2
	}
	for name, o := range map[string]Options{"encrypted": {Cipher: AESGCM, Key: []byte("key")}, "memory stream": {MemorySizes: true}} {
		o.FS, o.Dir = vfs.OS{}, t.TempDir()
		o.Sync = SyncInterval
		s := openWithLongSubjects(t, o, n)
		if !isReserved() {
			t.Errorf("%s: no memory is reserved", name)
		}
		testutil.Check(t, s.Close())
		if isReserved() {
			t.Errorf("%s: a closed store still reserves memory", name)
		}
		s = openWithLongSubjects(t, o, 0)
		if !s.Recovery().Clean || !isReserved() {
			t.Errorf("%s: no memory is reserved after %+v", name, s.Recovery())
		}
		testutil.Check(t, s.Close())
	}
}

// The replay of a log needs no more memory for subjects than the store that wrote it.
func TestReplayForgetsSubjectsWithoutMessages(t *testing.T) {
	o := Options{FS: vfs.NewMem(), Dir: "x", SegmentBytes: 256 << 10, Limits: store.Limits{MaxMsgs: 100}}
	s := openWithLongSubjects(t, o, 10_000)
	s.SkipCheckpointOnClose()
	testutil.Check(t, s.Close())
	s = openWithLongSubjects(t, o, 0)
	if got := s.subjects.Len(); got > 2000 || s.State().Subjects != 100 {
		t.Errorf("the table has %d subjects, of which %d have messages", got, s.State().Subjects)
	}
}

package file

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The subjects of a grownStore are used in turn, and every sixteenth matches grownFilter.
const (
	grownSubjects = 40_000
	grownMessages = 4 * grownSubjects
	grownFilter   = "o.3.*"
)

// grownStore is a store with a large subject table and large indexes.
type grownStore struct {
	*Store
	t    *testing.T
	disk *vfs.Faults
}

func openGrownStore(t *testing.T, o Options) *grownStore {
	s := &grownStore{t: t, disk: &vfs.Faults{FS: vfs.NewMem()}}
	o.FS, o.Dir = s.disk, "s"
	o.Sync, o.SegmentBytes = SyncInterval, 768<<10
	var err error
	s.Store, err = Open(o)
	s.must(err)
	t.Cleanup(func() { _ = s.Close() })
	s.put(grownMessages)
	return s
}

func (s *grownStore) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// put stores n messages, a multiple of 160.
func (s *grownStore) put(n int) {
	for range n / 160 {
		recs := make([]store.Record, 160)
		for i := range recs {
			seq := s.nextSeq + uint64(i)
			recs[i] = store.Record{Time: 1, Subject: fmt.Appendf(nil, "o.%d.%d", seq%16, seq%grownSubjects)}
		}
		appendAndCommit(s.t, s.Store, recs)
	}
}

func (s *grownStore) remove(seq uint64) {
	_, err := s.Remove(seq, false)
	s.must(errors.Join(err, s.Commit(1)))
}

// reopen opens the store as after the death of its process.
func (s *grownStore) reopen() {
	s.DisableWrites(errors.New("killed"))
	s.must(s.Close())
	reopened, err := Open(s.opt)
	s.must(err)
	s.Store = reopened
}

// countIndexReads returns how many indexes f reads, and with how many calls.
func (s *grownStore) countIndexReads(f func()) (indexes, calls int) {
	names := map[string]bool{}
	s.indexCache.Clear()
	s.disk.SetHook(func(_ int, op vfs.Op, name string) error {
		if op == vfs.OpRead && strings.HasSuffix(name, format.IndexSuffix) {
			names[name] = true
			calls++
		}
		return nil
	})
	defer s.disk.SetHook(nil)
	f()
	return len(names), calls
}

// A prepared count reads only the index of the one segment that has had its first removal since, and is exact.
func TestPreparedCountReadsOnlyWhatHasChanged(t *testing.T) {
	const from = 1601
	s := openGrownStore(t, Options{})
	s.remove(48_003)
	for filter, share := range map[string]uint64{grownFilter: 16, "o.>": 1} {
		if got, want := s.NumPending(store.NewFilter(filter), from), (grownMessages-from+1)/share-1; got != want {
			t.Errorf("%s: %d messages, want %d", filter, got, want)
		}
	}
	f := store.NewFilter(grownFilter)
	if indexes, _ := s.countIndexReads(func() { s.PrepareCount(f, from) }); indexes < 5 {
		t.Fatalf("the preparation has read %d indexes", indexes)
	}
	for _, seq := range []uint64{3, 1603, 48_019, 48_020, 96_003} { // three of them count
		s.remove(seq)
	}
	s.put(160)
	var got uint64
	indexes, _ := s.countIndexReads(func() { got = s.NumPending(f, from) })
	if want := uint64(grownMessages+160-from+1)/16 - 4; got != want || indexes != 1 {
		t.Errorf("%d messages from %d indexes, want %d from 1", got, indexes, want)
	}
	// A preparation does not falsify a count from another sequence.
	for _, other := range []uint64{20, from + 160, 50_000} {
		s.PrepareCount(f, from)
		if got, want := s.NumPending(f, other), s.NumPending(store.NewFilter(grownFilter), other); got != want {
			t.Errorf("%d messages from %d on, want %d", got, other, want)
		}
	}
}

// A count that waits for the disk does not hold up the writer, and is exact after the changes made meanwhile.
func TestCommitsGoOnWhileCountReadsIndex(t *testing.T) {
	const from = 1601
	s, f := openGrownStore(t, Options{}), store.NewFilter(grownFilter)
	third := format.IndexName(s.segs[2].id)
	victim := s.segs[2].base/16*16 + 16 + 3
	s.indexCache.Clear()
	hasRead := false
	s.disk.SetHook(func(_ int, op vfs.Op, name string) error {
		if op == vfs.OpRead && strings.HasSuffix(name, third) && !hasRead {
			hasRead = true
			s.put(160) // would deadlock if the count held a lock
			s.remove(victim)
		}
		return nil
	})
	got := s.NumPending(f, from)
	if want := uint64(grownMessages+160-from+1)/16 - 1; got != want || !hasRead {
		t.Errorf("%d messages, want %d; has read the index: %t", got, want, hasRead)
	}
}

// A follower must not apply the steps of a long removal on the goroutine of a route.
func TestStoreIsNotQuickDuringLongRemoval(t *testing.T) {
	s := openJobStore(t)
	s.put(1)
	_, err := s.Consumer(store.LimitsRemovalState)
	if err != nil || s.Quick() {
		t.Errorf("the store is quick during a removal: %v", err)
	}
	if err := s.RemoveConsumer(store.LimitsRemovalState); err != nil || !s.Quick() {
		t.Errorf("the store is not quick after a removal: %v", err)
	}
}

// A step of a purge ends after a few indexes even if it has removed little, and reads many pages with each call.
func TestPurgeStepsAreBounded(t *testing.T) {
	for name, o := range map[string]Options{"plain": {}, "encrypted": {Cipher: AESGCM, Key: []byte("key")}} {
		t.Run(name, func(t *testing.T) {
			const end = grownMessages - 160
			s, f := openGrownStore(t, o), store.NewFilter(grownFilter)
			next, err := s.RemoveMatching(f, 0, end, store.Totals{Messages: 10, Bytes: 1 << 30}, time.Time{})
			if left := s.State().Messages; err != nil || left != grownMessages-10 {
				t.Fatalf("a step of 10 has left %d messages: %v", left, err)
			}
			for x := s.segs[0].idx; next < end; s.must(errors.Join(err, s.Commit(1))) {
				indexes, calls := s.countIndexReads(func() {
					next, err = s.RemoveMatching(f, next, end, store.Totals{Messages: grownMessages, Bytes: 1 << 30}, time.Time{})
				})
				if indexes > stepRows/x.Rows+2 || calls > indexes*x.NumPages()/5 {
					t.Errorf("a step has read %d indexes of %d pages with %d calls", indexes, x.NumPages(), calls)
				}
			}
			s.reopen()
			left, matching := s.State().Messages, s.NumPending(store.NewFilter(grownFilter), 0)
			if left != grownMessages-end/16 || matching != 10 {
				t.Errorf("%d messages are left, of which %d match", left, matching)
			}
		})
	}
}

// A checkpoint has the state of its position, although the stream changes before the subjects are encoded.
func TestCheckpointEncodesSubjectsBesideWriter(t *testing.T) {
	s := openGrownStore(t, Options{})
	j, err := s.sealForCheckpoint(func() (bool, error) { return true, nil }, func() {})
	s.must(err)
	s.put(1600)
	_, calls := s.countIndexReads(func() { s.must(s.SetLimits(store.Limits{MaxMsgs: grownMessages - 15_000})) })
	if calls > 10 {
		t.Errorf("the limit has read the index with %d calls", calls)
	}
	s.must(s.Commit(1))
	j.run()
	s.must(s.recordCheckpoint(j))
	want := map[string]store.SubjectState{}
	for i := 0; i < grownSubjects; i += 97 {
		name := fmt.Sprintf("o.%d.%d", i%16, i)
		want[name] = s.SubjectState(name)
	}
	s.reopen()
	if n := s.State().Subjects; s.checkpoint != j.at || n != grownSubjects {
		t.Fatalf("recovery has begun at %v, want %v, and found %d subjects", s.checkpoint, j.at, n)
	}
	for name, st := range want {
		if got := s.SubjectState(name); got != st {
			t.Fatalf("got %+v, want %+v", got, st)
		}
	}
}

package file

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// jobStore is a store with small segments and goroutines for its jobs.
type jobStore struct {
	*Store
	t          *testing.T
	disk       *vfs.Mem
	faults     *vfs.Faults
	goroutines sync.WaitGroup
	payloads   []string // of the acknowledged messages
}

func openJobStore(t *testing.T) *jobStore { return openJobStoreWithRollWait(t, 0) }

func openJobStoreWithRollWait(t *testing.T, wait time.Duration) *jobStore {
	s := &jobStore{t: t, disk: vfs.NewMem()}
	s.faults = &vfs.Faults{FS: s.disk}
	var err error
	s.Store, err = Open(Options{
		FS: s.faults, Dir: "x", Sync: SyncInterval, SegmentBytes: 32 << 10, CheckpointBytes: 64 << 10,
		Go: func(_ string, fn func()) { s.goroutines.Go(fn) }, MaxRollWait: wait,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = s.Close() // some tests make the store fail
		s.goroutines.Wait()
	})
	return s
}

func (s *jobStore) tryPut() error {
	payload := fmt.Sprintf("%299d.", len(s.payloads)) // without the dot, "4" and a byte of its checksum could read as "49"
	if _, err := s.Append([]store.Record{{Time: 1, Subject: []byte("a"), Payload: []byte(payload)}}, false); err != nil {
		return err
	}
	if err := s.Commit(1); err != nil {
		return err
	}
	s.payloads = append(s.payloads, payload)
	return nil
}

// put commits n messages. About 80 fill a segment.
func (s *jobStore) put(n int) {
	s.t.Helper()
	for range n {
		if err := s.tryPut(); err != nil {
			s.t.Fatal(err)
		}
	}
}

// block makes the next matching call wait. The function that it returns waits for that call, runs meanwhile, and then
// lets the call go on. A test hangs if meanwhile waits for the call.
func (s *jobStore) block(op vfs.Op, suffix string) (during func(meanwhile func())) {
	reached, released := make(chan struct{}), make(chan struct{})
	var isTaken atomic.Bool
	s.faults.SetHook(func(_ int, o vfs.Op, name string) error {
		if o == op && strings.Contains(path.Base(name), suffix) && !isTaken.Swap(true) {
			close(reached)
			<-released
		}
		return nil
	})
	return func(meanwhile func()) {
		<-reached
		defer close(released)
		meanwhile()
	}
}

// checkAfterPowerLoss syncs, and checks that the messages from the sequence first on survive a power loss.
func (s *jobStore) checkAfterPowerLoss(first int) {
	s.t.Helper()
	s.goroutines.Wait()
	if err := s.Sync(); err != nil {
		s.t.Fatal(err)
	}
	after, err := Open(Options{FS: s.disk.Crash(rand.New(rand.NewPCG(1, 2))), Dir: "x"})
	if err != nil {
		s.t.Fatal(err)
	}
	defer after.Close()
	if d := after.Recovery().Damage; len(d) > 0 {
		s.t.Errorf("damage: %v", d)
	}
	var r store.Record
	for seq := first; seq <= len(s.payloads); seq++ {
		if err := after.Load(uint64(seq), &r); err != nil || string(r.Payload) != s.payloads[seq-1] {
			s.t.Fatalf("message %d is %.20q, %v", seq, strings.TrimSpace(string(r.Payload)), err)
		}
	}
}

func TestCommitsGoOnWhileSegmentIsSyncedAhead(t *testing.T) {
	s := openJobStore(t)
	s.put(1)
	during := s.block(vfs.OpSync, format.SegmentSuffix)
	for s.activeSync == nil {
		s.put(1)
	}
	during(func() { s.put(10) })
	if len(s.segs) != 1 {
		t.Errorf("there are %d segments", len(s.segs))
	}
	s.checkAfterPowerLoss(1)
}

// If the disk keeps up, the seal finds little to sync.
func TestSegmentIsMostlySyncedWhenFull(t *testing.T) {
	s := openJobStore(t)
	for !s.IsSegmentFull() {
		s.put(1)
		s.goroutines.Wait()
	}
	if err := s.awaitActiveSync(); err != nil {
		t.Fatal(err)
	}
	if n := s.writtenEnd - s.syncedEnd; n > s.opt.SegmentBytes/16 {
		t.Errorf("%d bytes are not synced", n)
	}
}

func TestCommitsGoOnWhileIndexIsWritten(t *testing.T) {
	s := openJobStore(t)
	during := s.block(vfs.OpCreate, format.IndexSuffix)
	s.put(100)
	during(func() {
		s.put(200)
		checkPayloads(t, s.Store, s.payloads)
	})
	s.awaitIndexes()
	for _, g := range s.segs[:len(s.segs)-1] {
		if g.idx == nil || g.positions != nil {
			t.Errorf("segment %d does not use an index", g.id)
		}
	}
	checkPayloads(t, s.Store, s.payloads)
}

func TestCommitsGoOnDuringSyncAndMaintenance(t *testing.T) {
	maintain := func(s *jobStore) error {
		_, err := s.Maintain(0)
		return err
	}
	removeOldest := func(s *jobStore) error {
		_, err := s.Purge(store.Purge{Seq: 170})
		return errors.Join(err, s.Commit(1))
	}
	removeAllButOldest := func(s *jobStore) error {
		for seq := uint64(2); seq < 170; seq++ {
			if _, err := s.Remove(seq, false); err != nil {
				return err
			}
		}
		return s.Commit(1)
	}
	for name, c := range map[string]struct {
		prepare, run func(*jobStore) error
		op           vfs.Op
		suffix       string
	}{
		"Sync":                      {nil, (*jobStore).Sync, vfs.OpSync, format.SegmentSuffix},
		"sync before a checkpoint":  {nil, maintain, vfs.OpSync, format.SegmentSuffix},
		"checkpoint":                {nil, maintain, vfs.OpSync, format.CheckpointName},
		"checkpoint's directory":    {nil, maintain, vfs.OpSyncDir, "x"},
		"removal of a segment":      {removeOldest, maintain, vfs.OpRemove, format.SegmentName(1)},
		"removal after compaction":  {removeAllButOldest, maintain, vfs.OpRemove, format.SegmentName(2)},
		"index of a merged segment": {removeAllButOldest, maintain, vfs.OpCreate, format.IndexName(1)},
	} {
		t.Run(name, func(t *testing.T) {
			s := openJobStore(t)
			s.put(190)
			if c.prepare != nil {
				if err := c.prepare(s); err != nil {
					t.Fatal(err)
				}
			}
			s.goroutines.Wait()
			during := s.block(c.op, c.suffix)
			s.goroutines.Go(func() {
				if err := c.run(s); err != nil {
					t.Error(err)
				}
			})
			during(func() { s.put(10) })
			s.checkAfterPowerLoss(170)
		})
	}
}

// The kernel reports a failed write to one sync only, so the result of a sync ahead must not be lost. [J-70]
func TestSyncAheadFails(t *testing.T) {
	for _, cause := range []error{vfs.ErrIO, vfs.ErrNoSpace} {
		s := openJobStore(t)
		s.put(1)
		var hasFailed atomic.Bool
		s.faults.SetHook(func(_ int, op vfs.Op, _ string) error {
			if op != vfs.OpSync || hasFailed.Swap(true) {
				return nil
			}
			s.disk.Forget(s.path(format.SegmentName(1)))
			return cause
		})
		for s.activeSync == nil {
			if _, err := s.Append(nil, false); err != nil {
				t.Fatal(err)
			}
			if s.activeSync == nil {
				s.put(1)
			}
		}
		s.goroutines.Wait()
		if errors.Is(cause, vfs.ErrNoSpace) {
			s.put(100)
			s.checkAfterPowerLoss(1)
		} else if err := s.tryPut(); !errors.Is(err, store.ErrFailed) {
			t.Errorf("the commit after a failed sync returns %v", err)
		}
	}
}

// A rollback while a checkpoint is being written reloads the files, and must find them complete.
func TestRollbackDuringCheckpoint(t *testing.T) {
	s := openJobStore(t)
	s.put(190)
	if _, err := s.Purge(store.Purge{Seq: 170}); err != nil || s.Commit(1) != nil {
		t.Fatal("the messages are not removed", err)
	}
	during := s.block(vfs.OpRename, format.CheckpointName)
	s.goroutines.Go(func() {
		if _, err := s.Maintain(0); err != nil {
			t.Error(err)
		}
	})
	during(func() {
		if _, err := s.Remove(180, false); err != nil {
			t.Fatal(err)
		}
		s.goroutines.Go(func() {
			if err := s.Rollback(); err != nil {
				t.Error(err)
			}
		})
	})
	s.checkAfterPowerLoss(170)
}

// Whenever the jobs run, and whenever the power fails, the log has no gap before its last segment, all that Sync has
// covered survives, and no sequence is used twice. [J-62] [J-67]
func TestCrashBetweenJobs(t *testing.T) {
	from, to := testutil.SeedRange(120)
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed)
		if err := crashBetweenJobs(t, seed); err != nil {
			t.Fatalf("seed %d: %v (MIDGE_SEED=%d runs it alone)", seed, err, seed)
		}
	}
}

func crashBetweenJobs(t *testing.T, seed uint64) error {
	rng := rand.New(rand.NewPCG(seed, 19))
	s := &jobStore{t: t, disk: vfs.NewMem()}
	var wreck *vfs.Mem
	var numSynced, numSurviving, numAcked int
	off := 20 + rng.IntN(300)
	o := crashOptions(seed, &vfs.Faults{FS: s.disk, Hook: func(n int, _ vfs.Op, _ string) error {
		if n == off {
			wreck = s.disk.Crash(rng)
			numSurviving = numSynced
			numAcked = len(s.payloads)
		}
		return nil
	}})
	var jobs []func()
	o.Sync = SyncInterval
	o.EndAtGap = true
	o.MaxRollWait = time.Duration(seed % 2) // a job that has not run yet is too late
	o.Go = func(_ string, fn func()) {
		if rng.IntN(3) < int(o.MaxRollWait)*2 {
			fn()
		}
		jobs = append(jobs, fn)
	}
	var err error
	s.Store, err = Open(o)
	for err == nil && wreck == nil {
		switch n := rng.IntN(40); {
		case n == 0:
			err = s.Sync()
			numSynced = len(s.payloads)
		case n == 1:
			_, err = s.Maintain(0)
		case n < 12 && len(jobs) > 0:
			jobs[rng.IntN(len(jobs))]()
		default:
			err = s.tryPut()
		}
	}
	if err != nil {
		return err
	}
	o.FS, o.Go = wreck, nil
	after, err := Open(o)
	if err != nil {
		return err
	}
	st := after.State()
	if d := after.Recovery().Damage; len(d) > 0 || st.Messages < uint64(numSurviving) || st.LastSeq < uint64(numAcked) {
		return fmt.Errorf("%d were synced and %d acknowledged, but the state is %+v with the damage %v", numSurviving, numAcked, st, d)
	}
	checkPayloads(t, after, s.payloads[:st.Messages])
	return errors.Join(after.Close(), s.Close())
}

// panicIn runs f, and makes the first matching call panic. It recovers from that, as the goroutine of a stream does.
func (s *jobStore) panicIn(op vfs.Op, suffix string, f func()) {
	s.t.Helper()
	s.faults.SetHook(func(_ int, o vfs.Op, name string) error {
		if o == op && strings.Contains(path.Base(name), suffix) {
			panic("planted")
		}
		return nil
	})
	defer func() {
		s.faults.SetHook(func(int, vfs.Op, string) error { return nil })
		if got := recover(); got != "planted" {
			s.t.Fatalf("recovered %v, want the planted panic", got)
		}
	}()
	f()
}

func TestSyncThatHasPanickedIsNotTakenForDone(t *testing.T) {
	s := openJobStore(t)
	s.put(1)
	synced := s.syncedEnd
	if !s.prepareActiveSync() {
		t.Fatal("there is nothing to sync")
	}
	s.panicIn(vfs.OpSync, format.SegmentSuffix, s.activeSync.run)
	if err := s.Sync(); !errors.Is(err, store.ErrFailed) || s.syncedEnd != synced {
		t.Errorf("Sync returns %v, and %d more bytes count as synced", err, s.syncedEnd-synced)
	}
}

// Both the maintenance that has made a checkpoint's job and the writer may wait for it.
func TestCheckpointThatHasPanickedIsNotTakenForDone(t *testing.T) {
	for name, wait := range map[string]func(*jobStore, *checkpointJob) error{
		"maintenance": func(s *jobStore, j *checkpointJob) error { return s.recordCheckpoint(j) },
		"reload":      func(s *jobStore, _ *checkpointJob) error { return s.awaitJobs() },
		"erasure": func(s *jobStore, _ *checkpointJob) error {
			_, err := s.Remove(1, true)
			return errors.Join(err, s.Commit(1), s.Sync())
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := openJobStore(t)
			s.put(10)
			before := s.checkpoint
			j, err := s.sealForCheckpoint(func() (bool, error) { return true, nil }, func() {})
			if err != nil {
				t.Fatal(err)
			}
			s.goroutines.Wait()
			s.panicIn(vfs.OpSync, format.CheckpointName, j.run)
			if err := wait(s, j); !errors.Is(err, errJobPanicked) || s.checkpoint != before {
				t.Errorf("got %v, and the checkpoint has moved from %v to %v", err, before, s.checkpoint)
			}
			if err := s.tryPut(); !errors.Is(err, store.ErrFailed) {
				t.Errorf("the next message gets %v, want %v", err, store.ErrFailed)
			}
		})
	}
}

package file

import (
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// stall makes all calls of the given kind on the store's log wait until resume is called, and then return err.
func (s *jobStore) stall(op vfs.Op, err error) (resume func()) {
	released := make(chan struct{})
	s.faults.SetHook(func(_ int, o vfs.Op, _ string) error {
		if o != op {
			return nil
		}
		<-released
		return err
	})
	return func() {
		s.faults.SetHook(nil)
		close(released)
		s.goroutines.Wait()
	}
}

// putTimed commits n messages, and returns the longest time that one has taken.
func (s *jobStore) putTimed(n int) (longest time.Duration) {
	for range n {
		began := time.Now()
		s.put(1)
		longest = max(longest, time.Since(began))
	}
	return longest
}

func (s *jobStore) expectNoTempFile() {
	names, _ := s.disk.List("x")
	if list := strings.Join(names, " "); strings.Contains(list, format.TempSuffix) {
		s.t.Errorf("the directory has %s", list)
	}
}

// [J-63]
func TestCommitsGoOnWhileDiskStallsAtEndOfSegment(t *testing.T) {
	for op, wantSegments := range map[vfs.Op]int{vfs.OpSync: 1, vfs.OpCreate: 1, vfs.OpSyncDir: 2} {
		synctest.Test(t, func(t *testing.T) {
			s := openJobStoreWithRollWait(t, DefaultMaxRollWait)
			s.put(1)
			resume := s.stall(op, nil)
			if longest := s.putTimed(150); longest != DefaultMaxRollWait || len(s.segs) != wantSegments {
				t.Errorf("%s: a commit has taken %v, and there are %d segments", op, longest, len(s.segs))
			}
			resume()
			if longest := s.putTimed(200); longest != 0 || s.active.end > s.opt.SegmentBytes+400 {
				t.Errorf("%s: after the stall a commit has taken %v, and the segment has %d bytes", op, longest, s.active.end)
			}
			s.checkAfterPowerLoss(1)
			s.expectNoTempFile()
		})
	}
}

func TestCloseRemovesFileOfPostponedSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openJobStoreWithRollWait(t, DefaultMaxRollWait)
		s.put(1)
		resume := s.stall(vfs.OpSync, nil)
		s.put(100)
		resume()
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		s.expectNoTempFile()
	})
}

// A stream with limits writes many checkpoints, each of which ends a segment.
func TestCommitsGoOnWhileDiskStallsAtCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openJobStoreWithRollWait(t, DefaultMaxRollWait)
		s.put(210)
		s.goroutines.Wait() // for the indexes
		resume := s.stall(vfs.OpCreate, nil)
		if more, err := s.Maintain(0); !more || err != nil || s.checkpoint.segment != 0 {
			t.Errorf("Maintain returns %t, %v on a stalled disk; the checkpoint is at %v", more, err, s.checkpoint)
		}
		resume()
		if _, err := s.Maintain(0); err != nil || s.checkpoint.segment == 0 {
			t.Errorf("no checkpoint after the stall: %v", err)
		}
		resume = s.stall(vfs.OpSync, nil)
		if longest := s.putTimed(10); longest != 0 {
			t.Errorf("a commit after the checkpoint has taken %v", longest)
		}
		resume()
		s.checkAfterPowerLoss(1)
		s.expectNoTempFile()
	})
}

// Recovery skips no sequence if the checkpoint covers the whole log, so the next segment must be durable first. [J-67]
func TestCheckpointWaitsForNameOfNextSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openJobStoreWithRollWait(t, DefaultMaxRollWait)
		s.put(210)
		released := make(chan struct{})
		defer close(released)
		var numDirSyncs atomic.Int32
		s.faults.SetHook(func(_ int, op vfs.Op, name string) error {
			if op == vfs.OpSyncDir && numDirSyncs.Add(1) == 1 {
				<-released
			}
			if op == vfs.OpCreate && strings.Contains(name, format.CheckpointName) && numDirSyncs.Load() < 2 {
				t.Error("the checkpoint is written before the directory is synced")
			}
			return nil
		})
		if _, err := s.Maintain(0); err != nil || s.checkpoint.segment == 0 {
			t.Errorf("no checkpoint: %v", err)
		}
	})
}

// The segment that a checkpoint starts must not make another checkpoint due for ever.
func TestMaintenanceOfIdleStoreEnds(t *testing.T) {
	s := openJobStoreWithRollWait(t, time.Hour)
	s.put(210)
	if _, err := s.Purge(store.Purge{Keep: 5}); errors.Join(err, s.Commit(1)) != nil {
		t.Fatal("the purge has failed")
	}
	for range 20 {
		if more, err := s.Maintain(0); err != nil {
			t.Fatal(err)
		} else if !more && len(s.obsoleteSegs) == 0 {
			s.checkAfterPowerLoss(206)
			return
		}
	}
	t.Error("there is still work after 20 calls")
}

// A disk that is always slow gets larger segments and further syncs only once.
func TestSlowDiskIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openJobStoreWithRollWait(t, DefaultMaxRollWait)
		var isSlow atomic.Bool
		isSlow.Store(true)
		s.faults.SetHook(func(_ int, op vfs.Op, name string) error {
			if op == vfs.OpCreate && strings.Contains(name, format.SegmentSuffix) && isSlow.Load() {
				<-time.After(DefaultMaxRollWait + time.Millisecond)
			}
			return nil
		})
		// The store waits for a job through a mutex, which synctest does not count as blocked, so none may be left.
		for len(s.segs) < 4 {
			s.put(1)
			s.goroutines.Wait()
		}
		for i, want := range []int64{2 * s.opt.SegmentBytes, s.opt.SegmentBytes, s.opt.SegmentBytes} {
			if end := s.segs[i].end; end < want || end > want+400 {
				t.Errorf("segment %d has %d bytes, want %d and one batch", i+1, end, want)
			}
		}
		isSlow.Store(false)
		s.put(100)
		if !s.mayPostponeRoll() {
			t.Error("the disk still counts as slow")
		}
	})
}

// A stream whose segments all end at checkpoints stops waiting out stalls once its disk has recovered.
func TestSegmentAfterCheckpointNoticesThatDiskIsFastAgain(t *testing.T) {
	for name, syncTime := range map[string]time.Duration{"fast": 0, "slow": DefaultMaxRollWait + time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			s := openJobStoreWithRollWait(t, DefaultMaxRollWait)
			s.put(210)
			s.goroutines.Wait() // for the indexes
			s.roll.isDiskSlow = true
			s.faults.SetHook(func(_ int, op vfs.Op, _ string) error {
				if op == vfs.OpSync {
					<-time.After(syncTime)
				}
				return nil
			})
			if _, err := s.Maintain(0); err != nil || s.checkpoint.segment == 0 {
				t.Fatalf("%s: no checkpoint: %v", name, err)
			}
			s.put(1)
			if s.mayPostponeRoll() != (name == "fast") {
				t.Errorf("%s: the disk counts as slow: %t", name, s.roll.isDiskSlow)
			}
		})
	}
}

// A power loss may drop a segment whose name is not synced yet. Its sequences are not used again. [J-67]
func TestPowerLossDropsSegmentWithUnsyncedName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openJobStoreWithRollWait(t, DefaultMaxRollWait)
		s.put(1)
		defer s.stall(vfs.OpSyncDir, nil)()
		s.put(200)
		numDropped := 0
		for seed := range uint64(30) {
			after, err := Open(Options{FS: s.disk.Crash(rand.New(rand.NewPCG(seed, 1))), Dir: "x", EndAtGap: true})
			if err != nil {
				t.Fatal(err)
			}
			r := after.Recovery()
			if len(after.segs) == 1 {
				numDropped++
				if want := uint64(s.maxSegmentEnd())/format.MinMessageSize + maxBatchMessages; r.Skipped < want || len(r.Damage) > 0 {
					t.Errorf("seed %d: %+v, want %d skipped sequences and no damage", seed, r, want)
				}
			}
			_ = after.Close()
		}
		if numDropped == 0 {
			t.Error("no power loss has dropped the segment")
		}
	})
}

// A segment that cannot be read may have grown during a stall. [J-67]
func TestSkipCoversGrownSegmentWithoutHeader(t *testing.T) {
	s := openJobStoreWithRollWait(t, time.Hour)
	s.put(100)
	s.DisableWrites(errors.New("killed"))
	_ = s.Close()
	f, err := s.disk.Open(s.path(format.SegmentName(2)))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(make([]byte, format.DataStart), 0); err != nil {
		t.Fatal(err)
	}
	after, err := Open(Options{FS: s.disk, Dir: "x", SegmentBytes: s.opt.SegmentBytes})
	if err != nil {
		t.Fatal(err)
	}
	defer after.Close()
	if got, want := after.Recovery().Skipped, uint64(s.maxSegmentEnd())/format.MinMessageSize; got < want {
		t.Errorf("%d sequences are skipped, want at least %d", got, want)
	}
}

// Sync covers the name of the last segment, whatever has happened to the job that was to sync it. [J-62]
func TestSyncCoversNameOfLastSegment(t *testing.T) {
	for name, jobErr := range map[string]error{"late": nil, "full disk": vfs.ErrNoSpace, "killed": vfs.ErrNoSpace, "failing disk": vfs.ErrIO} {
		synctest.Test(t, func(t *testing.T) {
			s := openJobStoreWithRollWait(t, DefaultMaxRollWait)
			s.put(1)
			resume := s.stall(vfs.OpSyncDir, jobErr)
			s.put(100)
			resume()
			if name == "killed" {
				s.DisableWrites(errors.New(name))
				_ = s.Close()
				reopened, err := Open(s.opt)
				if err != nil {
					t.Fatal(err)
				}
				s.Store = reopened
			}
			err := s.Sync()
			if name == "failing disk" {
				if !errors.Is(err, store.ErrFailed) {
					t.Errorf("Sync returns %v on a failing disk", err)
				}
				return
			}
			for seed := range uint64(20) {
				after, openErr := Open(Options{FS: s.disk.Crash(rand.New(rand.NewPCG(seed, 1))), Dir: "x"})
				if err := errors.Join(err, openErr); err != nil {
					t.Fatal(name, err)
				}
				if n := after.State().Messages; n != 101 {
					t.Errorf("%s, seed %d: %d messages of 101 are left", name, seed, n)
				}
				_ = after.Close()
			}
		})
	}
}

package file

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/redo"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

var (
	loggedTexts   = []string{"first", "second", "third", "fourth"} // all but the first go through the log
	loggedSegment = "streams/x/" + format.SegmentName(1)
)

func losePower(disk *vfs.Mem) *vfs.Mem { return disk.Crash(rand.New(rand.NewPCG(1, 1))) }

// crashWithLoggedTexts returns a disk on which only the log has the latest messages of store x. Store quiet has not
// used the log.
func crashWithLoggedTexts(t *testing.T) *vfs.Mem {
	disk := vfs.NewMem()
	b := newRedoBench(t, disk)
	b.open("quiet", "first")
	b.open("x", loggedTexts...)
	disk.Forget(loggedSegment)
	return losePower(disk)
}

func damageText(t *testing.T, disk *vfs.Mem, name, text string) {
	t.Helper()
	f, err := disk.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("?"), int64(bytes.LastIndex(disk.Bytes(name), []byte(text)))); err != nil || f.Sync() != nil {
		t.Fatal(err)
	}
}

// Wherever a segment is cut off, its logged messages are restored or the log is kept, and no sequence is reused. [J-67]
func TestRedoLogWithATruncatedOrMissingSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		crashed := crashWithLoggedTexts(t)
		for size := int64(-1); size < format.DataStart+500; size += 7 {
			disk := crashed.Clone()
			if size >= 0 {
				disk.Cut(loggedSegment, size)
			} else if err := disk.Remove(loggedSegment); err != nil {
				t.Fatal(err)
			}
			newRedoBench(t, disk)
			s := newRedoBench(t, losePower(disk)).open("x")
			hasHeader := size >= format.HeaderBytes
			if kept := slices.Contains(disk.Files(), keptRedoPath); kept == hasHeader || s.nextSeq <= 4 {
				t.Errorf("size %d: log kept %v, next sequence %d", size, kept, s.nextSeq)
			}
			for seq := uint64(2); seq <= 4 && hasHeader; seq++ {
				var rec store.Record
				if err := s.Load(seq, &rec); err != nil || string(rec.Payload) != loggedTexts[seq-1] {
					t.Errorf("size %d: message %d is %q, %v", size, seq, rec.Payload, err)
				}
			}
		}
	})
}

func TestRedoLogRestoresADamagedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		newRedoBench(t, disk).open("x", loggedTexts...)
		disk = disk.Kill()
		damageText(t, disk, loggedSegment, "third")
		if got := storedTexts(newRedoBench(t, disk).open("x")); !slices.Equal(got, loggedTexts) {
			t.Errorf("stored: %q", got)
		}
	})
}

// The sequence in an unreadable record stays unused, wherever the power fails again, and although the disk is then
// full. [J-67]
func TestSkipAfterADamagedRedoLogIsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		crashed := crashWithLoggedTexts(t)
		damageText(t, crashed, redoPath, "fourth")
		for nth := 1; nth < 100; nth++ {
			fs, cut := cutPowerAtCall(crashed.Clone(), nth, rand.New(rand.NewPCG(uint64(nth), 1)))
			interrupted, _ := recoverBusyRedoLog(fs)
			disk := cut()
			_ = interrupted.Close() // may fail without power
			newRedoBench(t, disk).open("x")
			b := newRedoBench(t, losePower(disk))
			s := b.open("x")
			s.stageErr = store.ErrFull // makes the commit reload the state
			if err := s.Commit(9); !errors.Is(err, store.ErrFull) || s.nextSeq <= 4 {
				t.Errorf("power lost at call %d: next sequence %d, %v", nth, s.nextSeq, err)
			}
			if n := b.open("quiet").Recovery().Skipped; n > 0 {
				t.Errorf("a store that never used the log skips %d sequences", n)
			}
		}
	})
}

// Versions without a redo log refuse a store if any segment header yields ErrVersion.
func TestGuardExistsOnlyWhileTheRedoLogMayBeNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const guard = "streams/x/" + format.GuardName
		disk := crashWithLoggedTexts(t)
		if _, _, err := format.DecodeHeader(disk.Bytes(guard)); !errors.Is(err, format.ErrVersion) {
			t.Errorf("the guard after a power loss: %v", err)
		}
		b := newRedoBench(t, disk)
		for _, texts := range [][]string{nil, loggedTexts} {
			b.check(b.open("x", texts...).Close())
			if slices.Contains(disk.Files(), guard) {
				t.Errorf("the guard is left after %d commits and Close", len(texts))
			}
		}
	})
}

func TestAppendThroughRedoLogAllocs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // time stands still, so the log is not retired
		t.Chdir(t.TempDir())
		b := &redoBench{T: t}
		var err error
		b.log, err = recoverBusyRedoLog(vfs.OS{})
		b.check(err)
		s, err := Open(Options{FS: vfs.OS{}, Dir: "streams/x", Redo: b.log})
		b.check(err)
		defer func() { b.check(errors.Join(s.Close(), b.log.Close())) }()
		startRedoLog(vfs.OS{}, b.log)
		recs, shared := benchBatch(4, 4, 16), 0
		// AllocsPerRun rounds down, which hides the occasional growth of buffers. With two commits per run, it does not
		// hide an allocation that most commits make.
		n := testing.AllocsPerRun(200, func() {
			for range 2 {
				appendAndCommit(t, s, recs)
				if s.IsSharingSyncs() {
					shared++
				}
			}
		})
		if n != 0 || shared < 350 {
			t.Errorf("%v allocations per run, want 0; %d of 400 commits used %s", n, shared, redo.FileName)
		}
	})
}

// After a stall of the disk, the next commits of many stores overlap once. They must not all pay for a guard then.
func TestGuardWaitsForASecondOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		b := &redoBench{T: t, fs: &vfs.Faults{FS: disk}, log: redo.New(disk, "streams", "streams", func(error) {})}
		_, err := b.log.Recover(fakeStreams{disk})
		b.check(err)
		others, err := b.log.NewWriter("streams/others", nil)
		b.check(err)
		s := b.open("x", "first")
		for i, step := range []struct {
			numOthers  int
			wantsGuard bool
		}{{10, false}, {0, false}, {10, false}, {10, true}} {
			for range step.numOthers {
				others.BeginCommit()
			}
			b.check(commitText(s, "more"))
			for range step.numOthers {
				others.EndCommit()
			}
			if has := slices.Contains(disk.Files(), "streams/x/"+format.GuardName); has != step.wantsGuard {
				t.Errorf("after commit %d, the store has a guard: %v", i, has)
			}
		}
		b.check(s.Close())
		b.check(b.log.Close())
	})
}

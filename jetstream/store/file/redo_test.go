package file

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/store/redo"
	"github.com/midge-nats/midge/internal/store/storetest"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

const redoPath = "streams/" + redo.FileName

const keptRedoPath = "streams/lost-" + redo.FileName

// fakeStreams takes every directory in "streams" for the store of an existing stream.
type fakeStreams struct{ fs vfs.FS }

func (f fakeStreams) List() ([]string, error) { return f.fs.List("streams") }

func (f fakeStreams) StreamCreated(dir string) (time.Time, bool) {
	_, err := f.fs.List("streams/" + dir)
	return time.Time{}, err == nil
}

// recoverBusyRedoLog recovers the redo log of the directory "streams". To the log, other stores always seem to be
// committing, so that it takes every batch that it can.
func recoverBusyRedoLog(fs vfs.FS) (*redo.Log, error) {
	l := redo.New(fs, "streams", "streams", func(error) {})
	if _, err := l.Recover(fakeStreams{fs}); err != nil {
		return l, err
	}
	others, err := l.NewWriter("streams/others", nil)
	for i := 0; i < 10 && err == nil; i++ {
		others.BeginCommit()
	}
	return l, err
}

// cutPowerAtCall returns a file system that loses power at its nth call. The function returns what is left of the disk,
// and cuts the power first if necessary.
func cutPowerAtCall(disk *vfs.Mem, nth int, rng *rand.Rand) (vfs.FS, func() *vfs.Mem) {
	var mu sync.Mutex
	var wreck *vfs.Mem
	cut := func() *vfs.Mem {
		mu.Lock()
		defer mu.Unlock()
		if wreck == nil {
			wreck = disk.Crash(rng)
		}
		return wreck
	}
	return &vfs.Faults{FS: disk, Hook: func(n int, _ vfs.Op, _ string) error {
		if n < nth {
			return nil
		}
		cut()
		return errPowerLoss
	}}, cut
}

// With a redo log, a store recovers from a power loss as in TestCrashAnywhere, also if the power fails again during the
// replay.
func TestCrashAnywhereWithRedoLog(t *testing.T) {
	from, to := testutil.SeedRange(60)
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed)
		synctest.Test(t, func(t *testing.T) {
			if err := crashWithRedoLog(seed); err != nil {
				t.Fatalf("seed %d: %v (MIDGE_SEED=%d runs it alone)", seed, err, seed)
			}
		})
	}
}

// startRedoLog commits to a scratch store until the log has its file. From then on, the log works only while a store
// waits for it.
func startRedoLog(fs vfs.FS, l *redo.Log) {
	if s, err := Open(Options{FS: fs, Dir: "streams/scratch", Redo: l}); err == nil {
		_, _ = commitText(s, "first"), commitText(s, "second") // the power may be off already
		synctest.Wait()
		_ = s.Close()
	}
}

func commitText(s *Store, text string) error {
	if _, err := s.Append([]store.Record{{Subject: []byte("s"), Payload: []byte(text), Time: 1}}, false); err != nil {
		return err
	}
	return s.Commit(s.State().Applied + 1)
}

func crashWithRedoLog(seed uint64) error {
	rng, disk := rand.New(rand.NewPCG(seed, 12)), vfs.NewMem()
	runner := storetest.NewRunner(seed, nil, storetest.NewModel(1, store.FileMsgBytes))
	runner.ReadsMayFail = true
	for life := range 3 {
		fs, cut := cutPowerAtCall(disk, 50+rng.IntN(250), rng)
		o := crashOptions(seed, fs)
		o.SegmentBytes <<= seed % 3 * 2
		var err error
		o.Redo, err = recoverBusyRedoLog(fs)
		if err != nil {
			return err
		}
		startRedoLog(fs, o.Redo)
		committed, pending, err := runUntilCrash(o, runner, runner.Model)
		disk = cut()
		_ = o.Redo.Close()
		if err != nil { // Close fails without power
			return fmt.Errorf("life %d: %w", life, err)
		}
		fs, cut = cutPowerAtCall(disk, 1+rng.IntN(30), rng)
		interrupted, _ := recoverBusyRedoLog(fs)
		disk = cut()
		_ = interrupted.Close()

		o.FS = disk
		o.Redo, err = recoverBusyRedoLog(disk)
		if err == nil {
			runner.Model, _, err = recoverAndMatchModel(o, committed, pending)
		}
		err = errors.Join(err, o.Redo.Close())
		if err != nil {
			return fmt.Errorf("life %d: %w", life, err)
		}
		if slices.Contains(disk.Files(), keptRedoPath) {
			return fmt.Errorf("life %d: a crash was taken for damage to the log or its segments", life)
		}
	}
	return nil
}

// redoBench is a disk with a busy redo log, for a test in a synctest bubble.
type redoBench struct {
	*testing.T
	fs  *vfs.Faults
	log *redo.Log
}

func newRedoBench(t *testing.T, disk *vfs.Mem) *redoBench {
	b := &redoBench{T: t, fs: &vfs.Faults{FS: disk}}
	var err error
	b.log, err = recoverBusyRedoLog(b.fs)
	b.check(err)
	t.Cleanup(func() { b.check(b.log.Close()) })
	startRedoLog(b.fs, b.log)
	return b
}

func (b *redoBench) check(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// open opens a store, and commits each of texts as a batch of its own.
func (b *redoBench) open(name any, texts ...string) *Store {
	b.Helper()
	s, err := Open(Options{FS: b.fs, Dir: fmt.Sprint("streams/", name), Redo: b.log})
	b.check(err)
	for _, text := range texts {
		b.check(commitText(s, text))
	}
	return s
}

func storedTexts(s *Store) (texts []string) {
	var rec store.Record
	for seq, err := s.Next(nil, 1, &rec); err == nil; seq, err = s.Next(nil, seq+1, &rec) {
		texts = append(texts, string(rec.Payload))
	}
	return texts
}

// Concurrent stores lose no acknowledged message in a power loss, although writes and syncs of the log and the segments
// fail now and then, and the log's file is replaced.
func TestConcurrentStoresWithRedoLogAndFaults(t *testing.T) {
	from, to := testutil.SeedRange(50)
	for seed := from; seed < to; seed++ {
		synctest.Test(t, func(t *testing.T) {
			rng, disk := rand.New(rand.NewPCG(seed, 13)), vfs.NewMem()
			b, stores := newRedoBench(t, disk), make([]*Store, 6)
			for i := range stores {
				stores[i] = b.open(i)
			}
			period, fault := 50+rng.IntN(400), []error{vfs.ErrIO, vfs.ErrNoSpace}[rng.IntN(2)]
			b.fs.SetHook(func(n int, op vfs.Op, _ string) error {
				if n%period == 0 && (op == vfs.OpWrite || op == vfs.OpSync) {
					return fault
				}
				return nil
			})
			acked := make([][]string, len(stores))
			var publishers sync.WaitGroup
			for i, s := range stores {
				publishers.Go(func() {
					for n := range 55 {
						<-time.After(time.Second / 2)
						if text := fmt.Sprint(i, "-", n); commitText(s, text) == nil {
							acked[i] = append(acked[i], text)
						}
					}
				})
			}
			publishers.Wait()
			b.fs.SetHook(nil)
			synctest.Wait()
			after := newRedoBench(t, disk.Crash(rng))
			for i, want := range acked {
				got := storedTexts(after.open(i))
				if missing := slices.DeleteFunc(want, func(text string) bool { return slices.Contains(got, text) }); len(missing) > 0 {
					t.Errorf("seed %d: acknowledged and lost: %v", seed, missing)
				}
			}
		})
	}
}

// A commit through the redo log syncs no segment. Once the log is idle, its file and the copy of an erased message are
// gone.
func TestRedoLogIsRemovedWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		b := newRedoBench(t, disk)
		s := b.open("x", "first")
		var segmentSyncs atomic.Int32
		b.fs.SetHook(func(_ int, op vfs.Op, name string) error {
			if op == vfs.OpSync && strings.HasSuffix(name, ".seg") {
				segmentSyncs.Add(1)
			}
			return nil
		})
		b.check(commitText(s, "secret"))
		if segmentSyncs.Load() > 0 {
			t.Error("the commit has synced its segment")
		}
		_, err := s.Remove(2, true)
		b.check(errors.Join(err, commitText(s, "third"), commitText(s, "fourth")))
		crashed := disk.Crash(rand.New(rand.NewPCG(1, 1)))
		after := newRedoBench(t, crashed)
		if got := storedTexts(after.open("x")); !slices.Equal(got, []string{"first", "third", "fourth"}) {
			t.Errorf("after a power loss: %q", got)
		}
		<-time.After(3 * time.Second)
		for _, d := range []*vfs.Mem{disk, crashed} {
			for _, name := range d.Files() {
				if name == redoPath || bytes.Contains(d.Bytes(name), []byte("secret")) {
					t.Errorf("%s is left, or has the erased message", name)
				}
			}
		}
	})
}

// The replay does not write to a new stream in the directory of a deleted one.
func TestRedoLogSkipsARecreatedStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		b := newRedoBench(t, disk)
		b.check(b.open("x", "old", "old", "old").Close())
		for _, name := range disk.Files() {
			if strings.HasPrefix(name, "streams/x/") {
				b.check(disk.Remove(name))
			}
		}
		b.open("x", "new")
		s := newRedoBench(t, disk.Kill()).open("x")
		if got, r := storedTexts(s), s.Recovery(); !slices.Equal(got, []string{"new"}) || r.Torn != nil || len(r.Damage) > 0 {
			t.Errorf("%q, %+v", got, r)
		}
	})
}

// Another program's file with the log's name is left alone, and stores then sync their own segments.
func TestRedoLogLeavesAForeignFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		_ = disk.MkdirAll("streams")
		f, _ := disk.Create(redoPath)
		_, _ = f.WriteAt([]byte("notes"), 0)
		b := newRedoBench(t, disk)
		s := b.open("x", "a", "b", "c")
		b.check(b.log.Close())
		if s.IsSharingSyncs() || string(disk.Bytes(redoPath)) != "notes" {
			t.Errorf("the file now holds %q", disk.Bytes(redoPath))
		}
	})
}

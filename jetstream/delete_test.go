package jetstream

import (
	"errors"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

const (
	largeStreamDir = "data/jetstream/APP/S"
	// numQuickRemovals is how many files a deletion may remove before it responds.
	numQuickRemovals = 150
)

// slowRemovalDisk holds up the removal of a large stream's files after the first numQuickRemovals.
type slowRemovalDisk struct {
	vfs.Faults
	mem    *vfs.Mem
	resume func()
}

func newSlowRemovalDisk(mem *vfs.Mem, result error) *slowRemovalDisk {
	resumed := make(chan struct{})
	d := &slowRemovalDisk{Faults: vfs.Faults{FS: mem}, mem: mem, resume: sync.OnceFunc(func() { close(resumed) })}
	var numRemovals atomic.Int64
	d.SetHook(func(_ int, op vfs.Op, name string) error {
		if op != vfs.OpRemove || !strings.HasPrefix(name, largeStreamDir+"/") || numRemovals.Add(1) <= numQuickRemovals {
			return nil
		}
		<-resumed
		return result
	})
	return d
}

// countLargeStreamFiles returns the number of files in largeStreamDir.
func countLargeStreamFiles(disk *vfs.Mem) int {
	return len(slices.DeleteFunc(disk.Files(), func(name string) bool { return !strings.Contains(name, largeStreamDir+"/") }))
}

// createLargeStream creates the stream S, and gives it as many files as one of 4 GB has. The open store does not know
// of them, but only their number matters to a deletion.
func (b *bench) createLargeStream(t *testing.T, disk *vfs.Mem) {
	t.Helper()
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	_, err := b.put("a", "old")
	must(t, err)
	for i := range 1000 {
		writeFile(t, disk, path.Join(largeStreamDir, "msgs", format.SegmentName(uint64(1000+i))), "")
	}
}

func (b *bench) recreateLargeStream(t *testing.T) {
	t.Helper()
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	if ack, err := b.put("a", "new"); err != nil || ack.Seq != 1 {
		t.Fatalf("the new stream's first message gets %+v, %v", ack, err)
	}
}

func (b *bench) expectRecreatedStream(t *testing.T) {
	t.Helper()
	var m api.MsgGetResponse
	if err := b.requestAPI("STREAM.MSG.GET.S", map[string]any{"seq": 1}, &m); err != nil || string(m.Message.Data) != "new" {
		t.Errorf("the new stream has %+v, %v", m.Message, err)
	}
	if problems := b.engine.Health("", "", ""); len(problems) > 0 {
		t.Errorf("health says %+v", problems)
	}
}

// inEachMode runs f in a bubble, for a standalone server and for a cluster.
func inEachMode(t *testing.T, f func(t *testing.T, start func(vfs.FS) *bench)) {
	for mode, start := range map[string]func(*testing.T, vfs.FS) *bench{
		"standalone": func(t *testing.T, disk vfs.FS) *bench { return startBench(t, disk, nil) },
		"cluster":    startMetaLeader,
	} {
		t.Run(mode, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { f(t, func(disk vfs.FS) *bench { return start(t, disk) }) })
		})
	}
}

// The response to a deletion does not wait for a large stream's files, and the name is free at once. [J-14]
func TestLargeStreamIsRemovedInBackground(t *testing.T) {
	inEachMode(t, func(t *testing.T, start func(vfs.FS) *bench) {
		disk := newSlowRemovalDisk(vfs.NewMem(), nil)
		defer disk.resume()
		b := start(disk)
		b.createLargeStream(t, disk.mem)
		before := countLargeStreamFiles(disk.mem)
		must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
		if left := countLargeStreamFiles(disk.mem); left == 0 || left > before-100 {
			t.Errorf("%d of %d files are left at the response", left, before)
		}
		b.recreateLargeStream(t)
		disk.resume()
		synctest.Wait()
		if _, err := disk.List(largeStreamDir); !errors.Is(err, vfs.ErrNotExist) {
			t.Errorf("the old directory is still there: %v", err)
		}
		b.expectRecreatedStream(t)
		b.stop()
		start(disk).expectRecreatedStream(t)
	})
}

// A directory that is empty, but not removed yet, is not given to a new stream.
func TestNewStreamAvoidsDirectoryThatIsBeingRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		disk := &vfs.Faults{FS: mem}
		b := startBench(t, disk, nil)
		b.createLargeStream(t, mem)
		resume := make(chan struct{})
		disk.SetHook(func(_ int, op vfs.Op, name string) error {
			if op == vfs.OpRemove && name == largeStreamDir {
				<-resume
			}
			return nil
		})
		must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
		synctest.Wait()
		b.recreateLargeStream(t)
		if n := countLargeStreamFiles(mem); n > 0 {
			t.Errorf("the new stream has %d files in the old directory", n)
		}
		close(resume)
	})
}

// After a crash, the deleted stream stays deleted, and the start does not wait for its files either. [J-73]
func TestStartContinuesRemovalInBackground(t *testing.T) {
	inEachMode(t, func(t *testing.T, start func(vfs.FS) *bench) {
		disk := newSlowRemovalDisk(vfs.NewMem(), nil)
		defer disk.resume()
		b := start(disk)
		b.createLargeStream(t, disk.mem)
		must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
		b.recreateLargeStream(t)
		synctest.Wait()

		afterCrash := newSlowRemovalDisk(disk.mem.Kill(), nil)
		defer afterCrash.resume()
		start(afterCrash).expectRecreatedStream(t)
		if countLargeStreamFiles(afterCrash.mem) == 0 {
			t.Error("the start has had nothing to remove")
		}
		afterCrash.resume()
		synctest.Wait()
		if n := countLargeStreamFiles(afterCrash.mem); n > 0 {
			t.Errorf("%d files are left", n)
		}
	})
}

// An account loses JetStream without a wait. A shutdown waits for one file, so that nothing is removed from a store
// directory that is no longer locked.
func TestStopInterruptsRemoval(t *testing.T) {
	inEachMode(t, func(t *testing.T, start func(vfs.FS) *bench) {
		disk := newSlowRemovalDisk(vfs.NewMem(), nil)
		defer disk.resume()
		b := start(disk)
		b.createLargeStream(t, disk.mem)
		must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
		b.engine.DisableAccount(b.account.Name())
		synctest.Wait()
		before := countLargeStreamFiles(disk.mem)
		time.AfterFunc(time.Hour, disk.resume)
		b.engine.Stop()
		if n := countLargeStreamFiles(disk.mem); n != before-1 {
			t.Errorf("%d of %d files are left", n, before)
		}
		if log := b.logged.String(); !strings.Contains(log, "keeps files of a deleted stream until its account is loaded again or purged") {
			t.Errorf("the log says\n%s", log)
		}
	})
}

// startWithFailedRemoval starts an engine, and deletes a large stream whose background removal then fails.
func startWithFailedRemoval(t *testing.T) (*bench, *slowRemovalDisk) {
	t.Helper()
	disk := newSlowRemovalDisk(vfs.NewMem(), syscall.EIO)
	disk.resume()
	b := startBench(t, disk, nil)
	b.createLargeStream(t, disk.mem)
	must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
	synctest.Wait()
	return b, disk
}

func TestFailedBackgroundRemovalIsLoggedAndFinishedByNextStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, disk := startWithFailedRemoval(t)
		b.stop()
		if log := b.logged.String(); !strings.Contains(log, "keeps files of a deleted stream until its account is loaded again or purged: ") {
			t.Errorf("the log says\n%s", log)
		}
		startBench(t, disk.mem, nil)
		synctest.Wait()
		if n := countLargeStreamFiles(disk.mem); n > 0 {
			t.Errorf("%d files are left", n)
		}
	})
}

// An account that is gone is not loaded at the next start, so it is another purge that finishes the removal. [JC-63]
func TestPurgeFinishesRemovalForDeletedAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newSlowRemovalDisk(vfs.NewMem(), syscall.EIO)
		defer disk.resume()
		b := startBench(t, disk, nil)
		b.createLargeStream(t, disk.mem)
		b.engine.DisableAccount(b.account.Name())
		purge := func(want int) {
			t.Helper()
			if n, err := b.engine.catalogs.PurgeAccount(b.account.Name()); n != want || err != nil {
				t.Errorf("the purge has found %d directories, want %d: %v", n, want, err)
			}
			synctest.Wait()
		}
		purge(1)
		purge(0) // the first one is still at work
		disk.resume()
		synctest.Wait()
		disk.SetHook(nil)
		purge(1)
		if names, err := disk.List(path.Dir(largeStreamDir)); !errors.Is(err, vfs.ErrNotExist) {
			t.Errorf("the account's directory still has %q: %v", names, err)
		}
	})
}

// An operator may copy a stream back without seeing that its directory is still there. The mixture is neither served
// nor removed. Leftovers alone are removed, whichever generation of the configuration they include.
func TestCopyOverLeftoversIsLeftAlone(t *testing.T) {
	for numUpdates := range 4 {
		synctest.Test(t, func(t *testing.T) {
			disk := newSlowRemovalDisk(vfs.NewMem(), syscall.EIO)
			disk.resume()
			b := startBench(t, disk, nil)
			b.createLargeStream(t, disk.mem)
			backup := disk.mem.Clone()
			for i := range numUpdates {
				must(t, b.requestAPI("STREAM.UPDATE.S", streamConfig{"name": "S", "subjects": []string{"a"}, "max_msgs": 5 + i}, nil))
			}
			must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
			b.stop()
			withoutCopy := disk.mem.Clone()
			startBench(t, withoutCopy, nil)
			synctest.Wait()
			if n := countLargeStreamFiles(withoutCopy); n > 0 {
				t.Errorf("%d updates: %d files are left", numUpdates, n)
			}

			for _, name := range backup.Files() {
				if strings.HasPrefix(name, largeStreamDir+"/") {
					_ = disk.mem.Remove(name) // it may be gone
					writeFile(t, disk.mem, name, string(backup.Bytes(name)))
				}
			}
			before := countLargeStreamFiles(disk.mem)
			b = startBench(t, disk.mem, nil)
			synctest.Wait()
			problems := b.engine.Health("", "", "")
			if len(problems) != 1 || !strings.Contains(problems[0].Text, "copy the stream again") {
				t.Errorf("%d updates: health says %+v", numUpdates, problems)
			}
			if _, err := b.streamInfo("S"); !errors.Is(err, api.ErrStreamNotFound) {
				t.Errorf("%d updates: the stream's info gets %v", numUpdates, err)
			}
			if n := countLargeStreamFiles(disk.mem); n != before {
				t.Errorf("%d updates: %d of %d files are left", numUpdates, n, before)
			}
		})
	}
}

// On a file system that tells case apart, the removal of S has nothing to do with the stream s.
func TestRemovalHidesNoStreamWithSimilarName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, failing := startWithFailedRemoval(t)
		must(t, b.createStream(streamConfig{"name": "s"}))
		b.stop()
		disk := newSlowRemovalDisk(failing.mem, nil)
		defer disk.resume()
		_, err := startBench(t, disk, nil).streamInfo("s")
		must(t, err)
	})
}

// The default of max_file_store counts the bytes of a deleted stream as free, even before they are. [J-131]
func TestDeletedStreamCanBeReservedAgainAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newSlowRemovalDisk(vfs.NewMem(), nil)
		defer disk.resume()
		var free atomic.Int64
		free.Store(8 << 30)
		b := startBench(t, disk, func(o *Options) { o.FreeBytes = func(string) int64 { return free.Load() } })
		b.createLargeStream(t, disk.mem)
		must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
		free.Store(4 << 30)
		time.Sleep(2 * maintenanceTick)
		must(t, b.createStream(streamConfig{"name": "S", "max_bytes": int64(5 << 30)}))
	})
}

// A checkpoint and an index take longer the more subjects a stream has, and would be removed at once.
func TestDeletionWritesNoCheckpointOrIndex(t *testing.T) {
	disk := &vfs.Faults{FS: vfs.NewMem()}
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	_, err := b.put("a", "one")
	must(t, err)
	disk.SetHook(func(_ int, op vfs.Op, name string) error {
		if op == vfs.OpCreate && (strings.Contains(name, format.CheckpointName) || strings.Contains(name, format.IndexSuffix)) {
			t.Errorf("%s is written", name)
		}
		return nil
	})
	must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
}

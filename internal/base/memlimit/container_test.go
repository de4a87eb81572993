package memlimit

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"testing"
	"testing/fstest"
)

// fakeKernel has the files of a container with cgroup v2.
type fakeKernel struct {
	files fstest.MapFS
	err   error // of each Open, if not nil
}

func (k *fakeKernel) Open(name string) (fs.File, error) {
	if k.err != nil {
		return nil, k.err
	}
	return k.files.Open(name)
}

// write changes a file, and refreshes the budget.
func (k *fakeKernel) write(name string, text any) {
	k.files[name] = &fstest.MapFile{Data: fmt.Append(nil, text)}
	Refresh()
}

const limitFile, statFile = "sys/fs/cgroup/memory.max", "sys/fs/cgroup/memory.stat"

// enterContainer is Apply for one test, in a container that has no limit yet.
func enterContainer(t *testing.T) *fakeKernel {
	k := &fakeKernel{files: fstest.MapFS{}}
	container.root = k
	container.softBytes, container.setsSoft = None, true
	k.write("proc/self/cgroup", "0::/\n")
	k.write("proc/self/status", "Name:\tmidge\nRssAnon:\t   20480 kB\n")
	t.Cleanup(func() {
		k.write(limitFile, "max")
		storeDir.Store(nil)
		fileOffsetBytes.Store(0)
		container.root, container.setsSoft = nil, false
	})
	return k
}

func TestBudgetFollowsTheLimit(t *testing.T) {
	k := enterContainer(t)
	for _, limit := range []int64{256 * mib, 2048 * mib, 128 * mib} {
		k.write(limitFile, limit)
		usable := usableBytes(limit)
		if got := debug.SetMemoryLimit(-1); got != usable || int64(Cap(1<<31-1, 1)) != usable {
			t.Errorf("with a limit of %d, the collector has %d", limit, got)
		}
		if room := Headroom(); room < limit/3 || room > limit || StorableBytes() != storableBytes(limit, None) {
			t.Errorf("with a limit of %d, %d bytes are free, and %d offered", limit, room, StorableBytes())
		}
	}
	k.err = syscall.EMFILE
	if Refresh() != 128*mib {
		t.Error("a lack of file descriptors lifts the limit")
	}
	k.err = nil
	k.write(limitFile, "max")
	if IsLimited() || Headroom() != None || debug.SetMemoryLimit(-1) != None {
		t.Error("a limit that was lifted still applies")
	}
}

func TestChargesOfTheKernelCount(t *testing.T) {
	for stat, wantMiB := range map[string]int64{
		"anon 20971520\nfile 209715200\nshmem 0\nslab_reclaimable 104857600\n": 0,
		"file 104857600\nshmem 104857600\n":                                    100,
		"shmem 0\nunevictable 104857600\n":                                     100,
		"shmem 0\ntotal_shmem 104857600\n":                                     100,
		"slab_unreclaimable 52428800\npagetables 52428800\n":                   100,
		"sock 104857600\n":                                                     100,
		"anon 125829120\n":                                                     72, // other processes lower the limit, of which a part is kept free
		"total_rss 125829120\n":                                                72,
	} {
		t.Run(stat, func(t *testing.T) {
			k := enterContainer(t)
			k.write(limitFile, 512*mib)
			before := measureHeadroom()
			k.write(statFile, stat)
			if got := (before - measureHeadroom()) / mib; got < wantMiB-5 || got > wantMiB+5 {
				t.Errorf("%d MiB count, want %d", got, wantMiB)
			}
		})
	}
}

// measureHeadroom is Headroom without waiting for the next sample.
func measureHeadroom() int64 {
	guard.Load().nextSample.Store(0)
	return Headroom()
}

// The files of a store in a tmpfs count as they are written, also where the kernel has no statistics.
func TestStoreInMemoryCounts(t *testing.T) {
	dir, err := os.MkdirTemp("/dev/shm", "midge") //nolint:usetesting // it has to be in a tmpfs
	if err != nil {
		t.Skip("no tmpfs:", err)
	}
	defer os.RemoveAll(dir)
	write := func(name string) {
		if err := os.WriteFile(filepath.Join(dir, name), make([]byte, 16*mib), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	enterContainer(t).write(limitFile, 512*mib)
	write("old")
	// Other programs use the file system too, so each step is repeated until its use has stood still meanwhile.
	measureUse := func(step func()) int64 {
		for {
			before, _ := readMemoryFileSystem(dir)
			step()
			if after, _ := readMemoryFileSystem(dir); after == before {
				return before
			}
		}
	}
	before := measureUse(func() {
		storeDir.Store(nil)
		if !CountStore(dir) {
			t.Skip("/dev/shm is no tmpfs")
		}
	})
	write("new")
	var got int64
	growth := measureUse(func() { got = countKernelBytes() }) - before
	if want := max(16*mib+growth, 0); got < want-2*mib || got > want+2*mib {
		t.Errorf("16 MiB of files, and %d MiB of growth, count as %d MiB", growth/mib, got/mib)
	}
}

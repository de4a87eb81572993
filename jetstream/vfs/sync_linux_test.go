package vfs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// A sync that the kernel refuses is an error that names the file.
func TestSyncReportsItsError(t *testing.T) {
	f, err := OS{}.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var named *os.PathError
	if err := f.Sync(); !errors.Is(err, syscall.EINVAL) || !errors.As(err, &named) || named.Path != os.DevNull {
		t.Errorf("Sync returns %v", err)
	}
}

// On Linux, Sync uses runtime internals to release the goroutine's processor (P). Many concurrent syncs must not
// interfere with garbage collection.
func TestConcurrentSyncsDuringGC(t *testing.T) {
	dir := t.TempDir()
	var writers sync.WaitGroup
	for i := range 4 * runtime.GOMAXPROCS(0) {
		writers.Go(func() {
			f, err := OS{}.Create(filepath.Join(dir, fmt.Sprint(i)))
			if err != nil {
				t.Error(err)
				return
			}
			defer f.Close()
			for off := range int64(10) {
				if _, err := f.WriteAt([]byte{1}, off); errors.Join(err, f.Sync()) != nil {
					t.Errorf("write %d of file %d fails", off, i)
				}
				runtime.GC()
			}
		})
	}
	writers.Wait()
}

// An index is written in one piece and never synced. Its pages must not stay dirty, or they would pile up.
func TestLargeFileIsWrittenBackAtOnce(t *testing.T) {
	if _, err := os.Stat("/var/tmp"); err != nil {
		t.Skip(err)
	}
	t.Setenv("GOTMPDIR", "/var/tmp") // the usual temporary directory is often in memory
	dir := t.TempDir()
	countDirtyPages := func(size int) uint64 {
		f, err := OS{}.Create(filepath.Join(dir, fmt.Sprint(size)))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.WriteAt(make([]byte, size), 0); err != nil {
			t.Fatal(err)
		}
		var pages unix.Cachestat_t
		if err := unix.Cachestat(uint(f.(osFile).f.Fd()), new(unix.CachestatRange), &pages, 0); err != nil {
			t.Skipf("cachestat needs Linux 6.5: %v", err)
		}
		return pages.Dirty
	}
	if countDirtyPages(minWritebackBytes-1) == 0 {
		t.Skip("the file system of /var/tmp reports no dirty pages")
	}
	if n := countDirtyPages(1 << 20); n != 0 {
		t.Errorf("%d pages of a large file are dirty, want none", n)
	}
}

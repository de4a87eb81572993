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

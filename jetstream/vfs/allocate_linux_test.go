package vfs

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Allocate takes real space, or says that it has not.
func TestAllocateLeavesNoHole(t *testing.T) {
	const size = 1 << 20
	name := filepath.Join(t.TempDir(), "file")
	f, err := NoSyncFS{}.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if !Allocate(f, size) {
		t.Skip("the file system cannot allocate")
	}
	info, err := os.Stat(name)
	if err != nil {
		t.Fatal(err)
	}
	if used := info.Sys().(*syscall.Stat_t).Blocks * 512; info.Size() != size || used < size {
		t.Errorf("the file has %d bytes, and takes %d", info.Size(), used)
	}
}

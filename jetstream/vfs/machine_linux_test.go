package vfs

import (
	"errors"
	"syscall"
	"testing"
)

// Like some SMB and FUSE mounts, /proc answers the sync of a directory with EINVAL. Like ramfs, it reports no blocks.
func TestFileSystemWithoutSizeAndDirectorySync(t *testing.T) {
	if err := (OS{}).SyncDir("/proc"); err != nil {
		t.Errorf("sync: %v", err)
	}
	if n, ok := Free("/proc"); ok {
		t.Errorf("%d bytes are free, want an unknown number", n)
	}
}

// Only a lock that somebody holds makes a directory count as in use.
func TestFileSystemWithoutLocks(t *testing.T) {
	defer func() { flock = syscall.Flock }()
	for errno, want := range map[syscall.Errno]string{
		syscall.ENOLCK: "no locks", syscall.ENOSYS: "no locks", syscall.EOPNOTSUPP: "no locks", syscall.EINVAL: "no locks",
		syscall.EWOULDBLOCK: "in use", syscall.EIO: "error",
	} {
		flock = func(int, int) error { return errno }
		dir, got := t.TempDir(), "error"
		unlock, err := OS{}.Lock(dir)
		switch {
		case errors.Is(err, ErrLocked) && CheckLocks(dir) == nil:
			got = "in use"
		case err == nil && CheckLocks(dir) != nil && unlock() == nil:
			got = "no locks"
		}
		if got != want {
			t.Errorf("%v: %s (%v), want %s", errno, got, err, want)
		}
	}
}

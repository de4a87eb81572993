package vfs

import (
	"errors"
	"os"
	"syscall"
)

// InUse reports whether another process on this machine has a file open, even a process of another user or in another
// container. It returns false if that cannot be determined.
//
// InUse tries to take a write lease, which the kernel grants only on a file that nobody else has open. The lease is
// released at once, and nothing is written.
func InUse(name string) bool {
	f, err := os.Open(name)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // a Close error is harmless, as nothing was written
	lease := func(kind uintptr) error {
		if _, _, errno := syscall.Syscall(syscall.SYS_FCNTL, f.Fd(), syscall.F_SETLEASE, kind); errno != 0 {
			return errno
		}
		return nil
	}
	if err := lease(syscall.F_WRLCK); err != nil {
		return errors.Is(err, syscall.EAGAIN)
	}
	// An error is harmless, because closing the file also releases the lease.
	_ = lease(syscall.F_UNLCK)
	return false
}

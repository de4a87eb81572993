package vfs

import (
	"errors"
	"os"
	"syscall"
)

// InUse reports whether another process has a file open, of whatever user and in whatever container of this
// machine. It reports false if that cannot be determined.
//
// The kernel grants a write lease only on a file that nobody else has open. The lease is released at once;
// nothing is written.
func InUse(name string) bool {
	f, err := os.Open(name)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // it was only looked at
	lease := func(kind uintptr) error {
		if _, _, errno := syscall.Syscall(syscall.SYS_FCNTL, f.Fd(), syscall.F_SETLEASE, kind); errno != 0 {
			return errno
		}
		return nil
	}
	if err := lease(syscall.F_WRLCK); err != nil {
		return errors.Is(err, syscall.EAGAIN)
	}
	_ = lease(syscall.F_UNLCK) // closing the file does it too
	return false
}

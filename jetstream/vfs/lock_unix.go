//go:build unix

package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
)

var errNoSpace error = syscall.ENOSPC

// Lock implements FS with an advisory lock on the file LOCK in the directory. The operating system releases the lock
// when the process exits, even after a crash.
func (OS) Lock(name string) (func() error, error) {
	f, err := os.OpenFile(filepath.Join(name, "LOCK"), os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(ErrLocked, err, f.Close())
	}
	// Unlock explicitly, because closing the file is not enough: between fork and exec, a child process has a copy of
	// the descriptor, which would keep the lock held.
	return func() error { return errors.Join(syscall.Flock(int(f.Fd()), syscall.LOCK_UN), f.Close()) }, nil
}

//go:build unix

package vfs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

var errNoSpace error = syscall.ENOSPC

// Lock implements FS with an advisory lock on the file LOCK in the directory. The operating system releases the lock
// when the process exits, even after a crash.
func (OS) Lock(name string) (func() error, error) {
	f, err := openRegularFile(filepath.Join(name, "LOCK"), os.O_RDWR|os.O_CREATE)
	if err != nil {
		return nil, err
	}
	switch err := tryLock(f); {
	case errors.Is(err, syscall.EWOULDBLOCK), errors.Is(err, syscall.EACCES): // SMB reports a conflict as EACCES
		return nil, errors.Join(ErrLocked, err, f.Close())
	case meansNoLocks(err):
		return f.Close, nil
	case err != nil:
		return nil, errors.Join(&os.PathError{Op: "lock", Path: f.Name(), Err: err}, f.Close())
	}
	// Unlock explicitly, because closing the file is not enough: between fork and exec, a child process has a copy of
	// the descriptor, which would keep the lock held.
	return func() error { return errors.Join(flock(int(f.Fd()), syscall.LOCK_UN), f.Close()) }, nil
}

// CheckLocks returns an error if the file system of a directory that the caller has locked has no locks.
func CheckLocks(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, "LOCK"), os.O_RDWR, fileMode)
	if err != nil {
		return nil //nolint:nilerr // that says nothing about locks
	}
	defer func() { _ = f.Close() }() // a Close error is harmless, as nothing was written
	if err := tryLock(f); meansNoLocks(err) {
		return fmt.Errorf("the file system has no locks (%w)", err)
	}
	return nil
}

// flock is a variable so that tests can stand in for other file systems.
var flock = syscall.Flock

func tryLock(f *os.File) error {
	for {
		if err := flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// meansNoLocks reports whether flock has failed for lack of locks, as on NFS without its lock service and on some FUSE
// file systems.
func meansNoLocks(err error) bool { return errors.Is(err, syscall.ENOLCK) || isUnsupported(err) }

package vfs

import (
	"errors"
	"syscall"
)

// The errors of Windows, which package syscall does not name.
const (
	tooManyOpenFiles syscall.Errno = 4
	notEnoughMemory  syscall.Errno = 8
	handleDiskFull   syscall.Errno = 39
	diskFull         syscall.Errno = 112
	quotaExceeded    syscall.Errno = 1295
)

// IsNoSpace reports whether an error is that of a full disk or a quota.
func IsNoSpace(err error) bool {
	return errors.Is(err, ErrNoSpace) || errors.Is(err, diskFull) || errors.Is(err, handleDiskFull) || errors.Is(err, quotaExceeded)
}

// IsShortage reports whether an error is a shortage of disk space, file descriptors or memory. Such an error is
// temporary and says nothing about the file.
func IsShortage(err error) bool {
	return IsNoSpace(err) || errors.Is(err, tooManyOpenFiles) || errors.Is(err, notEnoughMemory)
}

package vfs

import (
	"errors"
	"syscall"
)

// Windows error codes for which package syscall has no constants.
const (
	tooManyOpenFiles syscall.Errno = 4
	notEnoughMemory  syscall.Errno = 8
	handleDiskFull   syscall.Errno = 39
	diskFull         syscall.Errno = 112
	quotaExceeded    syscall.Errno = 1295
)

// IsNoSpace reports whether err means that the disk is full or a disk quota is exceeded.
func IsNoSpace(err error) bool {
	return errors.Is(err, ErrNoSpace) || errors.Is(err, diskFull) || errors.Is(err, handleDiskFull) || errors.Is(err, quotaExceeded)
}

// IsShortage reports whether err is a shortage of disk space, file descriptors or memory. Such an error is temporary
// and does not mean that the file is damaged.
func IsShortage(err error) bool {
	return IsNoSpace(err) || errors.Is(err, tooManyOpenFiles) || errors.Is(err, notEnoughMemory)
}

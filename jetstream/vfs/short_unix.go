//go:build unix

package vfs

import (
	"errors"
	"syscall"
)

// NoRoom reports whether an error is that of a full disk or a quota.
func NoRoom(err error) bool {
	return errors.Is(err, ErrNoSpace) || errors.Is(err, syscall.EDQUOT)
}

// Short reports whether an error is a shortage of disk space, file descriptors or memory. Such an error is
// temporary and says nothing about the file.
func Short(err error) bool {
	return NoRoom(err) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

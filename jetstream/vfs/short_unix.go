//go:build unix

package vfs

import (
	"errors"
	"syscall"
)

// IsNoSpace reports whether err means that the disk is full or a disk quota is exceeded.
func IsNoSpace(err error) bool {
	return errors.Is(err, ErrNoSpace) || errors.Is(err, syscall.EDQUOT)
}

// IsShortage reports whether err is a shortage of disk space, file descriptors or memory. Such an error is temporary
// and does not mean that the file is damaged.
func IsShortage(err error) bool {
	return IsNoSpace(err) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

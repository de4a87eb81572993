//go:build unix

package vfs

import (
	"errors"
	"syscall"
)

// IsNoSpace reports whether an error is that of a full disk or a quota.
func IsNoSpace(err error) bool {
	return errors.Is(err, ErrNoSpace) || errors.Is(err, syscall.EDQUOT)
}

// IsShortage reports whether an error is a shortage of disk space, file descriptors or memory. Such an error is
// temporary and says nothing about the file.
func IsShortage(err error) bool {
	return IsNoSpace(err) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

package vfs

import (
	"errors"
	"syscall"
)

const sharingViolation syscall.Errno = 32

// InUse reports whether another process has a file open. It finds out by trying to open the file exclusively.
func InUse(name string) bool {
	path, err := syscall.UTF16PtrFromString(name)
	if err != nil {
		return false
	}
	h, err := syscall.CreateFile(path, syscall.GENERIC_READ, 0, nil, syscall.OPEN_EXISTING, syscall.FILE_ATTRIBUTE_NORMAL, 0)
	if err != nil {
		return errors.Is(err, sharingViolation)
	}
	_ = syscall.CloseHandle(h) // an error is harmless, as nothing was written
	return false
}

//go:build unix

package vfs

import (
	"os"
	"syscall"
)

// openRegularFile is like os.OpenFile, but does not offer the file to the runtime's poller. On Linux that takes five
// system calls, and fails for a regular file.
func openRegularFile(name string, flag int) (*os.File, error) {
	for {
		switch fd, err := syscall.Open(name, flag|syscall.O_CLOEXEC, fileMode); err {
		case nil:
			return os.NewFile(uintptr(fd), name), nil
		case syscall.EINTR:
		default:
			return nil, &os.PathError{Op: "open", Path: name, Err: err}
		}
	}
}
